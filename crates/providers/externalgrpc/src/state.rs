//! What the state file holds: the ledger of each group, and the calls that may or may not have reached the server. Pure.
//!
//! The protocol changes a size by a difference, so a call that is repeated counts twice. Each call is therefore recorded before it is made,
//! and is made again only once the size shows that the first one had no effect.

mod format1;

use crate::increase::Answer;
use ostler_model::{CloudId, FailureClass, LaunchToken, Millis, Timestamp};
use ostler_provider::ProviderError;
use ostler_replicas::Ledger;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const FORMAT: u64 = 2;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct State {
    format: u64,
    /// By the server's id.
    pub(crate) groups: BTreeMap<String, Arc<Record>>,
}

impl Default for State {
    fn default() -> Self {
        Self { format: FORMAT, groups: BTreeMap::new() }
    }
}

pub(crate) fn read(bytes: &[u8]) -> Result<State, String> {
    let value: serde_json::Value = serde_json::from_slice(bytes).map_err(|why| why.to_string())?;
    match value["format"].as_u64() {
        Some(1) => format1::migrate(value),
        Some(FORMAT) => State::deserialize(value),
        _ => return Err(format!("its format is {}, and this Ostler knows 1 and {FORMAT}", value["format"])),
    }
    .map_err(|why| why.to_string())
}

/// One group.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) ledger: Ledger,
    /// The launches that are for a head.
    pub(crate) heads: BTreeSet<LaunchToken>,
    /// Why listed machines could not be created.
    pub(crate) failures: BTreeMap<CloudId, String>,
    pub(crate) deletions: BTreeMap<CloudId, Deletion>,
    /// The errors with which the server has answered deletions that will be repeated.
    #[serde(skip)]
    pub(crate) deletion_errors: BTreeMap<CloudId, ProviderError>,
    pub(crate) raised: Option<Raised>,
    pub(crate) lowering: Option<Lowering>,
    /// The sum of all changes that Ostler has made to the size.
    pub(crate) moved: i64,
}

/// A call of `NodeGroupDeleteNodes`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Deletion {
    pub(crate) stage: Stage,
    pub(crate) at: Timestamp,
    /// The size of the group before the call.
    target: i64,
    /// [`Record::moved`] before the call.
    moved: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Stage {
    /// The server may or may not have received the call.
    Asked,
    Accepted,
    Refused,
}

/// The size after the last call of `NodeGroupIncreaseSize`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Raised {
    pub(crate) to: i64,
    /// When the call ended. While it has no answer, this is its deadline.
    pub(crate) at: Timestamp,
}

/// A call of `NodeGroupDecreaseTargetSize` without an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lowering {
    pub(crate) to: i64,
    pub(crate) by: i64,
    pub(crate) at: Timestamp,
}

/// What to do about a machine that must go.
pub(crate) enum Step {
    Call,
    Done,
    /// An earlier call may still take effect.
    Wait,
    /// The group no longer counts the machine, but it is still there.
    Stuck,
}

impl Record {
    /// Notes that the last increase has ended. Returns the server's error once the size shows that the
    /// call had no effect: many servers report every failure as UNKNOWN, which alone does not tell.
    pub(crate) fn follow_increase(
        &mut self,
        answer: Option<Answer>,
        target: i64,
        now: Timestamp,
        settle: Millis,
    ) -> Option<ProviderError> {
        let raised = self.raised.as_mut()?;
        if answer.is_some() || target >= raised.to {
            raised.at = raised.at.min(now);
        }

        let mut error = answer?.err()?;
        if now.since(raised.at) < settle {
            return None;
        }
        let had_effect = target >= raised.to;
        self.raised = None;
        if had_effect {
            return None;
        }

        if error.class == FailureClass::Transient {
            error.class = FailureClass::OutOfCapacity;
        }
        Some(error)
    }

    /// Whether the server may still be working on an increase that the size does not show.
    pub(crate) fn is_increasing(&self, now: Timestamp) -> bool {
        self.raised.is_some_and(|raised| raised.at > now)
    }

    /// The size that the group has or will show within `settle`. A decrease that had no effect is owed again.
    pub(crate) fn size(&mut self, target: i64, now: Timestamp, settle: Millis) -> i64 {
        if self.lowering.is_some_and(|lowering| target <= lowering.to) {
            self.lowered();
        } else if let Some(lost) = self.lowering.take_if(|lowering| now.since(lowering.at) >= settle) {
            self.ledger.surplus += lost.by;
        }
        let soon = self.raised.filter(|raised| now.since(raised.at) < settle);
        soon.map_or(target, |raised| raised.to.max(target)) - self.lowering.map_or(0, |lowering| lowering.by)
    }

    pub(crate) fn lowered(&mut self) {
        if let Some(lowering) = self.lowering.take() {
            self.moved_by(-lowering.by);
        }
    }

    pub(crate) fn moved_by(&mut self, by: i64) {
        self.moved += by;
        self.raised.iter_mut().for_each(|raised| raised.to += by);
        self.lowering.iter_mut().for_each(|lowering| lowering.to += by);
    }

    /// Decides on a deletion, and records it if it is to be made. Some servers lower the size with each call, and then delete a healthy
    /// machine.
    pub(crate) fn delete(
        &mut self,
        id: &CloudId,
        target: i64,
        now: Timestamp,
        settle: Millis,
        again: Millis,
    ) -> Step {
        let needed = (self.ledger.machines.len() + self.ledger.waiting.len()) as i64;
        match self.deletions.get(id).map(|earlier| (earlier.stage, *earlier)) {
            Some((Stage::Accepted, earlier)) if now.since(earlier.at) < again => Step::Done,
            Some((Stage::Accepted, _)) if target <= needed => Step::Stuck,
            Some((Stage::Asked, earlier)) if target < earlier.target + self.moved - earlier.moved => {
                self.deleted(id, Stage::Accepted, now);
                Step::Done
            }
            Some((Stage::Asked, earlier)) if now.since(earlier.at) < settle => Step::Wait,
            _ => {
                self.deletions
                    .insert(id.clone(), Deletion { stage: Stage::Asked, at: now, target, moved: self.moved });
                Step::Call
            }
        }
    }

    /// Records the server's answer to a deletion.
    pub(crate) fn deleted(&mut self, id: &CloudId, stage: Stage, now: Timestamp) {
        if let Some(deletion) = self.deletions.get_mut(id) {
            (deletion.stage, deletion.at) = (stage, now);
        }
        if stage == Stage::Accepted {
            self.moved_by(-1);
        } else if !self.failures.contains_key(id) {
            self.deletions.remove(id);
            self.ledger.restore(id);
        }
    }

    /// Whether something has to be done even if nobody calls.
    pub(crate) fn needs_care(&self) -> bool {
        !self.ledger.is_settled() || self.lowering.is_some() || !self.failures.is_empty()
    }
}
