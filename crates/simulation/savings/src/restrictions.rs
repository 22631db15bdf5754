//! The restrictions under which the main figure (the *headline*) of a savings estimate is computed, so that only the
//! autoscaler differs between the cluster now and under Ostler. Any autoscaler would save money by lifting them, for
//! example by using more spot machines.
//!
//! An [`Offering`] is one kind of machine of a pool, and the [`Fleet`] lists those of the estimate. `kept` always means
//! the restrictions that are not lifted.

use crate::fleet::Fleet;
use crate::instance_types::capacity_type;
use crate::node_offerings::NODES_MAX;
use crate::prepaid::is_reserved;
use ostler_catalogue::CapacityType;
use ostler_model::kube::{ARCH, KubePolicy, PodSpec, architecture};
use ostler_model::{Offering, Policy, PoolKind, WorkloadPolicy};
use serde::Serialize;
use std::collections::BTreeSet;

/// The label with a node's machine class, such as `spot.arm64`. Only simulated nodes have it, and a simulated pod
/// selects the class of the machine on which it really ran.
pub(crate) const MACHINE_CLASS_LABEL: &str = "machine-class";
/// Prefixes of the burstable instance types of AWS, Azure and Google Cloud.
const BURSTABLE: [&str; 9] =
    ["t1.", "t2.", "t3.", "t3a.", "t4g.", "Standard_B", "e2-micro", "e2-small", "e2-medium"];

/// Something that the headline keeps as it was. In JSON, each is named after what Ostler may do once it is lifted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Restriction {
    /// Nodes are removed and replaced by the converted rules of the autoscaler that runs now.
    #[serde(rename = "default_scale_down")]
    ScaleDown,
    /// A node group keeps the smallest size that it had.
    #[serde(rename = "below_minimums")]
    Minimums,
    /// A pool gets only the types that it had.
    #[serde(rename = "other_types")]
    Types,
    /// A pod keeps its capacity type.
    Spot,
    /// A pod keeps its architecture.
    Arm,
    /// A pod runs on a burstable machine only if it did.
    Burstable,
    /// Work that waited for longer than a launch takes, as at a maximum or a quota, waits under Ostler too.
    #[serde(rename = "for_waiting_work")]
    Waits,
}

impl Restriction {
    /// The restrictions that keep a pod on its class of machine.
    pub const MACHINE_CLASS: [Self; 3] = [Self::Spot, Self::Arm, Self::Burstable];

    /// The beginning of the line that shows the result without this restriction.
    pub const fn when_lifted(self) -> &'static str {
        match self {
            Self::ScaleDown => "Also with Ostler's default scale-down",
            Self::Minimums => "Also without minimum sizes",
            Self::Types => "Also with other instance types",
            Self::Spot => "Also with more spot machines",
            Self::Arm => "Also with more Arm machines",
            Self::Burstable => "Also with more burstable machines",
            Self::Waits => "Also with nodes for the work that waited",
        }
    }

    /// This restriction's part of the offering's machine class, such as `spot`. `None` if it adds no part.
    fn class_part(self, offering: &Offering) -> Option<&str> {
        let name = &offering.instance_type;
        match self {
            // A pod cannot tell a reserved machine from an on-demand one.
            Self::Spot if is_reserved(offering) => Some(CapacityType::OnDemand.name()),
            Self::Spot => Some(capacity_type(&offering.labels).name()),
            Self::Arm => {
                offering.labels.get(ARCH).map(|arch| &**arch).or_else(|| architecture(name)).or(Some("amd64"))
            }
            Self::Burstable => BURSTABLE.iter().any(|family| name.starts_with(family)).then_some("burstable"),
            Self::ScaleDown | Self::Minimums | Self::Types | Self::Waits => None,
        }
    }
}

/// The offering's machine class, such as `spot.arm64`. It has a part for each property that `kept` holds fixed.
pub fn machine_class(offering: &Offering, kept: &[Restriction]) -> String {
    Vec::from_iter(kept.iter().filter_map(|restriction| restriction.class_part(offering))).join(".")
}

/// Adds a node selector for the offering's machine class, if the fleet has several classes.
pub fn select_machine_class(spec: &mut PodSpec, offering: &Offering) {
    if let Some(class) = offering.labels.get(MACHINE_CLASS_LABEL) {
        spec.node_selector.insert(MACHINE_CLASS_LABEL.into(), class.clone());
    }
}

/// Resets the scale-down settings to Ostler's defaults. The rules for evictions are kept, because they say what the
/// pods can tolerate.
fn reset_scale_down(policy: &mut KubePolicy) {
    let default = KubePolicy::default();
    policy.scale_down = default.scale_down;
    policy.consolidate = default.consolidate;
    policy.utilization_threshold_percent = default.utilization_threshold_percent;
    policy.unneeded = default.unneeded;
    policy.empty = default.empty;
    policy.delay_after_add = default.delay_after_add;
    policy.buy_for_preferences = default.buy_for_preferences;
    policy.drain_budgets = default.drain_budgets;

    for rules in policy.pools.values_mut() {
        rules.is_scale_down_disabled = false;
        rules.consolidate = None;
        rules.utilization_threshold_percent = None;
        rules.unneeded = None;
    }
}

impl Fleet {
    /// The restrictions that can make a difference here, in the order in which they are lifted.
    pub fn restrictions(&self) -> Vec<Restriction> {
        let mut restrictions = Vec::new();
        if self.is_converted {
            restrictions.push(Restriction::ScaleDown);
        }
        if self.minimums.values().any(|&nodes| nodes > 0) {
            restrictions.push(Restriction::Minimums);
        }
        if !self.similar.is_empty() {
            restrictions.push(Restriction::Types);
        }
        for restriction in Restriction::MACHINE_CLASS {
            if self.has_prices && self.has_several_classes(restriction) {
                restrictions.push(restriction);
            }
        }
        restrictions
    }

    /// The fleet from which Ostler may choose under the restrictions `kept`. Offerings keep their indices.
    #[must_use]
    pub fn restricted(&self, kept: &[Restriction]) -> Self {
        let mut fleet = self.clone();
        let similar = std::mem::take(&mut fleet.similar);
        if !kept.contains(&Restriction::Types) {
            fleet.offerings.extend(similar);
        }

        if !self.is_configured {
            fleet.share_bounds_within_pools();
        }
        if kept.contains(&Restriction::Minimums) {
            fleet.apply_minimums();
        }
        if kept.iter().any(|&restriction| fleet.has_several_classes(restriction)) {
            fleet.label_classes(kept);
            fleet.offer_missing_classes();
            fleet.leave_room_for_overflow();
        }
        fleet
    }

    /// The policy with which Ostler plans under the restrictions `kept`.
    pub fn restricted_policy(&self, policy: &Policy, kept: &[Restriction]) -> Policy {
        let mut policy = policy.clone();
        let WorkloadPolicy::Kubernetes(kube) = &mut policy.workload else { return policy };

        kube.pools.extend(self.rules.clone());
        if self.is_converted && !kept.contains(&Restriction::ScaleDown) {
            reset_scale_down(kube);
        }
        policy
    }

    /// Whether the restriction tells apart any two Kubernetes offerings that have nodes or may get some.
    fn has_several_classes(&self, restriction: Restriction) -> bool {
        let in_use = self.members.values().map(|&index| &self.offerings[index]);
        let launchable = self.offerings.iter().chain(&self.similar).filter(|offering| offering.max > 0);
        let for_pods = in_use.chain(launchable).filter(|offering| offering.node.is_some());

        BTreeSet::from_iter(for_pods.map(|offering| restriction.class_part(offering))).len() > 1
    }

    /// Turns the inferred pools that can have several offerings (all but the *plain* ones) into pools of the kind
    /// `Catalogue`. Only that kind can have one minimum for all its offerings, and the planner skips its offerings that
    /// it does not need.
    fn share_bounds_within_pools(&mut self) {
        for offering in self.offerings.iter_mut().filter(|offering| !offering.pool.is_plain()) {
            let pool = offering.pool_mut();
            pool.kind = PoolKind::Catalogue;
            pool.max = Some(NODES_MAX);
        }
    }

    /// Gives the offerings and pools their observed minimums. Unmanaged node groups, which have a fixed size and run
    /// beside Karpenter, also get that size as their maximum.
    fn apply_minimums(&mut self) {
        let minimum = |name: &str| self.minimums.get(name).copied().unwrap_or(0);
        for offering in &mut self.offerings {
            offering.min = minimum(offering.id.as_str());
            // A plain pool has only this offering, so it needs no minimum of its own.
            if offering.pool.is_plain() {
                continue;
            }

            let size = minimum(offering.pool.name.as_str());
            offering.pool_mut().min = size;
            if self.unmanaged.contains(offering.pool.name.as_str()) {
                offering.max = size;
                offering.pool_mut().max = Some(size);
            }
        }
    }

    /// Labels each offering with its machine class.
    fn label_classes(&mut self, kept: &[Restriction]) {
        for offering in &mut self.offerings {
            let class = machine_class(offering, kept);
            offering.labels.insert(MACHINE_CLASS_LABEL.into(), class.into());
        }
    }

    /// Raises the maximums of cheap pools by one node. Such pools are often at their maximum. A pod that does not fit
    /// there would really get a more expensive node, but in the estimate it must keep its class.
    fn leave_room_for_overflow(&mut self) {
        let is_cheap = |offering: &&Offering| {
            ["spot", "arm64", "burstable"]
                .iter()
                .any(|name| offering.labels[MACHINE_CLASS_LABEL].contains(name))
        };
        let cheap_in_use = self.members.values().map(|&index| &self.offerings[index]).filter(is_cheap);
        let mut cheap_pools = BTreeSet::from_iter(cheap_in_use.map(|offering| offering.pool.name.clone()));
        cheap_pools.retain(|name| !self.unmanaged.contains(name.as_str()));

        for offering in &mut self.offerings {
            if offering.max > 0 && cheap_pools.contains(&offering.pool.name) {
                offering.max = offering.max.saturating_add(1);
                offering.pool_mut().max = offering.pool.max.map(|max| max.saturating_add(1));
            }
        }
    }

    /// Lets Ostler launch a *former* offering, which nodes run on but the configuration lacks, if the configuration has
    /// no other of its machine class. If a file allows only spot machines, for example, the on-demand types that ran
    /// must stay available to their pods.
    fn offer_missing_classes(&mut self) {
        let configured = self.offerings.iter().enumerate().filter(|(index, _)| !self.former.contains(index));
        let launchable =
            Vec::from_iter(configured.map(|(_, offering)| offering).filter(|offering| offering.max > 0));

        // A substitute must be in the same pool, unless that pool can launch nothing any more.
        let has_substitute = |old: &Offering| {
            let is_pool_gone = launchable.iter().all(|new| new.pool.name != old.pool.name);
            let mut candidates =
                launchable.iter().filter(|new| is_pool_gone || new.pool.name == old.pool.name);
            candidates.any(|new| new.labels.get(MACHINE_CLASS_LABEL) == old.labels.get(MACHINE_CLASS_LABEL))
        };

        let missing = Vec::from_iter(
            self.former.iter().copied().filter(|&index| !has_substitute(&self.offerings[index])),
        );
        for index in missing {
            self.former.remove(&index);
            self.offerings[index].max = NODES_MAX;
        }
    }
}
