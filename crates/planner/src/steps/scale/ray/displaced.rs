//! Work on machines that will be taken away. Ray asks for room for it only once the machine is gone, which is too late.

use super::fallback::accelerators;
use crate::draft::Draft;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_lifecycle::Instance;
use ostler_model::{NodeStatus, Offering, Operator, Quantity, Resources, Selector, Shape, Task, Term};

/// The work beside accelerators is divided into at most so many requests.
const PIECES_MAX: u64 = 64;

/// Requests for as much as is in use on each machine.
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
        Some(likely_tasks(&draft.snapshot.offerings, offering, resources))
    };
    draft
        .instances
        .values()
        .filter_map(request)
        .flatten()
        .filter(|task| !task.shape.resources.0.is_empty())
        .collect()
}

/// Ray does not say which tasks run on a node, so they count as one. But tasks without accelerators also run on nodes that
/// have some. What exceeds the share of the busy accelerators therefore goes to a cheaper type, if there is one.
fn likely_tasks(offerings: &[Offering], old: &Offering, used: Resources) -> Vec<Task> {
    let like_the_old = |resources: Resources| Task {
        shape: Shape { selectors: likely_selectors(offerings, old, &resources), resources },
        count: 1,
    };
    let [busy, all] = [&used, &old.resources].map(|resources| accelerators(resources).as_ten_thousandths());
    if busy == all {
        return alloc::vec![like_the_old(used)];
    }

    let share = scaled(&old.resources, busy, all);
    let beyond = ["CPU", "memory"].map(|name| (name, used.get(name).saturating_sub(share.get(name))));
    let beyond: Resources = beyond.into_iter().collect();
    let Some(pieces) = without_accelerators(offerings, &beyond) else {
        return alloc::vec![like_the_old(used)];
    };

    let rest = used.iter().map(|(name, amount)| (name.clone(), amount - beyond.get(name)));
    alloc::vec![like_the_old(rest.filter(|(_, amount)| !amount.is_zero()).collect()), pieces]
}

/// The fewest equal requests for these amounts that fit on a type without accelerators.
fn without_accelerators(offerings: &[Offering], amounts: &Resources) -> Option<Task> {
    let plain = || offerings.iter().filter(|one| one.max > 0 && accelerators(&one.resources).is_zero());

    (1..=PIECES_MAX).find_map(|count| {
        let resources = scaled(amounts, 1, count.into());
        plain()
            .any(|one| holds(one, &resources))
            .then_some(Task { shape: Shape { resources, selectors: Vec::new() }, count })
    })
}

fn scaled(amounts: &Resources, part: i128, whole: i128) -> Resources {
    let scale = |amount: Quantity| {
        Quantity::ten_thousandths(amount.as_ten_thousandths().saturating_mul(part) / whole)
    };
    amounts
        .iter()
        .map(|(name, amount)| (name.clone(), scale(amount)))
        .filter(|(_, amount)| !amount.is_zero())
        .collect()
}

fn holds(offering: &Offering, amounts: &Resources) -> bool {
    amounts.iter().all(|(name, amount)| amount <= offering.resources.get(name))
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

    let large_enough = offerings.iter().filter(|other| holds(other, used));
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
