//! Detects other autoscalers that manage the same Ray cluster.
//!
//! `ray start --head` starts Ray's own autoscaler, the monitor, by default. It is detected by its Prometheus metrics,
//! or else as described in [`crate::monitor`]. A second Ostler is detected by the lease that each Ostler tries to hold
//! in the key-value store of the GCS. A lease has four lines: the owner, the time of its last renewal, the PID
//! namespace and the PID.

use crate::config::Config;
use crate::connection::Session;
use crate::handshake::{kv_get, kv_put};
use crate::monitor::{MonitorDetector, is_generated_node_type};
use ostler_model::{OtherAutoscaler, WorkloadState};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

const LEASE_NAMESPACE: &[u8] = b"ostler";
const LEASE_KEY: &[u8] = b"autoscaler";
/// How often the lease is renewed or checked, and how soon the monitor's metrics are scraped again after an error.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// A lease that has not changed for this long has expired.
const LEASE_DURATION: Duration = Duration::from_secs(15);

/// How often the monitor's metrics are scraped after a response, or after a timeout such as a firewall causes.
const SLOW_SCRAPE_INTERVAL: Duration = Duration::from_secs(60);
/// The timeout of a scrape. It is short, because the monitor runs next to the GCS and the scrape delays an observation.
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(1);
/// How much of the metrics is read. A node type takes about 200 bytes in each of three metrics.
const METRICS_BYTES_MAX: u64 = 4 << 20;
/// The head's node type in Ray's default configuration. A monitor without a cluster file always reports it.
const DEFAULT_HEAD_TYPE: &str = "ray.head.default";

/// Polls for other autoscalers, and remembers the results between polls.
#[derive(Debug, Default)]
pub(crate) struct AutoscalerDetector {
    /// Ray's own autoscaler, if the last check found it.
    monitor: Option<OtherAutoscaler>,
    next_monitor_check: Option<Instant>,
    monitor_detector: MonitorDetector,
    /// The unexpired lease of another Ostler, if there is one.
    foreign_lease: Option<ForeignLease>,
    next_lease_check: Option<Instant>,
}

#[derive(Debug)]
struct ForeignLease {
    value: String,
    /// When this value was first read. Expiry is measured from here, so that the two clocks need not agree.
    unchanged_since: Instant,
}

impl AutoscalerDetector {
    /// Runs the checks whose interval has passed, and returns another Ostler or else Ray's monitor, if either was
    /// found. An autoscaler that cannot be reached counts as absent. `owner` identifies this Ostler. `session` is the
    /// connection to the GCS, whereas `state.session` is Ray's session name.
    pub(crate) async fn detect(
        &mut self,
        config: &Config,
        owner: &str,
        session: &Session,
        state: &WorkloadState,
    ) -> Option<OtherAutoscaler> {
        let now = Instant::now();
        if self.next_lease_check.is_none_or(|due| now >= due) {
            self.next_lease_check = Some(now + POLL_INTERVAL);
            self.renew_lease(config, owner, session, now).await;
        }
        if self.next_monitor_check.is_none_or(|due| now >= due) {
            self.check_monitor(config, session, state, now).await;
        }

        match &self.foreign_lease {
            Some(lease) => Some(OtherAutoscaler {
                name: format!("Ostler on {}", lease.value.split('\n').next().unwrap_or_default()),
                launches: true,
            }),
            None => self.monitor.clone(),
        }
    }

    /// Searches for Ray's monitor, and schedules the next search.
    async fn check_monitor(
        &mut self,
        config: &Config,
        session: &Session,
        state: &WorkloadState,
        now: Instant,
    ) {
        let head = state.nodes.iter().find(|node| node.head && node.status.is_up());
        let host = head.map_or("", |head| &head.address);
        let metrics = timeout(SCRAPE_TIMEOUT, scrape_metrics(host, config.monitor_port)).await;

        // An error such as a refused connection (`Ok(None)`) returns quickly, so it is retried soon. A timeout or a
        // full response delays the observation, and is repeated less often.
        let interval = if metrics == Ok(None) { POLL_INTERVAL } else { SLOW_SCRAPE_INTERVAL };
        self.next_monitor_check = Some(now + interval);

        self.monitor = metrics.ok().flatten().and_then(|text| monitor_from_metrics(&text, host, state));
        if self.monitor.is_none() && head.is_some() {
            let name = format!("Ray's own autoscaler on {host}");
            let launches = self.monitor_detector.detect(config, session, &state.session).await;
            self.monitor = launches.map(|launches| OtherAutoscaler { name, launches });
        }
    }

    /// Acquires or renews the lease, unless another Ostler holds it.
    async fn renew_lease(&mut self, config: &Config, owner: &str, session: &Session, now: Instant) {
        let Ok(stored) = kv_get(config, &session.gcs_client, LEASE_KEY, LEASE_NAMESPACE).await else {
            return;
        };
        if !self.observe_lease(owner, &String::from_utf8_lossy(&stored), now) {
            return;
        }

        let time = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis();
        let lease = format!("{owner}\n{time}\n{}\n{}", pid_namespace_id(), std::process::id());
        if let Err(error) =
            kv_put(config, &session.gcs_client, LEASE_KEY, LEASE_NAMESPACE, lease.as_bytes()).await
        {
            // The lease could not be written. The next poll tries again.
            tracing::debug!(%error, "could not sign in the GCS");
        }
    }

    /// Records the lease that is `stored` in the GCS, if another Ostler holds it. Returns whether `owner` may overwrite
    /// it: it is empty, is already `owner`'s, has expired, or its holder has exited.
    fn observe_lease(&mut self, owner: &str, stored: &str, now: Instant) -> bool {
        let is_free_or_own = stored.is_empty() || stored.split('\n').next() == Some(owner);
        let unchanged_since = match self.foreign_lease.take() {
            Some(previous) if previous.value == stored => previous.unchanged_since,
            _ => now,
        };
        if is_free_or_own || has_holder_exited(stored) || now - unchanged_since >= LEASE_DURATION {
            return true;
        }

        self.foreign_lease = Some(ForeignLease { value: stored.to_owned(), unchanged_since });
        false
    }
}

/// Identifies this process's PID namespace across hosts and reboots. It is empty if `/proc` cannot be read.
fn pid_namespace_id() -> String {
    let Ok(boot_id) = std::fs::read_to_string("/proc/sys/kernel/random/boot_id") else {
        return String::new();
    };
    let Ok(namespace) = std::fs::read_link("/proc/self/ns/pid") else { return String::new() };
    format!("{} {}", boot_id.trim(), namespace.display())
}

/// Whether a lease was written by a process in this PID namespace that no longer exists.
fn has_holder_exited(lease: &str) -> bool {
    let mut lines = lease.split('\n').skip(2);
    let namespace = lines.next().unwrap_or_default();
    if namespace.is_empty() || namespace != pid_namespace_id() {
        return false;
    }

    let Some(pid) = lines.next().and_then(|pid| pid.parse::<i32>().ok()) else { return false };
    let Some(pid) = rustix::process::Pid::from_raw(pid.max(0)) else { return false };
    rustix::process::test_kill_process(pid) == Err(rustix::io::Errno::SRCH)
}

/// Fetches `/metrics`, and returns the raw HTTP response. Returns `None` on any error.
async fn scrape_metrics(host: &str, port: u16) -> Option<String> {
    let mut stream = TcpStream::connect((host, port)).await.ok()?;
    // With HTTP/1.0, the server closes the connection at the end of the response.
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await.ok()?;
    let mut text = String::new();
    stream.take(METRICS_BYTES_MAX).read_to_string(&mut text).await.ok()?;
    Some(text)
}

/// Describes the monitor that serves `metrics`. Returns `None` if they are not from a monitor of this cluster.
fn monitor_from_metrics(metrics: &str, host: &str, state: &WorkloadState) -> Option<OtherAutoscaler> {
    // Under KubeRay, Ostler serves the same metrics on the same port.
    if metrics.contains("\nostler_build_info{") {
        return None;
    }

    let session_label = format!("SessionName=\"{}\"", state.session);
    let node_types: BTreeSet<&str> = metrics
        .lines()
        .filter(|line| line.starts_with("autoscaler_active_nodes{") && line.contains(&session_label))
        .filter_map(|line| Some(line.split_once("NodeType=\"")?.1.split_once('"')?.0))
        .collect();
    if node_types.is_empty() {
        return None;
    }

    // A monitor without a cluster file cannot launch nodes. Such a monitor reports generated node types, or reports
    // Ray's default head type, either as the only type or although the real head has another one.
    // A node's `offering` is its Ray node type.
    let head_type = state.nodes.iter().find(|node| node.head).and_then(|node| node.offering.as_ref());
    let has_default_config = node_types.contains(DEFAULT_HEAD_TYPE)
        && (node_types.len() == 1 || head_type.is_some_and(|name| name.as_str() != DEFAULT_HEAD_TYPE));
    let is_read_only = node_types.iter().any(|name| is_generated_node_type(name)) || has_default_config;
    Some(OtherAutoscaler { name: format!("Ray's own autoscaler on {host}"), launches: !is_read_only })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a monitor with these node types launches nodes, given metrics in the format of Ray 2.60.0.
    fn launches(types: &[&str], session: &str) -> Option<bool> {
        let line = |name: &&str| {
            format!("autoscaler_active_nodes{{NodeType=\"{name}\",SessionName=\"{session}\"}} 1.0\n")
        };
        let metrics: String = types.iter().map(line).collect();
        let state = WorkloadState { session: "session_1".into(), ..WorkloadState::default() };
        monitor_from_metrics(&metrics, "10.0.0.1", &state).map(|found| found.launches)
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
    fn lease_of_an_exited_process_expires_at_once() {
        let may_take_lease = |pid_namespace: &str, id: u32| {
            AutoscalerDetector::default().observe_lease(
                "b",
                &format!("a\n1\n{pid_namespace}\n{id}"),
                Instant::now(),
            )
        };
        let unused = 1 << 30;
        assert!(may_take_lease(&pid_namespace_id(), unused));
        assert!(!may_take_lease(&pid_namespace_id(), std::process::id()));
        assert!(!may_take_lease("another host", unused));
    }

    #[test]
    fn the_first_ostler_holds_the_lease() {
        let (mut second, start) = (AutoscalerDetector::default(), Instant::now());
        let after = |seconds| start + Duration::from_secs(seconds);
        assert!(second.observe_lease("b", "", after(0)));
        assert!(!second.observe_lease("b", "a\n1", after(0)), "another one is there");
        assert!(!second.observe_lease("b", "a\n2", after(14)), "and signs again");
        assert!(!second.observe_lease("b", "a\n2", after(28)));
        assert!(second.observe_lease("b", "a\n2", after(29)), "but no longer");
        assert!(second.observe_lease("b", "b\n3", after(30)));
    }
}
