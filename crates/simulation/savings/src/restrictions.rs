//! What the headline keeps as it was, so that only the autoscaler differs. Any autoscaler would save by lifting these.

use crate::fleet::Fleet;
use crate::other_types::capacity_of;
use crate::pools::NODES_MAX;
use crate::prepaid::is_reserved;
use ostler_catalogue::Capacity;
use ostler_model::kube::{ARCH, KubePolicy, PodSpec, architecture};
use ostler_model::{Offering, Policy, PoolKind, WorkloadPolicy};
use serde::Serialize;
use std::collections::BTreeSet;

/// Only simulated nodes have this label. A pod selects the class of the machine on which it really ran.
pub(crate) const CLASS: &str = "machine-class";
const BURSTABLE: [&str; 9] =
    ["t1.", "t2.", "t3.", "t3a.", "t4g.", "Standard_B", "e2-micro", "e2-small", "e2-medium"];

/// The JSON names each by the machines that Ostler may have once it is lifted.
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
    pub const OF_CLASS: [Self; 3] = [Self::Spot, Self::Arm, Self::Burstable];

    /// Begins the line that shows the result without it.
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

    fn class_of(self, offering: &Offering) -> Option<&str> {
        let name = &offering.instance_type;
        match self {
            // A pod cannot tell a reserved machine from an on-demand one.
            Self::Spot if is_reserved(offering) => Some(Capacity::OnDemand.name()),
            Self::Spot => Some(capacity_of(&offering.labels).name()),
            Self::Arm => {
                offering.labels.get(ARCH).map(|arch| &**arch).or_else(|| architecture(name)).or(Some("amd64"))
            }
            Self::Burstable => BURSTABLE.iter().any(|family| name.starts_with(family)).then_some("burstable"),
            Self::ScaleDown | Self::Minimums | Self::Types | Self::Waits => None,
        }
    }
}

/// Names all that the restrictions tell apart, such as `spot.arm64`.
pub fn class_of(offering: &Offering, kept: &[Restriction]) -> String {
    Vec::from_iter(kept.iter().filter_map(|one| one.class_of(offering))).join(".")
}

/// Keeps the pod on machines of the offering's class, if the fleet has several classes.
pub fn keep_class(spec: &mut PodSpec, offering: &Offering) {
    if let Some(class) = offering.labels.get(CLASS) {
        spec.node_selector.insert(CLASS.into(), class.clone());
    }
}

/// The rules for evictions stay, because they say what the pods can bear.
fn reset_scale_down(policy: &mut KubePolicy) {
    let default = KubePolicy::default();
    policy.scale_down = default.scale_down;
    policy.consolidate = default.consolidate;
    policy.utilization_threshold_percent = default.utilization_threshold_percent;
    policy.unneeded = default.unneeded;
    policy.empty = default.empty;
    policy.delay_after_add = default.delay_after_add;
    policy.buy_for_preferences = default.buy_for_preferences;
    policy.budgets = default.budgets;

    for rules in policy.pools.values_mut() {
        rules.keep = false;
        rules.consolidate = None;
        rules.utilization_threshold_percent = None;
        rules.unneeded = None;
    }
}

impl Fleet {
    /// The restrictions that can make a difference here, in the order in which they are lifted.
    pub fn restrictions(&self) -> Vec<Restriction> {
        let has_minimums = self.minimums.values().any(|&nodes| nodes > 0);
        let mut all = Vec::from_iter(self.is_converted.then_some(Restriction::ScaleDown));

        all.extend(has_minimums.then_some(Restriction::Minimums));
        all.extend((!self.similar.is_empty()).then_some(Restriction::Types));
        all.extend(
            Restriction::OF_CLASS.into_iter().filter(|&one| self.has_prices && self.has_several_classes(one)),
        );
        all
    }

    /// The fleet from which Ostler may choose. Its offerings keep their places.
    #[must_use]
    pub fn keeping(&self, kept: &[Restriction]) -> Self {
        let mut fleet = self.clone();
        let similar = std::mem::take(&mut fleet.similar);
        if !kept.contains(&Restriction::Types) {
            fleet.offerings.extend(similar);
        }

        if !self.is_configured {
            fleet.share_bounds();
        }
        if kept.contains(&Restriction::Minimums) {
            fleet.keep_sizes();
        }
        if kept.iter().any(|&one| fleet.has_several_classes(one)) {
            fleet.label_classes(kept);
            fleet.offer_missing_classes();
            fleet.leave_room_for_overflow();
        }
        fleet
    }

    /// The settings that go with [`keeping`](Self::keeping).
    pub fn policy_keeping(&self, policy: &Policy, kept: &[Restriction]) -> Policy {
        let mut policy = policy.clone();
        let WorkloadPolicy::Kubernetes(kube) = &mut policy.workload else { return policy };

        kube.pools.extend(self.rules.clone());
        if self.is_converted && !kept.contains(&Restriction::ScaleDown) {
            reset_scale_down(kube);
        }
        policy
    }

    fn has_several_classes(&self, restriction: Restriction) -> bool {
        let in_use = self.members.values().map(|&place| &self.offerings[place]);
        let open = self.offerings.iter().chain(&self.similar).filter(|offering| offering.max > 0);
        let for_pods = in_use.chain(open).filter(|offering| offering.node.is_some());

        BTreeSet::from_iter(for_pods.map(|offering| restriction.class_of(offering))).len() > 1
    }

    /// Only such pools can have one minimum for all offerings. The engine also skips their needless offerings.
    fn share_bounds(&mut self) {
        for offering in self.offerings.iter_mut().filter(|offering| !offering.pool.is_plain()) {
            let pool = offering.pool_mut();
            pool.kind = PoolKind::Catalogue;
            pool.max = Some(NODES_MAX);
        }
    }

    fn keep_sizes(&mut self) {
        let minimum = |name: &str| self.minimums.get(name).copied().unwrap_or(0);
        for offering in &mut self.offerings {
            offering.min = minimum(offering.id.as_str());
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

    fn label_classes(&mut self, kept: &[Restriction]) {
        for offering in &mut self.offerings {
            let class = class_of(offering, kept);
            offering.labels.insert(CLASS.into(), class.into());
        }
    }

    /// Cheap pools are often at their maximum. A pod that does not fit there would really take a dearer node, but here it
    /// must keep its class.
    fn leave_room_for_overflow(&mut self) {
        let is_cheap = |offering: &Offering| {
            ["spot", "arm64", "burstable"].iter().any(|name| offering.labels[CLASS].contains(name))
        };
        let used = self.members.values().map(|&place| &self.offerings[place]).filter(|one| is_cheap(one));
        let mut pools = BTreeSet::from_iter(used.map(|offering| offering.pool.name.clone()));
        pools.retain(|name| !self.unmanaged.contains(name.as_str()));

        for offering in self.offerings.iter_mut().filter(|one| one.max > 0 && pools.contains(&one.pool.name))
        {
            offering.max = offering.max.saturating_add(1);
            offering.pool_mut().max = offering.pool.max.map(|max| max.saturating_add(1));
        }
    }

    /// If a file allows only spot machines, say, the on-demand types that ran must stay available to their pods.
    fn offer_missing_classes(&mut self) {
        let configured = self.offerings.iter().enumerate().filter(|(place, _)| !self.former.contains(place));
        let open =
            Vec::from_iter(configured.map(|(_, offering)| offering).filter(|offering| offering.max > 0));
        let has_successor = |old: &Offering| {
            let is_pool_gone = open.iter().all(|new| new.pool.name != old.pool.name);
            let mut successors = open.iter().filter(|new| is_pool_gone || new.pool.name == old.pool.name);
            successors.any(|new| new.labels.get(CLASS) == old.labels.get(CLASS))
        };

        let missing =
            Vec::from_iter(self.former.iter().copied().filter(|&old| !has_successor(&self.offerings[old])));
        for place in missing {
            self.former.remove(&place);
            self.offerings[place].max = NODES_MAX;
        }
    }
}
