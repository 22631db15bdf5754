//! The minimums and maximums of a trial over time. Without a configuration, the recorded nodes are all that shows them.

use super::boots::between;
use super::history::History;
use super::nodes::{Hold, NodeLife};
use super::outcome::Lease;
use super::trial::Trial;
use ostler_model::{Millis, Offering, PoolRef};
use ostler_savings::Fleet;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// While a node is replaced, its group has one more or one fewer for at most this long.
const REPLACEMENT: Millis = Millis::secs(900);

/// The smallest and the largest size that a node group or an offering had while it existed.
pub(super) fn sizes(history: &History, fleet: &Fleet, name: &PoolRef) -> [u32; 2] {
    let Range { start, end } = existence(history, fleet, name);
    let end = end.min(history.length);
    let mut changes = BTreeMap::from([(start, 0), (end, 0)]);
    for node in nodes_of(history, fleet, name) {
        *changes.entry(node.from).or_default() += 1;
        *changes.entry(node.to.unwrap_or(end)).or_default() -= 1;
    }

    let mut size: i32 = 0;
    let mut spans = Vec::new();
    for ((&from, change), &to) in changes.iter().zip(changes.keys().skip(1)) {
        size += change;
        spans.push((from..to, size.max(0) as u32));
    }

    // A size counts if the group stayed at it or beyond it for longer than a replacement takes.
    let brief = REPLACEMENT.min(Millis(history.length.0 / 10));
    let lasts = |is_beyond: &dyn Fn(u32) -> bool| {
        let periods = spans.split(|&(_, size)| !is_beyond(size));
        let mut periods = periods.filter_map(|period| Some((period.first()?.0.start, period.last()?.0.end)));
        periods.any(|(from, to)| between(from, to) > brief)
    };
    let seen = BTreeSet::from_iter(spans.iter().map(|&(_, size)| size));
    let smallest = seen.iter().find(|&&bound| lasts(&|size| size <= bound));
    let largest = seen.iter().rfind(|&&bound| lasts(&|size| size >= bound));

    [smallest, largest].map(|size| size.copied().unwrap_or(0))
}

fn nodes_of<'h>(history: &'h History, fleet: &Fleet, name: &PoolRef) -> impl Iterator<Item = &'h NodeLife> {
    let is_its = |&offering: &usize| name.selects(&fleet.offerings[offering]);
    history.nodes.iter().filter(move |node| fleet.members.get(&node.id).is_some_and(is_its))
}

/// A node group is taken to be deleted when its last node is removed after a cordon, and to be new if its first node
/// comes around the time of a cordon. Otherwise it was only scaled to zero.
fn existence(history: &History, fleet: &Fleet, name: &PoolRef) -> Range<Millis> {
    let is_cordoned = |node: &&NodeLife| node.hold == Some(Hold::Cordoned);
    let end_of = |node: &NodeLife| node.to.unwrap_or(Millis::NEVER);
    let is_in_upgrade = |at: &Millis| {
        let mut cordoned = history.nodes.iter().filter(is_cordoned);
        cordoned.any(|node| between(*at, node.from).max(between(end_of(node), *at)) <= REPLACEMENT)
    };

    let first = nodes_of(history, fleet, name).map(|node| node.from).min();
    let last = nodes_of(history, fleet, name).max_by_key(|node| end_of(node));
    first.filter(is_in_upgrade).unwrap_or_default()..last.filter(is_cordoned).map_or(Millis::NEVER, end_of)
}

#[derive(Debug)]
pub(super) struct Bounds<'t> {
    offerings: &'t [Offering],
    /// These nodes count toward the minimums, but are not in the simulation.
    held: Vec<Lease>,
    /// When each pool and each offering existed, if they were found from the nodes.
    existence: BTreeMap<PoolRef, Range<Millis>>,
    /// When the first node of each such offering was asked for. Its type may not have been allowed before.
    first_needed: BTreeMap<usize, Millis>,
    /// The times at which bounds will change.
    changes: BTreeSet<Millis>,
}

impl<'t> Bounds<'t> {
    pub(super) fn of(trial: &'t Trial<'t>) -> Self {
        let (history, fleet) = (trial.history, &trial.fleet);
        let held = trial.held_leases();
        let first_needed = if fleet.is_configured { BTreeMap::new() } else { first_needed(trial) };

        let found = first_needed.keys().map(|&place| &fleet.offerings[place]);
        let names = BTreeSet::from_iter(found.flat_map(|one| [one.id.as_str(), one.pool.name.as_str()]));
        let existence = BTreeMap::from_iter(
            names.into_iter().map(|name| (name.into(), existence(history, fleet, &name.into()))),
        );

        let spans = held.iter().map(|lease| lease.from..lease.to).chain(existence.values().cloned());
        let times = spans.flat_map(|span| [span.start, span.end]).chain(first_needed.values().copied());
        let changes = times.chain([Millis(0)]).filter(|&at| at < history.length).collect();
        Self { offerings: &fleet.offerings, held, existence, first_needed, changes }
    }

    /// Sets the bounds of this time. Returns whether they may have changed.
    pub(super) fn apply(&mut self, at: Millis, offerings: &mut [Offering]) -> bool {
        if self.changes.extract_if(..=at, |_| true).count() == 0 {
            return false;
        }

        for (place, (offering, original)) in offerings.iter_mut().zip(self.offerings).enumerate() {
            if let Some(&first_needed) = self.first_needed.get(&place) {
                offering.max = if at < first_needed || self.is_deleted(place, at) { 0 } else { original.max };
            }

            offering.min = self.minimum(original.id.as_str(), original.min, at).min(offering.max);
            if original.pool.min > 0 {
                let shared = self.minimum(original.pool.name.as_str(), original.pool.min, at);
                offering.pool_mut().min = shared;
                offering.min = offering.min.min(shared);
            }
        }
        true
    }

    /// Whether somebody has deleted the offering, as in a move to another instance type.
    pub(super) fn is_deleted(&self, offering: usize, at: Millis) -> bool {
        self.existence.get(self.offerings[offering].id.as_str()).is_some_and(|span| span.end <= at)
    }

    fn minimum(&self, name: &str, usual: u32, at: Millis) -> u32 {
        if usual == 0 || self.existence.get(name).is_some_and(|span| !span.contains(&at)) {
            return 0;
        }

        let name = PoolRef::from(name);
        let held = self.held.iter().filter(|lease| (lease.from..lease.to).contains(&at));
        usual
            .saturating_sub(held.filter(|lease| name.selects(&self.offerings[lease.offering])).count() as u32)
    }
}

fn first_needed(trial: &Trial<'_>) -> BTreeMap<usize, Millis> {
    let history = trial.history;
    let nodes = trial.members().filter(|(_, node, _)| node.kube().is_some());
    let launches = nodes.map(|(_, node, offering)| (offering, between(history.timing.start(), node.from)));
    let pods = history
        .pods
        .lives
        .iter()
        .filter_map(|pod| Some((trial.offering_of(pod.first_node()?)?, pod.created_at)));

    let mut first = BTreeMap::new();
    for (offering, at) in launches.chain(pods) {
        let known = first.entry(offering).or_insert(at);
        *known = at.min(*known);
    }
    first
}
