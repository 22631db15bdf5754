//! Work on machines that will be taken away. Ray asks for room for it only once the machine is gone, which is too late.

use crate::draft::Draft;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_lifecycle::Instance;
use ostler_model::{NodeStatus, Offering, Operator, Resources, Selector, Shape, Task, Term};

/// One request for each machine: as much as is in use on it.
pub(super) fn displaced(draft: &Draft<'_>) -> Vec<Task> {
    let request = |instance: &Instance| {
        draft.notices.get(instance)?;
        let node = draft.node_of(instance).filter(|node| node.status != NodeStatus::Dead)?;
        let offering = draft.offering(instance.offering())?;
        // Placement groups and Ray itself add resources that no new node has.
        let used = offering.resources.iter().map(|(name, most)| {
            let used = node.total.get(name).saturating_sub(node.available.get(name));
            (name.clone(), used.min(most))
        });
        let resources: Resources = used.filter(|(_, used)| !used.is_zero()).collect();
        let shape =
            Shape { selectors: likely_selectors(&draft.snapshot.offerings, offering, &resources), resources };
        (!shape.resources.0.is_empty()).then_some(Task { shape, count: 1 })
    };
    draft.instances.values().filter_map(request).collect()
}

/// Ray does not say which labels running work has selected. So the more labels a type shares with the old one, the better.
fn likely_selectors(offerings: &[Offering], old: &Offering, used: &Resources) -> Vec<Selector> {
    // Within a pool, Ostler has chosen the instance type, the zone and the market itself.
    let siblings = || offerings.iter().filter(|other| other.pool.name == old.pool.name);
    let is_telling = |term: &Term| match &*term.key {
        "ray.io/node-group" => false,
        "ray.io/accelerator-type" => true,
        _ => siblings().all(|other| term.matches(&other.labels)),
    };
    let terms = old.labels.iter().map(|(key, value)| Term {
        key: key.clone(),
        operator: Operator::In,
        values: [value.clone()].into(),
    });
    let terms: Vec<Term> = terms.filter(is_telling).collect();

    let large_enough = offerings
        .iter()
        .filter(|other| used.iter().all(|(name, amount)| amount <= other.resources.get(name)));
    let shared = |other: &Offering| {
        Selector(terms.iter().filter(|term| term.matches(&other.labels)).cloned().collect())
    };
    let mut selectors = Vec::from_iter(large_enough.map(shared).collect::<BTreeSet<_>>());
    if selectors.len() < 2 {
        return Vec::new();
    }
    selectors.sort_by_key(|selector| Reverse(selector.0.len()));
    selectors
}
