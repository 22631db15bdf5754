//! Node pools and their offerings.

use super::{NodePool, OfferingSettings};
use crate::configuration::{OfferingConfig, ProviderConfig};
use crate::hash::launch_hash;
use crate::pools::{Tags, check_bounds, check_pool};
use crate::providers::Providers;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::value::Named;
use crate::reader::yaml::MAX_VALUES;
use crate::requirements::architectures;
use ostler_model::kube::{NODE_POOL, NodeTemplate, OWN_POOL, PODS, Taint, Terms, label_value};
use ostler_model::{Labels, Offering, OfferingId, Pool, PoolKind, ProviderId, Quantity, WorkloadId};
use serde_json::{Value as Json, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The kubelet's own default.
const PODS_PER_NODE: i64 = 110;
/// As in Karpenter, the limit on this resource is one on the number of nodes.
const NODES: &str = "nodes";

pub(crate) fn count_as_a_node(offering: &mut Offering) {
    if offering.pool.limits.0.contains_key(NODES) {
        offering.capacity.0.insert(NODES.into(), Quantity::ONE);
    }
}

/// The offerings of a pool. One with `requirements` counts as plain until these are expanded.
pub(super) fn node_pool(
    name: &str,
    settings: &NodePool,
    at: &Cursor<'_>,
    owner: (&WorkloadId, &Tags),
    providers: &Providers,
) -> Vec<OfferingConfig> {
    let offerings = offerings(name, settings, at, owner, providers);

    let provider = providers.get(&ProviderId::from(settings.provider.as_str()));
    if matches!(provider, Some(ProviderConfig::NodeClaims(_))) && settings.wishes.requirements.is_none() {
        architectures::check_node_claims(&offerings, at);
    }
    offerings
}

fn offerings(
    name: &str,
    settings: &NodePool,
    at: &Cursor<'_>,
    (workload, tags): (&WorkloadId, &Tags),
    providers: &Providers,
) -> Vec<OfferingConfig> {
    let (provider, hash) = check_pool(at, &settings.provider, (settings.min, settings.max), providers);
    let known = providers.get(&provider);
    let from_settings = matches!(known, Some(ProviderConfig::Kwok(_) | ProviderConfig::NodeClaims(_)));
    let is_plain = settings.offerings.0.is_empty();
    let pool = Pool {
        kind: if is_plain { PoolKind::Plain } else { PoolKind::Listed },
        max: (!is_plain).then_some(settings.max),
        limits: settings.limits.resources.0.clone(),
        priority: settings.priority,
        ..Pool::new(name.into(), workload.clone(), provider)
    };
    let source = Source { pool: Arc::new(pool), from_settings, tags: tags.with(&settings.tags) };
    if settings.wishes.requirements.is_none() {
        check_limits(settings, at);
        check_unused_kubelet(&at.key("kubelet"));
    }
    if is_plain {
        return vec![source.offering(name.into(), settings.clone(), hash)];
    }
    let weight = |at: &Cursor<'_>| at.node.map_or(0, |node| node.weight);
    let shared = weight(at).saturating_sub(weight(&at.key("offerings")));
    let count = settings.offerings.0.len();
    if shared.saturating_mul(count) > MAX_VALUES {
        let message = format!("{at} is too large, because its settings are copied for {count} offerings");
        at.error(Code::TooLarge, message, "move settings to the offerings that need them");
        return Vec::new();
    }
    let common = NodePool { offerings: Named(Vec::new()), ..settings.clone() };
    let mut min = settings.min;
    let offering = |(own_name, own): &(String, OfferingSettings)| {
        let max = own.max.map_or(settings.max, |max| max.min(settings.max));
        let own_min = min.min(max);
        min -= own_min;
        let mut labels = settings.labels.clone();
        labels.extend(own.labels.clone());
        let merged = NodePool {
            min: own_min,
            max,
            labels,
            resources: own.resources.clone().unwrap_or_else(|| settings.resources.clone()),
            capacity: own.capacity.clone().unwrap_or_else(|| settings.capacity.clone()),
            taints: own.taints.clone().unwrap_or_else(|| settings.taints.clone()),
            price: own.price.unwrap_or(settings.price),
            prepaid: own.prepaid.unwrap_or(settings.prepaid),
            interruption_rate: own.interruption_rate.unwrap_or(settings.interruption_rate),
            boot_time: own.boot_time.unwrap_or(settings.boot_time),
            instance_type: own.instance_type.clone().or_else(|| settings.instance_type.clone()),
            template: own.template.clone().unwrap_or_else(|| settings.template.clone()),
            ..common.clone()
        };
        let hash = launch_hash(&json!([hash, own.template]));
        source.offering(OfferingId::new(format!("{name}/{own_name}")), merged, hash)
    };
    let pools: Vec<OfferingConfig> = settings.offerings.0.iter().map(offering).collect();
    if settings.min <= settings.max {
        check_bounds(at, ("min", settings.min), ("the sum of the offerings' `max`", settings.min - min));
    }
    pools
}

fn check_unused_kubelet(at: &Cursor<'_>) {
    if at.is_set() {
        let message = format!("{at} has no effect, because the pool has no `requirements`");
        at.warning(Code::NoEffect, message, "subtract the reservations from `resources`");
    }
}

/// A limit counts only what the pool declares, not what Ostler learns from its nodes.
fn check_limits(settings: &NodePool, at: &Cursor<'_>) {
    let own = settings.offerings.0.iter().flat_map(|(_, own)| own.resources.iter().chain(&own.capacity));
    let declared = own.chain([&settings.resources, &settings.capacity]);
    let limits = at.key("limits");
    let limits = limits.key("resources");
    for (name, _) in settings.limits.resources.0.iter().filter(|(name, _)| &***name != NODES) {
        if declared.clone().all(|resources| resources.0.get(name).is_zero()) {
            let at = limits.key(name);
            let message = format!("{at} has no effect, because the pool has no `{name}` in its `resources`");
            at.warning(Code::Conflict, message, "declare what each node has, so that it can be counted");
        }
    }
}

/// What the offerings of a pool have in common.
struct Source {
    pool: Arc<Pool>,
    /// The nodes are created from these settings.
    from_settings: bool,
    tags: BTreeMap<String, String>,
}

impl Source {
    fn offering(&self, id: OfferingId, settings: NodePool, launch_hash: String) -> OfferingConfig {
        let mut resources = settings.resources.0;
        if !resources.0.is_empty() {
            resources.0.entry(PODS.into()).or_insert(Quantity::units(PODS_PER_NODE));
        }
        let node = NodeTemplate {
            taints: settings.taints,
            startup_taints: settings.startup_taints,
            attach_limits: settings.attach_limits,
            terms: Terms {
                prepaid: settings.prepaid,
                interruption_rate: settings.interruption_rate,
                boot_time: settings.boot_time,
            },
            provider_labels: provider_labels(&id, &settings.template),
        };
        let mut template = settings.template;
        let mut offering = Offering {
            resources,
            labels: settings.labels,
            min: settings.min,
            max: settings.max,
            price: settings.price,
            launch_hash,
            instance_type: settings.instance_type.unwrap_or_default(),
            capacity: settings.capacity.0,
            ..Offering::new(id, self.pool.clone())
        };
        count_as_a_node(&mut offering);
        if self.from_settings {
            offering.launch_hash = node_hash(&offering, &node, &template);
            add_taints(&mut template, &node);
        }
        offering.node = Some(Box::new(node));
        OfferingConfig { offering, template, tags: self.tags.clone() }
    }
}

/// With the node classes of AWS and Azure, a node gets its pool's label and an empty NodePool label. Pods that must not
/// depend on an autoscaler, such as Karpenter's own, avoid nodes by them. EKS Auto Mode marks its nodes too.
fn provider_labels(pool: &OfferingId, template: &Json) -> Labels {
    match template["node_class"]["group"].as_str() {
        Some("karpenter.k8s.aws" | "karpenter.azure.com") => {
            [(NODE_POOL.into(), "".into()), (OWN_POOL.into(), label_value(pool.as_str()).into())].into()
        }
        Some("eks.amazonaws.com") => [("eks.amazonaws.com/compute-type".into(), "auto".into())].into(),
        _ => Labels::new(),
    }
}

/// Everything that a node is created from. For other providers, only the provider knows.
fn node_hash(offering: &Offering, node: &NodeTemplate, template: &Json) -> String {
    let amounts = offering.resources.iter().map(|(name, amount)| (name.to_string(), amount.to_string()));
    launch_hash(&json!({
        "template": template,
        "labels": offering.labels,
        "taints": node.taints.iter().map(ToString::to_string).collect::<BTreeSet<_>>(),
        "resources": amounts.collect::<BTreeMap<_, _>>(),
        "instance_type": offering.instance_type,
    }))
}

/// A node gets the taints of its pool.
fn add_taints(template: &mut Json, node: &NodeTemplate) {
    if template.is_null() {
        *template = json!({});
    }
    let texts = |taints: &[Taint]| taints.iter().map(ToString::to_string).collect::<Vec<_>>();
    if let Some(template) = template.as_object_mut() {
        for (key, taints) in [("taints", &node.taints), ("startup_taints", &node.startup_taints)] {
            // A key without a value counts as not set.
            if template.get(key).is_none_or(Json::is_null) {
                template.insert(key.to_owned(), json!(texts(taints)));
            }
        }
    }
}
