//! Converts the pools of a Kubernetes workload to offerings, the kinds of machine that a pool can launch. A pool
//! without an `offerings` section becomes a single offering; otherwise each entry of that section becomes one, and
//! inherits the settings that it does not override.
//!
//! Each offering gets a *launch hash* of the settings from which its machines are created. A machine with another hash
//! is outdated. `NodePool` here is a pool's section in `ostler.yaml`, not Karpenter's object.

use super::settings::{NodePool, OfferingSettings};
use crate::configuration::{OfferingConfig, ProviderConfig};
use crate::hash::launch_hash;
use crate::pools::{CheckedPool, Tags, check_bounds, check_pool};
use crate::providers::Providers;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::value::Named;
use crate::reader::yaml::MAX_VALUES;
use crate::requirements::architectures;
use ostler_model::kube::{
    NODE_POOL, NodeTemplate, OSTLER_POOL_LABEL, PODS, PricingTerms, Taint, label_value,
};
use ostler_model::{Labels, Offering, OfferingId, Pool, PoolKind, Quantity, WorkloadId};
use serde_json::{Value as Json, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The kubelet's default for `maxPods`.
const PODS_PER_NODE: i64 = 110;
/// As in Karpenter, a pool's limit on this pseudo-resource limits its number of nodes.
const NODES: &str = "nodes";

/// If the pool limits `nodes`, gives the offering one unit of that resource, so that each node counts towards the
/// limit.
pub(crate) fn add_nodes_pseudo_resource(offering: &mut Offering) {
    if offering.pool.limits.0.contains_key(NODES) {
        offering.capacity.0.insert(NODES.into(), Quantity::ONE);
    }
}

/// Validates a pool, and returns its offerings. A pool whose `requirements` select instance types gets a single one
/// here, which is later replaced by one for each matching type, capacity type and zone.
pub(super) fn read_pool(
    name: &str,
    settings: &NodePool,
    cursor: &Cursor<'_>,
    workload: &WorkloadId,
    workload_tags: &Tags,
    providers: &Providers,
) -> Vec<OfferingConfig> {
    let CheckedPool { provider, launch_hash: pool_hash } =
        check_pool(cursor, &settings.provider, settings.min, settings.max, providers);
    let provider_config = providers.get(&provider);
    let has_requirements = settings.selection.requirements.is_some();
    if !has_requirements {
        warn_of_uncounted_limits(settings, cursor);
        warn_of_unused_kubelet(&cursor.key("kubelet"));
    }

    let lists_offerings = !settings.offerings.0.is_empty();
    let pool = Pool {
        // A plain pool has a single offering, which carries the maximum itself. Listed offerings share the pool's.
        kind: if lists_offerings { PoolKind::Listed } else { PoolKind::Plain },
        max: if lists_offerings { Some(settings.max) } else { None },
        limits: settings.limits.resources.0.clone(),
        priority: settings.priority,
        ..Pool::new(name.into(), workload.clone(), provider)
    };
    let builder = OfferingBuilder {
        pool: Arc::new(pool),
        defines_nodes: matches!(
            provider_config,
            Some(ProviderConfig::Kwok(_) | ProviderConfig::NodeClaims(_))
        ),
        tags: workload_tags.merged_with(&settings.tags),
    };
    let offerings = if lists_offerings {
        listed_offerings(name, settings, cursor, &builder, &pool_hash)
    } else {
        vec![builder.build(name.into(), settings.clone(), pool_hash)]
    };

    if matches!(provider_config, Some(ProviderConfig::NodeClaims(_))) && !has_requirements {
        architectures::check_node_claims(&offerings, cursor);
    }
    offerings
}

/// Builds an offering for each entry in the `offerings` of a pool. `pool_hash` is the launch hash of the pool's
/// template.
fn listed_offerings(
    pool_name: &str,
    pool: &NodePool,
    cursor: &Cursor<'_>,
    builder: &OfferingBuilder,
    pool_hash: &str,
) -> Vec<OfferingConfig> {
    // Each offering gets a copy of the pool's settings, so limit the total size of those copies.
    let expanded_size = |cursor: &Cursor<'_>| cursor.node.map_or(0, |node| node.expanded_size);
    let shared_size = expanded_size(cursor).saturating_sub(expanded_size(&cursor.key("offerings")));
    let count = pool.offerings.0.len();
    if shared_size.saturating_mul(count) > MAX_VALUES {
        let message = format!("{cursor} is too large, because its settings are copied for {count} offerings");
        cursor.error(Code::TooLarge, message, "move settings to the offerings that need them");
        return Vec::new();
    }

    // The offerings provide the pool's minimum in order: `min: 5` over two with `max: 3` becomes 3 and 2.
    let inherited = NodePool { offerings: Named(Vec::new()), ..pool.clone() };
    let mut unassigned_min = pool.min;
    let mut offerings = Vec::new();
    for (name, overrides) in &pool.offerings.0 {
        let max = overrides.max.map_or(pool.max, |max| max.min(pool.max));
        let min = unassigned_min.min(max);
        unassigned_min -= min;

        let settings = NodePool { min, max, ..apply_overrides(&inherited, overrides) };
        let hash = launch_hash(&json!([pool_hash, overrides.template]));
        offerings.push(builder.build(OfferingId::new(format!("{pool_name}/{name}")), settings, hash));
    }

    // A `min` above the pool's own `max` has already been reported.
    if pool.min <= pool.max {
        check_bounds(cursor, "min", pool.min, "the sum of the offerings' `max`", pool.min - unassigned_min);
    }
    offerings
}

/// The settings of a pool with those of one of its offerings applied, except for `max`.
fn apply_overrides(pool: &NodePool, overrides: &OfferingSettings) -> NodePool {
    let mut labels = pool.labels.clone();
    labels.extend(overrides.labels.clone());
    NodePool {
        labels,
        resources: overrides.resources.clone().unwrap_or_else(|| pool.resources.clone()),
        capacity: overrides.capacity.clone().unwrap_or_else(|| pool.capacity.clone()),
        taints: overrides.taints.clone().unwrap_or_else(|| pool.taints.clone()),
        price: overrides.price.unwrap_or(pool.price),
        prepaid: overrides.prepaid.unwrap_or(pool.prepaid),
        interruption_rate: overrides.interruption_rate.unwrap_or(pool.interruption_rate),
        boot_time: overrides.boot_time.unwrap_or(pool.boot_time),
        instance_type: overrides.instance_type.clone().or_else(|| pool.instance_type.clone()),
        template: overrides.template.clone().unwrap_or_else(|| pool.template.clone()),
        ..pool.clone()
    }
}

/// Warns if a pool without `requirements` has a `kubelet` section.
fn warn_of_unused_kubelet(cursor: &Cursor<'_>) {
    if cursor.is_set() {
        let message = format!("{cursor} has no effect, because the pool has no `requirements`");
        cursor.warning(Code::NoEffect, message, "subtract the reservations from `resources`");
    }
}

/// Warns about a limit on a resource that the pool does not declare. Limits count only declared resources, not those
/// that Ostler learns from the pool's nodes.
fn warn_of_uncounted_limits(pool: &NodePool, cursor: &Cursor<'_>) {
    let mut declared = vec![&pool.resources, &pool.capacity];
    for (_, offering) in &pool.offerings.0 {
        declared.extend(offering.resources.iter().chain(&offering.capacity));
    }

    let limits = cursor.key("limits");
    let limited_resources = limits.key("resources");
    for (name, _) in pool.limits.resources.0.iter() {
        if &**name != NODES && declared.iter().all(|resources| resources.0.get(name).is_zero()) {
            let cursor = limited_resources.key(name);
            let message =
                format!("{cursor} has no effect, because the pool has no `{name}` in its `resources`");
            cursor.warning(Code::Conflict, message, "declare what each node has, so that it can be counted");
        }
    }
}

/// Builds the offerings of one pool from the parts that they share.
struct OfferingBuilder {
    pool: Arc<Pool>,
    /// Whether the provider creates nodes from the pool's labels, taints and resources (`kwok` and `nodeclaims`). For
    /// other providers, those settings only describe the nodes.
    defines_nodes: bool,
    tags: BTreeMap<String, String>,
}

impl OfferingBuilder {
    /// Builds one offering. If the settings define the nodes, a hash of them replaces `launch_hash`.
    fn build(&self, id: OfferingId, settings: NodePool, launch_hash: String) -> OfferingConfig {
        // Leave empty `resources` empty, so that they are learned from the pool's nodes.
        let mut resources = settings.resources.0;
        if !resources.0.is_empty() {
            resources.0.entry(PODS.into()).or_insert(Quantity::units(PODS_PER_NODE));
        }

        let node = NodeTemplate {
            taints: settings.taints,
            startup_taints: settings.startup_taints,
            attach_limits: settings.attach_limits,
            terms: PricingTerms {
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
        add_nodes_pseudo_resource(&mut offering);
        if self.defines_nodes {
            offering.launch_hash = node_hash(&offering, &node, &template);
            add_taints(&mut template, &node);
        }
        offering.node = Some(node.into());
        OfferingConfig { offering, template, tags: self.tags.clone() }
    }
}

/// The labels that the provider adds to each node, which depend on its node class.
///
/// On AWS and Azure, a node gets a label that names its offering, and `karpenter.sh/nodepool` with an empty value. Pods
/// that must not depend on an autoscaler, such as Karpenter's own, avoid nodes with these labels. EKS Auto Mode labels
/// its nodes too.
fn provider_labels(offering: &OfferingId, template: &Json) -> Labels {
    match template["node_class"]["group"].as_str() {
        Some("karpenter.k8s.aws" | "karpenter.azure.com") => {
            [(NODE_POOL.into(), "".into()), (OSTLER_POOL_LABEL.into(), label_value(offering.as_str()).into())]
                .into()
        }
        Some("eks.amazonaws.com") => [("eks.amazonaws.com/compute-type".into(), "auto".into())].into(),
        _ => Labels::new(),
    }
}

/// The launch hash for providers that create nodes from the pool's settings. Changing its input makes all of their
/// nodes outdated.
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

/// Copies the pool's taints into the provider's template, unless the template sets its own.
fn add_taints(template: &mut Json, node: &NodeTemplate) {
    if template.is_null() {
        *template = json!({});
    }
    let to_strings = |taints: &[Taint]| taints.iter().map(ToString::to_string).collect::<Vec<_>>();
    if let Some(template) = template.as_object_mut() {
        for (key, taints) in [("taints", &node.taints), ("startup_taints", &node.startup_taints)] {
            // A key without a value counts as not set.
            if template.get(key).is_none_or(Json::is_null) {
                template.insert(key.to_owned(), json!(to_strings(taints)));
            }
        }
    }
}
