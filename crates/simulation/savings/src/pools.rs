//! Finds the pool of each node: in the configuration, or else from the node's labels.

use crate::Question;
use crate::fleet::Fleet;
use crate::usage::{GIB, Usage};
use ostler_catalogue::describes_type;
use ostler_model::kube::{
    ARCH, HOSTNAME, INSTANCE_TYPE, KubeNode, NodeTemplate, OS, Taint, ZONE, node_labels,
};
use ostler_model::{Labels, Offering, OfferingId, Pool, PoolKind, Price, Quantity};
use std::collections::BTreeMap;

/// Labels that name the group of a node.
const GROUPS: [&str; 10] = [
    "ostler.dev/nodepool",
    "karpenter.sh/nodepool",
    "eks.amazonaws.com/nodegroup",
    "alpha.eksctl.io/nodegroup-name",
    "cloud.google.com/gke-nodepool",
    "kubernetes.azure.com/agentpool",
    "doks.digitalocean.com/node-pool",
    "kops.k8s.io/instancegroup",
    "ostler.dev/pool",
    INSTANCE_TYPE,
];
/// Nodes that differ in one of these cannot stand for each other.
const PLACE: [&str; 4] = [ZONE, "karpenter.sh/capacity-type", ARCH, OS];
const CONTROL_PLANE: [&str; 2] = ["node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master"];
const VIRTUAL: [(&str, &str); 2] =
    [("type", "virtual-kubelet"), ("eks.amazonaws.com/compute-type", "fargate")];
const TEMPORARY_TAINTS: [&str; 5] = [
    "node.kubernetes.io/",
    "node.cloudprovider.kubernetes.io/",
    "DeletionCandidateOf",
    "ToBeDeletedBy",
    "karpenter.sh/",
];
/// A pool that was found from labels has no maximum of its own.
pub(crate) const NODES_MAX: u32 = 100_000;

pub(crate) fn find(question: &Question, price: &dyn Fn(&Labels) -> Option<Price>) -> Fleet {
    let mut fleet = Fleet { offerings: question.offerings.clone(), ..Fleet::default() };
    for offering in fleet.offerings.iter_mut().filter(|offering| offering.price.is_zero()) {
        offering.price = price(&node_labels(offering)).unwrap_or_default();
    }
    let nodes = &question.cluster.nodes;
    fleet.has_prices = fleet.offerings.iter().any(|offering| !offering.price.is_zero())
        || nodes.iter().any(|node| price(&node.labels).is_some());
    let configured = &question.offerings;
    let mut kinds = BTreeMap::new();
    for node in nodes {
        if let Some(why) = exclusion(node) {
            *fleet.left_out.entry(why).or_default() += 1;
            continue;
        }
        let certain = question
            .members
            .get(&node.id)
            .and_then(|id| configured.iter().position(|offering| offering.id == *id));
        let own = price(&node.labels);
        let sibling = configured.iter().position(|offering| offering.pool.name.as_str() == group(node));
        let matched = certain.map(|n| (true, n)).or_else(|| best_match(configured, node, sibling.is_some()));
        // An offering of the same size stands in for a node whose own price is not known.
        let is_priced = |n: usize| own.is_none() || !fleet.offerings[n].price.is_zero();
        let offering = match (matched, own) {
            (Some((true, n)), _) if is_priced(n) => Ok(n),
            (Some((_, n)), None) => Ok(n),
            (None, _) if !configured.is_empty() && sibling.is_none() => {
                fleet.foreign.insert(node.id.clone());
                Err("in no pool of the configuration")
            }
            (None, None) if fleet.has_prices || !configured.is_empty() => Err("without a price"),
            (_, own) => {
                let like = matched.map(|(_, n)| n).or(sibling).map(|n| &configured[n]);
                let price = own.unwrap_or_else(|| Price(Usage::of(&node.allocatable).weight() as u64));
                let n = *kinds
                    .entry((kind(node), price, like.map(|offering| offering.pool.name.as_str())))
                    .or_insert(fleet.offerings.len());
                fleet.add(n, node, price, like, question);
                Ok(n)
            }
        };
        match offering {
            Ok(n) if fleet.lacks_price(n) => *fleet.left_out.entry("without a price").or_default() += 1,
            Ok(n) => drop(fleet.members.insert(node.id.clone(), n)),
            Err(why) => *fleet.left_out.entry(why).or_default() += 1,
        }
    }

    for (n, offering) in configured.iter().enumerate() {
        if fleet.lacks_price(n) && offering.max > 0 {
            fleet.offerings[n].max = 0;
            fleet.offerings[n].min = 0;
            fleet.unpriced.insert(offering.pool.name.as_str().to_owned());
        }
    }
    fleet
}

impl Fleet {
    fn lacks_price(&self, offering: usize) -> bool {
        self.has_prices && self.offerings[offering].price.is_zero()
    }

    /// Adds a node to the offering at `n`, which it creates if that is the end of the list. `like` is an offering of its configured pool.
    fn add(&mut self, n: usize, node: &KubeNode, price: Price, like: Option<&Offering>, question: &Question) {
        if let Some(offering) = self.offerings.get_mut(n) {
            if offering.labels.iter().any(|(key, value)| node.labels.get(key) != Some(value)) {
                offering.labels.retain(|key, value| node.labels.get(key) == Some(&*value));
            }
            offering.max += u32::from(like.is_some());
            return;
        }
        let group = like.map_or(group(node), |offering| offering.pool.name.as_str());
        let instance_type = label(node, INSTANCE_TYPE);
        let id = OfferingId::new(format!("{group}/{instance_type}~{n}"));
        let rules = like.and_then(|like| question.policy.kubernetes()?.rules(&like.id));
        self.rules.extend(rules.map(|rules| ((&id).into(), rules.clone())));
        let provider = like.map_or_else(|| "cloud".into(), |like| like.pool.provider.clone());
        let pool = Pool {
            kind: PoolKind::Listed,
            max: like.and_then(|like| like.pool.max),
            priority: like.map_or(0, |like| like.pool.priority),
            ..Pool::new(group.into(), crate::world::WORKLOAD.into(), provider)
        };
        let template = NodeTemplate {
            terms: like.and_then(|like| Some(like.node.as_ref()?.terms)).unwrap_or_default(),
            taints: permanent_taints(node),
            attach_limits: node.attach_limits.clone(),
            ..NodeTemplate::default()
        };
        // A label that names the node, as local volumes use, is not one of the next node.
        let labels =
            node.labels.iter().filter(|(key, value)| &***key != HOSTNAME && &***value != node.id.as_str());
        self.offerings.push(Offering {
            resources: node.allocatable.clone(),
            labels: labels.map(|(key, value)| (key.clone(), value.clone())).collect(), // A type that the configuration does not offer must not grow.
            max: if like.is_some() { 1 } else { NODES_MAX },
            price,
            instance_type: instance_type.to_owned(),
            node: Some(Box::new(template)),
            ..Offering::new(id, pool.into())
        });
    }
}

pub(crate) fn label<'a>(node: &'a KubeNode, key: &str) -> &'a str {
    node.labels.get(key).map_or("", |value| value)
}

fn group(node: &KubeNode) -> &str {
    GROUPS.iter().map(|key| label(node, key)).find(|name| !name.is_empty()).unwrap_or("nodes")
}

/// Why no autoscaler would move its pods.
fn exclusion(node: &KubeNode) -> Option<&'static str> {
    if CONTROL_PLANE.iter().any(|key| node.labels.contains_key(*key)) {
        Some("of the control plane")
    } else if VIRTUAL.iter().any(|(key, value)| label(node, key) == *value) {
        Some("without a machine")
    } else {
        (!node.ready || node.draining).then_some("not ready or being drained")
    }
}

fn permanent_taints(node: &KubeNode) -> Vec<Taint> {
    let is_permanent = |taint: &&Taint| !TEMPORARY_TAINTS.iter().any(|prefix| taint.key.starts_with(prefix));
    node.taints.iter().filter(is_permanent).cloned().collect()
}

/// Nodes of one kind are one offering. Their memory and disks differ a little.
fn kind(node: &KubeNode) -> impl Ord {
    let rough = |name: &str, amount: Quantity| match name {
        "memory" | "ephemeral-storage" => (amount.to_f64() / GIB).round() as i128,
        _ => amount.as_ten_thousandths(),
    };
    let size: Vec<_> = node.allocatable.iter().map(|(name, amount)| (name, rough(name, amount))).collect();
    (group(node), label(node, INSTANCE_TYPE), PLACE.map(|key| label(node, key)), permanent_taints(node), size)
}

/// The offering that describes the node best, and whether it is of the node's type. `is_named`: a label of the node names its pool.
fn best_match(offerings: &[Offering], node: &KubeNode, is_named: bool) -> Option<(bool, usize)> {
    let taints = permanent_taints(node);
    let rank = |offering: &Offering| {
        let is_same_type =
            !offering.instance_type.is_empty() && offering.instance_type == label(node, INSTANCE_TYPE);
        let declared = offering.node.as_ref().map_or(&[][..], |template| &template.taints);
        let agrees = |key: &str| offering.labels.get(key).is_none_or(|value| **value == *label(node, key));
        let belongs = if is_named {
            offering.pool.name.as_str() == group(node) && PLACE.into_iter().all(agrees)
        } else {
            // The nodes of another autoscaler lack Ostler's labels, and may describe their type with others.
            let may_lack = |key: &str| {
                key.starts_with("ostler.dev") || describes_type(key) || key.starts_with("karpenter.k8s.aws/")
            };
            offering
                .labels
                .keys()
                .all(|key| agrees(key) || is_same_type && !node.labels.contains_key(key) && may_lack(key))
                && taints.len() == declared.len()
                && declared.iter().all(|taint| taints.contains(taint))
        };
        (belongs && (is_same_type || is_of_size(offering, node)))
            .then_some((is_same_type || offering.instance_type.is_empty(), offering.labels.len()))
    };
    let ranked = offerings.iter().enumerate().rev().filter_map(|(n, offering)| Some((rank(offering)?, n)));
    ranked.max_by_key(|(rank, _)| *rank).map(|((is_exact, _), n)| (is_exact, n))
}

/// What a pool declares is often a little less than its nodes have.
fn is_of_size(offering: &Offering, node: &KubeNode) -> bool {
    let is_close = |name: &str| {
        (0.8..=1.2).contains(&(offering.resources.get(name).to_f64() / node.allocatable.get(name).to_f64()))
    };
    let devices = offering
        .resources
        .iter()
        .chain(node.allocatable.iter())
        .filter(|(name, amount)| name.ends_with("/gpu") && !amount.is_zero());
    devices.map(|(name, _)| &**name).chain(["cpu", "memory"]).all(is_close)
}
