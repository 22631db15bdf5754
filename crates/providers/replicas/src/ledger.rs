//! The state that Ostler stores for one replica group: which launches wait, and which machine each launch received.
//!
//! Providers serialize these types, so changing a field changes their stored formats.
//!
//! A replica group, such as an Auto Scaling group, has only a desired count and *members* (pods or instances), so it
//! cannot tell which launch a member is for. A launch is identified by its [`LaunchToken`]. A member that becomes a
//! machine although no launch has requested it is *adopted*.

use ostler_model::{CloudId, InstanceId, LaunchToken, OfferingId, Timestamp, WorkloadId};
use ostler_provider::OpenLaunch;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The mapping between the launches of a replica group and its machines.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Ledger {
    /// The launches that have no machine yet, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub waiting: Vec<WaitingLaunch>,
    /// The active machines, each with the launch that it was assigned to. `None` means that it was adopted.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub machines: BTreeMap<CloudId, Option<LaunchToken>>,
    /// Machines that were removed or are being removed, oldest first. They are kept so that a late retry of their
    /// launch does not create a second machine.
    #[serde(rename = "ended", skip_serializing_if = "Vec::is_empty")]
    pub removed: Vec<RemovedMachine>,
    /// The number of replicas that are no longer needed, but by which the count could not safely be lowered yet.
    pub surplus: i64,
}

/// A launch that is waiting for the service to create its machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitingLaunch {
    pub launch: LaunchToken,
    /// When the replica was first requested. If a new launch inherits the replica of a launch that no longer needs it,
    /// this time is kept.
    pub since: Timestamp,
}

/// A machine that was removed or is being removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemovedMachine {
    /// The machine's id, which is also returned to any retry of its launch.
    pub id: CloudId,
    /// The launch that the machine was assigned to. `None` means that it was adopted.
    pub launch: Option<LaunchToken>,
    /// When the machine stopped being active.
    pub at: Timestamp,
    #[serde(rename = "how")]
    pub state: RemovalState,
}

/// How far the removal of a machine has progressed. This decides what it means if the service lists the id again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RemovalState {
    /// Ostler has requested the removal, and the service still lists the machine.
    Terminating,
    /// Ostler requested the removal, and the machine is gone. A member with the same id is a new machine.
    Terminated,
    /// The machine stopped without a request, or was missing from a listing. If it reappears, it is the same machine.
    Lost,
}

impl Ledger {
    /// Returns the machine that was assigned to `launch`, even if it has been removed since.
    pub fn machine_of(&self, launch: &LaunchToken) -> Option<&CloudId> {
        let removed = self.removed.iter().rev().map(|removed| (&removed.id, &removed.launch));
        let mut all_machines = self.machines.iter().chain(removed);
        all_machines.find(|(_, assigned)| assigned.as_ref() == Some(launch)).map(|(id, _)| id)
    }

    /// Returns the launch of an active, terminating or lost machine. `None` if the machine is unknown or was adopted.
    pub fn launch_of(&self, id: &CloudId) -> Option<&LaunchToken> {
        match self.machines.get(id) {
            Some(launch) => launch.as_ref(),
            None => self.removal_of(id)?.launch.as_ref(),
        }
    }

    /// Returns the entry of a terminating or lost machine. Terminated machines are skipped, since ids can be reused.
    pub fn removal_of(&self, id: &CloudId) -> Option<&RemovedMachine> {
        self.removed
            .iter()
            .rev()
            .find(|removed| removed.id == *id && removed.state != RemovalState::Terminated)
    }

    /// Returns the machines whose removal Ostler has requested, and which the service still lists.
    pub fn terminating(&self) -> impl Iterator<Item = &CloudId> {
        self.removed
            .iter()
            .filter(|removed| removed.state == RemovalState::Terminating)
            .map(|removed| &removed.id)
    }

    /// Whether a launch is recorded and has no machine yet.
    pub fn is_waiting(&self, launch: &LaunchToken) -> bool {
        self.waiting.iter().any(|waiting| waiting.launch == *launch)
    }

    /// Returns the waiting launches in the form that a provider's listing reports.
    pub fn open_launches(&self, workload: &WorkloadId, offering: &OfferingId) -> Vec<OpenLaunch> {
        self.waiting
            .iter()
            .map(|waiting| OpenLaunch {
                workload: workload.clone(),
                offering: offering.clone(),
                token: waiting.launch.clone(),
            })
            .collect()
    }

    /// Whether the cancellation of `launch` is complete: it no longer waits, and the count has been lowered.
    pub fn has_withdrawn(&self, launch: &LaunchToken) -> bool {
        !self.is_waiting(launch) && self.surplus == 0
    }

    /// Whether the replica count needs no further change until the next launch or termination.
    pub fn is_settled(&self) -> bool {
        self.waiting.is_empty() && self.surplus == 0
    }

    /// Records that member `id` belongs to `launch`, as read from the member's tags. A machine that is being removed
    /// does not become active again.
    pub fn record(&mut self, id: &CloudId, launch: LaunchToken) {
        self.waiting.retain(|waiting| waiting.launch != launch);
        if self.removal_of(id).is_none() {
            self.machines.insert(id.clone(), Some(launch));
        }
    }

    /// Makes a terminating or lost machine active again, for example after the service has failed to remove it.
    pub fn restore(&mut self, id: &CloudId) {
        let index = self
            .removed
            .iter()
            .rposition(|removed| removed.id == *id && removed.state != RemovalState::Terminated);
        if let Some(index) = index {
            let removed = self.removed.remove(index);
            self.machines.insert(removed.id, removed.launch);
        }
    }

    /// Undoes the assignment of a member that the service has failed to tag. Its launch returns to the front of the
    /// queue, and so gets the next unassigned member.
    pub fn unassign(&mut self, id: &CloudId, now: Timestamp) {
        if let Some(Some(launch)) = self.machines.remove(id) {
            self.waiting.insert(0, WaitingLaunch { launch, since: now });
        }
    }

    /// Changes the id of a machine, for services that assign the final id only while the machine starts.
    pub fn rename(&mut self, old: &CloudId, new: &CloudId) {
        if let Some(launch) = self.machines.remove(old) {
            self.machines.insert(new.clone(), launch);
        }
        for removed in &mut self.removed {
            if removed.id == *old {
                removed.id = new.clone();
            }
        }
    }

    /// Removes and returns the `count` newest waiting launches, after the service has refused to raise the count.
    pub fn drop_newest(&mut self, count: usize) -> Vec<LaunchToken> {
        let dropped = self.waiting.split_off(self.waiting.len().saturating_sub(count));
        dropped.into_iter().map(|waiting| waiting.launch).collect()
    }

    /// Moves a machine from the active ones to the removed ones. Does nothing if `id` is not an active machine.
    pub(crate) fn mark_removed(&mut self, id: &CloudId, state: RemovalState, at: Timestamp) {
        if let Some(launch) = self.machines.remove(id) {
            self.removed.push(RemovedMachine { id: id.clone(), launch, at, state });
        }
    }
}

/// Splits a launch token into the id of its instance record (Ostler's stored state of one machine) and the attempt
/// number. This is the inverse of [`LaunchToken::from_attempt`].
pub fn parse_launch_token(launch: &LaunchToken) -> Option<(InstanceId, u32)> {
    let (instance, attempt) = launch.as_str().rsplit_once('.')?;
    Some((instance.into(), attempt.parse().ok()?))
}
