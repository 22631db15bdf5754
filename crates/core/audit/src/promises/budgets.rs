//! `drain_budgets_kept`

use crate::world::World;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, State, StateName};
use ostler_model::kube::{DrainBudget, DrainReason, Share};
use ostler_model::{EndCause, Labels, NodeId};
use ostler_planner::Step;

/// Drains that Ostler begins by its own choice beyond what a budget allows.
pub(crate) fn judge(world: &World<'_>) -> Vec<String> {
    let Some((policy, cluster)) = world.snapshot.kubernetes() else { return Vec::new() };
    let begun: Vec<(&NodeId, DrainReason)> = world.moves().filter_map(by_choice).collect();
    if begun.is_empty() {
        return Vec::new();
    }
    let now = world.snapshot.now;
    let labels: BTreeMap<&NodeId, &Labels> =
        cluster.nodes.iter().map(|node| (&node.id, &node.labels)).collect();
    let exceeded = |budget: &DrainBudget| {
        let domain = |labels: &Labels| budget.per.as_ref().and_then(|key| labels.get(key)).cloned();
        // Nodes, drains that count already, and new drains.
        let mut counts: BTreeMap<Option<Arc<str>>, [u64; 3]> = BTreeMap::new();
        for record in world.after.values() {
            let labels = record.state().node().and_then(|node| labels.get(node));
            let Some(labels) = labels.filter(|labels| budget.selects(labels)) else { continue };
            let drains = |i: &Instance| i.state().name() == StateName::Draining;
            let goes_on =
                drains(record) && world.before.get(record.id()).is_some_and(|before| drains(before));
            let count = counts.entry(domain(labels)).or_default();
            count[0] += 1;
            count[1] += u64::from(goes_on && budget.within.is_none() && budget.covers(DrainReason::Empty));
        }
        for drain in world.snapshot.memory.kube.recent_drains.iter().filter(|drain| budget.counts(drain, now))
        {
            counts.entry(domain(&drain.labels)).or_default()[1] += 1;
        }
        let covered = begun.iter().filter(|(_, reason)| budget.covers(*reason));
        covered
            .filter_map(|(node, _)| labels.get(node))
            .filter(|labels| budget.selects(labels))
            .for_each(|one| counts.entry(domain(one)).or_default()[2] += 1);
        counts.into_values().find_map(|[nodes, earlier, new]| {
            let most = match budget.nodes {
                Share::Count(count) => count.into(),
                Share::Percent(percent) => (nodes * u64::from(percent)).div_ceil(100),
            };
            (new > 0 && earlier + new > most)
                .then(|| format!("{} drains, a budget allows {most}", earlier + new))
        })
    };
    let applies =
        |one: &&DrainBudget| one.windows.is_empty() || one.windows.iter().any(|when| when.contains(now));
    policy.budgets.iter().filter(applies).filter_map(exceeded).collect()
}

fn by_choice<'w>((_, event, from): (&Step, &Event, &'w State)) -> Option<(&'w NodeId, DrainReason)> {
    let Event::DrainRequested { cause, .. } = event else { return None };
    let is_ordered = matches!(cause, EndCause::Asked | EndCause::Reclaimed | EndCause::Shutdown);
    Some((from.node().filter(|_| !is_ordered)?, (*cause).into()))
}
