//! How providers overrule the configuration of their pools. The planner must know that before it plans a launch.

use ostler_config::{Configuration, Following};
use ostler_engine::Setup;
use ostler_model::{Labels, Offering, WorkloadPolicy};
use ostler_provider::{Listing, Minimums, Suspended, WithheldLabels};

/// See the fields of [`Listing`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Restrictions {
    minimums: Minimums,
    suspended: Suspended,
    withheld_labels: WithheldLabels,
}

impl Restrictions {
    pub fn of(listing: &Listing) -> Self {
        Self {
            minimums: listing.minimums.clone(),
            suspended: listing.suspended.clone(),
            withheld_labels: listing.withheld_labels.clone(),
        }
    }

    /// The provider learns only with its next listing that a new pool is still Karpenter's. A shadow plans for all pools.
    pub fn of_followed(config: &Configuration) -> Self {
        let is_live = |following: &&Following| config.access_to(&following.provider).may_write();
        let Some(following) = config.following.as_ref().filter(is_live) else { return Self::default() };

        let pools =
            following.with_karpenter.iter().map(|pool| (following.workload.clone(), pool.as_str().into()));
        Self { suspended: pools.collect(), ..Self::default() }
    }

    #[must_use]
    pub fn merged(mut self, other: Self) -> Self {
        self.minimums.extend(other.minimums);
        self.suspended.extend(other.suspended);
        self.withheld_labels.extend(other.withheld_labels);
        self
    }

    /// Changes a workload to how its providers will treat it. Launch hashes stay, so that no node becomes outdated.
    pub fn apply(&self, setup: &mut Setup) {
        if let WorkloadPolicy::Kubernetes(policy) = &mut setup.policy.workload {
            for (_, pool) in self.suspended.iter().filter(|(workload, _)| *workload == setup.workload) {
                policy.pools.entry(pool.into()).or_default().is_suspended = true;
            }
        }
        for offering in &mut setup.offerings {
            self.restrict(offering);
        }
    }

    fn restrict(&self, offering: &mut Offering) {
        let workload = offering.pool.workload.clone();
        let pool = (workload.clone(), offering.pool.name.clone());

        if let Some(&minimum) = self.minimums.get(&(workload, offering.id.clone())) {
            offering.min = offering.min.max(minimum);
        }
        if self.suspended.contains(&pool) {
            offering.min = 0;
            offering.pool_mut().min = 0;
        }
        if let Some(labels) = self.withheld_labels.get(&pool) {
            withhold(offering, labels);
        }
    }
}

fn withhold(offering: &mut Offering, labels: &Labels) {
    for (key, value) in labels.iter() {
        if offering.labels.get(key) != Some(value) {
            continue;
        }

        // If the label were only removed, the planner would learn it again from the older nodes.
        offering.labels.remove(key);
        offering.node.get_or_insert_default().provider_labels.insert(key.clone(), "".into());
    }
}
