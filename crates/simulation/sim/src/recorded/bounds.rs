//! The minimums and maximums of the offerings (the kinds of machine of each pool) while a recording of a real cluster
//! is replayed under Ostler. Without a configuration, they are inferred from the recorded nodes.
//!
//! The [`History`] is what the recording shows, and the [`Fleet`] has the offerings and the offering of each recorded
//! node.

use super::case::ReplayCase;
use super::history::History;
use super::nodes::{NodeHold, RecordedNode};
use super::outcome::BilledSpan;
use super::timing::{saturating_sub, time_between};
use ostler_model::{Millis, Offering, PoolRef};
use ostler_savings::{Fleet, SizeRange};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// While a node is replaced, its group has one more or one fewer for at most this long.
const REPLACEMENT_TIME: Millis = Millis::secs(900);

/// A period in which a node group kept its size.
struct SizePeriod {
    span: Range<Millis>,
    size: u32,
}

/// The smallest and the largest size that a node group or an offering had while it existed, without brief outliers.
pub(super) fn size_range(history: &History, fleet: &Fleet, name: &PoolRef) -> SizeRange {
    let Range { start, end } = lifetime(history, fleet, name);
    let end = end.min(history.length);
    let mut changes = BTreeMap::from([(start, 0), (end, 0)]);
    for node in selected_nodes(history, fleet, name) {
        *changes.entry(node.from).or_default() += 1;
        *changes.entry(node.to.unwrap_or(end)).or_default() -= 1;
    }

    let mut size: i32 = 0;
    let mut periods = Vec::new();
    for ((&from, change), &to) in changes.iter().zip(changes.keys().skip(1)) {
        size += change;
        periods.push(SizePeriod { span: from..to, size: size.max(0) as u32 });
    }

    // A size counts only if the group stayed at or beyond it for longer than a replacement takes, or than a tenth of a
    // short recording. So a group of 3 that has a fourth node for five minutes of a day has a largest size of 3.
    let brief = REPLACEMENT_TIME.min(Millis(history.length.0 / 10));
    let sizes = BTreeSet::from_iter(periods.iter().map(|period| period.size));
    let smallest = sizes.iter().find(|&&bound| longest_run(&periods, |size| size <= bound) > brief);
    let largest = sizes.iter().rfind(|&&bound| longest_run(&periods, |size| size >= bound) > brief);

    SizeRange { smallest: smallest.copied().unwrap_or(0), largest: largest.copied().unwrap_or(0) }
}

/// The longest uninterrupted time for which the size met the condition.
fn longest_run(periods: &[SizePeriod], condition: impl Fn(u32) -> bool) -> Millis {
    let runs = periods.split(|period| !condition(period.size));
    runs.filter_map(|run| Some(time_between(run.first()?.span.start, run.last()?.span.end)))
        .max()
        .unwrap_or_default()
}

/// The recorded nodes of the named pool or offering.
fn selected_nodes<'h>(
    history: &'h History,
    fleet: &Fleet,
    name: &PoolRef,
) -> impl Iterator<Item = &'h RecordedNode> {
    let is_selected = |&offering: &usize| name.selects(&fleet.offerings[offering]);
    history.nodes.iter().filter(move |node| fleet.members.get(&node.id).is_some_and(is_selected))
}

/// The period in which a node group or an offering existed. It begins at zero unless the group is new, and ends at
/// `Millis::NEVER` unless the group was deleted.
///
/// A group is taken to be deleted when its last node is removed after a cordon, and to be new if its first node appears
/// around the time of a cordon. Both happen in an upgrade. Otherwise a group without nodes was only scaled to zero.
fn lifetime(history: &History, fleet: &Fleet, name: &PoolRef) -> Range<Millis> {
    let is_cordoned = |node: &&RecordedNode| node.hold == Some(NodeHold::Cordoned);
    let end_of = |node: &RecordedNode| node.to.unwrap_or(Millis::NEVER);
    let is_near_a_cordon = |at: &Millis| {
        history.nodes.iter().filter(is_cordoned).any(|node| {
            // Both are zero if `at` lies within the cordon.
            let time_before_cordon = time_between(*at, node.from);
            let time_after_cordon = time_between(end_of(node), *at);
            time_before_cordon <= REPLACEMENT_TIME && time_after_cordon <= REPLACEMENT_TIME
        })
    };

    let first_appearance = selected_nodes(history, fleet, name).map(|node| node.from).min();
    let created_at = first_appearance.filter(is_near_a_cordon).unwrap_or_default();
    let last_node = selected_nodes(history, fleet, name).max_by_key(|node| end_of(node));
    let deleted_at = last_node.filter(is_cordoned).map_or(Millis::NEVER, end_of);
    created_at..deleted_at
}

/// Changes the minimums and maximums of the simulated offerings as the replay proceeds.
#[derive(Debug)]
pub(super) struct Bounds<'t> {
    /// The offerings with their original bounds.
    offerings: &'t [Offering],
    /// The *held* nodes, which no autoscaler could remove because they were cordoned, not ready or protected. They
    /// count toward the minimums, but are not in the simulation.
    held: Vec<BilledSpan>,
    /// When each inferred pool and offering existed. Empty if there is a configuration.
    lifetimes: BTreeMap<PoolRef, Range<Millis>>,
    /// When the first node of each inferred offering was needed. Its instance type may not have been allowed before.
    first_needed: BTreeMap<usize, Millis>,
    /// The future times at which bounds will change.
    changes: BTreeSet<Millis>,
}

impl<'t> Bounds<'t> {
    pub(super) fn new(case: &'t ReplayCase<'t>) -> Self {
        let history = case.history;
        let fleet = &case.fleet;
        let held = case.held_spans();
        let first_needed = if fleet.is_configured { BTreeMap::new() } else { first_needed_by_offering(case) };

        let inferred = first_needed.keys().map(|&index| &fleet.offerings[index]);
        let names = BTreeSet::from_iter(
            inferred.flat_map(|offering| [offering.id.as_str(), offering.pool.name.as_str()]),
        );
        let lifetimes = BTreeMap::from_iter(
            names.into_iter().map(|name| (name.into(), lifetime(history, fleet, &name.into()))),
        );

        let spans = held.iter().map(|billed| billed.from..billed.to).chain(lifetimes.values().cloned());
        let times = spans.flat_map(|span| [span.start, span.end]).chain(first_needed.values().copied());
        let changes = times.chain([Millis(0)]).filter(|&at| at < history.length).collect();
        Self { offerings: &fleet.offerings, held, lifetimes, first_needed, changes }
    }

    /// Gives `offerings` the bounds that apply at this time. Returns whether they may have changed.
    ///
    /// An inferred offering has a maximum of zero before it was first needed and after its deletion. Each minimum is
    /// lowered by the held nodes: a minimum of 3 with one cordoned node becomes 2.
    pub(super) fn apply(&mut self, at: Millis, offerings: &mut [Offering]) -> bool {
        let due_changes = self.changes.extract_if(..=at, |_| true).count();
        if due_changes == 0 {
            return false;
        }

        for (index, (offering, original)) in offerings.iter_mut().zip(self.offerings).enumerate() {
            if let Some(&first_needed) = self.first_needed.get(&index) {
                offering.max = if at < first_needed || self.is_deleted(index, at) { 0 } else { original.max };
            }

            offering.min = self.remaining_minimum(original.id.as_str(), original.min, at).min(offering.max);
            if original.pool.min > 0 {
                let pool_min = self.remaining_minimum(original.pool.name.as_str(), original.pool.min, at);
                offering.pool_mut().min = pool_min;
                offering.min = offering.min.min(pool_min);
            }
        }
        true
    }

    /// Whether somebody had deleted the offering by this time, as in a move to another instance type.
    pub(super) fn is_deleted(&self, offering: usize, at: Millis) -> bool {
        self.lifetimes.get(self.offerings[offering].id.as_str()).is_some_and(|span| span.end <= at)
    }

    /// The part of a pool's or an offering's minimum that the held nodes do not cover. Zero while it does not exist.
    fn remaining_minimum(&self, name: &str, minimum: u32, at: Millis) -> u32 {
        if minimum == 0 || self.lifetimes.get(name).is_some_and(|span| !span.contains(&at)) {
            return 0;
        }

        let name = PoolRef::from(name);
        let held_now = self.held.iter().filter(|billed| (billed.from..billed.to).contains(&at));
        let held = held_now.filter(|billed| name.selects(&self.offerings[billed.offering])).count();
        minimum.saturating_sub(held as u32)
    }
}

/// For each offering, the earliest time at which one of its nodes was launched, or a pod was created that ran on one.
fn first_needed_by_offering(case: &ReplayCase<'_>) -> BTreeMap<usize, Millis> {
    let history = case.history;
    let nodes = case.compared_nodes().filter(|member| member.node.kube().is_some());
    let launches = nodes
        .map(|member| (member.offering, saturating_sub(member.node.from, history.timing.startup_time())));
    let pods = history
        .pods
        .entries
        .iter()
        .filter_map(|pod| Some((case.offering_of(pod.first_node()?)?, pod.created_at)));

    let mut first = BTreeMap::new();
    for (offering, at) in launches.chain(pods) {
        let known = first.entry(offering).or_insert(at);
        *known = at.min(*known);
    }
    first
}
