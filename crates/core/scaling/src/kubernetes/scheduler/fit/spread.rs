//! kube-scheduler's PodTopologySpread filter. With the new pod, the node's domain may have at most `maxSkew` more
//! matching pods than the domain with the fewest.

use super::{FilterContext, FilterResult, Rejection};
use crate::kubernetes::scheduler::cluster::{NO_DOMAIN, SpreadUse};
use ostler_model::kube::TopologySpread;

/// What scale-up assumes about the domains of one constraint while it is still adding nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::kubernetes) struct AssumedDomains {
    /// The number of domains that will exist. Raises the constraint's `minDomains`.
    pub(in crate::kubernetes) min_domains: u32,
    /// Whether to skip the constraint once `min_domains` domains exist. The caller then checks the skew later.
    pub(in crate::kubernetes) defers_skew: bool,
}

/// Checks all `DoNotSchedule` constraints of the pod. `assumed` has an entry for each constraint, or is empty.
pub(super) fn check(context: &FilterContext<'_, '_>, assumed: &[AssumedDomains]) -> FilterResult {
    let constraints = context.spec.spread.iter().zip(&context.spec_info.spread);
    for (index, (constraint, &spread)) in constraints.enumerate() {
        let mut min_domains = constraint.min_domains;
        if let Some(assumed) = assumed.get(index) {
            if assumed.defers_skew
                && context.cluster.spread_scope(spread.counter).domain_count() >= assumed.min_domains
            {
                continue;
            }
            min_domains = min_domains.max(assumed.min_domains);
        }
        if !is_within_max_skew(context, constraint, spread, min_domains) {
            return Err(Rejection::Spread(index));
        }
    }
    Ok(())
}

/// Whether one constraint allows the pod on the node. A node without the topology label never does.
fn is_within_max_skew(
    context: &FilterContext<'_, '_>,
    constraint: &TopologySpread,
    spread: SpreadUse,
    min_domains: u32,
) -> bool {
    let counter = context.cluster.spread_counter(spread.counter);
    let scope = context.cluster.spread_scope(spread.counter);
    let domain = context.domain(scope.key());
    if domain == NO_DOMAIN {
        return false;
    }

    let nominated = if context.with_nominated && scope.includes(context.node_ix.0 as usize) {
        count_nominated_matches(context, constraint, spread.counter)
    } else {
        0
    };

    // With fewer domains than `minDomains`, the missing ones count as empty.
    let minimum =
        if scope.domain_count() < min_domains { 0 } else { counter.global_minimum(scope, domain, nominated) };
    let in_domain =
        i64::from(counter.pods_in(domain)) + i64::from(nominated) + i64::from(spread.matches_self);
    // For example, with 2 pods in this zone and 1 in the emptiest, a third gives a skew of 2.
    let skew = in_domain - i64::from(minimum);
    skew <= i64::from(constraint.max_skew)
}

/// The number of pods that are nominated to the node and match the constraint's selector.
fn count_nominated_matches(
    context: &FilterContext<'_, '_>,
    constraint: &TopologySpread,
    counter: u32,
) -> u32 {
    // In kube-scheduler, an empty selector matches no placed pod, but every nominated pod of the namespace.
    let has_empty_selector = constraint
        .selector
        .as_ref()
        .is_some_and(|selector| selector.labels.is_empty() && selector.requirements.is_empty());

    let mut count = 0;
    for (spec, spec_info) in context.nominated() {
        let matches_by_namespace = has_empty_selector
            && context.cluster.spec(spec).is_some_and(|spec| spec.namespace == context.spec.namespace);
        if matches_by_namespace || spec_info.matched_spreads.binary_search(&counter).is_ok() {
            count += 1;
        }
    }
    count
}
