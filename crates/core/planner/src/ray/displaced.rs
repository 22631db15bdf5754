//! Estimates the tasks on machines that their provider is about to terminate, such as spot instances with an
//! interruption notice. Ray reports those tasks as demand only once the machine is gone, which is too late to launch a
//! replacement. An offering is one node type or other kind of machine.

use crate::draft::Draft;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::{NodeStatus, Offering, Operator, Quantity, Resources, Selector, Shape, Task, Term};

/// Synthetic tasks that request the resources in use on each machine with a notice.
pub(super) fn estimate_displaced_tasks(draft: &Draft<'_>) -> Vec<Task> {
    let mut tasks = Vec::new();
    for instance in
        draft.instances.values().filter(|instance| draft.notices.termination_notice(instance).is_some())
    {
        let Some(node) = draft.node_of(instance).filter(|node| node.status != NodeStatus::Dead) else {
            continue;
        };
        let Some(offering) = draft.offering(instance.offering()) else { continue };

        // Count only declared resources. Ray and placement groups add others, which no new node has.
        let mut used = Resources::default();
        for (name, declared) in offering.resources.iter() {
            let amount = node.total.get(name).saturating_sub(node.available.get(name)).min(declared);
            if !amount.is_zero() {
                used.0.insert(name.clone(), amount);
            }
        }
        tasks.extend(split_into_tasks(&draft.snapshot.offerings, offering, &used));
    }

    tasks.retain(|task| task.count > 0 && !task.shape.resources.0.is_empty());
    tasks
}

/// Splits the resources `used` on a node of the `interrupted` offering into tasks: one for each busy accelerator, and
/// one for each further busy CPU. For example, 8 CPUs and 2 GPUs become two tasks of 1 CPU and 1 GPU, and six of 1 CPU.
///
/// Ray does not report which tasks run on a node. Small tasks are the safer guess: a node that is too small costs a
/// boot and an idle timeout, but one that is too large is paid for until the work ends.
fn split_into_tasks(offerings: &[Offering], interrupted: &Offering, used: &Resources) -> Vec<Task> {
    let accelerator_tasks = round_up(used.accelerators());
    let all_tasks = round_up(used.get("CPU")).max(accelerator_tasks).max(1);
    if accelerator_tasks == 0 {
        return alloc::vec![synthetic_task(
            offerings,
            interrupted,
            divide_resources(used, all_tasks),
            all_tasks
        )];
    }

    // All tasks share the CPUs and the memory. The tasks with accelerators also share every other resource.
    let mut cpu_shape = divide_resources(used, all_tasks);
    cpu_shape.0.retain(|name, _| ["CPU", "memory"].contains(&&**name));
    let mut accelerator_shape = divide_resources(used, accelerator_tasks);
    accelerator_shape.overwrite(&cpu_shape);
    alloc::vec![
        synthetic_task(offerings, interrupted, accelerator_shape, accelerator_tasks),
        synthetic_task(offerings, interrupted, cpu_shape, all_tasks - accelerator_tasks),
    ]
}

/// The amount in whole units, rounded up.
fn round_up(amount: Quantity) -> i128 {
    (amount.as_ten_thousandths() + 9_999) / 10_000
}

fn synthetic_task(offerings: &[Offering], interrupted: &Offering, resources: Resources, count: i128) -> Task {
    // A CPU task on a GPU node probably did not select that node, so it gets no selectors.
    let matches_node_type =
        resources.accelerators().is_zero() == interrupted.resources.accelerators().is_zero();
    let selectors =
        if matches_node_type { preferred_selectors(offerings, interrupted, &resources) } else { Vec::new() };
    Task { shape: Shape { resources, selectors }, count: count.try_into().unwrap_or(u64::MAX) }
}

/// One of `parts` equal parts of the amounts, rounded down. Resources that become zero are left out.
pub(super) fn divide_resources(amounts: &Resources, parts: i128) -> Resources {
    amounts
        .iter()
        .map(|(name, amount)| (name.clone(), Quantity::ten_thousandths(amount.as_ten_thousandths() / parts)))
        .filter(|(_, amount)| !amount.is_zero())
        .collect()
}

/// The labels of `offering` that tasks on its nodes may have selected, as selector terms. Ray does not report the
/// selectors of running tasks.
pub(super) fn selectable_labels(offerings: &[Offering], offering: &Offering) -> Vec<Term> {
    let mut terms = Vec::new();
    for (key, value) in &offering.labels {
        let term = Term { key: key.clone(), operator: Operator::In, values: [value.clone()].into() };
        let is_selectable = match &**key {
            "ray.io/node-group" => false,
            "ray.io/accelerator-type" => true,
            // Tasks did not select the labels that vary within the pool, such as the instance type or the zone.
            _ => offerings
                .iter()
                .filter(|other| other.pool.name == offering.pool.name)
                .all(|other| term.matches(&other.labels)),
        };
        if is_selectable {
            terms.push(term);
        }
    }
    terms
}

/// Alternative selectors that prefer the offerings which share the most labels with the `interrupted` one. A task uses
/// the first selector that it can, so they are sorted from the most terms to the fewest. Empty if all offerings that
/// are large enough for the task share the same labels with the interrupted one.
fn preferred_selectors(
    offerings: &[Offering],
    interrupted: &Offering,
    requested: &Resources,
) -> Vec<Selector> {
    let terms = selectable_labels(offerings, interrupted);
    let distinct: BTreeSet<Selector> = offerings
        .iter()
        .filter(|offering| requested.iter().all(|(name, amount)| amount <= offering.resources.get(name)))
        .map(|offering| {
            Selector(terms.iter().filter(|term| term.matches(&offering.labels)).cloned().collect())
        })
        .collect();
    if distinct.len() < 2 {
        return Vec::new();
    }

    let mut selectors = Vec::from_iter(distinct);
    selectors.sort_by_key(|selector| Reverse(selector.0.len()));
    selectors
}
