//! Work on machines that will be taken away. Ray asks for room for it only once the machine is gone, which is too late.

use crate::draft::Draft;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_lifecycle::Instance;
use ostler_model::{NodeStatus, Offering, Operator, Quantity, Resources, Selector, Shape, Task, Term};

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
        Some(likely_tasks(&draft.snapshot.offerings, offering, &resources))
    };
    draft
        .instances
        .values()
        .filter_map(request)
        .flatten()
        .filter(|task| task.count > 0 && !task.shape.resources.0.is_empty())
        .collect()
}

/// Ray does not say which tasks run on a node. A guess that is too small costs a boot and an idle timeout, but one that is too
/// large is paid for until the work ends. So each busy accelerator counts as a task, and so does each other busy CPU.
fn likely_tasks(offerings: &[Offering], old: &Offering, used: &Resources) -> Vec<Task> {
    let whole = |amount: Quantity| (amount.as_ten_thousandths() + 9_999) / 10_000;
    let on_accelerators = whole(used.accelerators());
    let all = whole(used.get("CPU")).max(on_accelerators).max(1);
    let task = |resources: Resources, count: i128| {
        let uses_the_type = resources.accelerators().is_zero() == old.resources.accelerators().is_zero();
        let selectors = if uses_the_type { likely_selectors(offerings, old, &resources) } else { Vec::new() };
        Task { shape: Shape { resources, selectors }, count: count.try_into().unwrap_or(u64::MAX) }
    };
    if on_accelerators == 0 {
        return alloc::vec![task(divided(used, all), all)];
    }

    let mut plain = divided(used, all);
    plain.0.retain(|name, _| ["CPU", "memory"].contains(&&**name));
    let mut special = divided(used, on_accelerators);
    special.overwrite(&plain);
    alloc::vec![task(special, on_accelerators), task(plain, all - on_accelerators)]
}

pub(super) fn divided(amounts: &Resources, parts: i128) -> Resources {
    let scale = |amount: Quantity| Quantity::ten_thousandths(amount.as_ten_thousandths() / parts);
    amounts
        .iter()
        .map(|(name, amount)| (name.clone(), scale(amount)))
        .filter(|(_, amount)| !amount.is_zero())
        .collect()
}

fn holds(offering: &Offering, amounts: &Resources) -> bool {
    amounts.iter().all(|(name, amount)| amount <= offering.resources.get(name))
}

/// The labels of an offering that the work on its nodes may have selected. Ray does not say which it has.
pub(super) fn selectable_labels(offerings: &[Offering], old: &Offering) -> Vec<Term> {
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
    terms.filter(is_telling).collect()
}

/// The more labels a type shares with the old one, the better.
fn likely_selectors(offerings: &[Offering], old: &Offering, used: &Resources) -> Vec<Selector> {
    let terms = selectable_labels(offerings, old);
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
