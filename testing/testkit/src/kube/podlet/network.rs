//! One bridge for all pods of this process, and a network namespace for each pod.

use super::pod::RunningPod;
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;

/// The port of the API server, as pods see it.
pub(super) const API_PORT: u16 = 6443;

/// Names and addresses contain the process id, so that several test processes can run side by side.
#[derive(Debug)]
pub(super) struct Network {
    /// `10.x.y.`
    prefix: String,
    used: Mutex<BTreeSet<u8>>,
}

impl Network {
    pub(super) async fn create(api_port: u16) -> Self {
        let pid = std::process::id();
        let prefix = format!("10.{}.{}.", 64 + pid / 250 % 64, pid % 250);
        let network = Self { prefix, used: Mutex::default() };
        network.remove().await;
        let (bridge, host) = (bridge(pid), network.host());
        // Without an address of its own, a bridge changes it whenever a pod goes, and the others lose the API server for a minute.
        shell(&format!("ip link add {bridge} address 02:00:00:00:00:01 type bridge && ip addr add {host}/24 dev {bridge} && ip link set {bridge} up"))
            .await
            .unwrap_or_else(|error| panic!("there is no network for pods: {error}. Run this in `tools/suite/sandbox.sh --as namespace-root`"));
        // The API server listens on loopback, which pods cannot reach.
        let listener = TcpListener::bind((host.as_str(), API_PORT)).await.expect("a port for the API server");
        tokio::spawn(async move {
            while let Ok((mut pod, _)) = listener.accept().await {
                tokio::spawn(async move {
                    if let Ok(mut server) = TcpStream::connect(("127.0.0.1", api_port)).await {
                        let _ = tokio::io::copy_bidirectional(&mut pod, &mut server).await; // either side may just go
                    }
                });
            }
        });
        network
    }

    /// The address of this host.
    pub(super) fn host(&self) -> String {
        format!("{}1", self.prefix)
    }

    /// A new network namespace: its name and address.
    pub(super) async fn join(&self) -> Result<(String, String), String> {
        let number = {
            let mut used = self.used.lock();
            let free = (2..=250).find(|number| !used.contains(number)).ok_or("too many pods")?;
            used.insert(free);
            free
        };
        let pid = std::process::id();
        let (name, outside, bridge) =
            (format!("podlet-{pid}-{number}"), format!("p{pid}x{number}"), bridge(pid));
        let address = format!("{}{number}", self.prefix);
        // Addresses are reused, and the other pods remember which MAC address each one had.
        let mac = format!("02:00:00:00:00:{number:02x}");
        shell(&format!(
            "ip netns add {name} && ip link add {outside} type veth peer name eth0 address {mac} netns {name} && \
             ip link set {outside} master {bridge} up && ip -n {name} addr add {address}/24 dev eth0 && \
             ip -n {name} link set eth0 up && ip -n {name} link set lo up && ip -n {name} route add default via {}",
            self.host()
        ))
        .await?;
        Ok((name, address))
    }

    pub(super) async fn leave(&self, name: &str) {
        // A namespace outlives its name while it has sockets that are closing. Its veth would block the next pod with this number.
        let _ = shell(&format!("ip -n {name} link del eth0 || true; ip netns del {name}")).await;
        let number = name.rsplit('-').next().and_then(|number| number.parse().ok());
        self.used.lock().retain(|used| Some(*used) != number);
    }

    /// Removes the namespaces and the bridge of this process, and of processes that were killed. It also runs before a
    /// network is made, because a pod of the one before may have joined while that was being removed.
    pub(super) async fn remove(&self) {
        let own = std::process::id();
        let _ = shell(&format!(
            "is_left() {{ [ $1 = {own} ] || [ ! -d /proc/$1 ]; }}; \
             for name in $(ip netns list | grep -o '^podlet-[0-9]*-[0-9]*'); do pid=${{name#podlet-}}; \
             if is_left ${{pid%-*}}; then ip -n $name link del eth0 || true; ip netns del $name || true; fi; done; \
             for bridge in $(ip -o link show type bridge | grep -o 'podlet[0-9]*'); do \
             if is_left ${{bridge#podlet}}; then ip link del $bridge || true; fi; done"
        ))
        .await;
    }

    /// The contents of `/etc/hosts`: the API server, the pods, and each Service with the first of its pods.
    pub(super) fn hosts<'a>(
        &self,
        services: &[Service],
        pods: impl Iterator<Item = &'a Arc<RunningPod>> + Clone,
    ) -> String {
        let mut lines = vec![
            "127.0.0.1 localhost".to_owned(),
            format!("{} kubernetes.default kubernetes.default.svc", self.host()),
        ];
        lines.extend(pods.clone().filter_map(|pod| Some(format!("{} {}", pod.address()?, pod.name()))));
        for service in services {
            let selector = service.spec.as_ref().and_then(|spec| spec.selector.as_ref());
            let Some(selector) = selector.filter(|selector| !selector.is_empty()) else { continue };
            let (name, namespace) = (service.name_any(), service.namespace().unwrap_or_default());
            let mut chosen = pods.clone().filter(|pod| pod.is_selected(&namespace, selector));
            if let Some(address) = chosen.find_map(|pod| pod.address()) {
                let full = format!("{name}.{namespace}.svc");
                lines.push(format!("{address} {name} {name}.{namespace} {full} {full}.cluster.local"));
            }
        }
        lines.join("\n") + "\n"
    }
}

fn bridge(pid: u32) -> String {
    format!("podlet{pid}")
}

async fn shell(script: &str) -> Result<(), String> {
    let output =
        Command::new("sh").args(["-ec", script]).output().await.map_err(|error| error.to_string())?;
    if output.status.success() {
        Ok(())
    } else {
        Err(String::from_utf8_lossy(&output.stderr).trim().to_owned())
    }
}
