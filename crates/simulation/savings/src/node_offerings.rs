//! Finds the offering of each node for a savings estimate: a configured one that describes the node, or else a new one
//! that is inferred from the node's labels.
//!
//! An [`Offering`] is one kind of machine of a pool, with its size, labels and price. The estimate compares the cost of
//! the nodes that have one with that of the nodes that Ostler would run, and leaves other nodes out.

use crate::SavingsInput;
use crate::fleet::Fleet;
use crate::usage::{GIB, Usage};
use ostler_catalogue::is_instance_type_label;
use ostler_model::kube::{
    ARCH, HOSTNAME, INSTANCE_TYPE, KubeNode, NodeTemplate, OS, Taint, ZONE, node_labels,
};
use ostler_model::{Labels, Offering, OfferingId, Pool, PoolKind, Price, Quantity};
use std::collections::BTreeMap;

/// Labels that name the node group or NodePool of a node. The first that a node has is used.
const GROUP_LABELS: [&str; 10] = [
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
/// Nodes that differ in one of these labels belong to different offerings.
const OFFERING_LABELS: [&str; 4] = [ZONE, "karpenter.sh/capacity-type", ARCH, OS];
const CONTROL_PLANE_LABELS: [&str; 2] =
    ["node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master"];
/// Labels of nodes that have no machine behind them.
const VIRTUAL_NODE_LABELS: [(&str, &str); 2] =
    [("type", "virtual-kubelet"), ("eks.amazonaws.com/compute-type", "fargate")];
/// Prefixes of the taints that controllers add and remove, and that a new node would not have.
const TEMPORARY_TAINTS: [&str; 5] = [
    "node.kubernetes.io/",
    "node.cloudprovider.kubernetes.io/",
    "DeletionCandidateOf",
    "ToBeDeletedBy",
    "karpenter.sh/",
];
/// The maximum of an inferred pool, whose real maximum is not known.
pub(crate) const NODES_MAX: u32 = 100_000;

/// A configured offering that describes a node.
#[derive(Clone, Copy)]
struct Match {
    /// The index of the offering.
    offering: usize,
    /// Whether the offering has the node's instance type, or names none. Otherwise it is only of a similar size.
    is_exact: bool,
}

/// Builds a fleet with the configured offerings, and assigns each node to an offering or leaves it out.
pub(crate) fn assign_offerings(input: &SavingsInput, price: &dyn Fn(&Labels) -> Option<Price>) -> Fleet {
    let configured = &input.offerings;
    let nodes = &input.cluster.nodes;

    let mut fleet = Fleet { offerings: configured.clone(), ..Fleet::default() };
    for offering in fleet.offerings.iter_mut().filter(|offering| offering.price.is_zero()) {
        offering.price = price(&node_labels(offering)).unwrap_or_default();
    }
    fleet.has_prices = fleet.offerings.iter().any(|offering| !offering.price.is_zero())
        || nodes.iter().any(|node| price(&node.labels).is_some());

    let mut inferred = BTreeMap::new();
    for node in nodes {
        if let Some(reason) = reason_to_leave_out(node) {
            fleet.leave_out(reason);
            continue;
        }

        let node_price = price(&node.labels);
        // `sibling` is the first offering of the configured pool that the node's labels name, if there is such a pool.
        let sibling = configured.iter().position(|offering| offering.pool.name.as_str() == group_name(node));
        let matched = known_match(input, node).or_else(|| best_match(configured, node, sibling.is_some()));

        let offering = match (matched, node_price) {
            // If the node's own price is not known, an offering of the same size is the best guess.
            (Some(matched), None) => matched.offering,
            (Some(Match { offering, is_exact: true }), _) if !fleet.offerings[offering].price.is_zero() => {
                offering
            }
            (None, _) if !configured.is_empty() && sibling.is_none() => {
                fleet.foreign.insert(node.id.clone());
                fleet.leave_out("in no pool of the configuration");
                continue;
            }
            (None, None) if fleet.has_prices || !configured.is_empty() => {
                fleet.leave_out("without a price");
                continue;
            }
            // No configured offering has the node's type and a price, so infer one. Equal nodes share it.
            _ => {
                let model =
                    matched.map(|matched| matched.offering).or(sibling).map(|index| &configured[index]);
                // Without a known price, use an approximate one that follows from the node's size.
                let price = node_price
                    .unwrap_or_else(|| Price(Usage::from_resources(&node.allocatable).weight() as u64));
                let key = (offering_key(node), price, model.map(|offering| offering.pool.name.as_str()));
                let index = *inferred.entry(key).or_insert(fleet.offerings.len());
                if index == fleet.offerings.len() {
                    fleet.infer_offering(node, price, model, input);
                } else {
                    fleet.widen_offering(index, node, model);
                }
                index
            }
        };

        if fleet.is_unpriced(offering) {
            fleet.leave_out("without a price");
        } else {
            fleet.members.insert(node.id.clone(), offering);
        }
    }

    // An offering without a price would look free, so it must get no nodes.
    for (index, offering) in configured.iter().enumerate() {
        if fleet.is_unpriced(index) && offering.max > 0 {
            fleet.offerings[index].max = 0;
            fleet.offerings[index].min = 0;
            fleet.unpriced.insert(offering.pool.name.as_str().to_owned());
        }
    }
    fleet
}

impl Fleet {
    /// Whether the offering at this index has no price, although others have one.
    fn is_unpriced(&self, offering: usize) -> bool {
        self.has_prices && self.offerings[offering].price.is_zero()
    }

    /// Counts a node that takes no part in the comparison.
    fn leave_out(&mut self, reason: &'static str) {
        *self.left_out.entry(reason).or_default() += 1;
    }

    /// Appends an offering that is inferred from `node`. `model` is an offering of the node's configured pool, if it
    /// has one, and provides the pool's settings.
    fn infer_offering(
        &mut self,
        node: &KubeNode,
        price: Price,
        model: Option<&Offering>,
        input: &SavingsInput,
    ) {
        let group = model.map_or(group_name(node), |offering| offering.pool.name.as_str());
        let instance_type = label(node, INSTANCE_TYPE);
        let id = OfferingId::new(format!("{group}/{instance_type}~{}", self.offerings.len()));
        if let Some(rules) = model.and_then(|model| input.policy.kubernetes()?.rules(&model.id)) {
            self.rules.insert((&id).into(), rules.clone());
        }

        let provider = model.map_or_else(|| "cloud".into(), |model| model.pool.provider.clone());
        let pool = Pool {
            kind: PoolKind::Listed,
            max: model.and_then(|model| model.pool.max),
            priority: model.map_or(0, |model| model.pool.priority),
            ..Pool::new(group.into(), crate::what_if::WORKLOAD.into(), provider)
        };
        let template = NodeTemplate {
            terms: model.and_then(|model| Some(model.node.as_ref()?.terms)).unwrap_or_default(),
            taints: permanent_taints(node),
            attach_limits: node.attach_limits.clone(),
            ..NodeTemplate::default()
        };
        // The next node will not have the labels that name this one, such as those that local volumes select.
        let labels =
            node.labels.iter().filter(|(key, value)| &***key != HOSTNAME && &***value != node.id.as_str());

        self.offerings.push(Offering {
            resources: node.allocatable.clone(),
            labels: labels.map(|(key, value)| (key.clone(), value.clone())).collect(),
            // A configured pool must not launch more nodes of a type that it does not offer, so the maximum is the
            // number of existing nodes. `widen_offering` raises it for each further one.
            max: if model.is_some() { 1 } else { NODES_MAX },
            price,
            instance_type: instance_type.to_owned(),
            node: Some(template.into()),
            ..Offering::new(id, pool.into())
        });
    }

    /// Adds a further node to an inferred offering, which keeps only the labels that all of its nodes share.
    fn widen_offering(&mut self, index: usize, node: &KubeNode, model: Option<&Offering>) {
        let offering = &mut self.offerings[index];
        if offering.labels.iter().any(|(key, value)| node.labels.get(key) != Some(value)) {
            offering.labels.retain(|key, value| node.labels.get(key) == Some(value));
        }
        if model.is_some() {
            offering.max += 1;
        }
    }
}

/// The value of a node's label, or an empty string.
pub(crate) fn label<'a>(node: &'a KubeNode, key: &str) -> &'a str {
    node.labels.get(key).map_or("", |value| value)
}

fn group_name(node: &KubeNode) -> &str {
    GROUP_LABELS.iter().map(|key| label(node, key)).find(|name| !name.is_empty()).unwrap_or("nodes")
}

/// Why no autoscaler would move the node's pods. `None` if the node takes part in the comparison.
fn reason_to_leave_out(node: &KubeNode) -> Option<&'static str> {
    if CONTROL_PLANE_LABELS.iter().any(|key| node.labels.contains_key(key)) {
        Some("of the control plane")
    } else if VIRTUAL_NODE_LABELS.iter().any(|(key, value)| label(node, key) == *value) {
        Some("without a machine")
    } else if !node.ready || node.draining {
        Some("not ready or being drained")
    } else {
        None
    }
}

fn permanent_taints(node: &KubeNode) -> Vec<Taint> {
    let is_permanent = |taint: &&Taint| !TEMPORARY_TAINTS.iter().any(|prefix| taint.key.starts_with(prefix));
    node.taints.iter().filter(is_permanent).cloned().collect()
}

/// A key that is equal for the nodes of one inferred offering. Memory and disk are rounded to GiB, because they differ
/// a little among nodes of one type.
fn offering_key(node: &KubeNode) -> impl Ord {
    let rounded = |name: &str, amount: Quantity| match name {
        "memory" | "ephemeral-storage" => (amount.to_f64() / GIB).round() as i128,
        _ => amount.as_ten_thousandths(),
    };
    let size: Vec<_> = node.allocatable.iter().map(|(name, amount)| (name, rounded(name, amount))).collect();
    let labels = OFFERING_LABELS.map(|key| label(node, key));
    (group_name(node), label(node, INSTANCE_TYPE), labels, permanent_taints(node), size)
}

/// The offering that the caller has named for the node, if any.
fn known_match(input: &SavingsInput, node: &KubeNode) -> Option<Match> {
    let id = input.members.get(&node.id)?;
    let offering = input.offerings.iter().position(|offering| offering.id == *id)?;
    Some(Match { offering, is_exact: true })
}

/// The offering that describes the node best. `names_its_pool` says that a label of the node names a configured pool.
fn best_match(offerings: &[Offering], node: &KubeNode, names_its_pool: bool) -> Option<Match> {
    let taints = permanent_taints(node);
    let mut best = None;
    for (index, offering) in offerings.iter().enumerate() {
        let is_same_type =
            !offering.instance_type.is_empty() && offering.instance_type == label(node, INSTANCE_TYPE);
        let label_agrees =
            |key: &str| offering.labels.get(key).is_none_or(|value| **value == *label(node, key));

        let could_belong = if names_its_pool {
            offering.pool.name.as_str() == group_name(node) && OFFERING_LABELS.into_iter().all(label_agrees)
        } else {
            let may_be_missing =
                |key: &str| is_same_type && !node.labels.contains_key(key) && is_optional_label(key);
            let declared_taints = offering.node.as_ref().map_or(&[][..], |template| &template.taints);
            offering.labels.keys().all(|key| label_agrees(key) || may_be_missing(key))
                && taints.len() == declared_taints.len()
                && declared_taints.iter().all(|taint| taints.contains(taint))
        };
        if !could_belong || !(is_same_type || has_similar_size(offering, node)) {
            continue;
        }

        // An exact match comes first, then the offering with the most labels, and then the earliest.
        let is_exact = is_same_type || offering.instance_type.is_empty();
        let rank = (is_exact, offering.labels.len());
        if best.is_none_or(|(best_rank, _)| rank > best_rank) {
            best = Some((rank, Match { offering: index, is_exact }));
        }
    }
    best.map(|(_, matched)| matched)
}

/// Whether a node of another autoscaler may lack this label of an offering. Such nodes have none of Ostler's labels,
/// and may describe their instance type with other keys.
fn is_optional_label(key: &str) -> bool {
    key.starts_with("ostler.dev") || is_instance_type_label(key) || key.starts_with("karpenter.k8s.aws/")
}

/// Whether the offering's CPUs, memory and GPUs are within 20 % of the node's. A pool often declares a little less than
/// its nodes have.
fn has_similar_size(offering: &Offering, node: &KubeNode) -> bool {
    let is_close = |name: &str| {
        (0.8..=1.2).contains(&(offering.resources.get(name).to_f64() / node.allocatable.get(name).to_f64()))
    };
    let gpus = offering
        .resources
        .iter()
        .chain(node.allocatable.iter())
        .filter(|(name, amount)| name.ends_with("/gpu") && !amount.is_zero());
    gpus.map(|(name, _)| &**name).chain(["cpu", "memory"]).all(is_close)
}
