//! The life of one pod.

use super::container::{Running, environment};
use super::{Machine, World};
use k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use k8s_openapi::api::core::v1::{Container, Pod, ServiceAccount};
use kube::ResourceExt;
use kube::api::{Api, Patch, PatchParams, PostParams};
use nix::sys::signal::Signal;
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// Between two looks at the containers.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// A container that has ended starts again after this time.
const RESTART: Duration = Duration::from_secs(1);

/// Who a pod is.
#[derive(Debug, Clone, Default)]
pub(super) struct Identity {
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) uid: String,
    pub(super) address: String,
    network: String,
}

#[derive(Debug)]
pub(super) struct RunningPod {
    pod: Pod,
    dir: PathBuf,
    root_of: BTreeMap<String, PathBuf>,
    parts: Mutex<Parts>,
    /// The grace period, once the pod is deleted.
    ending: watch::Sender<Option<i64>>,
}

#[derive(Debug, Default)]
struct Parts {
    identity: Identity,
    /// The first process of each container, and its environment.
    containers: BTreeMap<String, (i32, BTreeMap<String, String>)>,
}

impl RunningPod {
    pub(super) fn start(world: Arc<World>, machine: Machine, pod: Pod) -> Arc<Self> {
        let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
        let root = |container: &Container| {
            let root = machine.images.get(container.image.as_ref()?)?;
            Some((container.name.clone(), root.clone()))
        };
        let this = Arc::new(Self {
            dir: world.dir.join(pod.name_any()),
            root_of: containers.filter_map(root).collect(),
            parts: Mutex::default(),
            ending: watch::channel(None).0,
            pod,
        });
        let running = this.clone();
        tokio::spawn(async move {
            if let Err(error) = running.run(&world, &machine).await {
                eprintln!("pod {}: {error}", running.name());
            }
            let network = running.parts().identity.network.clone();
            world.network.leave(&network).await;
            if running.ending.borrow().is_some() {
                world.forget(&running.pod).await;
            }
        });
        this
    }

    pub(super) fn name(&self) -> &str {
        self.pod.metadata.name.as_deref().unwrap_or_default()
    }

    pub(super) fn uid(&self) -> &str {
        self.pod.metadata.uid.as_deref().unwrap_or_default()
    }

    pub(super) fn address(&self) -> Option<String> {
        Some(self.parts().identity.address.clone()).filter(|address| !address.is_empty())
    }

    pub(super) fn is_selected(&self, namespace: &str, selector: &BTreeMap<String, String>) -> bool {
        let labels = self.pod.labels();
        self.pod.namespace().as_deref() == Some(namespace)
            && selector.iter().all(|(key, value)| labels.get(key) == Some(value))
    }

    pub(super) fn end(&self, grace: i64) {
        self.ending.send_if_modified(|ending| ending.replace(grace).is_none());
    }

    pub(super) fn write_hosts(&self, hosts: &str) {
        let path = self.dir.join("hosts");
        if std::fs::read_to_string(&path).ok().is_none_or(|present| present == hosts) {
            return;
        }

        // The containers have mounted this very file, and must not find it empty meanwhile.
        let mut file = std::fs::File::options().write(true).open(&path).expect("hosts can be opened");
        file.write_all(hosts.as_bytes()).expect("hosts can be written");
        file.set_len(hosts.len() as u64).expect("hosts can be shortened");
    }

    pub(super) fn command(&self, container: &str, in_image: bool, words: &[&str]) -> Command {
        let parts = self.parts();
        let (pid, environment) =
            parts.containers.get(container).unwrap_or_else(|| panic!("container {container} does not run"));
        let mut command = Command::new("nsenter");
        command.args(["-t", &pid.to_string(), "-m", "-u", "-p", "-n"]).env_clear().envs(environment);
        if let Some(root) = self.root_of.get(container).filter(|_| in_image) {
            command.arg("chroot").arg(root);
        }
        command.args(words);
        command
    }

    // Each change is one assignment.
    fn parts(&self) -> MutexGuard<'_, Parts> {
        self.parts.lock()
    }

    async fn run(&self, world: &World, machine: &Machine) -> Result<(), String> {
        let identity = self.prepare(world).await?;
        let spec = self.pod.spec.clone().unwrap_or_default();
        let started = k8s_openapi::jiff::Timestamp::now().to_string();
        self.report(world, &started, "Pending", &BTreeMap::new()).await;
        for container in spec.init_containers.iter().flatten() {
            while self.once(world, machine, &identity, container).await? != 0 {
                if self.pause(RESTART).await {
                    return Ok(());
                }
            }
            if self.ending.borrow().is_some() {
                return Ok(());
            }
        }
        let mut running = BTreeMap::new();
        for container in &spec.containers {
            running.insert(container.name.clone(), self.begin(world, machine, &identity, container).await?);
        }
        let mut codes: BTreeMap<String, Option<i32>> =
            running.keys().map(|name| (name.clone(), None)).collect();
        self.report(world, &started, "Running", &codes).await;
        let restarts = spec.restart_policy.as_deref().unwrap_or("Always");
        while !self.pause(LOOK_EVERY).await {
            let found = running.iter_mut().map(|(name, one)| (name.clone(), one.exit_code())).collect();
            if found == codes {
                continue;
            }
            codes = found;
            let again = |code: i32| restarts == "Always" || (restarts == "OnFailure" && code != 0);
            let ended: Vec<&Container> =
                spec.containers.iter().filter(|it| codes[&it.name].is_some_and(again)).collect();
            let all = codes.values().all(Option::is_some) && ended.is_empty();
            let failed = codes.values().any(|code| code.is_some_and(|code| code != 0));
            let phase = if !all {
                "Running"
            } else if failed {
                "Failed"
            } else {
                "Succeeded"
            };
            self.report(world, &started, phase, &codes).await;
            if !ended.is_empty() && self.pause(RESTART).await {
                break;
            }
            for container in ended {
                running
                    .insert(container.name.clone(), self.begin(world, machine, &identity, container).await?);
            }
        }
        self.stop(running).await;
        Ok(())
    }

    /// Its directory, its network and its service account.
    async fn prepare(&self, world: &World) -> Result<Identity, String> {
        let text = |error: std::io::Error| error.to_string();
        let _ = std::fs::remove_dir_all(&self.dir); // of a pod with the same name
        for dir in ["tmp", "account"] {
            std::fs::create_dir_all(self.dir.join(dir)).map_err(text)?;
        }
        let everyone = std::os::unix::fs::PermissionsExt::from_mode(0o1777);
        std::fs::set_permissions(self.dir.join("tmp"), everyone).map_err(text)?;
        let namespace = self.pod.namespace().unwrap_or_default();
        let account = self.pod.spec.as_ref().and_then(|spec| spec.service_account_name.clone());
        let accounts: Api<ServiceAccount> = Api::namespaced(world.client.clone(), &namespace);
        let spec = TokenRequestSpec { expiration_seconds: Some(24 * 3600), ..TokenRequestSpec::default() };
        let request = TokenRequest { spec: Some(spec), ..TokenRequest::default() };
        let account = account.unwrap_or_else(|| "default".to_owned());
        let token = accounts.create_token_request(&account, &PostParams::default(), &request).await;
        let token = token
            .map_err(|error| error.to_string())?
            .status
            .and_then(|status| status.token)
            .unwrap_or_default();
        let write = |path: &str, text: &str| std::fs::write(Path::new(&self.dir).join(path), text);
        write("account/token", &token).map_err(text)?;
        write("account/ca.crt", &world.authority).map_err(text)?;
        write("account/namespace", &namespace).map_err(text)?;
        write("hosts", "").map_err(text)?;
        // Names that are not in hosts do not exist; without this, each of them takes seconds.
        write("resolv.conf", "nameserver 127.0.0.1\noptions timeout:1 attempts:1\n").map_err(text)?;
        let (network, address) = world.network.join().await?;
        let identity = Identity {
            name: self.name().to_owned(),
            namespace,
            uid: self.uid().to_owned(),
            address,
            network,
        };
        self.parts().identity = identity.clone();
        // The next look for pods writes the hosts.
        let hosts = self.dir.join("hosts");
        let is_listed = || std::fs::read_to_string(&hosts).is_ok_and(|text| text.contains(self.name()));
        while !is_listed() && !self.pause(LOOK_EVERY).await {}
        Ok(identity)
    }

    async fn begin(
        &self,
        world: &World,
        machine: &Machine,
        identity: &Identity,
        container: &Container,
    ) -> Result<Running, String> {
        let environment = environment(&world.client, machine, identity, &self.pod, container).await;
        let running = Running::start(container, machine, &identity.network, &self.dir, &environment);
        let mut running = running.map_err(|error| format!("container {}: {error}", container.name))?;
        // Until the namespaces exist, there is no process in them.
        let pid = loop {
            match running.pid() {
                Some(pid) => break pid,
                None if running.exit_code().is_some() => break 0,
                None => tokio::time::sleep(Duration::from_millis(2)).await,
            }
        };
        self.parts().containers.insert(container.name.clone(), (pid, environment));
        Ok(running)
    }

    /// Runs an init container to its end.
    async fn once(
        &self,
        world: &World,
        machine: &Machine,
        identity: &Identity,
        container: &Container,
    ) -> Result<i32, String> {
        let mut running = self.begin(world, machine, identity, container).await?;
        loop {
            if let Some(code) = running.exit_code() {
                return Ok(code);
            }
            if self.pause(LOOK_EVERY).await {
                running.kill();
                return Ok(0);
            }
        }
    }

    /// `true`: the pod is deleted meanwhile, or has been before.
    async fn pause(&self, span: Duration) -> bool {
        let mut ending = self.ending.subscribe();
        tokio::time::timeout(span, ending.wait_for(Option::is_some)).await.is_ok()
    }

    async fn stop(&self, mut running: BTreeMap<String, Running>) {
        let grace = self.ending.borrow().unwrap_or_default();
        running.values().for_each(|container| container.signal(Signal::SIGTERM));
        let deadline = Instant::now() + Duration::from_secs(grace.unsigned_abs());
        while running.values_mut().any(|container| container.exit_code().is_none())
            && Instant::now() < deadline
        {
            tokio::time::sleep(LOOK_EVERY).await;
        }
        running.values_mut().for_each(Running::kill);
    }

    async fn report(&self, world: &World, started: &str, phase: &str, codes: &BTreeMap<String, Option<i32>>) {
        let containers = self.pod.spec.iter().flat_map(|spec| &spec.containers);
        let state = |name: &str| match codes.get(name) {
            None => json!({"waiting": {"reason": "ContainerCreating"}}),
            Some(None) => json!({"running": {"startedAt": started}}),
            Some(Some(code)) => {
                let reason = if *code == 0 { "Completed" } else { "Error" };
                json!({"terminated": {"exitCode": code, "reason": reason, "startedAt": started}})
            }
        };
        let status = |container: &Container| {
            let runs = codes.get(&container.name) == Some(&None);
            json!({"name": container.name, "image": container.image.clone().unwrap_or_default(), "imageID": "",
                "restartCount": 0, "ready": runs, "started": runs, "state": state(&container.name)})
        };
        let is_ready = phase == "Running" && codes.values().all(Option::is_none);
        let condition = |kind: &str| {
            let status = if is_ready { "True" } else { "False" };
            json!({"type": kind, "status": status, "lastTransitionTime": k8s_openapi::jiff::Timestamp::now().to_string()})
        };
        let conditions = ["Initialized", "ContainersReady", "Ready"].map(condition);
        let address = self.address().unwrap_or_default();
        let status = json!({"status": {
            "phase": phase, "podIP": address, "podIPs": [{"ip": address}], "hostIP": world.network.host(), "startTime": started,
            "containerStatuses": containers.map(status).collect::<Vec<Value>>(),
            "conditions": conditions,
        }});
        let pods: Api<Pod> = Api::namespaced(world.client.clone(), &self.pod.namespace().unwrap_or_default());
        let reported =
            pods.patch_status(self.name(), &PatchParams::default(), &Patch::Strategic(status)).await;
        if let Err(error) = reported
            && self.ending.borrow().is_none()
        {
            eprintln!("pod {}: {error}", self.name());
        }
    }
}
