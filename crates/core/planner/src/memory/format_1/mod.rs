//! Version 1 of the serialized form of [`Memory`], the state that the planner keeps between plans, as it appears in
//! state stores, recordings and plans. The names and the order of the fields are released, and must not change.
//!
//! A field may be added if earlier releases can ignore it. Any other change needs a new format. [`Retired`] holds the
//! fields that are only preserved for a rollback.

mod attempts;
mod kube;
mod parts;
mod retired;

pub(crate) use retired::Retired;

pub(super) use kube::StoredKube;

use super::{
    Identity, Idle, LastLaunch, Memory, PolarsMemory, RayMemory, RefusedRequest, Retries, Timers, Underused,
    UnscheduledTasks,
};
use crate::action::Overrides;
use crate::attempts::FailedAttempts;
use crate::headroom::GrowthHistory;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use attempts::{PoolBackoff, StoredOffering, Trials};
use ostler_model::{
    ClusterMark, GangId, InstanceId, MonthlySpend, NodeId, Offering, OfferingId, PoolName, PoolRef, Shape,
    Target,
};
use serde::{Deserialize, Serialize};

/// [`Memory`] with the fields of Ray and Polars at the top level. A field without a comment is documented at the field
/// of the same name in [`Memory`], [`RayMemory`] or [`PolarsMemory`].
#[derive(Serialize, Deserialize)]
pub(super) struct StoredMemory {
    seed: u64,
    serial: u64,
    /// [`Memory::cluster_mark`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    mark: Option<ClusterMark>,
    /// For each pool, where its provider looks for machines.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    sites: BTreeMap<PoolRef, String>,
    session: String,
    #[serde(default, skip_serializing_if = "Identity::is_empty")]
    identity: Identity,
    /// [`Memory::offerings`], and the failed launches of each offering in the form that releases up to 0.5 read.
    pools: BTreeMap<OfferingId, StoredOffering>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    attempts: Option<FailedAttempts>,
    /// The backoffs of whole pools in releases up to 0.5. No longer written, and read only if `attempts` is missing.
    #[serde(default, skip_serializing)]
    pool_backoffs: Vec<PoolBackoff>,
    /// The backoff between each pool's trial launches, which test whether its nodes are still worse than declared.
    /// Still written, so that release 0.5 can read it after a rollback. Read only if `attempts` is missing.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    trials: BTreeMap<PoolName, Trials>,
    /// [`Memory::trial_instance`]: the trial launch in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    on_trial: Option<InstanceId>,
    /// [`Memory::known_offerings`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    known_pools: BTreeMap<OfferingId, Offering>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    measured: BTreeMap<OfferingId, crate::ray::sizes::MeasuredSize>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    needed: BTreeSet<NodeId>,
    /// [`RayMemory::last_needed_at`].
    #[serde(default, skip_serializing_if = "Timers::is_empty")]
    needed_until: Timers<NodeId>,
    #[serde(default, skip_serializing_if = "Timers::is_empty")]
    unneeded_since: Timers<InstanceId>,
    /// [`RayMemory::unscheduled_tasks`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    passed_over: BTreeMap<NodeId, UnscheduledTasks>,
    #[serde(default, skip_serializing_if = "Retries::is_empty")]
    task_retries: Retries,
    #[serde(default, skip_serializing_if = "Timers::is_empty")]
    fragmented_since: Timers<NodeId>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    underused: BTreeMap<NodeId, Underused>,
    #[serde(default, skip_serializing_if = "Timers::is_empty")]
    parked_groups: Timers<GangId>,
    #[serde(default, skip_serializing_if = "GrowthHistory::is_empty")]
    growth: GrowthHistory<Shape>,
    missing_since: Timers<InstanceId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    spending: Option<MonthlySpend>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    idle: Option<Idle>,
    /// [`Memory::interruption_notices`].
    #[serde(default, skip_serializing_if = "Timers::is_empty")]
    announced: Timers<InstanceId>,
    /// The keys of the messages that have been logged, and are not logged again.
    reported: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "Overrides::is_empty")]
    overrides: Overrides,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    target: Option<Target>,
    /// [`PolarsMemory::initial_workers`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    found: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    refused: Option<RefusedRequest>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    last_launch: Option<LastLaunch>,
    #[serde(default, skip_serializing_if = "is_default")]
    kube: StoredKube,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl From<Memory> for StoredMemory {
    fn from(memory: Memory) -> Self {
        // If `attempts` were left out, a later read would assume that release 0.5 wrote the state, and would count each
        // `timed_out_at` as a failed launch.
        let has_timeouts = memory.offerings.values().any(|offering| offering.timed_out_at.is_some());
        let writes_attempts = has_timeouts || !is_default(&memory.attempts);
        Self {
            seed: memory.seed,
            serial: memory.serial,
            mark: memory.cluster_mark,
            sites: memory.sites,
            session: memory.session,
            identity: memory.identity,
            pools: attempts::to_stored_offerings(memory.offerings, &memory.attempts),
            pool_backoffs: Vec::new(),
            trials: attempts::to_stored_trials(&memory.attempts),
            attempts: if writes_attempts { Some(memory.attempts) } else { None },
            on_trial: memory.trial_instance,
            known_pools: memory.known_offerings,
            measured: memory.ray.measured,
            needed: memory.ray.needed,
            needed_until: memory.ray.last_needed_at,
            unneeded_since: memory.ray.unneeded_since,
            passed_over: memory.ray.unscheduled_tasks,
            task_retries: memory.ray.task_retries,
            fragmented_since: memory.ray.fragmented_since,
            underused: memory.ray.underused,
            parked_groups: memory.ray.parked_groups,
            growth: memory.ray.growth,
            missing_since: memory.missing_since,
            spending: memory.spending,
            idle: memory.ray.idle,
            announced: memory.interruption_notices,
            reported: memory.reported,
            overrides: memory.overrides,
            target: memory.polars.target,
            found: memory.polars.initial_workers,
            refused: memory.polars.refused,
            last_launch: memory.last_launch,
            kube: memory.kube.into(),
        }
    }
}

impl From<StoredMemory> for Memory {
    fn from(mut stored: StoredMemory) -> Self {
        let attempts = stored.attempts.take().unwrap_or_else(|| stored.attempts_from_legacy_fields());
        Self {
            seed: stored.seed,
            serial: stored.serial,
            cluster_mark: stored.mark,
            sites: stored.sites,
            session: stored.session,
            identity: stored.identity,
            offerings: stored.pools.into_iter().map(|(id, offering)| (id, offering.into())).collect(),
            attempts,
            trial_instance: stored.on_trial,
            known_offerings: stored.known_pools,
            missing_since: stored.missing_since,
            spending: stored.spending,
            interruption_notices: stored.announced,
            reported: stored.reported,
            overrides: stored.overrides,
            last_launch: stored.last_launch,
            ray: RayMemory {
                measured: stored.measured,
                needed: stored.needed,
                last_needed_at: stored.needed_until,
                unneeded_since: stored.unneeded_since,
                unscheduled_tasks: stored.passed_over,
                task_retries: stored.task_retries,
                fragmented_since: stored.fragmented_since,
                underused: stored.underused,
                parked_groups: stored.parked_groups,
                growth: stored.growth,
                idle: stored.idle,
            },
            polars: PolarsMemory {
                target: stored.target,
                initial_workers: stored.found,
                refused: stored.refused,
            },
            kube: stored.kube.into(),
        }
    }
}
