//! The record that the process provider stores on disk for each machine, so that it can find the machine again after a
//! restart. `state_dir.rs` reads and writes the files.
//!
//! A *machine* is one run of a configured command, with all processes that it starts. Its launch token is the
//! idempotency key of its launch. The *site* is the id of the state directory that holds the records.

use ostler_model::{CloudId, FailureClass, LaunchToken, Timestamp};
use ostler_provider::{ProviderError, tags, variables as env};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The stored state of one machine. It is serialized as JSON, so the serialized names must stay compatible.
#[derive(Debug, Clone, PartialEq, Deserialize, Serialize)]
pub(crate) struct Record {
    pub(crate) id: CloudId,
    pub(crate) token: LaunchToken,
    /// The tags that a cloud provider would put on an instance. The site tag is the id of the state directory.
    pub(crate) tags: BTreeMap<String, String>,
    #[serde(rename = "asked_at")]
    pub(crate) launched_at: Timestamp,
    /// The value of `OSTLER_SLOT`, which is unique among live machines. `None` in records of release 0.5 and earlier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) slot: Option<u32>,
    /// The machine's first process. `None` until it has been identified, also in a recovered record.
    pub(crate) leader: Option<Leader>,
    pub(crate) stage: Stage,
}

/// The lifecycle stage of a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Stage {
    /// The record was written before the process was spawned. After a crash, the process may or may not exist.
    Starting,
    /// The process was spawned, or was found in `/proc`.
    Running,
    /// The machine's termination was requested at `since`.
    Stopping { since: Timestamp },
    /// No process is left. The record is kept so that a retry of the launch does not start another machine.
    #[serde(rename = "ended")]
    Exited { at: Timestamp },
}

/// Identifies a machine's first process, which leads its process group. PIDs are reused, but the combination of PID,
/// start time and boot id is unique.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Leader {
    pub(crate) pid: i32,
    /// When the process started, in clock ticks since boot.
    #[serde(rename = "start")]
    pub(crate) start_time: u64,
    /// The kernel's `boot_id` at that time.
    #[serde(rename = "boot")]
    pub(crate) boot_id: String,
}

impl Record {
    /// Rebuilds a lost record from the environment of one of the machine's processes. Returns `None` if a required
    /// variable is missing or invalid.
    pub(crate) fn from_environment(
        site: &str,
        variables: &BTreeMap<String, String>,
        now: Timestamp,
    ) -> Option<Self> {
        let token = LaunchToken::from(variables.get(env::TOKEN)?.as_str());
        let variable_of_tag = [
            (tags::WORKLOAD, env::WORKLOAD),
            (tags::POOL, env::OFFERING),
            (tags::INSTANCE, env::INSTANCE),
            (tags::ATTEMPT, env::ATTEMPT),
            (tags::KIND, env::KIND),
            (tags::TOKEN, env::TOKEN),
        ];
        let mut tags = BTreeMap::from([(tags::SITE.to_owned(), site.to_owned())]);
        for (tag, variable) in variable_of_tag {
            tags.insert(tag.to_owned(), variables.get(variable)?.clone());
        }
        // Reject tags that a listing could not read back.
        tags::read(site, &tags)?.ok()?;

        let id = machine_id(&token).ok()?;
        let slot = variables.get(crate::environment::SLOT).and_then(|slot| slot.parse().ok());
        Some(Self { id, token, tags, launched_at: now, slot, leader: None, stage: Stage::Running })
    }

    pub(crate) fn has_exited(&self) -> bool {
        matches!(self.stage, Stage::Exited { .. })
    }
}

/// Returns the machine id for a launch token. The id is used in file names, so tokens with unsafe characters are
/// rejected.
pub(crate) fn machine_id(token: &LaunchToken) -> Result<CloudId, ProviderError> {
    let text = token.as_str();
    let is_safe = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if text.is_empty() || text.len() > 128 || !text.chars().all(is_safe) {
        let message =
            format!("launch token {text:?}: give 1 to 128 letters, digits, dashes, dots and underscores");
        return Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P104", message));
    }
    Ok(CloudId::new(format!("local-{text}")))
}
