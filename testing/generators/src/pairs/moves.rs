//! Whether the moves of a day's steady pod have paid.

use ostler_model::{NodeId, Price};
use ostler_sim::{Environment, WorkloadEnv};
use std::collections::BTreeMap;

/// A replacement is launched up to so many minutes before the move.
const BEFORE: usize = 5;
/// Further drains of the same change, and the ends of its machines, follow within so many minutes.
const AFTER: usize = 10;

pub(super) struct Minute {
    /// Where the steady pod runs.
    node: Option<NodeId>,
    pub(super) bill: Price,
    /// The replicas that all apps ask for. The CronJob is left out, because a move must leave room for it.
    load: usize,
    is_draining: bool,
    /// The price of each node that is up, and whether it is being drained or replaced.
    nodes: BTreeMap<NodeId, (Price, bool)>,
}

impl Minute {
    pub(super) fn of(world: &Environment) -> Self {
        let clusters = || world.workloads.values().filter_map(|site| site.cluster.kube());
        let steady =
            clusters().flat_map(|cluster| &cluster.pods).find(|(name, _)| name.starts_with("steady-"));
        let apps = clusters().flat_map(|cluster| &cluster.apps).filter(|(name, _)| ***name != *"tick");
        Self {
            load: apps.map(|(_, app)| app.replicas).sum(),
            node: steady.and_then(|(_, pod)| pod.node.clone()),
            bill: world.workloads.values().map(|site| site.price).sum(),
            is_draining: clusters().any(|cluster| cluster.is_draining()),
            nodes: world.workloads.values().flat_map(nodes).collect(),
        }
    }

    /// The price of the nodes whose removal has been cancelled since the earlier minute.
    fn cancelled_since(&self, earlier: &Self) -> Price {
        let was_leaving = |node: &NodeId| matches!(earlier.nodes.get(node), Some((_, true)));
        let kept = self.nodes.iter().filter(|(node, (_, is_leaving))| !is_leaving && was_leaving(node));
        kept.map(|(_, &(price, _))| price).sum()
    }
}

fn nodes(site: &WorkloadEnv) -> impl Iterator<Item = (NodeId, (Price, bool))> {
    site.records.values().filter(|record| !record.state().name().is_final()).filter_map(|record| {
        let price = site.offering(record.offering())?.price;
        let node = record.state().node()?;
        let is_replaced = site.memory.kube.changes.iter().any(|change| change.old.contains(node));
        Some((node.clone(), (price, is_replaced || record.state().removal_cause().is_some())))
    })
}

/// For each move, whether the bill fell. A PodDisruptionBudget can make a drain last for as long as its pods take to start.
pub(super) fn of(minutes: &[Minute]) -> Vec<bool> {
    let has_moved = |&at: &usize| minutes[at - 1].node.is_some() && minutes[at - 1].node != minutes[at].node;
    let fell = |at: usize| {
        let start = at.saturating_sub(BEFORE);
        let draining = minutes[at..].iter().take_while(|minute| minute.is_draining).count();
        let is_cheaper = |end: usize| minutes[end].bill < minutes[start].bill + growth(minutes, start, end);
        (at..minutes.len()).take(draining + AFTER).any(is_cheaper)
    };
    (1..minutes.len()).filter(has_moved).map(fell).collect()
}

/// What was launched or kept for new replicas between these minutes. That shows in the minute after its pods.
fn growth(minutes: &[Minute], start: usize, end: usize) -> Price {
    let follows_new_load = |&at: &usize| at >= 2 && minutes[at - 1].load > minutes[at - 2].load;
    let added = |at: usize| {
        Price(minutes[at].bill.0.saturating_sub(minutes[at - 1].bill.0))
            + minutes[at].cancelled_since(&minutes[at - 1])
    };
    (start + 1..=end).filter(follows_new_load).map(added).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The pod moves from a bill of 100, and both nodes cost 180 during a drain of 20 minutes.
    fn day(bill_after: u64, waits: usize) -> Vec<Minute> {
        let stretches = [
            (10, "old", 100, false),
            (20, "new", 180, true),
            (waits, "new", 100, false),
            (1, "new", bill_after, false),
        ];
        let stretch = |(length, node, bill, is_draining)| {
            (0..length).map(move |_| Minute {
                node: Some(NodeId::new(node)),
                bill: Price(bill),
                load: 1,
                is_draining,
                nodes: BTreeMap::new(),
            })
        };
        stretches.into_iter().flat_map(stretch).collect()
    }

    #[test]
    fn only_a_launch_for_new_replicas_is_excused() {
        let with_launch = |bill_after, load| {
            let mut minutes = day(bill_after, 0);
            minutes[15..].iter_mut().for_each(|minute| minute.load = load);
            minutes[16..].iter_mut().for_each(|minute| minute.bill.0 += 50);
            of(&minutes)
        };
        assert_eq!(with_launch(80, 2), [true]);
        assert_eq!(with_launch(80, 1), [false]);
        assert_eq!(with_launch(100, 2), [false]);
    }

    #[test]
    fn only_a_drain_that_new_replicas_cancel_is_excused() {
        let with_cancelled_drain = |load| {
            let mut minutes = day(120, 0);
            minutes[15..].iter_mut().for_each(|minute| minute.load = load);
            minutes[15].nodes.insert(NodeId::new("second"), (Price(50), true));
            minutes[16].nodes.insert(NodeId::new("second"), (Price(50), false));
            of(&minutes)
        };
        assert_eq!([2, 1].map(with_cancelled_drain), [[true], [false]]);
    }

    #[test]
    fn a_move_is_judged_when_its_drain_has_ended() {
        assert_eq!(of(&day(80, 0)), [true]);
        assert_eq!(of(&day(100, 0)), [false]);
        assert_eq!(of(&day(80, AFTER)), [false], "a later saving is another change's");
    }
}
