//! Finds Ray's monitor on a head without `prometheus_client`, where it serves no metrics: by its process if Ostler runs on
//! the same host, or by the status that autoscaler v1 keeps writing to the GCS.

use crate::config::Config;
use crate::greeting::get;
use crate::link::Session;
use serde_json::Value;
use std::time::{Duration, SystemTime};
use tokio::time::Instant;

const STATUS_KEY: &[u8] = b"__autoscaling_status";
/// The monitor writes its status after each update, every five seconds unless its provider is slow.
const STALE_AFTER: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(crate) struct Traces {
    /// The session that had no monitor among this host's processes. A monitor starts before the head's node does.
    searched: Option<String>,
    /// The head of this session is among this host's processes, so a status is only left over from a monitor that has ended.
    was_here: Option<String>,
    /// The time in the last status, and when that status was new.
    status: Option<(String, Option<Instant>)>,
}

impl Traces {
    /// Whether the monitor launches nodes; `None` if there is no sign of one.
    pub(crate) async fn find(&mut self, config: &Config, gcs: &Session, session: &str) -> Option<bool> {
        if self.searched.as_deref() != Some(session) {
            let name = session.to_owned();
            let (found, has_gcs) =
                tokio::task::spawn_blocking(move || among_processes(&name)).await.unwrap_or_default();
            if found.is_some() || has_gcs {
                self.was_here = Some(session.to_owned());
            }
            if found.is_some() {
                return found;
            }
            self.searched = Some(session.to_owned());
        }
        if self.was_here.as_deref() == Some(session) {
            return None;
        }
        let status = get(config, &gcs.caller, STATUS_KEY, b"").await.ok()?;
        self.in_status(&serde_json::from_slice(&status).ok()?, Instant::now())
    }

    fn in_status(&mut self, status: &Value, now: Instant) -> Option<bool> {
        let time = status["time"].to_string();
        let written_at = match self.status.take() {
            Some((known, at)) if known == time => at,
            Some(_) => Some(now),
            // The head's clock may differ from ours. Then the next status tells.
            None => {
                let seconds = time.split('.').next().and_then(|seconds| seconds.parse().ok()).unwrap_or(0);
                let age = SystemTime::UNIX_EPOCH
                    .elapsed()
                    .unwrap_or_default()
                    .saturating_sub(Duration::from_secs(seconds));
                now.checked_sub(age)
            }
        };
        self.status = Some((time, written_at));
        written_at.filter(|&at| now - at < STALE_AFTER)?;
        let types = status["autoscaler_report"]["active_nodes"].as_object()?;
        Some(!types.is_empty() && !types.keys().any(|name| is_mirrored_type(name)))
    }
}

/// Without a cluster file the monitor only shows what is there, and calls a node without a type `node_ID`.
pub(crate) fn is_mirrored_type(name: &str) -> bool {
    let id = name.strip_prefix("node_").filter(|id| id.len() == 56);
    id.is_some_and(|id| id.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// What [`in_command`] says of the session's monitor, and whether its GCS is here.
fn among_processes(session: &str) -> (Option<bool>, bool) {
    let processes = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let commands = processes.filter_map(|process| std::fs::read(process.path().join("cmdline")).ok());
    let commands: Vec<String> =
        commands.map(|command| String::from_utf8_lossy(&command).into_owned()).collect();
    let is_gcs =
        |command: &String| command.contains("/gcs_server\0") && command.contains(&format!("/{session}/"));
    (commands.iter().find_map(|command| in_command(command, session)), commands.iter().any(is_gcs))
}

/// The monitor's log directory names its session, and it launches nodes if it was given a cluster file.
fn in_command(command: &str, session: &str) -> Option<bool> {
    let words = command.split('\0');
    let is_monitor = |word: &str| word.ends_with("/monitor.py") && word.contains("/autoscaler/");
    let is_ours = |word: &str| word.starts_with("--logs-dir=") && word.split('/').any(|part| part == session);
    let found = !session.is_empty() && words.clone().any(is_monitor) && words.clone().any(is_ours);
    found.then(|| words.clone().any(|word| word.starts_with("--autoscaling-config=")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_monitor_of_this_session_launches_if_it_has_a_cluster_file() {
        let command = "python\0-u\0/env/ray/autoscaler/v2/monitor.py\0--logs-dir=/tmp/ray/session_1/logs\0";
        assert_eq!(in_command(command, "session_1"), Some(false));
        assert_eq!(in_command(&format!("{command}--autoscaling-config=/a.yaml\0"), "session_1"), Some(true));
        assert_eq!(in_command(command, "session_12"), None);
        assert_eq!(in_command(&command.replace("autoscaler/v2/", "_private/log_"), "session_1"), None);
    }

    #[test]
    fn a_status_counts_while_it_is_rewritten() {
        let status = |time: u64| json!({"time": time, "autoscaler_report": {"active_nodes": {"head": 1}}});
        let (mut traces, start) = (Traces::default(), Instant::now());
        assert_eq!(traces.in_status(&status(1), start), None, "it may be left over");
        assert_eq!(traces.in_status(&status(2), start), Some(true));
        assert_eq!(traces.in_status(&status(2), start + STALE_AFTER / 2), Some(true));
        assert_eq!(traces.in_status(&status(2), start + STALE_AFTER), None);
    }
}
