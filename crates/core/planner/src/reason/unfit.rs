//! Formats the reasons for which offerings (the kinds of machine of a pool) cannot provide a node for some demand. Each
//! reason is an [`Unfit`]. A pool may have hundreds of offerings, so equal reasons are merged, and the offerings of a
//! large pool are summarized.

use super::Vocabulary;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::kube::LimitOrigin;
use ostler_model::totals::LimitKind;
use ostler_model::{OfferingId, Quantity};
use ostler_scaling::decision::Unfit;

/// A pool with more offerings than this is summarized, in at most this many reasons.
const NAMED_OFFERINGS_MAX: usize = 3;

/// One line of the output: a reason, and the pools or offerings that it applies to.
struct ReasonLine {
    text: String,
    is_temporary: bool,
    pools: Vec<String>,
}

/// The offerings of one pool that are ruled out for the same kind of reason.
struct ReasonGroup<'a> {
    offering_count: usize,
    /// The reason of the offering that comes closest to fitting.
    closest: &'a Unfit,
}

impl Vocabulary {
    /// One line for each distinct reason, such as `gpu: backing off after a failure` or `head, cpu: no GPU`. Limits and
    /// backoffs come first, since those pools would otherwise fit.
    pub fn describe_unfits(self, unfits: &[(OfferingId, Unfit)]) -> Vec<String> {
        let mut lines: Vec<ReasonLine> = Vec::new();
        for (pool, unfit) in self.summarize_large_pools(unfits) {
            let text = self.describe_unfit(unfit);
            match lines.iter_mut().find(|line| line.text == text) {
                Some(line) => line.pools.push(pool),
                None => lines.push(ReasonLine {
                    text,
                    is_temporary: is_temporary(unfit),
                    pools: alloc::vec![pool],
                }),
            }
        }

        lines.sort_by_key(|line| !line.is_temporary);
        lines.iter().map(|ReasonLine { pools, text, .. }| format!("{}: {text}", pools.join(", "))).collect()
    }

    /// Pairs each reason with the name to show for it: that of its offering, or that of its pool if the pool is large.
    fn summarize_large_pools(self, unfits: &[(OfferingId, Unfit)]) -> Vec<(String, &Unfit)> {
        let mut named = Vec::new();
        for offerings in unfits.chunk_by(|(a, _), (b, _)| {
            self.pool_prefix(a).is_some() && self.pool_prefix(a) == self.pool_prefix(b)
        }) {
            match self.pool_prefix(&offerings[0].0) {
                Some(pool) if offerings.len() > NAMED_OFFERINGS_MAX => {
                    named.extend(self.summarize_pool(pool, offerings))
                }
                _ => named.extend(offerings.iter().map(|(id, unfit)| (id.to_string(), unfit))),
            }
        }
        named
    }

    /// The `POOL` of an id of the form `POOL/OFFERING`. `None` for other ids, and for other workloads than Kubernetes.
    fn pool_prefix(self, id: &OfferingId) -> Option<&str> {
        if self != Self::Kubernetes {
            return None;
        }
        id.as_str().split_once('/').map(|(pool, _)| pool)
    }

    /// The most common reasons among the offerings of one pool, each named like `general (100/300)`.
    fn summarize_pool<'a>(
        self,
        pool: &str,
        offerings: &'a [(OfferingId, Unfit)],
    ) -> Vec<(String, &'a Unfit)> {
        // If only a limit or a backoff blocks some offerings, the reasons of the others do not matter.
        let has_temporary = offerings.iter().any(|(_, unfit)| is_temporary(unfit));
        let mut groups: BTreeMap<String, ReasonGroup<'a>> = BTreeMap::new();
        for (_, unfit) in offerings.iter().filter(|(_, unfit)| is_temporary(unfit) == has_temporary) {
            let group = groups
                .entry(self.text_without_amounts(unfit))
                .or_insert(ReasonGroup { offering_count: 0, closest: unfit });
            group.offering_count += 1;
            if node_amount(unfit) > node_amount(group.closest) {
                group.closest = unfit;
            }
        }

        let mut groups: Vec<_> = groups.into_values().collect();
        groups.sort_by_key(|group| Reverse(group.offering_count));

        let total = offerings.len();
        let mut named = Vec::new();
        for ReasonGroup { offering_count: count, closest } in groups.into_iter().take(NAMED_OFFERINGS_MAX) {
            let name = if count == total { pool.to_string() } else { format!("{pool} ({count}/{total})") };
            named.push((name, closest));
        }
        named
    }

    /// A key for grouping demand. It is equal for two lists of reasons that differ only in the amounts of resources.
    pub fn unfit_grouping_key(self, unfits: &[(OfferingId, Unfit)]) -> String {
        unfits.iter().map(|(pool, unfit)| format!("{pool}: {}; ", self.text_without_amounts(unfit))).collect()
    }

    fn text_without_amounts(self, unfit: &Unfit) -> String {
        match unfit {
            Unfit::TooLarge { resource, .. } | Unfit::TakenByDaemonSets { resource, .. } => {
                format!("not enough {resource}")
            }
            other => self.describe_unfit(other),
        }
    }

    /// A short status for demand without a node. It says whether waiting may help, or the configuration must change.
    pub fn unplaced_status(self, unfits: &[(OfferingId, Unfit)]) -> String {
        if unfits.is_empty() {
            format!("no {} is configured", self.pool())
        } else if unfits.iter().any(|(_, unfit)| is_temporary(unfit)) {
            "waiting for capacity".to_string()
        } else {
            format!("does not fit any {}", self.pool())
        }
    }

    /// The text of one reason, such as `at its maximum of 3 nodes`.
    pub fn describe_unfit(self, unfit: &Unfit) -> String {
        let amount = |resource: &str, quantity| self.amount(resource, quantity);
        let declared_suffix = |resource: &str, declared: &Option<Box<Quantity>>| {
            declared
                .as_deref()
                .map(|&declared| format!(" instead of the declared {}", amount(resource, declared)))
                .unwrap_or_default()
        };
        match unfit {
            Unfit::TooLarge { resource, has, declared: None, .. } if has.is_zero() => {
                format!("no {resource}")
            }
            Unfit::TooLarge { resource, asked, has, declared } => {
                let declared = declared_suffix(resource, declared);
                let asked = amount(resource, *asked);
                let has = amount(resource, *has);
                format!("not enough {resource} ({asked} requested, {has} per {}{declared})", self.node())
            }
            Unfit::TakenByDaemonSets { resource, asked, has, taken, daemons, declared } => {
                let declared = declared_suffix(resource, declared);
                let asked = amount(resource, *asked);
                let has = amount(resource, *has);
                let taken = amount(resource, *taken);
                format!(
                    "not enough {resource} ({asked} requested, {has} per node{declared}, {taken} of it for DaemonSets: {daemons})"
                )
            }
            Unfit::NotScheduled => format!("the scheduler did not place it on its {}s", self.node()),
            Unfit::Labels => "does not have the requested labels".to_string(),
            Unfit::OfferingAtMax { max } => format!("at its maximum of {}", self.nodes((*max).into())),
            Unfit::TotalAtMax { max } => {
                format!("the cluster is at its maximum (`{}: {max}`)", self.max_total())
            }
            Unfit::AtLimit { limit: LimitKind::OfPool { pool, origin: Some(LimitOrigin::Missing), .. } } => {
                format!("NodePool {pool} was deleted, or is invalid")
            }
            Unfit::AtLimit { limit } => format!("more {}s would exceed {limit}", self.node()),
            Unfit::BackingOff => "backing off after a failure".to_string(),
            Unfit::Strategy => "cannot meet the placement strategy".to_string(),
            Unfit::HeadPool => "only for the head node".to_string(),
            Unfit::AwaitsRetry => {
                "not launched yet, because a node type with fewer accelerators is tried again first"
                    .to_string()
            }
            Unfit::Reserved => "reserved for work that asks for its GPUs or custom resources".to_string(),
            Unfit::WholePoolAtMax { max } => {
                format!("its group is at its maximum of {}", self.nodes((*max).into()))
            }
            Unfit::Suspended => "another autoscaler scales this pool".to_string(),
            Unfit::NoRoom { resource, asked, free } => {
                let asked = amount(resource, *asked);
                let free = amount(resource, *free);
                format!("not enough {resource} ({asked} requested, {free} free)")
            }
            Unfit::Unschedulable => "cordoned".to_string(),
            Unfit::Taint { taint } => format!("taint {taint} is not tolerated"),
            Unfit::NodeSelector { label, .. } if label.is_empty() => {
                "does not match the node affinity".to_string()
            }
            Unfit::NodeSelector { label, wanted } if wanted.is_empty() => {
                format!("label {label} does not match")
            }
            Unfit::NodeSelector { label, wanted } => format!("label {label} does not match `{wanted}`"),
            Unfit::Port { port } => format!("host port {port} is in use"),
            Unfit::Affinity { topology } => format!("does not meet the pod affinity ({topology})"),
            Unfit::AntiAffinity { topology } => format!("does not meet the pod anti-affinity ({topology})"),
            Unfit::Spread { topology } => {
                format!("does not meet the topology spread constraint ({topology})")
            }
            Unfit::VolumeUnreachable { volume } => format!("volume {volume} is not available there"),
            Unfit::VolumeLimit { driver } => format!("cannot attach more volumes of {driver}"),
            Unfit::VolumeInUse { volume } => format!("volume {volume} is in use by another pod"),
            Unfit::VolumeMissing { what } => format!("volume is missing: {what}"),
            Unfit::Feature { feature } => format!("does not have the feature {feature}"),
            Unfit::CannotSimulate { what } => format!("cannot tell whether it fits: {what}"),
        }
    }
}

/// How much a node has of the resource that it has too little of. Zero for other kinds of reasons.
fn node_amount(unfit: &Unfit) -> Quantity {
    match unfit {
        Unfit::TooLarge { has, .. } | Unfit::TakenByDaemonSets { has, .. } => *has,
        _ => Quantity::ZERO,
    }
}

/// Whether the offering would fit, and is blocked only by a limit or a backoff.
const fn is_temporary(unfit: &Unfit) -> bool {
    matches!(
        unfit,
        Unfit::OfferingAtMax { .. }
            | Unfit::TotalAtMax { .. }
            | Unfit::WholePoolAtMax { .. }
            | Unfit::AtLimit { .. }
            | Unfit::BackingOff
            | Unfit::Suspended
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_stay_short_with_300_offerings() {
        let too_large = |cpu| Unfit::TooLarge {
            resource: "cpu".into(),
            asked: Quantity::units(400),
            has: Quantity::units(cpu),
            declared: None,
        };
        let describe = |unfit: &dyn Fn(i64) -> Unfit| {
            let offerings = (1..=300).map(|n| (OfferingId::new(format!("general/type-{n}")), unfit(n)));
            let why: Vec<_> = offerings.chain([("gpu/large".into(), Unfit::BackingOff)]).collect();
            Vocabulary::Kubernetes.describe_unfits(&why).join("; ")
        };
        assert_eq!(
            describe(&too_large),
            "gpu/large: backing off after a failure; general: not enough cpu (400 requested, 300 per node)"
        );
        assert_eq!(
            describe(&|n| if n > 200 { Unfit::WholePoolAtMax { max: 5 } } else { too_large(n) }),
            "general (100/300): its group is at its maximum of 5 nodes; gpu/large: backing off after a failure"
        );
    }
}
