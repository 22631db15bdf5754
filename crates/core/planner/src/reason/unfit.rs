//! Why pools cannot take some demand.

use super::Vocabulary;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::{OfferingId, Quantity};
use ostler_scaling::decision::Unfit;

/// More offerings of one pool than this are summarized, in at most as many reasons.
const OFFERINGS_NAMED: usize = 3;

impl Vocabulary {
    /// Pools with the same reason share it, and those that would do but for a limit come first:
    /// `gpu: backing off after a failure`, `head, cpu: no GPU`.
    pub fn unfits(self, why: &[(OfferingId, Unfit)]) -> Vec<String> {
        let mut reasons: Vec<(bool, String, Vec<String>)> = Vec::new();
        for (pool, unfit) in self.summarize(why) {
            let text = self.unfit(unfit);
            match reasons.iter_mut().find(|(_, known, _)| *known == text) {
                Some((.., pools)) => pools.push(pool),
                None => reasons.push((!would_fit(unfit), text, alloc::vec![pool])),
            }
        }
        reasons.sort_by_key(|(never, ..)| *never);
        reasons.iter().map(|(_, text, pools)| format!("{}: {text}", pools.join(", "))).collect()
    }

    /// Pools and their reasons. A pool with many offerings is named once, with the reasons that matter most: a limit if there is one,
    /// and otherwise the most common ones, each for the offering that comes closest.
    fn summarize(self, why: &[(OfferingId, Unfit)]) -> Vec<(String, &Unfit)> {
        let group = |id: &'_ OfferingId| id.as_str().find('/').filter(|_| self == Self::Kubernetes);
        let same_pool = |a: &(OfferingId, Unfit), b: &(OfferingId, Unfit)| {
            group(&a.0).is_some_and(|end| b.0.as_str().starts_with(&a.0.as_str()[..=end]))
        };
        let mut all = Vec::new();
        for offerings in why.chunk_by(same_pool) {
            let first = &offerings[0].0;
            let Some(end) = group(first).filter(|_| offerings.len() > OFFERINGS_NAMED) else {
                all.extend(offerings.iter().map(|(id, unfit)| (id.to_string(), unfit)));
                continue;
            };
            let is_limited = offerings.iter().any(|(_, unfit)| would_fit(unfit));
            let mut kinds: BTreeMap<String, (usize, &Unfit)> = BTreeMap::new();
            for (_, unfit) in offerings.iter().filter(|(_, unfit)| would_fit(unfit) == is_limited) {
                let (count, closest) = kinds.entry(self.kind_of_unfit(unfit)).or_insert((0, unfit));
                *count += 1;
                if size(unfit) > size(closest) {
                    *closest = unfit;
                }
            }
            let mut kinds: Vec<_> = kinds.into_values().collect();
            kinds.sort_by_key(|(count, _)| Reverse(*count));
            let (pool, total) = (&first.as_str()[..end], offerings.len());
            all.extend(kinds.into_iter().take(OFFERINGS_NAMED).map(|(count, unfit)| {
                (if count == total { pool.to_string() } else { format!("{pool} ({count}/{total})") }, unfit)
            }));
        }
        all
    }

    /// The same for demand that differs in its amounts only.
    pub fn kinds_of_unfit(self, why: &[(OfferingId, Unfit)]) -> String {
        why.iter().map(|(pool, unfit)| format!("{pool}: {}; ", self.kind_of_unfit(unfit))).collect()
    }

    fn kind_of_unfit(self, unfit: &Unfit) -> String {
        match unfit {
            Unfit::TooLarge { resource, .. } | Unfit::TakenByDaemons { resource, .. } => {
                format!("not enough {resource}")
            }
            other => self.unfit(other),
        }
    }

    /// What becomes of demand that no pool can take now: does it wait for a limit, or for another configuration?
    pub fn verdict(self, why: &[(OfferingId, Unfit)]) -> String {
        match why {
            [] => format!("no {} is configured", self.pool()),
            _ if why.iter().any(|(_, unfit)| would_fit(unfit)) => "waiting for capacity".to_string(),
            _ => format!("does not fit any {}", self.pool()),
        }
    }

    /// Why one pool cannot take it: `at its maximum of 3 nodes`.
    pub fn unfit(self, unfit: &Unfit) -> String {
        let amount = |resource: &str, quantity| self.amount(resource, quantity);
        let instead_of = |resource: &str, declared: &Option<Box<Quantity>>| {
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
                let declared = instead_of(resource, declared);
                let (asked, has) = (amount(resource, *asked), amount(resource, *has));
                format!("not enough {resource} ({asked} requested, {has} per {}{declared})", self.node())
            }
            Unfit::TakenByDaemons { resource, asked, has, taken, daemons, declared } => {
                let declared = instead_of(resource, declared);
                let [asked, has, taken] = [asked, has, taken].map(|quantity| amount(resource, *quantity));
                format!(
                    "not enough {resource} ({asked} requested, {has} per node{declared}, {taken} of it for DaemonSets: {daemons})"
                )
            }
            Unfit::NotTaken => format!("the scheduler did not place it on its {}s", self.node()),
            Unfit::Labels => "does not have the requested labels".to_string(),
            Unfit::PoolAtMax { max } => format!("at its maximum of {}", self.nodes((*max).into())),
            Unfit::TotalAtMax { max } => {
                format!("the cluster is at its maximum (`{}: {max}`)", self.max_total())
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
            Unfit::GroupAtMax { max } => {
                format!("its group is at its maximum of {}", self.nodes((*max).into()))
            }
            Unfit::NoRoom { resource, asked, free } => {
                let (asked, free) = (amount(resource, *asked), amount(resource, *free));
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
            Unfit::VolumePlace { volume } => format!("volume {volume} is not available there"),
            Unfit::VolumeLimit { driver } => format!("cannot attach more volumes of {driver}"),
            Unfit::VolumeInUse { volume } => format!("volume {volume} is in use by another pod"),
            Unfit::VolumeMissing { what } => format!("volume is missing: {what}"),
            Unfit::Feature { feature } => format!("does not have the feature {feature}"),
            Unfit::CannotJudge { what } => format!("cannot tell whether it fits: {what}"),
        }
    }
}

/// What a node has of the resource that is too small.
fn size(unfit: &Unfit) -> Quantity {
    match unfit {
        Unfit::TooLarge { has, .. } | Unfit::TakenByDaemons { has, .. } => *has,
        _ => Quantity::ZERO,
    }
}

/// Would the pool do, were it not for a limit or a failure that passes?
const fn would_fit(unfit: &Unfit) -> bool {
    matches!(
        unfit,
        Unfit::PoolAtMax { .. }
            | Unfit::TotalAtMax { .. }
            | Unfit::GroupAtMax { .. }
            | Unfit::AtLimit { .. }
            | Unfit::BackingOff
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
        let of = |unfit: &dyn Fn(i64) -> Unfit| {
            let offerings = (1..=300).map(|n| (OfferingId::new(format!("general/type-{n}")), unfit(n)));
            let why: Vec<_> = offerings.chain([("gpu/large".into(), Unfit::BackingOff)]).collect();
            Vocabulary::Kubernetes.unfits(&why).join("; ")
        };
        assert_eq!(
            of(&too_large),
            "gpu/large: backing off after a failure; general: not enough cpu (400 requested, 300 per node)"
        );
        assert_eq!(
            of(&|n| if n > 200 { Unfit::GroupAtMax { max: 5 } } else { too_large(n) }),
            "general (100/300): its group is at its maximum of 5 nodes; gpu/large: backing off after a failure"
        );
    }
}
