//! What Ostler remembers about one group. Providers store it, so a change of its fields is a change of their formats.

use ostler_model::{CloudId, InstanceId, LaunchToken, OfferingId, Timestamp, WorkloadId};
use ostler_provider::OpenLaunch;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Which launch each replica of a group is for.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Ledger {
    /// Launches without a machine, the oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub waiting: Vec<Waiting>,
    /// The machines that stay, each with its launch unless it was adopted.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub machines: BTreeMap<CloudId, Option<LaunchToken>>,
    /// Machines that have ended or are about to, the oldest first. A late repetition of their launch creates no other.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ended: Vec<Ended>,
    /// Replicas that are no longer needed, but could not be taken back safely yet.
    pub surplus: i64,
}

/// A launch without a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Waiting {
    /// The launch that will get the machine.
    pub launch: LaunchToken,
    /// When its replica was first asked for.
    pub since: Timestamp,
}

/// A machine that has ended or is about to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ended {
    /// The answer to a repetition of its launch.
    pub id: CloudId,
    /// `None` if it was adopted.
    pub launch: Option<LaunchToken>,
    /// When it ceased to count.
    pub at: Timestamp,
    /// What it means if the service lists this id again.
    pub how: End,
}

/// How a machine has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum End {
    /// Ostler has named it for removal, and the service still lists it.
    Terminating,
    /// It was named and is gone. A member with this id is a new one.
    Terminated,
    /// It ended by itself or was missing from a listing. If it comes back, it is the same machine.
    Lost,
}

impl Ledger {
    /// The machine that a launch got, even if it has ended since.
    pub fn machine_of(&self, launch: &LaunchToken) -> Option<&CloudId> {
        let ended = self.ended.iter().rev().map(|ended| (&ended.id, &ended.launch));
        self.machines.iter().chain(ended).find(|(_, own)| own.as_ref() == Some(launch)).map(|(id, _)| id)
    }

    /// The launch of a machine that stays or is ending.
    pub fn launch_of(&self, id: &CloudId) -> Option<&LaunchToken> {
        self.machines.get(id).or_else(|| Some(&self.ending(id)?.launch))?.as_ref()
    }

    /// The entry of a member that was a machine and no longer counts.
    pub fn ending(&self, id: &CloudId) -> Option<&Ended> {
        self.ended.iter().rev().find(|ended| ended.id == *id && ended.how != End::Terminated)
    }

    /// The machines that were named for removal and are still listed.
    pub fn terminating(&self) -> impl Iterator<Item = &CloudId> {
        self.ended.iter().filter(|ended| ended.how == End::Terminating).map(|ended| &ended.id)
    }

    /// Whether a launch is recorded and has no machine yet.
    pub fn is_waiting(&self, launch: &LaunchToken) -> bool {
        self.waiting.iter().any(|waiting| waiting.launch == *launch)
    }

    /// The launches that wait, for the listing of the group's pool.
    pub fn open_launches(&self, workload: &WorkloadId, pool: &OfferingId) -> Vec<OpenLaunch> {
        let open = |waiting: &Waiting| OpenLaunch {
            workload: workload.clone(),
            pool: pool.clone(),
            token: waiting.launch.clone(),
        };
        self.waiting.iter().map(open).collect()
    }

    /// Whether the group no longer has an empty replica for a launch.
    pub fn has_withdrawn(&self, launch: &LaunchToken) -> bool {
        !self.is_waiting(launch) && self.surplus == 0
    }

    /// Whether the count is right as it is, so that nothing has to be done unless somebody calls.
    pub fn is_settled(&self) -> bool {
        self.waiting.is_empty() && self.surplus == 0
    }

    /// Records the launch that the tags of a member name.
    pub fn record(&mut self, id: &CloudId, launch: LaunchToken) {
        self.waiting.retain(|waiting| waiting.launch != launch);
        if self.ending(id).is_none() {
            self.machines.insert(id.clone(), Some(launch));
        }
    }

    /// Counts a machine again after the service has refused or failed to remove it.
    pub fn restore(&mut self, id: &CloudId) {
        if let Some(at) = self.ended.iter().rposition(|ended| ended.id == *id && ended.how != End::Terminated)
        {
            let ended = self.ended.remove(at);
            self.machines.insert(ended.id, ended.launch);
        }
    }

    /// Takes a member from its launch again, after the service has failed to tag it. The launch gets the next free one.
    pub fn unassign(&mut self, id: &CloudId, now: Timestamp) {
        if let Some(Some(launch)) = self.machines.remove(id) {
            self.waiting.insert(0, Waiting { launch, since: now });
        }
    }

    /// Follows a machine that got its final id while it started.
    pub fn rename(&mut self, old: &CloudId, new: &CloudId) {
        if let Some(launch) = self.machines.remove(old) {
            self.machines.insert(new.clone(), launch);
        }
        self.ended.iter_mut().filter(|ended| ended.id == *old).for_each(|ended| ended.id = new.clone());
    }

    /// Drops the newest launches after the service has refused to raise the count for them.
    pub fn drop_newest(&mut self, count: usize) -> Vec<LaunchToken> {
        let dropped = self.waiting.split_off(self.waiting.len().saturating_sub(count));
        dropped.into_iter().map(|waiting| waiting.launch).collect()
    }

    pub(crate) fn end(&mut self, id: &CloudId, how: End, at: Timestamp) {
        if let Some(launch) = self.machines.remove(id) {
            self.ended.push(Ended { id: id.clone(), launch, at, how });
        }
    }
}

/// The record and the attempt in a launch token, see [`LaunchToken::of`].
pub fn launched_for(launch: &LaunchToken) -> Option<(InstanceId, u32)> {
    let (instance, attempt) = launch.as_str().rsplit_once('.')?;
    Some((instance.into(), attempt.parse().ok()?))
}
