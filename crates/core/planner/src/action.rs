//! What an operator does by hand. An action only changes the memory; the next plan follows it.

use crate::memory::Memory;
use crate::plan::{Note, Plan, Severity, Subject};
use crate::polars::target_status::TargetStatus;
use crate::reason::Reason;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{
    CloudId, CloudInstance, EndCause, InstanceId, NodeKind, Offering, OfferingId, PoolRef, Timestamp,
};
use serde::{Deserialize, Serialize};

/// What an operator asks of one workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Action {
    /// Launch and remove nothing.
    Pause,
    /// Remove nothing, but go on launching.
    PauseDisruption,
    /// Scale again.
    Resume,
    /// Drain this node, and then terminate its machine.
    Drain(InstanceId),
    /// Do not scale this node down.
    Protect(InstanceId),
    /// Treat this node like any other again.
    Unprotect(InstanceId),
    /// Lower the maximum of a pool.
    Cap {
        pool: PoolRef,
        /// Its new maximum.
        max: u32,
    },
    /// Go back to the configured maximum.
    Uncap(PoolRef),
    /// Manage this machine like any other, although nothing else proves that it belongs to the observed cluster.
    Adopt(CloudId),
}

/// The actions that are in force.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Overrides {
    /// Nothing is launched or removed.
    pub paused: bool,
    /// No node is removed by Ostler's own choice.
    pub disruption_paused: bool,
    /// Since when one of the two pauses has been in force.
    pub paused_at: Option<Timestamp>,
    /// Nodes whose drain has yet to begin.
    pub to_drain: BTreeSet<InstanceId>,
    /// Nodes that are not scaled down.
    pub protected: BTreeSet<InstanceId>,
    /// Lowered maximums.
    pub caps: BTreeMap<PoolRef, u32>,
    /// Adopted machines that have no record yet, or whose workload is still held.
    pub adopted: BTreeSet<CloudId>,
}

impl Overrides {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether either form of `ostler pause` is in force.
    pub const fn has_a_pause(&self) -> bool {
        self.paused || self.disruption_paused
    }

    /// Whether the policies must plan without removing this machine. A queued launch can always be withdrawn.
    pub(crate) fn keeps(&self, record: &Instance) -> bool {
        self.protected.contains(record.id())
            || self.disruption_paused && record.state().name() != StateName::Queued
    }

    /// An offering with its cap as the maximum. A minimum that was raised since then wins.
    pub fn capped(&self, offering: &Offering) -> Offering {
        let mut capped = offering.clone();
        if let Some(&cap) = self.caps.get(offering.id.as_str()) {
            capped.max = capped.max.min(cap.max(offering.min));
        }
        if let Some(&cap) = self.caps.get(offering.pool.name.as_str()) {
            let cap = cap.max(offering.min).max(offering.pool.min);
            capped.max = capped.max.min(cap);
            capped.pool_mut().max = offering.pool.max.map(|max| max.min(cap));
        }
        capped
    }
}

impl Action {
    /// Its entry in the journal.
    pub fn note(&self) -> Note {
        let subject = match self {
            Self::Pause | Self::PauseDisruption | Self::Resume | Self::Adopt(_) => Subject::Workload,
            Self::Drain(id) | Self::Protect(id) | Self::Unprotect(id) => Subject::Instance(id.clone()),
            Self::Cap { pool, .. } | Self::Uncap(pool) => Subject::Pool(pool.clone()),
        };
        Note { subject, severity: Severity::Info, reason: Reason::Acted { action: self.clone() } }
    }

    pub(crate) fn text(&self) -> String {
        match self {
            Self::Pause => "an operator paused scaling",
            Self::PauseDisruption => "an operator paused disruption",
            Self::Resume => "an operator resumed scaling",
            Self::Drain(_) => "an operator asked to drain it",
            Self::Protect(_) => "an operator protected it",
            Self::Unprotect(_) => "an operator removed its protection",
            Self::Cap { max, .. } => return format!("an operator capped it at {max}"),
            Self::Adopt(machine) => return format!("an operator adopted machine {machine}"),
            Self::Uncap(_) => "an operator removed its cap",
        }
        .to_string()
    }
}

impl TargetStatus<'_> {
    /// What to commit for an action.
    ///
    /// # Errors
    /// Why it is not possible.
    pub fn act(&self, action: &Action) -> Result<Plan, &'static str> {
        let mut overrides = self.memory.overrides.clone();
        match action {
            Action::Pause | Action::PauseDisruption | Action::Resume => {
                overrides.paused = *action == Action::Pause;
                overrides.disruption_paused = *action == Action::PauseDisruption;
                overrides.paused_at =
                    overrides.has_a_pause().then(|| overrides.paused_at.unwrap_or(self.now));
            }
            Action::Drain(id) => overrides.to_drain.extend(self.drainable(id)?),
            Action::Protect(id) => {
                overrides.protected.extend(self.protectable(id)?);
                overrides.to_drain.retain(|id| !overrides.protected.contains(id));
            }
            Action::Unprotect(id) => {
                let slice = self.slice(self.record(id)?);
                overrides.protected.retain(|id| !slice.contains(id));
            }
            Action::Cap { pool, max } if *max < self.minimum(pool)? => {
                return Err("the cap is below the minimum of the pool");
            }
            Action::Cap { pool, max } => drop(overrides.caps.insert(pool.clone(), *max)),
            Action::Adopt(id)
                if !self.machines().any(|(_, machine)| machine.id == *id)
                    && !self.held().any(|(held, _)| held == id) =>
            {
                return Err("no provider lists such a machine for this workload");
            }
            Action::Adopt(id) => drop(overrides.adopted.insert(id.clone())),
            Action::Uncap(pool) => {
                self.minimum(pool)?;
                overrides.caps.remove(pool);
            }
        }
        Ok(self.plan(Memory { overrides, ..self.memory.clone() }, [action.note()].into()))
    }

    /// Of a pool, over all of its offerings.
    fn minimum(&self, name: &PoolRef) -> Result<u32, &'static str> {
        // An offering from the catalogue has no minimum of its own, and need not be on the shortlist.
        let as_offering = OfferingId::from(name.as_str());
        let mut pools = self.offerings.iter().filter(|one| one.is_from_catalogue()).map(|one| &one.pool);
        if let Some(pool) = pools.find(|pool| pool.name.as_str() == as_offering.presumed_pool()) {
            return Ok(if pool.name.as_str() == name.as_str() { pool.min } else { 0 });
        }

        let minimums =
            self.offerings.iter().filter(|offering| name.selects(offering)).map(|offering| offering.min);
        minimums.reduce(u32::saturating_add).ok_or("there is no such pool")
    }

    fn record(&self, id: &InstanceId) -> Result<&Instance, &'static str> {
        self.instances.iter().copied().find(|one| one.id() == id).ok_or("Ostler manages no such node")
    }

    fn drainable(&self, id: &InstanceId) -> Result<Vec<InstanceId>, &'static str> {
        if self.policy.polars().is_some() {
            return Err("Polars workers cannot be drained, because only the scheduler knows which are busy");
        }
        if self.policy.is_shadow() {
            return Err("Ostler is in shadow mode");
        }
        let slice = self.running(id)?;
        if slice.iter().any(|id| self.memory.overrides.protected.contains(id)) {
            return Err("the node is protected");
        }
        Ok(slice)
    }

    fn protectable(&self, id: &InstanceId) -> Result<Vec<InstanceId>, &'static str> {
        let state = self.record(id)?.state();
        let can_stay = state.node().is_some() && state.end_cause().is_none_or(EndCause::is_voluntary);
        match state.name() {
            _ if can_stay && self.policy.kubernetes().is_some() => Ok(self.slice(self.record(id)?)),
            StateName::DrainRequested | StateName::Draining => Err("the drain of the node cannot be stopped"),
            _ => self.running(id),
        }
    }

    fn running(&self, id: &InstanceId) -> Result<Vec<InstanceId>, &'static str> {
        let record = self.record(id)?;
        match (record.kind(), record.state().name()) {
            (NodeKind::Head, _) => Err("Ostler never removes the head node"),
            // Only the listing says which machines belong together.
            _ if !self.is_seen(record) => Err("the node's provider cannot be reached"),
            (_, StateName::Running) => Ok(self.slice(record)),
            (_, StateName::DrainRequested | StateName::Draining) => Err("the node is already being drained"),
            _ => Err("the node is not running"),
        }
    }

    /// The record, and those whose machines can only end together with it.
    fn slice(&self, record: &Instance) -> Vec<InstanceId> {
        let listed = self.listings.values().filter_map(|look| look.result.as_ref().ok()).flatten();
        let of_offering =
            |one: &&CloudInstance| one.workload == *self.workload && one.pool == *record.offering();
        let slices: BTreeMap<_, _> =
            listed.filter(of_offering).filter_map(|one| Some((&one.id, one.slice.as_ref()?))).collect();
        let slice_of = |one: &Instance| slices.get(one.state().cloud()?).copied();
        let Some(slice) = slice_of(record) else { return [record.id().clone()].into() };
        let together = self
            .instances
            .iter()
            .filter(|one| one.offering() == record.offering() && slice_of(one) == Some(slice));
        together.map(|one| one.id().clone()).collect()
    }
}
