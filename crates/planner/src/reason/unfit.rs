//! Why pools cannot take some demand.

use super::Vocabulary;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use ostler_model::PoolId;
use ostler_packing::decision::Unfit;

impl Vocabulary {
    /// Pools with the same reason share it, and those that would do but for a limit come first:
    /// `gpu: backing off after a failure`, `head, cpu: no GPU`.
    pub fn unfits(self, why: &[(PoolId, Unfit)]) -> Vec<String> {
        let mut reasons: Vec<(bool, String, Vec<&str>)> = Vec::new();
        for (pool, unfit) in why {
            let text = self.unfit(unfit);
            match reasons.iter_mut().find(|(_, known, _)| *known == text) {
                Some((.., pools)) => pools.push(pool.as_str()),
                None => reasons.push((!would_fit(unfit), text, alloc::vec![pool.as_str()])),
            }
        }
        reasons.sort_by_key(|(never, ..)| *never);
        reasons.iter().map(|(_, text, pools)| format!("{}: {text}", pools.join(", "))).collect()
    }

    /// The same for demand that differs in its amounts only.
    pub fn kinds_of_unfit(self, why: &[(PoolId, Unfit)]) -> String {
        let kind = |unfit: &Unfit| match unfit {
            Unfit::TooLarge { resource, .. } | Unfit::TakenByDaemons { resource, .. } => {
                format!("not enough {resource}")
            }
            other => self.unfit(other),
        };
        why.iter().map(|(pool, unfit)| format!("{pool}: {}; ", kind(unfit))).collect()
    }

    /// What becomes of demand that no pool can take now: does it wait for a limit, or for another configuration?
    pub fn verdict(self, why: &[(PoolId, Unfit)]) -> String {
        match why {
            [] => format!("no {} is configured", self.pool()),
            _ if why.iter().any(|(_, unfit)| would_fit(unfit)) => "waiting for capacity".to_string(),
            _ => format!("does not fit any {}", self.pool()),
        }
    }

    /// Why one pool cannot take it: `at its maximum of 3 nodes`.
    pub fn unfit(self, unfit: &Unfit) -> String {
        let amount = |resource: &str, quantity| self.amount(resource, quantity);
        match unfit {
            Unfit::TooLarge { resource, has, .. } if has.is_zero() => format!("no {resource}"),
            Unfit::TooLarge { resource, asked, has } => {
                let (asked, has) = (amount(resource, *asked), amount(resource, *has));
                format!("not enough {resource} ({asked} requested, {has} per {})", self.node())
            }
            Unfit::TakenByDaemons { resource, asked, has, taken, daemons } => {
                let [asked, has, taken] = [asked, has, taken].map(|quantity| amount(resource, *quantity));
                format!(
                    "not enough {resource} ({asked} requested, {has} per node, {taken} of it for DaemonSets: {daemons})"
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
            Unfit::NodeSelector { label } if label.is_empty() => {
                "does not match the node affinity".to_string()
            }
            Unfit::NodeSelector { label } => format!("label {label} does not match"),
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
