//! Applies the restrictions with which a provider overrules the configuration of its pools, such as a minimum size that
//! the provider enforces itself. They arrive with the provider's listing, and must reach the planner before it plans a
//! launch.
//!
//! A *workload* is a cluster that Ostler scales, and an *offering* is one kind of machine that one of its pools can
//! launch. A pool is *suspended* while another autoscaler, such as Karpenter, still scales it.

use ostler_config::Configuration;
use ostler_engine::WorkloadSetup;
use ostler_model::{Labels, Offering, PoolName, WorkloadId, WorkloadPolicy};
use ostler_provider::{Listing, MinimumSizes, SuspendedPools, WithheldLabels};

/// The restrictions of one or more providers, as their [`Listing`]s report them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Restrictions {
    /// The offerings that a provider itself keeps at a minimum number of machines. Terminating more would fail.
    minimums: MinimumSizes,
    /// The pools that another autoscaler runs at present. Ostler launches nothing for them.
    suspended: SuspendedPools,
    /// The labels that a provider leaves off a pool's new nodes at present.
    withheld_labels: WithheldLabels,
}

impl Restrictions {
    pub fn from_listing(listing: &Listing) -> Self {
        Self {
            minimums: listing.minimums.clone(),
            suspended: listing.suspended.clone(),
            withheld_labels: listing.withheld_labels.clone(),
        }
    }

    /// Suspends the pools whose NodePools Karpenter still runs, if the configuration takes its pools from NodePools.
    ///
    /// The provider reports the same, but for a new pool only with its next listing, which could be too late.
    pub fn from_node_pools(config: &Configuration) -> Self {
        // `following` is set if a workload has `follow_node_pools`.
        let Some(following) = &config.following else { return Self::default() };
        // With read-only access (shadow mode), Ostler only reports what it would launch, so it may plan for all pools.
        if !config.access_to(&following.provider).may_write() {
            return Self::default();
        }

        let pools = following
            .scaled_by_karpenter
            .iter()
            .map(|pool| (following.workload.clone(), pool.as_str().into()));
        Self { suspended: pools.collect(), ..Self::default() }
    }

    /// Combines two sets of restrictions. If both have a minimum or labels for the same pool, those of `other` win.
    #[must_use]
    pub fn merged(mut self, other: Self) -> Self {
        self.minimums.extend(other.minimums);
        self.suspended.extend(other.suspended);
        self.withheld_labels.extend(other.withheld_labels);
        self
    }

    /// The restrictions that concern one pool with `requirements`.
    pub(crate) fn for_pool(&self, workload: &WorkloadId, pool: &PoolName) -> Self {
        let pool_key = (workload.clone(), pool.clone());
        let mut own = self.clone();
        own.minimums
            .retain(|(owner, offering), _| owner == workload && offering.presumed_pool() == pool.as_str());
        own.suspended.retain(|key| *key == pool_key);
        own.withheld_labels.retain(|key, _| *key == pool_key);
        own
    }

    /// Changes a workload's policy and offerings to match what its providers will really do. Each offering keeps its
    /// `launch_hash`. Nodes that were launched with another hash are replaced as outdated, and a restriction must not
    /// cause that.
    pub fn apply(&self, setup: &mut WorkloadSetup) {
        if let WorkloadPolicy::Kubernetes(policy) = &mut setup.policy.workload {
            for (_, pool) in self.suspended.iter().filter(|(workload, _)| *workload == setup.workload) {
                policy.pools.entry(pool.into()).or_default().is_suspended = true;
            }
        }
        for offering in &mut setup.offerings {
            self.apply_to_offering(offering);
        }
    }

    /// Applies the minimum, the suspension and the withheld labels that concern one offering.
    pub(crate) fn apply_to_offering(&self, offering: &mut Offering) {
        let workload = offering.pool.workload.clone();
        let pool_key = (workload.clone(), offering.pool.name.clone());

        // A provider can raise the configured minimum, but not lower it.
        if let Some(&minimum) = self.minimums.get(&(workload, offering.id.clone())) {
            offering.min = offering.min.max(minimum);
        }
        // A suspended pool gets no launches, not even to reach its minimum.
        if self.suspended.contains(&pool_key) {
            offering.min = 0;
            if offering.pool.min > 0 {
                offering.pool_mut().min = 0;
            }
        }
        if let Some(labels) = self.withheld_labels.get(&pool_key) {
            withhold_labels(offering, labels);
        }
    }
}

/// Makes the planner expect an empty value on new nodes for each of `labels` that the offering has with the same value.
fn withhold_labels(offering: &mut Offering, labels: &Labels) {
    for (key, value) in labels.iter() {
        if offering.labels.get(key) != Some(value) {
            continue;
        }

        // Removing the label is not enough, because the planner would learn it again from the offering's existing
        // nodes.
        offering.labels.remove(key);
        offering.node_or_default().provider_labels.insert(key.clone(), "".into());
    }
}
