//! What came of the last consolidations. The scheduler may place evicted pods worse than predicted, so that one needs a new
//! node, which then looks just as unneeded as the old one. While the load stays the same, pods that have been moved are
//! therefore moved again only from a lower bill or with fewer pending followers, and so consolidation comes to an end.

use crate::draft::Draft;
use crate::memory::{Consolidation, KubeMemory};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::kube::PodSpec;
use ostler_model::{Millis, OfferingIx, PoolName, Price, Quantity, fingerprint};
use ostler_packing::fleet::{MachineIx, Stage};
use ostler_packing::pods::problem::{Decision, Machine, OfferingOption, Problem};

/// The load counts as the same until its CPU or its memory has changed by one part in so many.
const SAME_LOAD_DIVISOR: u64 = 50;

/// What has failed is tried again after this time, because its cause may be one that Ostler cannot see.
const RETRY_AFTER: Millis = Millis::secs(24 * 3600);

/// Tells the policy of the last consolidations, where the load and the offerings are the same as then.
pub(super) fn recall(draft: &Draft<'_>, problem: &mut Problem<'_>) {
    let mut bounced = BTreeSet::new();
    let mut steady_since = BTreeMap::new();
    for last in draft.memory.kube.consolidations.iter().rev() {
        let part = Part::of(problem, last);
        if !part.is_the_same() {
            continue;
        }

        if !part.has_improved() {
            let specs = (0..).zip(&problem.cluster.specs).zip(part.pods_by_spec());
            bounced.extend(
                specs
                    .filter(|((_, spec), pods)| *pods > 0 && last.moved.contains(&kind_of_pod(spec)))
                    .map(|((n, _), _)| n),
            );
        }
        if !part.is_moving() && part.load() == last.load {
            steady_since.extend(
                problem
                    .each_offering()
                    .filter(|&offering| part.has[offering])
                    .map(|offering| (offering, last.since)),
            );
        }
    }

    problem.bounced = bounced;
    problem.steady_since = steady_since;
}

/// A consolidation of these machines begins with this plan.
pub(super) fn begin(
    draft: &mut Draft<'_>,
    problem: &Problem<'_>,
    decision: &Decision,
    machines: &[MachineIx],
) {
    let mut by_part: BTreeMap<usize, (OfferingIx, BTreeSet<&str>)> = BTreeMap::new();
    for machine in machines.iter().map(|&machine| &problem.machines[machine]) {
        let Some(offering) = machine.offering else { continue };
        by_part
            .entry(decision.parts[offering])
            .or_insert((offering, BTreeSet::new()))
            .1
            .insert(&machine.name);
    }

    let kube = &mut draft.memory.kube;
    for (offering, nodes) in by_part.into_values() {
        let known = take(kube, |last| !last.unrelated.contains(&problem.offerings[offering].pool.name));
        let known = known.into_iter().rfind(|last| Part::of(problem, last).is_the_same());
        let mut last = known.unwrap_or_else(|| first_consolidation(problem, decision, offering));

        let part = Part::of(problem, &last);
        if part.has_improved() {
            (last.followers, last.bill) = (part.followers(), part.bill());
            last.moved.clear();
        }
        last.moved.extend(kinds_on(problem, &nodes));
        kube.consolidations.push(last);
        kube.has_only_earlier_consolidations = false;
    }
}

/// After a change, the same load may come back on a later day, and is worth another try. Evicted pods are missing for a
/// while, so the load does not count as changed while a machine leaves.
pub(super) fn forget(draft: &mut Draft<'_>, problem: &Problem<'_>) {
    take(&mut draft.memory.kube, |last| {
        let part = Part::of(problem, last);
        if part.is_moving() { last.offerings != part.offerings() } else { !part.is_the_same() }
    });
}

pub(super) fn forget_pool(kube: &mut KubeMemory, pool: &PoolName) {
    take(kube, |last| !last.unrelated.contains(pool));
}

fn take(kube: &mut KubeMemory, is_taken: impl Fn(&Consolidation) -> bool) -> Vec<Consolidation> {
    let takes_the_latest = kube.consolidations.last().is_some_and(&is_taken);
    let taken = kube.consolidations.extract_if(.., |last| is_taken(last)).collect();
    kube.has_only_earlier_consolidations =
        (kube.has_only_earlier_consolidations || takes_the_latest) && !kube.consolidations.is_empty();
    taken
}

fn first_consolidation(problem: &Problem<'_>, decision: &Decision, offering: OfferingIx) -> Consolidation {
    let mut unrelated: BTreeSet<PoolName> =
        problem.offerings.iter().map(|offering| offering.pool.name.clone()).collect();
    for (related, _) in
        problem.offerings.iter().zip(&decision.parts).filter(|(_, part)| **part == decision.parts[offering])
    {
        unrelated.remove(&related.pool.name);
    }

    let since = problem.now;
    let blank = Consolidation {
        unrelated,
        since,
        bill: Price::ZERO,
        followers: 0,
        offerings: 0,
        load: [0; 2],
        load_hash: 0,
        moved: BTreeSet::new(),
    };
    let part = Part::of(problem, &blank);
    let load = part.load();
    let (bill, followers) = (part.bill(), part.followers());
    Consolidation {
        bill,
        followers,
        offerings: part.offerings(),
        load,
        load_hash: fingerprint(&load),
        ..blank
    }
}

fn kinds_on(problem: &Problem<'_>, nodes: &BTreeSet<&str>) -> Vec<u64> {
    let movable = problem.cluster.pods.iter().filter(|pod| pod.is_movable());
    let pods = movable.filter(|pod| pod.node.as_ref().is_some_and(|node| nodes.contains(node.as_str())));
    let specs: BTreeSet<u32> = pods.map(|pod| pod.spec).collect();
    specs.into_iter().filter_map(|spec| problem.cluster.specs.get(spec as usize)).map(kind_of_pod).collect()
}

/// This stays the same when an app is rolled out.
fn kind_of_pod(spec: &PodSpec) -> u64 {
    fingerprint(&(&spec.namespace, &spec.requests))
}

/// The part of the cluster that some consolidations were about, as it is now.
struct Part<'p> {
    problem: &'p Problem<'p>,
    last: &'p Consolidation,
    /// By offering.
    has: Vec<bool>,
}

impl<'p> Part<'p> {
    fn of(problem: &'p Problem<'p>, last: &'p Consolidation) -> Self {
        let has =
            problem.offerings.iter().map(|offering| !last.unrelated.contains(&offering.pool.name)).collect();
        Self { problem, last, has }
    }

    fn options(&self) -> impl Iterator<Item = &OfferingOption> {
        self.problem.offerings.iter().zip(&self.has).filter(|(_, has)| **has).map(|(offering, _)| offering)
    }

    fn machines(&self) -> impl Iterator<Item = &Machine> {
        self.problem
            .machines
            .iter()
            .filter(|machine| machine.offering.is_none_or(|offering| self.has[offering]))
    }

    fn is_the_same(&self) -> bool {
        let is_close = |(before, now): (&u64, u64)| before.abs_diff(now) <= before / SAME_LOAD_DIVISOR;
        self.problem.now.since(self.last.since) < RETRY_AFTER
            && self.last.offerings == self.offerings()
            && self.last.load.iter().zip(self.load()).all(is_close)
    }

    fn is_moving(&self) -> bool {
        self.machines().any(|one| one.stage.is_leaving() || one.stage == Stage::Ending)
    }

    fn has_improved(&self) -> bool {
        (self.followers(), self.bill()) < (self.last.followers, self.last.bill)
    }

    /// How many pods wait that must run beside others.
    fn followers(&self) -> u64 {
        let cluster = self.problem.cluster;
        let waiting = cluster.pods.iter().filter(|pod| pod.waits());
        let specs = waiting.filter_map(|pod| cluster.specs.get(pod.spec as usize));
        let is_related = |spec: &&PodSpec| self.options().any(|offering| offering.suits(spec));
        specs.filter(|spec| !spec.affinity.is_empty()).filter(is_related).count() as u64
    }

    /// Of the machines that stay or come. One without a price counts too.
    fn bill(&self) -> Price {
        let stays = |one: &&Machine| {
            one.offering.is_some()
                && !one.is_being_replaced()
                && (one.stage == Stage::Up || one.stage.is_coming())
        };
        self.machines().filter(stays).map(|one| one.price.max(Price(1))).sum()
    }

    /// The pods that a consolidation could move, wherever they are. Those that only unrelated offerings suit are left out.
    fn pods_by_spec(&self) -> Vec<u64> {
        let cluster = self.problem.cluster;
        let mut counts = alloc::vec![0_u64; cluster.specs.len()];
        for pod in cluster.pods.iter().filter(|pod| pod.is_movable() && !self.problem.must_complete(pod)) {
            counts.get_mut(pod.spec as usize).into_iter().for_each(|count| *count += 1);
        }
        if self.last.unrelated.is_empty() {
            return counts;
        }

        for (count, spec) in counts.iter_mut().zip(&cluster.specs) {
            if !self.options().any(|offering| offering.suits(spec)) {
                *count = 0;
            }
        }
        counts
    }

    /// The CPU and the memory of those pods.
    fn load(&self) -> [u64; 2] {
        let counts = self.pods_by_spec();
        let thousandths =
            |amount: Quantity| u64::try_from(amount.as_ten_thousandths() / 10).unwrap_or(u64::MAX);
        ["cpu", "memory"].map(|name| {
            let each = self.problem.cluster.specs.iter().zip(&counts);
            each.map(|(spec, &count)| thousandths(spec.requests.get(name)).saturating_mul(count))
                .fold(0, u64::saturating_add)
        })
    }

    /// The offerings of a pool count as one, because their prices move, and other ones are of use from plan to plan. One that has
    /// failed counts by itself, since a replacement that it has refused has moved no pod.
    fn offerings(&self) -> u64 {
        let has_failed = |one: &OfferingOption| one.unavailable || one.recently_failed;
        let plain = self.options().filter(|one| one.pool.is_plain());
        let plain = plain.map(|one| (one.id.as_str(), one.price.0, one.min, one.max, has_failed(one)));
        let others = self.options().filter(|one| !one.pool.is_plain()).map(|one| {
            let name = if has_failed(one) { one.id.as_str() } else { one.pool.name.as_str() };
            (name, 0, one.min, one.max, has_failed(one))
        });
        fingerprint(&plain.chain(others.collect::<BTreeSet<_>>()).collect::<Vec<_>>())
    }
}
