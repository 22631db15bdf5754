//! A placement group with a `topology_strategy` needs nodes with one value of a label, such as a rack. It gets one
//! version of its bundles for each value.

use alloc::borrow::Cow;
use alloc::collections::BTreeSet;
use alloc::{sync::Arc, vec::Vec};
use ostler_model::{Bundle, Operator, Selector, Term, Topology};
use ostler_scaling::ray::problem::Problem;

/// Each value is tried on its own, so a label that differs on every node must not make a plan slow.
const VALUES_MAX: usize = 256;

pub(super) fn spell_out(problem: &mut Cow<'_, Problem>) {
    for index in 0..problem.gangs.len() {
        let gang = &problem.gangs[index];
        let Some(domains) = gang.topology.as_ref().and_then(|topology| domains(problem, topology)) else {
            continue;
        };

        let originals = core::iter::once(&gang.bundles).chain(&gang.fallbacks);
        let mut versions: Vec<_> =
            originals.flat_map(|bundles| domains.iter().map(|domain| within(bundles, domain))).collect();
        let gang = &mut problem.to_mut().gangs[index];
        gang.bundles = versions.remove(0);
        gang.fallbacks = versions;
    }
}

/// One term for each value, or a term that no node meets. `None` if Ray finds the label only once a node is up.
fn domains(problem: &Problem, Topology { label, selector }: &Topology) -> Option<Vec<Term>> {
    let declared = problem.offerings.iter().map(|option| &option.offering.labels);
    if label.starts_with("ray.io/") && declared.clone().all(|labels| !labels.contains_key(label)) {
        return None;
    }

    let observed = problem.machines.iter().filter_map(|machine| Some(&machine.up.as_ref()?.labels));
    let values = declared
        .chain(observed)
        .filter(|labels| selector.matches(labels))
        .filter_map(|labels| labels.get(label));
    let term = |value: Option<&Arc<str>>| Term {
        key: label.clone(),
        operator: Operator::In,
        values: value.cloned().into_iter().collect(),
    };
    let mut seen = BTreeSet::new();
    let terms: Vec<Term> =
        values.filter(|&value| seen.insert(value)).take(VALUES_MAX).map(Some).map(term).collect();
    Some(if terms.is_empty() { alloc::vec![term(None)] } else { terms })
}

fn within(bundles: &[Bundle], domain: &Term) -> Vec<Bundle> {
    let mut bundles = bundles.to_vec();
    for Bundle { shape, .. } in &mut bundles {
        if shape.selectors.is_empty() {
            shape.selectors.push(Selector::default());
        }
        shape.selectors.iter_mut().for_each(|selector| selector.0.extend([domain.clone()]));
    }
    bundles
}
