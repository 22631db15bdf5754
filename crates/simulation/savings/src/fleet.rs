//! The offerings that a savings estimate works with, and the offering of each existing node. An [`Offering`] is one
//! kind of machine of a pool, with its size, labels and price. The estimate compares the cost of a cluster's nodes with
//! that of the nodes that Ostler would run.

use crate::{SavingsInput, instance_types, node_offerings};
use ostler_catalogue::Catalogue;
use ostler_model::kube::{CONVERTED_FROM, NODE_POOL, PoolRules};
use ostler_model::{Labels, NodeId, Offering, PoolRef, Price};
use std::collections::{BTreeMap, BTreeSet};

/// The offerings of a cluster. The other fields refer to an offering by its index in `offerings`.
#[derive(Debug, Clone, Default)]
pub struct Fleet {
    /// The configured offerings, followed by those that were inferred from existing nodes.
    pub offerings: Vec<Offering>,
    /// Whether there is a configuration. Without one, all offerings are inferred from the nodes.
    pub is_configured: bool,
    /// Whether the configuration was converted from that of another autoscaler.
    pub is_converted: bool,
    /// Offerings of further instance types that the inferred pools could use.
    pub similar: Vec<Offering>,
    /// The offering of each node that takes part in the comparison.
    pub members: BTreeMap<NodeId, usize>,
    /// The nodes that are in no configured pool.
    pub foreign: BTreeSet<NodeId>,
    /// The offerings that exist only for their running nodes, and that the configuration would not launch.
    pub former: BTreeSet<usize>,
    /// The smallest known size of each node group, and of each of its offerings.
    pub minimums: BTreeMap<PoolRef, u32>,
    /// The node groups of a fixed size that run beside Karpenter. A switch from Karpenter leaves them as they are.
    pub unmanaged: BTreeSet<PoolRef>,
    /// The scale-down rules of inferred offerings, copied from their configured pool.
    pub rules: BTreeMap<PoolRef, PoolRules>,
    /// The number of nodes that are left out of the comparison, by reason.
    pub left_out: BTreeMap<&'static str, usize>,
    /// The pools with offerings that get no nodes, because they have no price.
    pub unpriced: BTreeSet<String>,
    /// Whether any real price is known. If not, the price of an offering is only a measure of its size.
    pub has_prices: bool,
}

/// The fewest and the most nodes that a node group or an offering was observed to have.
#[derive(Debug, Clone, Copy)]
pub struct SizeRange {
    pub smallest: u32,
    pub largest: u32,
}

impl Fleet {
    /// Finds the offerings of the cluster's nodes, without reading its pods. See [`estimate`](crate::estimate) for the
    /// arguments.
    pub fn new(
        input: &SavingsInput,
        price: &dyn Fn(&Labels) -> Option<Price>,
        catalogue: Option<&Catalogue>,
    ) -> Self {
        let mut fleet = node_offerings::assign_offerings(input, price);
        let configured = input.offerings.len();
        instance_types::apply_eni_pod_limits(&mut fleet.offerings[..configured], &input.cluster.nodes);

        fleet.is_configured = configured > 0;
        if fleet.is_configured {
            fleet.former.extend(configured..fleet.offerings.len());
        } else if fleet.has_prices
            && let Some(catalogue) = catalogue
        {
            fleet.similar = instance_types::similar_offerings(&fleet, catalogue);
        }
        fleet
    }

    /// Infers the sizes of capacity reservations and the minimums of node groups from the sizes that were observed.
    pub fn learn_sizes(&mut self, size_range: impl Fn(&Self, &PoolRef) -> SizeRange) {
        self.learn_reservations(|fleet, name| size_range(fleet, name).largest);
        if self.is_configured {
            return;
        }

        // Karpenter's NodePools have no minimum size, so only node groups get one.
        let has_karpenter = self.offerings.iter().any(is_in_node_pool);
        let in_node_groups = self.offerings.iter().filter(|offering| !is_in_node_pool(offering));
        let names = in_node_groups.flat_map(|offering| [offering.id.as_str(), offering.pool.name.as_str()]);
        for name in BTreeSet::from_iter(names.map(PoolRef::from)) {
            let SizeRange { smallest, largest } = size_range(self, &name);
            if has_karpenter && smallest > 0 && smallest == largest {
                self.unmanaged.insert(name.clone());
            }
            self.minimums.insert(name, smallest);
        }
    }

    /// Notes that the configuration was converted. The user has not chosen its scale-down settings and minimums for
    /// Ostler, so they become [`Restriction`](crate::Restriction)s that the estimate can lift.
    pub fn mark_converted(&mut self) {
        self.is_converted = true;
        if !self.is_configured {
            return;
        }

        for offering in &mut self.offerings {
            // The minimum of a pool from Karpenter is the size of a static NodePool, which a switch leaves as it is.
            if offering.pool.min > 0 && !is_in_node_pool(offering) {
                let pool_min = std::mem::take(&mut offering.pool_mut().min);
                self.minimums.insert(offering.pool.name.as_str().into(), pool_min);
            }
            if offering.min > 0 {
                self.minimums.insert((&offering.id).into(), std::mem::take(&mut offering.min));
            }
        }
    }
}

/// Whether the offering belongs to one of Karpenter's NodePools, or to a pool that was converted from one.
fn is_in_node_pool(offering: &Offering) -> bool {
    [NODE_POOL, CONVERTED_FROM].into_iter().any(|key| offering.labels.contains_key(key))
}
