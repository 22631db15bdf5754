//! kube-scheduler's InterPodAffinity filter. It checks the pod's required affinity, the pod's required anti-affinity,
//! and the anti-affinity of the pods that are already placed.
//!
//! `context.spec_info` has the pod's terms as ids of *counters*, which count the matching pods in each topology domain.
//! Its `matched_…` lists have the counters whose terms select the pod itself.

use super::{FilterContext, FilterResult, Rejection};
use crate::kubernetes::scheduler::cluster::NO_DOMAIN;

pub(super) fn check(context: &FilterContext<'_, '_>) -> FilterResult {
    check_affinity(context)?;
    check_own_anti_affinity(context, &context.spec_info.anti_affinity)?;
    if context.with_one_way_anti_affinity {
        check_one_way_anti_affinity(context)?;
    }
    check_existing_anti_affinity(context)
}

/// Checks only the anti-affinity terms that apply while the pod is scheduled, and do not keep later pods away from it.
pub(super) fn check_one_way_anti_affinity(context: &FilterContext<'_, '_>) -> FilterResult {
    check_own_anti_affinity(context, &context.spec_info.one_way_anti_affinity)
}

/// For each affinity term, the node's domain must contain a pod that matches all of the terms.
fn check_affinity(context: &FilterContext<'_, '_>) -> FilterResult {
    let Some(counter_id) = context.spec_info.affinity else { return Ok(()) };
    let counter = context.cluster.affinity_counter(counter_id);
    let has_nominated_match = context
        .nominated()
        .any(|(_, spec_info)| spec_info.matched_affinities.binary_search(&counter_id).is_ok());

    // A node without a term's topology label is always rejected. A domain without a matching pod may be excused below.
    let mut first_unmet = None;
    for (index, term) in context.spec.affinity.iter().enumerate() {
        let key = context.cluster.topology.key_id(&term.topology);
        let domain = context.domain(key);
        if domain == NO_DOMAIN {
            return Err(Rejection::Affinity(index));
        }
        if !has_nominated_match && counter.pods_in(key, domain) == 0 {
            first_unmet = first_unmet.or(Some(index));
        }
    }
    let Some(index) = first_unmet else { return Ok(()) };

    // Pods with an affinity to each other could never start, so the first may use any node that has the topology keys.
    let is_first_replica =
        counter.is_empty() && context.spec_info.matched_affinities.binary_search(&counter_id).is_ok();
    if is_first_replica { Ok(()) } else { Err(Rejection::Affinity(index)) }
}

/// The node's domain must contain no pod that one of the pod's own terms selects. `counters` are the ids of those
/// terms.
fn check_own_anti_affinity(context: &FilterContext<'_, '_>, counters: &[u32]) -> FilterResult {
    for &counter_id in counters {
        let counter = context.cluster.anti_affinity_counter(counter_id);
        let domain = context.domain(counter.key);
        if domain == NO_DOMAIN {
            continue;
        }
        if counter.matching.get(domain) > 0
            || context
                .nominated()
                .any(|(_, spec_info)| spec_info.matched_anti_affinities.binary_search(&counter_id).is_ok())
        {
            return Err(Rejection::AntiAffinity(counter.key));
        }
    }
    Ok(())
}

/// The node's domain must contain no pod with an anti-affinity term that selects this pod.
fn check_existing_anti_affinity(context: &FilterContext<'_, '_>) -> FilterResult {
    for &counter_id in &context.spec_info.matched_anti_affinities {
        let counter = context.cluster.anti_affinity_counter(counter_id);
        let domain = context.domain(counter.key);
        if domain == NO_DOMAIN {
            continue;
        }
        // The owners of a term are the placed pods that have it in their spec.
        if counter.owners.get(domain) > 0
            || (scheduler_runs_filter(context)
                && context.nominated().any(|(_, spec_info)| spec_info.anti_affinity.contains(&counter_id)))
        {
            return Err(Rejection::AntiAffinity(counter.key));
        }
    }
    Ok(())
}

/// kube-scheduler skips this whole filter if the pod has no terms and no placed pod has an anti-affinity to it. The
/// terms of nominated pods are then ignored too.
fn scheduler_runs_filter(context: &FilterContext<'_, '_>) -> bool {
    let spec_info = context.spec_info;
    spec_info.affinity.is_some()
        || !spec_info.anti_affinity.is_empty()
        || !spec_info.one_way_anti_affinity.is_empty()
        || spec_info
            .matched_anti_affinities
            .iter()
            .any(|&counter| !context.cluster.anti_affinity_counter(counter).owners.is_empty())
}
