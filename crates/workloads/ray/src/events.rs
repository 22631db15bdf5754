//! Shows scaling events in Ray's dashboard and in the output of its drivers.
//!
//! Ray's own autoscaler appends JSON lines to `<session>/logs/events/event_AUTOSCALER.log`. The dashboard reads every
//! file there with `AUTOSCALER` in its name, while the head's log monitor publishes only that one file to the drivers.
//!
//! Ostler publishes the lines through the GCS itself, which works from any host, and writes a log under another name
//! that only the dashboard reads, so that no event is printed twice. If the pub/sub format of the Ray version is
//! unknown, Ostler uses Ray's file name instead, and leaves the publishing to the log monitor.

use crate::connection::GcsClient;
use crate::proto::gcs::internal_pub_sub_gcs_service_client::InternalPubSubGcsServiceClient as InternalPubSub;
use crate::proto::gcs::observability_pub_sub_service_client::ObservabilityPubSubServiceClient as ObservabilityPubSub;
use crate::proto::gcs::{GcsPublishReply, GcsPublishRequest, LogBatch, PubMessage};
use ostler_workload::{Event, Severity};
use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::path::{Path, PathBuf};
use tonic::{Response, Status};

/// The maximum number of events per status update. A planning pass usually has only a few.
const EVENTS_MAX: usize = 100;
/// The log is rotated above this size, and one previous file is kept.
const LOG_BYTES_MAX: u64 = 16 << 20;

/// The gRPC service, channel number and protobuf field by which a Ray version publishes log lines to drivers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LogPubSubFormat {
    /// Ray 2.48 and 2.49.
    V2_48,
    /// 2.50 to 2.55.
    V2_50,
    /// 2.56.
    V2_56,
    /// Ray 2.57 to 2.61.
    V2_57,
}

impl LogPubSubFormat {
    /// The format of a version such as `2.60.0`. Returns `None` for versions whose protocol has not been checked.
    pub(crate) fn for_version(ray_version: &str) -> Option<Self> {
        match crate::handshake::parse_version(ray_version)? {
            (2, 48..=49) => Some(Self::V2_48),
            (2, 50..=55) => Some(Self::V2_50),
            (2, 56) => Some(Self::V2_56),
            (2, 57..=61) => Some(Self::V2_57),
            _ => None,
        }
    }

    /// Wraps log lines in a pub/sub message for Ray's log channel, whose number and field depend on the version.
    fn message(self, batch: LogBatch) -> PubMessage {
        // The number of `RAY_LOG_CHANNEL` in Ray's enum `ChannelType`.
        let channel_type = if self == Self::V2_57 { 7 } else { 8 };
        let empty = PubMessage { channel_type, ..PubMessage::default() };
        match self {
            Self::V2_48 => PubMessage { log_batch_2_48: Some(batch), ..empty },
            Self::V2_50 | Self::V2_56 => PubMessage { log_batch_2_50: Some(batch), ..empty },
            Self::V2_57 => PubMessage { log_batch_2_57: Some(batch), ..empty },
        }
    }

    /// Publishes log lines through the GCS, so that every driver prints their messages.
    pub(crate) async fn publish(
        self,
        gcs_client: &GcsClient,
        head_address: String,
        lines: Vec<String>,
    ) -> Result<Response<GcsPublishReply>, Status> {
        let batch = LogBatch { ip: head_address, pid: "autoscaler".into(), lines, ..LogBatch::default() };
        let request = gcs_client.request(GcsPublishRequest { pub_messages: vec![self.message(batch)] });
        match self {
            Self::V2_48 | Self::V2_50 => {
                InternalPubSub::new(gcs_client.channel.clone()).gcs_publish(request).await
            }
            Self::V2_56 | Self::V2_57 => {
                ObservabilityPubSub::new(gcs_client.channel.clone()).gcs_publish(request).await
            }
        }
    }
}

/// Formats events as lines of Ray's event log. Beyond [`EVENTS_MAX`], the oldest are replaced by a note.
pub(crate) fn to_log_lines(events: &[Event]) -> Vec<String> {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let dropped = events.len().saturating_sub(EVENTS_MAX);

    let mut lines = Vec::new();
    if dropped > 0
        && let Some(last) = events.last()
    {
        let text = format!("{dropped} earlier scaling events are not shown.");
        lines.push(to_log_line(&Event { text, ..last.clone() }, host.trim(), &random_event_id()));
    }
    for event in &events[dropped..] {
        lines.push(to_log_line(event, host.trim(), &random_event_id()));
    }
    lines
}

fn to_log_line(event: &Event, host: &str, id: &str) -> String {
    serde_json::json!({
        "event_id": id,
        "source_type": "AUTOSCALER",
        "source_hostname": host,
        "source_pid": std::process::id(),
        "severity": severity(event.severity),
        "label": "",
        "message": event.text,
        "timestamp": (event.at.0 / 1000).to_string(),
        "custom_fields": {},
    })
    .to_string()
}

const fn severity(severity: Severity) -> &'static str {
    match severity {
        Severity::Info => "INFO",
        Severity::Warning => "WARNING",
        Severity::Error => "ERROR",
    }
}

/// Generates 36 random hex digits. The random keys of the standard library's hasher are good enough for this.
fn random_event_id() -> String {
    let random = || format!("{:016x}", RandomState::new().hash_one(0));
    let mut id = random() + &random() + &random();
    id.truncate(36);
    id
}

/// The event log of one Ray session.
#[derive(Debug)]
pub(crate) struct EventLog(PathBuf);

impl EventLog {
    /// The log in a session's directory, or `None` if that directory is not on this host. `is_published` means that
    /// Ostler publishes the lines itself, so the file gets a name that Ray's log monitor ignores.
    pub(crate) fn in_session_dir(session_dir: &Path, is_published: bool) -> Option<Self> {
        let logs = session_dir.join("logs");
        let name = if is_published { "event_AUTOSCALER_OSTLER.log" } else { "event_AUTOSCALER.log" };
        logs.is_dir().then(|| Self(logs.join("events").join(name)))
    }

    /// Appends lines to the log. A failure only causes a warning, since scaling does not depend on the log.
    pub(crate) async fn append(&self, lines: &[String]) {
        let path = self.0.clone();
        let text = lines.join("\n") + "\n";
        let written = tokio::task::spawn_blocking(move || append(&path, &text)).await;
        if let Ok(Err(error)) = written {
            tracing::warn!(path = %self.0.display(), %error, "cannot write Ray's event log");
        }
    }
}

fn append(path: &Path, text: &str) -> std::io::Result<()> {
    use std::io::Write;
    if let Some(dir) = path.parent() {
        std::fs::create_dir_all(dir)?;
    }
    if std::fs::metadata(path).is_ok_and(|file| file.len() > LOG_BYTES_MAX) {
        // The name ends in `.old` rather than `.log`, so that readers do not take the old lines for new events.
        std::fs::rename(path, path.with_extension("old"))?;
    }
    let mut file = std::fs::OpenOptions::new().create(true).append(true).open(path)?;
    file.write_all(text.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use ostler_model::Timestamp;

    #[test]
    fn versions_have_their_layout() {
        let layouts = [
            "2.48.0",
            "2.50.1",
            "2.55.0",
            "2.56.0",
            "2.57.0",
            "2.60.0rc1",
            "2.61.0",
            "2.62.0",
            "3.0.0.dev0",
            "",
            "x.y",
        ]
        .map(|version| format!("{version}: {:?}", LogPubSubFormat::for_version(version)));
        expect_test::expect![[r#"
            2.48.0: Some(V2_48)
            2.50.1: Some(V2_50)
            2.55.0: Some(V2_50)
            2.56.0: Some(V2_56)
            2.57.0: Some(V2_57)
            2.60.0rc1: Some(V2_57)
            2.61.0: Some(V2_57)
            2.62.0: None
            3.0.0.dev0: None
            : None
            x.y: None"#]]
        .assert_eq(&layouts.join("\n"));
    }

    #[test]
    fn an_event_is_one_line_that_ray_reads() {
        let text = "Adding 2 node(s) of type \"cpu\".\nsecond line".to_owned();
        let event = Event { at: Timestamp(1_700_000_000_123), severity: Severity::Warning, text };
        let pid = format!("\"source_pid\":{}", std::process::id());
        let line = to_log_line(&event, "host", "0123").replace(&pid, "\"source_pid\":PID");
        expect_test::expect![[
            r#"{"custom_fields":{},"event_id":"0123","label":"","message":"Adding 2 node(s) of type \"cpu\".\nsecond line","severity":"WARNING","source_hostname":"host","source_pid":PID,"source_type":"AUTOSCALER","timestamp":"1700000000"}"#
        ]]
        .assert_eq(&line);
        assert_eq!((random_event_id().len(), random_event_id() == random_event_id()), (36, false));
    }

    #[test]
    fn only_the_newest_events_are_kept() {
        let event = |n| Event { at: Timestamp(n), severity: Severity::Info, text: format!("event {n}") };
        let lines = to_log_lines(&(0..EVENTS_MAX as u64 + 5).map(event).collect::<Vec<_>>());
        assert_eq!(lines.len(), EVENTS_MAX + 1);
        assert!(lines[0].contains("5 earlier scaling events are not shown"), "{}", lines[0]);
        assert!(lines.last().is_some_and(|l| l.contains("event 104")));
    }
}
