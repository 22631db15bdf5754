//! Converts a pod's scheduling constraints: tolerations, host ports, affinity and topology spread constraints.
//!
//! A required rule that Ostler does not understand is left out, and the first such error is stored in the `unsupported`
//! parameter. Lists are sorted and deduplicated where their order has no meaning, so that equivalent pods compare
//! equal.

use super::Release;
use super::requests::is_sidecar;
use super::selector::{label_selector, node_selector, node_term};
use k8s_openapi::api::core::v1 as core;
use ostler_model::Labels;
use ostler_model::kube::{
    AffinityTerm, Compare, HostPort, LabelOperator, LabelRequirement, LabelSelector, PodSpec, Preference,
    Protocol, TaintEffect, Toleration, TopologySpread,
};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Returns the valid items, sorted and deduplicated. The first error is stored in `unsupported`, unless that has one.
fn collect_supported<T: Ord>(
    results: impl Iterator<Item = Result<T, String>>,
    unsupported: &mut Option<String>,
) -> Vec<T> {
    let mut items = Vec::new();
    for result in results {
        match result {
            Ok(item) => items.push(item),
            Err(error) => {
                unsupported.get_or_insert(error);
            }
        }
    }
    items.sort();
    items.dedup();
    items
}

pub(super) fn tolerations(
    list: Option<Vec<core::Toleration>>,
    unsupported: &mut Option<String>,
) -> Vec<Toleration> {
    collect_supported(list.into_iter().flatten().map(toleration), unsupported)
}

fn toleration(toleration: core::Toleration) -> Result<Toleration, String> {
    let non_empty = |text: Option<String>| text.filter(|text| !text.is_empty());
    let effect = match non_empty(toleration.effect) {
        None => None,
        Some(name) => Some(
            TaintEffect::parse(&name).ok_or_else(|| format!("the toleration effect {name} is not known"))?,
        ),
    };
    let value = || Some(Arc::from(toleration.value.as_deref().unwrap_or_default()));
    let (value, compare) = match non_empty(toleration.operator).as_deref() {
        None | Some("Equal") => (value(), None),
        Some("Exists") => (None, None),
        Some("Gt") => (value(), Some(Compare::Greater)),
        Some("Lt") => (value(), Some(Compare::Less)),
        Some(other) => return Err(format!("the toleration operator {other} is not known")),
    };
    Ok(Toleration { key: non_empty(toleration.key).map(Arc::from), value, effect, compare })
}

/// The tolerations that the DaemonSet controller adds to its pods.
pub(super) fn daemon_set_tolerations(host_network: bool) -> Vec<Toleration> {
    let tolerate = |name: &str, effect| Toleration {
        key: Some(format!("node.kubernetes.io/{name}").into()),
        value: None,
        effect: Some(effect),
        compare: None,
    };
    let mut tolerations = vec![
        tolerate("not-ready", TaintEffect::NoExecute),
        tolerate("unreachable", TaintEffect::NoExecute),
        tolerate("disk-pressure", TaintEffect::NoSchedule),
        tolerate("memory-pressure", TaintEffect::NoSchedule),
        tolerate("pid-pressure", TaintEffect::NoSchedule),
        tolerate("unschedulable", TaintEffect::NoSchedule),
    ];
    if host_network {
        tolerations.push(tolerate("network-unavailable", TaintEffect::NoSchedule));
    }
    tolerations
}

/// The host ports of a pod's containers and sidecars.
pub(super) fn host_ports(spec: &core::PodSpec, is_template: bool) -> Vec<HostPort> {
    // With `hostNetwork`, every container port is a host port. The API server fills that in for pods, not for
    // templates.
    let default_to_container_port = is_template && spec.host_network == Some(true);

    let sidecars = spec.init_containers.iter().flatten().filter(|container| is_sidecar(container));
    let ports = sidecars.chain(&spec.containers).flat_map(|container| container.ports.iter().flatten());
    let mut ports: Vec<_> = ports.filter_map(|port| host_port(port, default_to_container_port)).collect();
    ports.sort();
    ports.dedup();
    ports
}

fn host_port(port: &core::ContainerPort, default_to_container_port: bool) -> Option<HostPort> {
    let number = match port.host_port {
        Some(number) if number > 0 => number,
        _ if default_to_container_port => port.container_port,
        _ => return None,
    };
    let protocol = match port.protocol.as_deref() {
        Some("UDP") => Protocol::Udp,
        Some("SCTP") => Protocol::Sctp,
        _ => Protocol::Tcp,
    };
    let address = port.host_ip.as_deref().unwrap_or_default().into();
    u16::try_from(number).ok().filter(|&port| port > 0).map(|port| HostPort { address, protocol, port })
}

/// Sets the node affinity, pod affinity and pod anti-affinity of `spec`, whose namespace and labels must be set
/// already.
pub(super) fn set_affinity(
    affinity: core::Affinity,
    is_template: bool,
    release: Release,
    spec: &mut PodSpec,
    unsupported: &mut Option<String>,
) {
    let node_affinity = affinity.node_affinity.unwrap_or_default();
    let preferred = node_affinity.preferred_during_scheduling_ignored_during_execution;
    spec.preferences = preferred.into_iter().flatten().map(node_preference).collect();
    if let Some(required) = node_affinity.required_during_scheduling_ignored_during_execution {
        spec.node_affinity = Some(node_selector(required, unsupported));
    }

    let pod_affinity = affinity.pod_affinity.unwrap_or_default();
    let anti_affinity = affinity.pod_anti_affinity.unwrap_or_default();
    let template_labels = if is_template { Some(&spec.labels) } else { None };
    let convert = |term| pod_affinity_term(term, &spec.namespace, template_labels);

    // Of the preferred affinity terms, only the heaviest is used. Unsupported preferences are ignored.
    let preferred = heaviest_first(pod_affinity.preferred_during_scheduling_ignored_during_execution);
    spec.soft_affinity = preferred.map(convert).find_map(Result::ok);
    let preferred = heaviest_first(anti_affinity.preferred_during_scheduling_ignored_during_execution);
    spec.soft_anti_affinity = preferred.map(convert).filter_map(Result::ok).collect();

    let required = pod_affinity.required_during_scheduling_ignored_during_execution;
    spec.affinity = collect_supported(required.into_iter().flatten().map(convert), unsupported);
    let required = anti_affinity.required_during_scheduling_ignored_during_execution;
    spec.anti_affinity = collect_supported(required.into_iter().flatten().map(convert), unsupported);

    // Kubernetes 1.34 to 1.36 has a bug by which a namespace selector with only `NotIn` or `DoesNotExist` matches every
    // namespace. It affects only the terms of the pod that is being scheduled, so such a widened anti-affinity does not
    // keep later pods away: it applies in one direction only.
    if release.widens_namespace_selectors() {
        spec.one_way_anti_affinity = spec.anti_affinity.iter().filter_map(widen_to_all_namespaces).collect();
        for term in &mut spec.affinity {
            if let Some(widened) = widen_to_all_namespaces(term) {
                *term = widened;
            }
        }
    }
}

/// Sorts preferred terms by descending weight, and drops the weights.
fn heaviest_first(
    terms: Option<Vec<core::WeightedPodAffinityTerm>>,
) -> impl Iterator<Item = core::PodAffinityTerm> {
    let mut terms = terms.unwrap_or_default();
    terms.sort_by_key(|term| Reverse(term.weight));
    terms.into_iter().map(|term| term.pod_affinity_term)
}

/// Converts a preferred node affinity term. An unknown operator matches no node, but does not make the pod unsupported.
fn node_preference(term: core::PreferredSchedulingTerm) -> Preference {
    Preference {
        weight: term.weight.clamp(0, 100).unsigned_abs(),
        nodes: node_term(term.preference, &mut None),
    }
}

/// Returns the term for all namespaces, if its namespace selector is not empty but matches a namespace without labels.
fn widen_to_all_namespaces(term: &AffinityTerm) -> Option<AffinityTerm> {
    let selector = term.namespace_selector.as_ref()?;
    let match_all = LabelSelector::default();
    let is_widened = *selector != match_all && selector.matches(&Labels::new());
    is_widened.then(|| AffinityTerm { namespace_selector: Some(match_all), ..term.clone() })
}

/// Converts a pod affinity or anti-affinity term. `template_labels` is `None` for an existing pod, because the API
/// server has already merged its `matchLabelKeys` and `mismatchLabelKeys` into the selector.
fn pod_affinity_term(
    term: core::PodAffinityTerm,
    pod_namespace: &Arc<str>,
    template_labels: Option<&Labels>,
) -> Result<AffinityTerm, String> {
    let mut selector = term.label_selector.map(label_selector).transpose()?;
    if let (Some(selector), Some(labels)) = (&mut selector, template_labels) {
        merge_label_keys(selector, term.match_label_keys.as_deref(), LabelOperator::In, labels);
        merge_label_keys(selector, term.mismatch_label_keys.as_deref(), LabelOperator::NotIn, labels);
    }

    // A term that names no namespace applies to the pod's own.
    let namespace_selector = term.namespace_selector.map(label_selector).transpose()?;
    let mut namespaces: BTreeSet<Arc<str>> = term.namespaces.into_iter().flatten().map(Arc::from).collect();
    if namespaces.is_empty() && namespace_selector.is_none() {
        namespaces.insert(pod_namespace.clone());
    }
    Ok(AffinityTerm { selector, namespaces, namespace_selector, topology: term.topology_key.into() })
}

/// Adds a requirement for each of `keys` that is among the pod's `labels`, with the pod's value for that key.
fn merge_label_keys(
    selector: &mut LabelSelector,
    keys: Option<&[String]>,
    operator: LabelOperator,
    labels: &Labels,
) {
    for key in keys.into_iter().flatten() {
        let Some((key, value)) = labels.get_key_value(key.as_str()) else { continue };
        let requirement = LabelRequirement { key: key.clone(), operator, values: vec![value.clone()] };
        if !selector.requirements.contains(&requirement) {
            selector.requirements.push(requirement);
        }
    }
}

/// Converts topology spread constraints. Like the scheduler, this merges `matchLabelKeys` for existing pods too.
pub(super) fn spread_constraints(
    constraints: Vec<core::TopologySpreadConstraint>,
    labels: &Labels,
    unsupported: &mut Option<String>,
) -> Vec<TopologySpread> {
    collect_supported(
        constraints.into_iter().map(|constraint| spread_constraint(constraint, labels)),
        unsupported,
    )
}

fn spread_constraint(
    constraint: core::TopologySpreadConstraint,
    labels: &Labels,
) -> Result<TopologySpread, String> {
    let mut selector = constraint.label_selector.map(label_selector).transpose()?;
    if let Some(selector) = &mut selector {
        merge_label_keys(selector, constraint.match_label_keys.as_deref(), LabelOperator::In, labels);
    }
    let honors = |policy: Option<String>, default: bool| policy.map_or(default, |policy| policy == "Honor");
    Ok(TopologySpread {
        topology: constraint.topology_key.into(),
        max_skew: u32::try_from(constraint.max_skew)
            .map_err(|_| format!("a spread with the skew {}", constraint.max_skew))?,
        min_domains: constraint.min_domains.and_then(|count| u32::try_from(count).ok()).unwrap_or(0),
        selector,
        honor_affinity: honors(constraint.node_affinity_policy, true),
        honor_taints: honors(constraint.node_taints_policy, false),
    })
}
