//! Other autoscalers of the same cluster. `ray start --head` starts Ray's own, the monitor, unless told not to; and somebody
//! may run a second Ostler.
//!
//! The monitor shows itself by its metrics, or else by the [traces](crate::monitor) that it leaves. Ostlers sign in the GCS:
//! whoever comes second finds the signature of the first.

use crate::config::Config;
use crate::greeting::{get, put};
use crate::link::Session;
use crate::monitor::{Traces, is_mirrored_type};
use ostler_model::{OtherAutoscaler, WorkloadState};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

const NAMESPACE: &[u8] = b"ostler";
const SIGNATURE: &[u8] = b"autoscaler";
/// How often an Ostler signs, and looks for others.
const EVERY: Duration = Duration::from_secs(5);
/// One that has not signed for this long is gone.
const GONE_AFTER: Duration = Duration::from_secs(15);

/// The monitor is asked again after this time if it is there, or if a firewall is in the way.
const MONITOR_AGAIN: Duration = Duration::from_secs(60);
/// It is near the GCS, and not worth waiting for.
const MONITOR_TIMEOUT: Duration = Duration::from_secs(1);
/// A node type takes about 200 bytes in each of three metrics.
const METRICS_MAX: u64 = 4 << 20;
/// The type of the head in Ray's defaults. A monitor without a cluster file always knows it.
const DEFAULT_HEAD: &str = "ray.head.default";

/// What is known of them.
#[derive(Debug, Default)]
pub(crate) struct Others {
    monitor: Option<OtherAutoscaler>,
    monitor_due: Option<Instant>,
    traces: Traces,
    /// The last signature that was not ours, and since when it has been the same.
    signature: Option<(String, Instant)>,
    signature_due: Option<Instant>,
}

impl Others {
    /// Looks for them if it is time to. Whoever cannot be asked is not there.
    pub(crate) async fn look(
        &mut self,
        config: &Config,
        owner: &str,
        session: &Session,
        state: &WorkloadState,
    ) -> Option<OtherAutoscaler> {
        let now = Instant::now();
        if self.signature_due.is_none_or(|due| now >= due) {
            self.signature_due = Some(now + EVERY);
            self.sign(config, owner, session, now).await;
        }
        if self.monitor_due.is_none_or(|due| now >= due) {
            let head = state.nodes.iter().find(|node| node.head && node.status.is_up());
            let host = head.map_or("", |head| &head.address);
            let metrics = timeout(MONITOR_TIMEOUT, metrics(host, config.monitor_port)).await;
            self.monitor_due = Some(now + if metrics == Ok(None) { EVERY } else { MONITOR_AGAIN });
            self.monitor = metrics.ok().flatten().and_then(|text| monitor(&text, host, state));
            if self.monitor.is_none() && head.is_some() {
                let name = format!("Ray's own autoscaler on {host}");
                let launches = self.traces.find(config, session, &state.session).await;
                self.monitor = launches.map(|launches| OtherAutoscaler { name, launches });
            }
        }
        let signed = self.signature.as_ref().map(|(signature, _)| OtherAutoscaler {
            name: format!("Ostler on {}", signature.split('\n').next().unwrap_or_default()),
            launches: true,
        });
        signed.or_else(|| self.monitor.clone())
    }

    /// Signs, unless another Ostler does.
    async fn sign(&mut self, config: &Config, owner: &str, session: &Session, now: Instant) {
        let Ok(found) = get(config, &session.caller, SIGNATURE, NAMESPACE).await else { return };
        if !self.may_sign(owner, &String::from_utf8_lossy(&found), now) {
            return;
        }
        let time = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis();
        let signature = format!("{owner}\n{time}\n{}\n{}", process_table(), std::process::id());
        if let Err(error) = put(config, &session.caller, SIGNATURE, NAMESPACE, signature.as_bytes()).await {
            tracing::debug!(%error, "could not sign in the GCS");
        }
    }

    /// `found`: the signature in the GCS. That of another Ostler holds as long as it changes.
    fn may_sign(&mut self, owner: &str, found: &str, now: Instant) -> bool {
        let ours = found.is_empty() || found.split('\n').next() == Some(owner);
        let since = self.signature.take().filter(|(known, _)| known == found).map_or(now, |(_, since)| since);
        if ours || has_ended(found) || now - since >= GONE_AFTER {
            return true;
        }
        self.signature = Some((found.to_owned(), since));
        false
    }
}

/// The same for all processes that see each other under the same ids; empty if that is not known.
fn process_table() -> String {
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok();
    let both = boot.zip(std::fs::read_link("/proc/self/ns/pid").ok());
    both.map(|(boot, namespace)| format!("{} {}", boot.trim(), namespace.display())).unwrap_or_default()
}

/// Whether the signature is that of a process of this host that no longer exists.
fn has_ended(signature: &str) -> bool {
    let mut lines = signature.split('\n').skip(2);
    let (table, id) = (lines.next().unwrap_or_default(), lines.next().and_then(|id| id.parse().ok()));
    let is_gone = |id: i32| {
        let process = rustix::process::Pid::from_raw(id.max(0));
        process.is_some_and(|process| {
            rustix::process::test_kill_process(process) == Err(rustix::io::Errno::SRCH)
        })
    };
    !table.is_empty() && table == process_table() && id.is_some_and(is_gone)
}

async fn metrics(host: &str, port: u16) -> Option<String> {
    let mut stream = TcpStream::connect((host, port)).await.ok()?;
    // In this version of HTTP, the answer ends with the connection.
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await.ok()?;
    let mut text = String::new();
    stream.take(METRICS_MAX).read_to_string(&mut text).await.ok()?;
    Some(text)
}

/// The monitor of this cluster, from its metrics.
fn monitor(metrics: &str, host: &str, state: &WorkloadState) -> Option<OtherAutoscaler> {
    // Under KubeRay, Ostler serves the same metrics on the same port.
    if metrics.contains("\nostler_build_info{") {
        return None;
    }

    let session = format!("SessionName=\"{}\"", state.session);
    let ours = metrics
        .lines()
        .filter(|line| line.starts_with("autoscaler_active_nodes{") && line.contains(&session));
    let node_type = |line: &'_ str| Some(line.split_once("NodeType=\"")?.1.split_once('"')?.0.to_owned());
    let types: BTreeSet<String> = ours.filter_map(node_type).collect();
    let head = state.nodes.iter().find(|node| node.head).and_then(|node| node.pool.as_ref());
    let knows_default = types.contains(DEFAULT_HEAD);
    let only_shows = types.iter().any(|name| is_mirrored_type(name))
        || knows_default && (types.len() == 1 || head.is_some_and(|head| head.as_str() != DEFAULT_HEAD));
    let name = format!("Ray's own autoscaler on {host}");
    (!types.is_empty()).then_some(OtherAutoscaler { name, launches: !only_shows })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As Ray 2.60.0 serves them.
    fn launches(types: &[&str], session: &str) -> Option<bool> {
        let line = |name: &&str| {
            format!("autoscaler_active_nodes{{NodeType=\"{name}\",SessionName=\"{session}\"}} 1.0\n")
        };
        let metrics: String = types.iter().map(line).collect();
        let state = WorkloadState { session: "session_1".into(), ..WorkloadState::default() };
        monitor(&metrics, "10.0.0.1", &state).map(|found| found.launches)
    }

    #[test]
    fn a_monitor_without_a_cluster_file_cannot_launch() {
        let head = "node_7820380e1a068234788abcef411110ddbd2c462278eafbcd1383770d";
        assert_eq!(launches(&["ray.head.default"], "session_1"), Some(false));
        assert_eq!(launches(&["ray.head.default", head, "small"], "session_1"), Some(false));
        assert_eq!(launches(&["ray.head.default", "small"], "session_1"), Some(true));
        assert_eq!(launches(&["ray.head.default", "small"], "session_2"), None, "of another cluster");
    }

    #[test]
    fn an_ostler_that_has_ended_on_this_host_is_gone_at_once() {
        let may_sign = |table: &str, id: u32| {
            Others::default().may_sign("b", &format!("a\n1\n{table}\n{id}"), Instant::now())
        };
        let unused = 1 << 30;
        assert!(may_sign(&process_table(), unused));
        assert!(!may_sign(&process_table(), std::process::id()));
        assert!(!may_sign("another host", unused));
    }

    #[test]
    fn the_first_ostler_is_the_one_that_signs() {
        let (mut second, start) = (Others::default(), Instant::now());
        let after = |seconds| start + Duration::from_secs(seconds);
        assert!(second.may_sign("b", "", after(0)));
        assert!(!second.may_sign("b", "a\n1", after(0)), "another one is there");
        assert!(!second.may_sign("b", "a\n2", after(14)), "and signs again");
        assert!(!second.may_sign("b", "a\n2", after(28)));
        assert!(second.may_sign("b", "a\n2", after(29)), "but no longer");
        assert!(second.may_sign("b", "b\n3", after(30)));
    }
}
