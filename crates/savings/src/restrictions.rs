//! Machines that are cheaper because they are different. Any autoscaler would save with them, so they are shown apart.

use crate::other_types::capacity_of;
use crate::pools::Found;
use ostler_catalogue::Capacity;
use ostler_model::Offering;
use ostler_model::kube::{ARCH, node_labels};
use serde::Serialize;
use std::collections::BTreeMap;

/// A way in which a machine can be cheaper.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Bargain {
    /// It can be taken away.
    Spot,
    /// It needs other images.
    Arm,
    /// It cannot use its cores all the time.
    Burstable,
}

impl Bargain {
    pub(crate) const ALL: [Self; 3] = [Self::Spot, Self::Arm, Self::Burstable];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Spot => "spot",
            Self::Arm => "Arm",
            Self::Burstable => "burstable",
        }
    }

    fn describes(self, offering: &Offering) -> bool {
        match self {
            Self::Spot => capacity_of(&offering.labels) == Capacity::Spot,
            Self::Arm => node_labels(offering).get(ARCH).is_some_and(|arch| &**arch == "arm64"),
            Self::Burstable => {
                let families =
                    ["t1.", "t2.", "t3.", "t3a.", "t4g.", "Standard_B", "e2-micro", "e2-small", "e2-medium"];
                families.iter().any(|family| offering.instance_type.starts_with(family))
            }
        }
    }

    /// Its offerings that could grow in pools where most nodes are not like that, each with its number of nodes.
    pub(crate) fn unlike_offerings(self, found: &Found) -> BTreeMap<usize, u32> {
        let is_such: Vec<bool> = found.offerings.iter().map(|offering| self.describes(offering)).collect();
        let mut nodes = vec![0; found.offerings.len()];
        let mut majority: BTreeMap<&str, i64> = BTreeMap::new();
        for &offering in found.members.values() {
            nodes[offering] += 1;
            *majority.entry(found.offerings[offering].pool.name.as_str()).or_default() +=
                if is_such[offering] { 1 } else { -1 };
        }

        let is_unlike = |&n: &usize| {
            let offering = &found.offerings[n];
            is_such[n]
                && offering.max > nodes[n]
                && majority.get(offering.pool.name.as_str()).is_none_or(|&lead| lead <= 0)
        };
        (0..found.offerings.len()).filter(is_unlike).map(|n| (n, nodes[n])).collect()
    }
}
