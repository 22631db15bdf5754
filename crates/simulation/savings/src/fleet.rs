//! The offerings of a cluster, and which of them each node is of.

use crate::{Question, other_types, pools};
use ostler_catalogue::Catalogue;
use ostler_model::kube::{CONVERTED_FROM, NODE_POOL, PoolRules};
use ostler_model::{Labels, NodeId, Offering, PoolRef, Price};
use std::collections::{BTreeMap, BTreeSet};

/// What nodes are made of. Offerings are known by their place in `offerings`.
#[derive(Debug, Clone, Default)]
pub struct Fleet {
    /// The configured offerings, and then those that only existing nodes have.
    pub offerings: Vec<Offering>,
    /// Without a configuration, the pools were found from the nodes.
    pub is_configured: bool,
    /// The settings are converted from those of another autoscaler.
    pub is_converted: bool,
    /// Offerings of other types that such pools could have.
    pub similar: Vec<Offering>,
    /// The offering of each node that counts.
    pub members: BTreeMap<NodeId, usize>,
    /// The nodes that are in no configured pool.
    pub foreign: BTreeSet<NodeId>,
    /// The offerings that exist only because nodes are of them. The configuration would launch none.
    pub former: BTreeSet<usize>,
    /// The smallest known size of each node group, and of each of its offerings.
    pub minimums: BTreeMap<PoolRef, u32>,
    /// The node groups of a fixed size beside Karpenter. A switch from Karpenter leaves them as they are.
    pub unmanaged: BTreeSet<PoolRef>,
    /// The settings of added offerings, which are those of their configured pool.
    pub rules: BTreeMap<PoolRef, PoolRules>,
    /// The number of nodes that do not count, by reason.
    pub left_out: BTreeMap<&'static str, usize>,
    /// The pools with offerings that get no nodes, because they have no price.
    pub unpriced: BTreeSet<String>,
    /// Without prices, those of the offerings only stand for their sizes.
    pub has_prices: bool,
}

impl Fleet {
    /// The arguments are those of [`estimate`](crate::estimate). Only the nodes of the cluster are read.
    pub fn of(
        question: &Question,
        price: &dyn Fn(&Labels) -> Option<Price>,
        catalogue: Option<&Catalogue>,
    ) -> Self {
        let mut fleet = pools::find(question, price);
        let configured = question.offerings.len();
        other_types::limit_pods(&mut fleet.offerings[..configured], &question.cluster.nodes);

        fleet.is_configured = configured > 0;
        if fleet.is_configured {
            fleet.former.extend(configured..fleet.offerings.len());
        } else if let Some(catalogue) = catalogue.filter(|_| fleet.has_prices) {
            fleet.similar = other_types::similar(&fleet, catalogue);
        }
        fleet
    }

    /// Sets the minimums and the sizes of reservations. `sizes` returns the smallest and the largest size of a node group or an offering.
    pub fn learn_sizes(&mut self, sizes: impl Fn(&Self, &PoolRef) -> [u32; 2]) {
        self.learn_reservations(|fleet, name| sizes(fleet, name)[1]);
        if self.is_configured {
            return;
        }

        let has_karpenter = self.offerings.iter().any(is_dynamic);
        let of_groups = self.offerings.iter().filter(|offering| !is_dynamic(offering));
        let names = of_groups.flat_map(|offering| [offering.id.as_str(), offering.pool.name.as_str()]);
        for name in BTreeSet::from_iter(names.map(PoolRef::from)) {
            let [smallest, largest] = sizes(self, &name);
            if has_karpenter && smallest > 0 && smallest == largest {
                self.unmanaged.insert(name.clone());
            }
            self.minimums.insert(name, smallest);
        }
    }

    /// Turns the settings and the minimums into restrictions, since the user has not chosen them for Ostler.
    pub fn mark_converted(&mut self) {
        self.is_converted = true;
        if !self.is_configured {
            return;
        }

        for offering in &mut self.offerings {
            if offering.pool.min > 0 {
                let shared = std::mem::take(&mut offering.pool_mut().min);
                self.minimums.insert(offering.pool.name.as_str().into(), shared);
            }
            if offering.min > 0 {
                self.minimums.insert((&offering.id).into(), std::mem::take(&mut offering.min));
            }
        }
    }
}

/// Karpenter's pools have no minimum size.
fn is_dynamic(offering: &Offering) -> bool {
    [NODE_POOL, CONVERTED_FROM].into_iter().any(|key| offering.labels.contains_key(key))
}
