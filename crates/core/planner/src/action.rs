//! Manual operator commands, such as `ostler pause` and `ostler drain`.
//!
//! An [`Action`] is validated and stored as an entry of the [`Overrides`] in the planner's memory. It changes no
//! instance record itself: later plans read the overrides and act on them.
//!
//! An *instance record* is Ostler's stored state of one machine. An *offering* is one kind of machine of a pool, and a
//! *slice* is a group of machines that can only be terminated together, such as the hosts of a TPU slice.

use crate::memory::Memory;
use crate::plan::{Note, Plan, Severity, Subject};
use crate::polars::snapshot_view::SnapshotView;
use crate::reason::Reason;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{
    CloudId, InstanceId, NodeKind, Offering, OfferingId, Pool, PoolRef, RemovalCause, Timestamp,
};
use serde::{Deserialize, Serialize};

/// An operator's command for one workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Action {
    /// Launch and remove nothing.
    Pause,
    /// Remove no node voluntarily, but go on launching.
    PauseDisruption,
    /// End either kind of pause.
    Resume,
    /// Drain this node, and then terminate its machine.
    Drain(InstanceId),
    /// Do not scale this node down.
    Protect(InstanceId),
    /// Allow this node to be scaled down again.
    Unprotect(InstanceId),
    /// Lower the maximum number of machines of a pool or offering.
    Cap { pool: PoolRef, max: u32 },
    /// Go back to the configured maximum.
    Uncap(PoolRef),
    /// Take ownership of a machine that Ostler cannot verify as part of this cluster.
    Adopt(CloudId),
}

/// The effects of earlier [`Action`]s that are still in force.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Overrides {
    /// Nothing is launched or removed.
    pub paused: bool,
    /// Ostler removes no node voluntarily, but still launches.
    pub disruption_paused: bool,
    /// Since when one of the two pauses has been in force.
    pub paused_at: Option<Timestamp>,
    /// Nodes whose requested drain has not begun yet.
    pub to_drain: BTreeSet<InstanceId>,
    /// Nodes that are not scaled down.
    pub protected: BTreeSet<InstanceId>,
    /// The lowered maximums of pools and offerings.
    pub caps: BTreeMap<PoolRef, u32>,
    /// Machines that an operator has adopted with `ostler adopt`, by the provider's id. An entry is temporary: once the
    /// machine has an instance record, and the observed cluster is known to be the right one, a plan moves the entry to
    /// the permanent list in `Memory::identity`.
    pub adopted: BTreeSet<CloudId>,
}

impl Overrides {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether either form of `ostler pause` is in force.
    pub const fn is_paused_in_any_way(&self) -> bool {
        self.paused || self.disruption_paused
    }

    /// Whether the machine is protected, or a pause of disruption keeps it. That pause does not cover queued launches,
    /// because withdrawing one disrupts nothing.
    ///
    /// A full pause is not tested here. `hold_if_paused` enforces it before any scaling decision is carried out.
    pub(crate) fn forbids_removal(&self, record: &Instance) -> bool {
        self.protected.contains(record.id())
            || (self.disruption_paused && record.state().name() != StateName::Queued)
    }

    /// Returns the offerings with their maximums lowered to the caps. A cap never goes below the configured minimum,
    /// which may have been raised after the cap was set.
    ///
    /// For example, with a minimum of 2 and a maximum of 10, a cap of 5 gives a maximum of 5, and a cap of 1 gives 2.
    pub fn capped(&self, mut offerings: Vec<Offering>) -> Vec<Offering> {
        for offering in &mut offerings {
            if let Some(&offering_cap) = self.caps.get(offering.id.as_str()) {
                offering.max = offering.max.min(offering_cap.max(offering.min));
            }
            if let Some(&pool_cap) = self.caps.get(offering.pool.name.as_str()) {
                let pool_cap = pool_cap.max(offering.min).max(offering.pool.min);
                offering.max = offering.max.min(pool_cap);
                offering.pool_mut().max = offering.pool.max.map(|max| max.min(pool_cap));
            }
        }
        offerings
    }
}

impl Action {
    /// The log entry that records the action.
    pub fn note(&self) -> Note {
        let subject = match self {
            Self::Pause | Self::PauseDisruption | Self::Resume | Self::Adopt(_) => Subject::Workload,
            Self::Drain(id) | Self::Protect(id) | Self::Unprotect(id) => Subject::Instance(id.clone()),
            Self::Cap { pool, .. } | Self::Uncap(pool) => Subject::Pool(pool.clone()),
        };
        Note { subject, severity: Severity::Info, reason: Reason::Acted { action: self.clone() } }
    }

    /// The text of the action's log entry, which is shown after the name of the node or pool.
    pub(crate) fn message(&self) -> String {
        match self {
            Self::Pause => "an operator paused scaling".to_string(),
            Self::PauseDisruption => "an operator paused disruption".to_string(),
            Self::Resume => "an operator resumed scaling".to_string(),
            Self::Drain(_) => "an operator asked to drain it".to_string(),
            Self::Protect(_) => "an operator protected it".to_string(),
            Self::Unprotect(_) => "an operator removed its protection".to_string(),
            Self::Cap { max, .. } => format!("an operator capped it at {max}"),
            Self::Adopt(machine) => format!("an operator adopted machine {machine}"),
            Self::Uncap(_) => "an operator removed its cap".to_string(),
        }
    }
}

impl SnapshotView<'_> {
    /// Validates an action, and returns the plan that stores it in the overrides.
    ///
    /// # Errors
    /// Returns a message for the operator if the action is not possible.
    pub fn plan_action(&self, action: &Action) -> Result<Plan, &'static str> {
        let mut overrides = self.memory.overrides.clone();
        match action {
            Action::Pause | Action::PauseDisruption | Action::Resume => {
                overrides.paused = *action == Action::Pause;
                overrides.disruption_paused = *action == Action::PauseDisruption;
                if overrides.is_paused_in_any_way() {
                    // Switching from one kind of pause to the other keeps the start time.
                    overrides.paused_at.get_or_insert(self.now);
                } else {
                    overrides.paused_at = None;
                }
            }
            Action::Drain(id) => overrides.to_drain.extend(self.instances_to_drain(id)?),
            Action::Protect(id) => {
                overrides.protected.extend(self.instances_to_protect(id)?);
                overrides.to_drain.retain(|id| !overrides.protected.contains(id));
            }
            Action::Unprotect(id) => {
                let slice = self.slice_members(self.find_record(id)?);
                overrides.protected.retain(|id| !slice.contains(id));
            }
            Action::Cap { pool, max } => {
                if *max < self.configured_minimum(pool)? {
                    return Err("the cap is below the minimum of the pool");
                }
                overrides.caps.insert(pool.clone(), *max);
            }
            Action::Adopt(id) => {
                // The machine must be listed by a provider, or be one that the last plan asked an operator to confirm.
                let is_known = self.machines().any(|(_, machine)| machine.id == *id)
                    || self.machines_awaiting_adoption().any(|(awaiting, _)| awaiting == id);
                if !is_known {
                    return Err("no provider lists such a machine for this workload");
                }
                overrides.adopted.insert(id.clone());
            }
            Action::Uncap(pool) => {
                // The call only checks that the pool exists.
                self.configured_minimum(pool)?;
                overrides.caps.remove(pool);
            }
        }
        Ok(self.memory_only_plan(Memory { overrides, ..self.memory.clone() }, [action.note()].into()))
    }

    /// The minimum number of machines of a pool or offering. Fails if the name matches none.
    fn configured_minimum(&self, name: &PoolRef) -> Result<u32, &'static str> {
        // An offering from the catalogue has no minimum of its own. Check by its pool, because large pools are pruned,
        // so the offering itself may be missing from `self.offerings`.
        if let Some(pool) = self.catalogue_pool_of(name) {
            let names_whole_pool = pool.name.as_str() == name.as_str();
            return Ok(if names_whole_pool { pool.min } else { 0 });
        }

        let minimums =
            self.offerings.iter().filter(|offering| name.selects(offering)).map(|offering| offering.min);
        minimums.reduce(u32::saturating_add).ok_or("there is no such pool")
    }

    /// The pool that `name` refers to, if that pool takes its offerings from the catalogue of instance types. `name` is
    /// a pool's name, such as `general`, or an offering's id, such as `general/c6i.large-on-demand`.
    fn catalogue_pool_of(&self, name: &PoolRef) -> Option<&Pool> {
        let id = OfferingId::from(name.as_str());
        let offering = self.offerings.iter().find(|offering| {
            offering.is_from_catalogue() && offering.pool.name.as_str() == id.presumed_pool()
        })?;
        Some(&offering.pool)
    }

    fn find_record(&self, id: &InstanceId) -> Result<&Instance, &'static str> {
        self.instances.iter().copied().find(|record| record.id() == id).ok_or("Ostler manages no such node")
    }

    /// The instances that `ostler drain` affects: the given one and the rest of its slice.
    fn instances_to_drain(&self, id: &InstanceId) -> Result<Vec<InstanceId>, &'static str> {
        if self.policy.polars().is_some() {
            return Err("Polars workers cannot be drained, because only the scheduler knows which are busy");
        }
        // Shadow mode is a dry run beside another autoscaler.
        if self.policy.is_shadow() {
            return Err("Ostler is in shadow mode");
        }
        let slice = self.slice_of_running_worker(id)?;
        if slice.iter().any(|id| self.memory.overrides.protected.contains(id)) {
            return Err("the node is protected");
        }
        Ok(slice)
    }

    /// The instances that `ostler protect` affects: the given one and the rest of its slice.
    fn instances_to_protect(&self, id: &InstanceId) -> Result<Vec<InstanceId>, &'static str> {
        let record = self.find_record(id)?;
        let state = record.state();

        // Kubernetes can cancel a voluntary drain, so even a draining node can be protected there.
        let can_be_kept =
            state.node().is_some() && state.removal_cause().is_none_or(RemovalCause::is_voluntary);
        if can_be_kept && self.policy.kubernetes().is_some() {
            return Ok(self.slice_members(record));
        }
        if matches!(state.name(), StateName::DrainRequested | StateName::Draining) {
            return Err("the drain of the node cannot be stopped");
        }
        self.slice_of_running_worker(id)
    }

    /// The members of the instance's slice. Fails unless the instance is a running worker.
    fn slice_of_running_worker(&self, id: &InstanceId) -> Result<Vec<InstanceId>, &'static str> {
        let record = self.find_record(id)?;
        if record.kind() == NodeKind::Head {
            return Err("Ostler never removes the head node");
        }
        // Only the provider's listing shows which machines form a slice.
        if !self.is_provider_reachable(record) {
            return Err("the node's provider cannot be reached");
        }
        match record.state().name() {
            StateName::Running => Ok(self.slice_members(record)),
            StateName::DrainRequested | StateName::Draining => Err("the node is already being drained"),
            _ => Err("the node is not running"),
        }
    }

    /// The instances whose machines can only be terminated together with the record's, such as the hosts of a TPU
    /// slice. The result includes the record itself.
    fn slice_members(&self, record: &Instance) -> Vec<InstanceId> {
        let mut slice_by_machine = BTreeMap::new();
        for (_, machine) in self.machines() {
            if machine.offering == *record.offering()
                && let Some(slice) = &machine.slice
            {
                slice_by_machine.insert(&machine.id, slice);
            }
        }

        let slice_of = |instance: &Instance| slice_by_machine.get(instance.state().cloud_id()?).copied();
        let Some(slice) = slice_of(record) else { return [record.id().clone()].into() };
        self.instances
            .iter()
            .filter(|other| other.offering() == record.offering() && slice_of(other) == Some(slice))
            .map(|other| other.id().clone())
            .collect()
    }
}
