//! The contents of the state file: the ledger of each node group, and the calls whose outcome is unknown.
//!
//! The protocol changes a group's size by a delta, so a repeated call would count twice. Each call is therefore
//! recorded before it is made, and is only repeated once the target size shows that the first call had no effect.
//!
//! A [`Ledger`] records the launches that wait for a machine, and the launch that each machine belongs to. The
//! parameter `settle` is how long the server may take to show a change in the group's target size.

mod format1;

use crate::increase::IncreaseResult;
use ostler_model::{CloudId, FailureClass, LaunchToken, Millis, Timestamp};
use ostler_provider::ProviderError;
use ostler_replicas::Ledger;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The current version of the state file's format.
const FORMAT: u64 = 2;

/// The whole state file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct State {
    format: u64,
    /// The record of each node group, by the server's group id.
    pub(crate) groups: BTreeMap<String, Arc<GroupRecord>>,
}

impl Default for State {
    fn default() -> Self {
        Self { format: FORMAT, groups: BTreeMap::new() }
    }
}

/// Parses a state file of the current or an earlier format.
pub(crate) fn parse(bytes: &[u8]) -> Result<State, String> {
    let value: serde_json::Value = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
    match value["format"].as_u64() {
        Some(1) => format1::migrate(value),
        Some(FORMAT) => State::deserialize(value),
        _ => return Err(format!("its format is {}, and this Ostler knows 1 and {FORMAT}", value["format"])),
    }
    .map_err(|error| error.to_string())
}

/// The stored state of one node group.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct GroupRecord {
    pub(crate) ledger: Ledger,
    /// The launches of head nodes. All other machines are listed as workers.
    pub(crate) heads: BTreeSet<LaunchToken>,
    /// The error message of each listed machine that could not be created.
    pub(crate) failures: BTreeMap<CloudId, String>,
    /// The latest deletion call for each machine that is still listed.
    pub(crate) deletions: BTreeMap<CloudId, Deletion>,
    /// The transient errors of deletions that will be retried.
    #[serde(skip)]
    pub(crate) deletion_errors: BTreeMap<CloudId, ProviderError>,
    /// The latest increase, which the target size may not reflect yet.
    #[serde(rename = "raised")]
    pub(crate) last_increase: Option<RecordedIncrease>,
    /// A decrease whose outcome is unknown.
    #[serde(rename = "lowering")]
    pub(crate) pending_decrease: Option<UnconfirmedDecrease>,
    /// The sum of all changes that Ostler has made to the size.
    #[serde(rename = "moved")]
    pub(crate) total_delta: i64,
}

/// A call of `NodeGroupDeleteNodes`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Deletion {
    pub(crate) stage: Stage,
    /// When the call was made, or, once it has a response, when that arrived.
    pub(crate) at: Timestamp,
    /// The target size of the group before the call.
    target: i64,
    /// [`GroupRecord::total_delta`] before the call.
    #[serde(rename = "moved")]
    total_delta: i64,
}

/// How far a [`Deletion`] has got.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Stage {
    /// The server may or may not have received the call.
    #[serde(rename = "asked")]
    Sent,
    Accepted,
    Refused,
}

/// A call of `NodeGroupIncreaseSize`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RecordedIncrease {
    /// The target size that shows that the call has taken effect.
    pub(crate) to: i64,
    /// When the call finished. Until then, this is its deadline.
    pub(crate) at: Timestamp,
}

/// A call of `NodeGroupDecreaseTargetSize` that has had no response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UnconfirmedDecrease {
    /// The target size that shows that the call has taken effect.
    pub(crate) to: i64,
    /// The size of the decrease, as a positive number.
    pub(crate) by: i64,
    /// When the call was made.
    pub(crate) at: Timestamp,
}

/// The next step for a machine that is to be deleted.
pub(crate) enum DeletionStep {
    /// Call `NodeGroupDeleteNodes`.
    Call,
    /// An earlier call has succeeded.
    Done,
    /// An earlier call may still take effect.
    Wait,
    /// The target size no longer includes the machine, but the machine is still listed.
    Stuck,
}

impl GroupRecord {
    /// Tracks the latest increase, given the server's response and the current `target` size. Returns the server's
    /// error once the size has shown for `settle` that the call had no effect. The error alone does not prove that,
    /// because many servers report every failure as `UNKNOWN`.
    pub(crate) fn track_increase(
        &mut self,
        result: Option<IncreaseResult>,
        target: i64,
        now: Timestamp,
        settle: Millis,
    ) -> Option<ProviderError> {
        let increase = self.last_increase.as_mut()?;

        // A response or the new size shows that the call has finished, so replace its deadline with the current time.
        if result.is_some() || target >= increase.to {
            increase.at = increase.at.min(now);
        }

        // After an error, give the size time to show whether the call took effect anyway.
        let mut error = result?.err()?;
        if now.since(increase.at) < settle {
            return None;
        }
        let had_effect = target >= increase.to;
        self.last_increase = None;
        if had_effect {
            return None;
        }

        // The outcome is now known, so the error is no longer transient.
        if error.class == FailureClass::Transient {
            error.class = FailureClass::OutOfCapacity;
        }
        Some(error)
    }

    /// Whether the server may still be working on an increase that the size does not show.
    pub(crate) fn is_increasing(&self, now: Timestamp) -> bool {
        self.last_increase.is_some_and(|increase| increase.at > now)
    }

    /// The target size that the group will have once the recorded calls have taken effect. Also resolves an unconfirmed
    /// decrease: if `target` does not show it within `settle`, it is added to [`Ledger::surplus`], so that it is
    /// requested again.
    pub(crate) fn expected_size(&mut self, target: i64, now: Timestamp, settle: Millis) -> i64 {
        if self.pending_decrease.is_some_and(|decrease| target <= decrease.to) {
            self.confirm_decrease();
        } else if let Some(lost) = self.pending_decrease.take_if(|decrease| now.since(decrease.at) >= settle)
        {
            self.ledger.surplus += lost.by;
        }

        let recent_increase = self.last_increase.filter(|increase| now.since(increase.at) < settle);
        let size = recent_increase.map_or(target, |increase| increase.to.max(target));
        size - self.pending_decrease.map_or(0, |decrease| decrease.by)
    }

    /// Records that the unconfirmed decrease has taken effect.
    pub(crate) fn confirm_decrease(&mut self) {
        if let Some(decrease) = self.pending_decrease.take() {
            self.record_size_change(-decrease.by);
        }
    }

    /// Records a size change by Ostler, and shifts the sizes that the other recorded calls expect.
    pub(crate) fn record_size_change(&mut self, delta: i64) {
        self.total_delta += delta;
        if let Some(increase) = &mut self.last_increase {
            increase.to += delta;
        }
        if let Some(decrease) = &mut self.pending_decrease {
            decrease.to += delta;
        }
    }

    /// Decides whether to call the server to delete a machine, and if so, records the call. Repeating a call is
    /// dangerous: some servers lower the size each time, and then delete a healthy machine.
    pub(crate) fn plan_deletion(
        &mut self,
        id: &CloudId,
        target: i64,
        now: Timestamp,
        settle: Millis,
        retry_after: Millis,
    ) -> DeletionStep {
        let needed_size = (self.ledger.machines.len() + self.ledger.waiting.len()) as i64;
        match self.deletions.get(id).map(|earlier| (earlier.stage, *earlier)) {
            Some((Stage::Accepted, earlier)) if now.since(earlier.at) < retry_after => DeletionStep::Done,
            // Another call could lower the size below what the remaining machines and launches need.
            Some((Stage::Accepted, _)) if target <= needed_size => DeletionStep::Stuck,
            // The size is lower than Ostler's other changes explain, so the earlier call has taken effect.
            Some((Stage::Sent, earlier))
                if target < earlier.target + self.total_delta - earlier.total_delta =>
            {
                self.finish_deletion(id, Stage::Accepted, now);
                DeletionStep::Done
            }
            Some((Stage::Sent, earlier)) if now.since(earlier.at) < settle => DeletionStep::Wait,
            _ => {
                self.deletions.insert(
                    id.clone(),
                    Deletion { stage: Stage::Sent, at: now, target, total_delta: self.total_delta },
                );
                DeletionStep::Call
            }
        }
    }

    /// Records the outcome of a deletion. If it was refused, the machine becomes active again in the ledger, unless it
    /// failed to be created.
    pub(crate) fn finish_deletion(&mut self, id: &CloudId, stage: Stage, now: Timestamp) {
        if let Some(deletion) = self.deletions.get_mut(id) {
            deletion.stage = stage;
            deletion.at = now;
        }
        if stage == Stage::Accepted {
            self.record_size_change(-1);
        } else if !self.failures.contains_key(id) {
            self.deletions.remove(id);
            self.ledger.restore(id);
        }
    }

    /// Whether the group has unfinished work, which must be reconciled even if no caller is waiting.
    pub(crate) fn needs_reconciliation(&self) -> bool {
        !self.ledger.is_settled() || self.pending_decrease.is_some() || !self.failures.is_empty()
    }
}
