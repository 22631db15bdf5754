//! Expresses the `topology_strategy` of a placement group as fallbacks, which the scaling policy understands.
//!
//! Such a group needs all of its nodes in one topology domain, that is, with the same value of a label such as the
//! rack. For each domain, the group gets one alternative whose bundles all select that value. In the code, a placement
//! group is a gang, and an offering is a node type.

use alloc::borrow::Cow;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::{Bundle, Operator, Selector, Term, Topology};
use ostler_scaling::ray::types::ScalingInput;

/// The most domains that are tried for one group. A label that differs on every node would make a plan slow.
const DOMAINS_MAX: usize = 256;

/// Replaces the bundles and fallbacks of each group that has a topology strategy by one alternative per domain. A group
/// stays unchanged if the domains of new nodes cannot be known.
pub(super) fn expand_topology_strategies(input: &mut Cow<'_, ScalingInput>) {
    for index in 0..input.gangs.len() {
        let gang = &input.gangs[index];
        let Some(domains) = gang.topology.as_ref().and_then(|topology| domain_terms(input, topology)) else {
            continue;
        };

        // The preferred bundles are tried in every domain before the first fallback is.
        let mut alternatives = Vec::new();
        for bundles in core::iter::once(&gang.bundles).chain(&gang.fallbacks) {
            alternatives.extend(domains.iter().map(|domain| restrict_to_domain(bundles, domain)));
        }
        let gang = &mut input.to_mut().gangs[index];
        gang.bundles = alternatives.remove(0);
        gang.fallbacks = alternatives;
    }
}

/// One selector term for each value of the topology label on offerings and running nodes. The list is never empty.
/// Returns `None` if the domain of a new node cannot be known, because Ray sets the label only when the node starts.
fn domain_terms(input: &ScalingInput, Topology { label, selector }: &Topology) -> Option<Vec<Term>> {
    let declared = input.offerings.iter().map(|state| &state.offering.labels);
    if label.starts_with("ray.io/") && declared.clone().all(|labels| !labels.contains_key(label)) {
        return None;
    }

    let observed = input.machines.iter().filter_map(|machine| Some(&machine.node.as_ref()?.labels));
    let values = declared
        .chain(observed)
        .filter(|labels| selector.matches(labels))
        .filter_map(|labels| labels.get(label));

    let mut known_values = BTreeSet::new();
    let mut terms = Vec::new();
    for value in values {
        if known_values.insert(value) {
            terms.push(Term { key: label.clone(), operator: Operator::In, values: [value.clone()].into() });
        }
        if terms.len() == DOMAINS_MAX {
            break;
        }
    }

    // Without any domain the group cannot run, so give it a term that no node matches.
    if terms.is_empty() {
        terms.push(Term { key: label.clone(), operator: Operator::In, values: Default::default() });
    }
    Some(terms)
}

/// Copies the bundles, and adds the domain's term to each of their label selectors.
fn restrict_to_domain(bundles: &[Bundle], domain: &Term) -> Vec<Bundle> {
    let mut bundles = bundles.to_vec();
    for Bundle { shape, .. } in &mut bundles {
        if shape.selectors.is_empty() {
            shape.selectors.push(Selector::default());
        }
        // The selectors are alternatives, so each needs the term.
        for selector in &mut shape.selectors {
            selector.0.extend([domain.clone()]);
        }
    }
    bundles
}
