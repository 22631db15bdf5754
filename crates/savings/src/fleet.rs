//! The offerings of a cluster, for those who play it over time.

use crate::Question;
use crate::bargains::Bargain;
use ostler_catalogue::Catalogue;
use ostler_model::kube::PoolRules;
use ostler_model::{Labels, NodeId, Offering, PoolRef, Price};
use std::collections::{BTreeMap, BTreeSet};

/// What nodes are made of. Offerings are known by their place in `pools`.
#[derive(Debug, Clone, Default)]
pub struct Fleet {
    /// All offerings, also those that only existing nodes have.
    pub offerings: Vec<Offering>,
    /// The offering of each node that counts.
    pub members: BTreeMap<NodeId, usize>,
    /// The offerings that exist only because nodes are of them. The configuration would launch none.
    pub former: BTreeSet<usize>,
    /// The spot, Arm and burstable offerings of pools in which most nodes are not like that.
    pub bargains: BTreeSet<usize>,
    /// The settings of added offerings.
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
        let found = crate::offerings(question, price, catalogue);
        let bargains =
            Bargain::ALL.into_iter().flat_map(|bargain| bargain.unlike_offerings(&found).into_keys());
        let configured = question.offerings.len();
        Self {
            bargains: bargains.filter(|_| found.has_prices).collect(),
            former: (configured..found.offerings.len()).filter(|_| configured > 0).collect(),
            offerings: found.offerings,
            members: found.members,
            rules: found.rules,
            left_out: found.left_out,
            unpriced: found.unpriced,
            has_prices: found.has_prices,
        }
    }
}
