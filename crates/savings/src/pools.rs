//! Finds the pool of each node: in the configuration, or else from the node's labels.

use crate::Question;
use ostler_catalogue::describes_type;
use ostler_model::kube::{
    ARCH, HOSTNAME, INSTANCE_TYPE, KubeNode, NodeTemplate, OS, PoolRules, Taint, ZONE, node_labels,
};
use ostler_model::{
    Labels, NodeId, Offering, OfferingId, Pool, PoolKind, PoolRef, Price, Quantity, Resources,
};
use std::collections::{BTreeMap, BTreeSet};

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
const NODES_MAX: u32 = 100_000;
const GIB: f64 = (1 << 30) as f64;

/// The pools, and which nodes they have.
#[derive(Debug, Default)]
pub(crate) struct Found {
    pub(crate) offerings: Vec<Offering>,
    /// By place in `pools`.
    pub(crate) members: BTreeMap<NodeId, usize>,
    /// The settings of added offerings, which are those of their configured pool.
    pub(crate) rules: BTreeMap<PoolRef, PoolRules>,
    /// The number of nodes without a pool, by reason.
    pub(crate) left_out: BTreeMap<&'static str, usize>,
    /// The configured pools with offerings that have no price, while others have one. Those get no nodes.
    pub(crate) unpriced: BTreeSet<String>,
    /// False if no prices are known. The sizes of the pools are then used as their prices.
    pub(crate) has_prices: bool,
}

pub(crate) fn find(question: &Question, price: &dyn Fn(&Labels) -> Option<Price>) -> Found {
    let mut found = Found { offerings: question.offerings.clone(), ..Found::default() };
    for offering in found.offerings.iter_mut().filter(|offering| offering.price.is_zero()) {
        offering.price = price(&node_labels(offering)).unwrap_or_default();
    }
    let nodes = &question.cluster.nodes;
    found.has_prices = found.offerings.iter().any(|offering| !offering.price.is_zero())
        || nodes.iter().any(|node| price(&node.labels).is_some());
    let configured = &question.offerings;
    let mut kinds = BTreeMap::new();
    for node in nodes {
        if let Some(why) = exclusion(node) {
            *found.left_out.entry(why).or_default() += 1;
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
        let is_priced = |n: usize| own.is_none() || !found.offerings[n].price.is_zero();
        let offering = match (matched, own) {
            (Some((true, n)), _) if is_priced(n) => Ok(n),
            (Some((_, n)), None) => Ok(n),
            (None, _) if !configured.is_empty() && sibling.is_none() => {
                Err("in no pool of the configuration")
            }
            (None, None) if found.has_prices || !configured.is_empty() => Err("without a price"),
            (_, own) => {
                let like = matched.map(|(_, n)| n).or(sibling).map(|n| &configured[n]);
                let price = own.unwrap_or_else(|| weight(&node.allocatable));
                let n = *kinds
                    .entry((kind(node), price, like.map(|offering| offering.pool.name.as_str())))
                    .or_insert(found.offerings.len());
                found.add(n, node, price, like, question);
                Ok(n)
            }
        };
        match offering {
            Ok(n) if found.lacks_price(n) => *found.left_out.entry("without a price").or_default() += 1,
            Ok(n) => drop(found.members.insert(node.id.clone(), n)),
            Err(why) => *found.left_out.entry(why).or_default() += 1,
        }
    }

    for (n, offering) in configured.iter().enumerate() {
        if found.lacks_price(n) && offering.max > 0 {
            found.stop_at(n, 0);
            found.unpriced.insert(offering.pool.name.as_str().to_owned());
        }
    }
    found
}

impl Found {
    fn lacks_price(&self, offering: usize) -> bool {
        self.has_prices && self.offerings[offering].price.is_zero()
    }

    /// The offering gets no more nodes than these.
    pub(crate) fn stop_at(&mut self, offering: usize, nodes: u32) {
        let offering = &mut self.offerings[offering];
        offering.max = nodes;
        offering.min = offering.min.min(nodes);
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

/// Stands for a price, in the proportions of the large clouds.
fn weight(resources: &Resources) -> Price {
    let gpus: f64 =
        resources.iter().filter(|(name, _)| name.ends_with("/gpu")).map(|(_, amount)| amount.to_f64()).sum();
    Price(
        (32_000.0 * resources.get("cpu").to_f64()
            + 4_000.0 * resources.get("memory").to_f64() / GIB
            + 1e6 * gpus) as u64,
    )
}
