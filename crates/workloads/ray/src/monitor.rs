//! Detects Ray's own autoscaler, the `monitor.py` process, on a head where it serves no metrics because
//! `prometheus_client` is missing.
//!
//! If Ostler runs on the head, it finds the process in `/proc`. Otherwise it checks whether the status that autoscaler
//! v1 writes to the GCS is still being updated.

use crate::config::Config;
use crate::connection::Session;
use crate::handshake::kv_get;
use serde_json::Value;
use std::time::{Duration, SystemTime};
use tokio::time::Instant;

const STATUS_KEY: &[u8] = b"__autoscaling_status";
/// An older status is ignored. The monitor writes one every five seconds, unless its node provider is slow.
const STALE_AFTER: Duration = Duration::from_secs(30);

/// Detects Ray's monitor by its process or its status, and remembers the results between polls.
#[derive(Debug, Default)]
pub(crate) struct MonitorDetector {
    /// The Ray session for which `/proc` had no monitor. One search is enough, since a monitor starts before the head
    /// node does.
    searched_session: Option<String>,
    /// The Ray session whose head runs on this host. Without a monitor process here, any status in the GCS is outdated.
    local_session: Option<String>,
    last_status: Option<StatusTime>,
}

/// When the monitor wrote a status.
#[derive(Debug)]
struct StatusTime {
    /// The status's `time` field, by the head's clock.
    reported: String,
    /// The estimated time by this host's clock. `None` if it is too long ago to represent.
    written_at: Option<Instant>,
}

/// The processes of one Ray session on this host.
#[derive(Default)]
struct LocalProcesses {
    /// Whether the monitor launches nodes. `None` if there is no monitor process.
    monitor_launches: Option<bool>,
    has_gcs: bool,
}

impl MonitorDetector {
    /// Returns whether the monitor of the Ray session named `session` launches nodes, or `None` if no monitor is
    /// detected. `gcs` is the connection to the GCS.
    pub(crate) async fn detect(&mut self, config: &Config, gcs: &Session, session: &str) -> Option<bool> {
        if self.searched_session.as_deref() != Some(session) {
            let name = session.to_owned();
            let local = tokio::task::spawn_blocking(move || scan_processes(&name)).await.unwrap_or_default();
            if local.monitor_launches.is_some() || local.has_gcs {
                self.local_session = Some(session.to_owned());
            }
            if local.monitor_launches.is_some() {
                return local.monitor_launches;
            }
            self.searched_session = Some(session.to_owned());
        }

        // On the head itself, the list of processes is conclusive.
        if self.local_session.as_deref() == Some(session) {
            return None;
        }

        let status = kv_get(config, &gcs.gcs_client, STATUS_KEY, b"").await.ok()?;
        self.detect_from_status(&serde_json::from_slice(&status).ok()?, Instant::now())
    }

    /// Returns whether the monitor that wrote `status` launches nodes, or `None` if the status is stale or incomplete.
    fn detect_from_status(&mut self, status: &Value, now: Instant) -> Option<bool> {
        let reported = status["time"].to_string();
        let written_at = match self.last_status.take() {
            Some(last) if last.reported == reported => last.written_at,
            // A status that differs from the last one was written since the previous poll.
            Some(_) => Some(now),
            // The first status is dated by the head's clock. If that is skewed, the next status corrects the estimate.
            None => {
                let seconds =
                    reported.split('.').next().and_then(|seconds| seconds.parse().ok()).unwrap_or(0);
                let unix_now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
                now.checked_sub(unix_now.saturating_sub(Duration::from_secs(seconds)))
            }
        };
        self.last_status = Some(StatusTime { reported, written_at });
        if now - written_at? >= STALE_AFTER {
            return None;
        }

        let node_types = status["autoscaler_report"]["active_nodes"].as_object()?;
        Some(!node_types.is_empty() && !node_types.keys().any(|name| is_generated_node_type(name)))
    }
}

/// Whether a node type is named `node_<NODE ID>`. A monitor without a cluster file only reports the existing nodes, and
/// makes up such a type for each node that has none.
pub(crate) fn is_generated_node_type(name: &str) -> bool {
    let id = name.strip_prefix("node_").filter(|id| id.len() == 56);
    id.is_some_and(|id| id.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Searches `/proc` for the monitor and the GCS of a Ray session.
fn scan_processes(session: &str) -> LocalProcesses {
    let mut local = LocalProcesses::default();
    for process in std::fs::read_dir("/proc").into_iter().flatten().flatten() {
        let Ok(command) = std::fs::read(process.path().join("cmdline")) else { continue };
        let command = String::from_utf8_lossy(&command);
        if local.monitor_launches.is_none() {
            local.monitor_launches = detect_from_command(&command, session);
        }
        local.has_gcs |= command.contains("/gcs_server\0") && command.contains(&format!("/{session}/"));
    }
    local
}

/// Returns whether the monitor with this NUL-separated command line launches nodes, which it does if it has a cluster
/// file. Returns `None` if the command is not a monitor whose log directory belongs to `session`.
fn detect_from_command(command: &str, session: &str) -> Option<bool> {
    let arguments = || command.split('\0');
    let is_monitor = arguments().any(|arg| arg.ends_with("/monitor.py") && arg.contains("/autoscaler/"));
    let is_in_session =
        arguments().any(|arg| arg.starts_with("--logs-dir=") && arg.split('/').any(|part| part == session));
    if session.is_empty() || !is_monitor || !is_in_session {
        return None;
    }
    Some(arguments().any(|arg| arg.starts_with("--autoscaling-config=")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_monitor_of_this_session_launches_if_it_has_a_cluster_file() {
        let command = "python\0-u\0/env/ray/autoscaler/v2/monitor.py\0--logs-dir=/tmp/ray/session_1/logs\0";
        assert_eq!(detect_from_command(command, "session_1"), Some(false));
        assert_eq!(
            detect_from_command(&format!("{command}--autoscaling-config=/a.yaml\0"), "session_1"),
            Some(true)
        );
        assert_eq!(detect_from_command(command, "session_12"), None);
        assert_eq!(
            detect_from_command(&command.replace("autoscaler/v2/", "_private/log_"), "session_1"),
            None
        );
    }

    #[test]
    fn a_status_counts_while_it_is_rewritten() {
        let status = |time: u64| json!({"time": time, "autoscaler_report": {"active_nodes": {"head": 1}}});
        let (mut detector, start) = (MonitorDetector::default(), Instant::now());
        assert_eq!(detector.detect_from_status(&status(1), start), None, "it may be left over");
        assert_eq!(detector.detect_from_status(&status(2), start), Some(true));
        assert_eq!(detector.detect_from_status(&status(2), start + STALE_AFTER / 2), Some(true));
        assert_eq!(detector.detect_from_status(&status(2), start + STALE_AFTER), None);
    }
}
