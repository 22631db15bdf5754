//! How Ray chooses the nodes for the bundles of a placement group. Unlike a task, a bundle goes to the emptiest node.
//! A [`Shape`] is the resources and label selectors of one bundle.

use super::node::SimRayNode;
use super::scheduler::Nodes;
use ostler_model::{NodeId, Shape, Strategy, Timestamp};
use std::cmp::Reverse;

/// A node that has room for at least one bundle of the group that is being placed.
struct Host<'a> {
    node: &'a SimRayNode,
    /// How many bundles fit on the node.
    capacity: u64,
    /// How many bundles the node has been given so far.
    assigned: u64,
}

impl Host<'_> {
    /// Ray's score for giving the node `count` more bundles: the share of each free resource that would stay free,
    /// summed over the requested resources, in millionths. With 16 free CPUs, a bundle of 4 scores 750,000.
    fn score(&self, shape: &Shape, count: u64) -> i128 {
        let mut score = 0;
        for (name, amount) in shape.resources.iter() {
            let free = self.node.free.get(name).saturating_sub(amount.times(self.assigned));
            let left = free.saturating_sub(amount.times(count));
            score += left.as_ten_thousandths() * 1_000_000 / free.as_ten_thousandths().max(1);
        }
        score
    }
}

/// Chooses a node for each of the `count` bundles of a placement group, or returns `None` if they do not all fit.
pub(super) fn place(
    nodes: &Nodes,
    strategy: Strategy,
    shape: &Shape,
    count: u64,
    now: Timestamp,
) -> Option<Vec<NodeId>> {
    let mut hosts = Vec::new();
    for node in nodes.values().filter(|node| node.is_up(now) && node.fits(shape)) {
        hosts.push(Host { node, capacity: bundles_that_fit(node, shape, count), assigned: 0 });
    }

    let mut placed = Vec::new();
    while (placed.len() as u64) < count {
        let remaining = count - placed.len() as u64;
        // `STRICT_PACK` places all bundles as one request.
        let together = if strategy == Strategy::StrictPack { remaining } else { 1 };
        let with_room = hosts.iter_mut().filter(|host| host.assigned + together <= host.capacity);
        // A node that the group does not use yet comes first.
        let host = with_room.min_by_key(|host| (host.assigned > 0, Reverse(host.score(shape, together))))?;

        let bundles = match strategy {
            // `PACK` fills the emptiest node, and does not look for one that could hold all bundles.
            Strategy::Pack | Strategy::StrictPack => host.capacity.min(remaining),
            Strategy::StrictSpread if host.assigned > 0 => return None,
            Strategy::Spread | Strategy::StrictSpread => 1,
        };
        host.assigned += bundles;
        placed.extend(std::iter::repeat_n(host.node.id.clone(), bundles as usize));
    }
    Some(placed)
}

/// How many bundles of `shape` still fit on the node, up to `limit`.
fn bundles_that_fit(node: &SimRayNode, shape: &Shape, limit: u64) -> u64 {
    let mut node = node.clone();
    let mut count = 0;
    while count < limit && node.fits(shape) {
        node.allocate(shape);
        count += 1;
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ray::SimRay;
    use ostler_config::scenario::Speed;
    use ostler_model::{CloudId, Millis, Quantity, Resources};

    fn cpus(count: i64) -> Resources {
        [("CPU", Quantity::units(count))].into_iter().collect()
    }

    /// Places groups, each a strategy with the number and the CPUs of its bundles, on nodes of 4, 4 and 8 CPUs. Returns
    /// the nodes of their bundles, as `a`, `b` and `L`.
    fn placements(groups: &[(Strategy, u64, i64)]) -> String {
        let now = Timestamp(0);
        let zero = Millis(0);
        let speed = Speed {
            poll: zero,
            call: zero,
            call_max: None,
            restart: zero,
            reports: zero,
            drains: zero,
            notices: zero,
        };
        let mut ray = SimRay::new(&speed);
        for (name, size) in [("a", 4), ("b", 4), ("L", 8)] {
            ray.add_node(Some(CloudId::from(name)), None, now);
            let node = ray.nodes.values_mut().next_back().expect("the new node");
            node.total = cpus(size);
            node.free = cpus(size);
        }

        let mut placements = Vec::new();
        for &(strategy, count, size) in groups {
            let shape = Shape { resources: cpus(size), selectors: Vec::new() };
            let mut names = String::new();
            for id in place(&ray.nodes, strategy, &shape, count, now).expect("the group fits") {
                let node = ray.nodes.get_mut(&id).expect("a node");
                node.allocate(&shape);
                names += node.machine.as_ref().expect("a worker").as_str();
            }
            placements.push(names);
        }
        placements.join(" ")
    }

    /// The expectations are what Ray 2.61 did, apart from its choice among equally empty nodes.
    #[test]
    fn bundles_go_where_ray_puts_them() {
        use Strategy::{Pack, Spread, StrictPack, StrictSpread};
        assert_eq!(placements(&[(Pack, 1, 2); 5]), "L L a b L");
        assert_eq!(placements(&[(Pack, 3, 3)]), "LLa");
        assert_eq!(placements(&[(Pack, 1, 5), (Pack, 6, 1)]), "L aaaabb");
        assert_eq!(placements(&[(Spread, 5, 1)]), "LabLL");
        assert_eq!(placements(&[(StrictPack, 2, 1), (StrictSpread, 2, 1)]), "LL La");
    }
}
