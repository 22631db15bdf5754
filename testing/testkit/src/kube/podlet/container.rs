//! A container: a process with its own view of files, processes and network.

use super::Machine;
use super::network::API_PORT;
use super::pod::Identity;
use k8s_openapi::api::core::v1::{ConfigMap, Container, EnvVar, Pod, Secret};
use kube::api::Api;
use kube::{Client, ResourceExt};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::path::Path;
use std::process::Stdio;
use tokio::process::{Child, Command};

/// Runs in the namespaces of the container. `$1` is the directory of the pod, `$2` the root of the image or empty.
const PREPARE: &str = r#"
dir=$1 root=$2; shift 2
account=$root/var/run/secrets/kubernetes.io/serviceaccount
mkdir -p "$account" "$root/tmp" "$root/etc" "$root/proc" "$root/dev"
[ -z "$root" ] || touch "$root/etc/hosts" "$root/etc/resolv.conf"
mount --bind "$dir/account" "$account"
mount --bind "$dir/hosts" "$root/etc/hosts"
mount --bind "$dir/resolv.conf" "$root/etc/resolv.conf"
mount --bind "$dir/tmp" "$root/tmp"
cd /tmp
hostname "$HOSTNAME"
[ -n "$root" ] || exec setsid "$@"
mount -t proc proc "$root/proc"
mount --rbind /dev "$root/dev"
exec setsid chroot "$root" "$@"
"#;

/// The process around a container. The container itself is its child.
#[derive(Debug)]
pub(super) struct Running {
    child: Child,
}

impl Running {
    pub(super) fn start(
        spec: &Container,
        machine: &Machine,
        network: &str,
        dir: &Path,
        environment: &BTreeMap<String, String>,
    ) -> std::io::Result<Self> {
        let log =
            OpenOptions::new().create(true).append(true).open(dir.join(format!("{}.log", spec.name)))?;
        let root = spec.image.as_ref().and_then(|image| machine.images.get(image));
        let root = root.map(|root| root.display().to_string()).unwrap_or_default();
        let words = spec.command.iter().chain(&spec.args).flatten().map(|word| expanded(word, environment));
        // If this thread dies, so does `unshare`, and with it everything in the container.
        let child = Command::new("setpriv")
            .args(["--pdeathsig", "KILL", "ip", "netns", "exec", network])
            .args(["unshare", "--mount", "--uts", "--pid", "--fork", "--kill-child=KILL", "--mount-proc"])
            .args(["sh", "-ec", PREPARE, "podlet"])
            .arg(dir)
            .arg(root)
            .args(words)
            .env_clear()
            .envs(environment)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()?;
        Ok(Self { child })
    }

    /// The container's first process, as this host numbers it.
    pub(super) fn pid(&self) -> Option<i32> {
        let outer = self.child.id()?;
        let children = std::fs::read_to_string(format!("/proc/{outer}/task/{outer}/children")).ok()?;
        children.split_whitespace().next()?.parse().ok()
    }

    /// The exit code, once it has ended.
    pub(super) fn exit_code(&mut self) -> Option<i32> {
        let status = self.child.try_wait().ok()??;
        Some(status.code().unwrap_or(137))
    }

    pub(super) fn signal(&self, signal: Signal) {
        if let Some(pid) = self.pid() {
            let _ = killpg(Pid::from_raw(pid), signal); // it may have ended just now
        }
    }

    pub(super) fn kill(&mut self) {
        let _ = self.child.start_kill(); // the same
    }
}

/// The variables of a container, in the order in which they may refer to each other.
pub(super) async fn environment(
    client: &Client,
    machine: &Machine,
    identity: &Identity,
    pod: &Pod,
    container: &Container,
) -> BTreeMap<String, String> {
    let fixed = [
        ("PATH", machine.path.as_str()),
        ("HOME", "/tmp"),
        ("LANG", "C.UTF-8"),
        ("HOSTNAME", &identity.name),
        ("KUBERNETES_SERVICE_HOST", "kubernetes.default"),
        ("KUBERNETES_SERVICE_PORT", &API_PORT.to_string()),
        ("KUBERNETES_SERVICE_PORT_HTTPS", &API_PORT.to_string()),
        ("PYTHONDONTWRITEBYTECODE", "1"),
        // The other resolver ignores /etc/hosts.
        ("GRPC_DNS_RESOLVER", "native"),
    ];
    let mut all: BTreeMap<String, String> =
        fixed.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    for variable in container.env.iter().flatten() {
        let value = match &variable.value {
            Some(text) => expanded(text, &all),
            None => value_from(client, identity, pod, variable).await.unwrap_or_default(),
        };
        all.insert(variable.name.clone(), value);
    }
    all
}

async fn value_from(client: &Client, identity: &Identity, pod: &Pod, variable: &EnvVar) -> Option<String> {
    let source = variable.value_from.as_ref()?;
    if let Some(secret) = &source.secret_key_ref {
        let secrets: Api<Secret> = Api::namespaced(client.clone(), &identity.namespace);
        let value = secrets.get_opt(&secret.name).await.ok()??.data?.remove(&secret.key)?;
        return String::from_utf8(value.0).ok();
    }
    if let Some(map) = &source.config_map_key_ref {
        let maps: Api<ConfigMap> = Api::namespaced(client.clone(), &identity.namespace);
        return maps.get_opt(&map.name).await.ok()??.data?.remove(&map.key);
    }
    if source.resource_field_ref.is_some() {
        return Some("1".to_owned());
    }
    let path = &source.field_ref.as_ref()?.field_path;
    if let Some((of, key)) = path.strip_suffix("']").and_then(|path| path.split_once("['")) {
        let from = if of == "metadata.labels" { pod.labels() } else { pod.annotations() };
        return from.get(key).cloned();
    }
    Some(match path.as_str() {
        "metadata.name" => identity.name.clone(),
        "metadata.namespace" => identity.namespace.clone(),
        "metadata.uid" => identity.uid.clone(),
        "status.podIP" | "status.podIPs" => identity.address.clone(),
        "spec.nodeName" => pod.spec.as_ref()?.node_name.clone()?,
        _ => return None,
    })
}

/// Replaces `$(NAME)` by the variable, if there is one.
fn expanded(text: &str, variables: &BTreeMap<String, String>) -> String {
    let mut parts = text.split("$(");
    let mut result = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part.split_once(')').and_then(|(name, rest)| Some((variables.get(name)?, rest))) {
            Some((value, rest)) => result.extend([value, rest]),
            None => result.extend(["$(", part]),
        }
    }
    result
}

#[cfg(test)]
mod tests {
    #[test]
    fn variables_are_expanded_as_kubernetes_does() {
        let variables = std::collections::BTreeMap::from([("A".to_owned(), "x".to_owned())]);
        assert_eq!(super::expanded("$(A) $(date) $A $(A)$(", &variables), "x $(date) $A x$(");
    }
}
