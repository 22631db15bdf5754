//! Chooses the new machines for all pending pods. The first attempt packs them all at once. Further attempts begin at
//! the same checkpoint, and the one with the best [`Score`] is kept.
//!
//! For example, eight pods of 2 CPUs wait, and their pool has `max: 2`. The first attempt opens two nodes of 4 CPUs,
//! which are the cheapest per CPU, and leaves four pods over. `try_larger_machines` then rules out that size, and the
//! next attempt places all eight pods on two nodes of 8 CPUs.

use super::pending::PendingGroup;
use super::probe::Probes;
use super::{constrained, maximums, new_nodes};
use crate::binpack;
use crate::binpack::Bits;
use crate::kubernetes::problem::Place;
use crate::kubernetes::scheduler::ledger::NodeIx;
use crate::kubernetes::simulation::{Checkpoint, Opened, Simulation};
use crate::kubernetes::{max_share, purchase};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::{LaunchCause, Millis, OfferingIx, Price, SpecIx};

/// Times that pods are placed anew so that all of them lie evenly over the machines that are there in the end. Once is
/// nearly always enough.
const SPREAD_ROUNDS: usize = 4;
/// Times that offerings are capped for `max_share`. Each time, the demand moves on to the next cheapest ones.
const SHARE_ROUNDS: usize = 24;

/// Opens machines for these groups, given by priority. All at once is the cheapest; only if bounds do not let
/// everybody in do the higher priorities choose first, or those that missed their place before others of their
/// priority. Gives back what found no place.
pub(super) fn launch_for_pending(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    levels: &[Vec<PendingGroup>],
    cause: LaunchCause,
) -> Vec<PendingGroup> {
    let levels: Vec<Vec<PendingGroup>> =
        levels.iter().filter(|pending| !pending.is_empty()).cloned().collect();
    if levels.is_empty() {
        return Vec::new();
    }
    let mut attempts =
        Attempts { start: sim.mark(), cause, levels, caps: BTreeMap::new(), among: None, search: Millis(0) };
    let all = attempts.levels.iter().flatten().cloned().collect();
    let mut best = attempts.run(sim, probes, alloc::vec![all]);
    if attempts.is_contested(sim, probes, &best) {
        let mut orders = Vec::new();
        if attempts.levels.len() > 1 {
            orders.push(attempts.levels.clone());
        }
        let missed_first = attempts.missed_first(&best);
        if missed_first.len() > attempts.levels.len() {
            orders.push(missed_first);
        }
        for steps in orders {
            let found = attempts.run(sim, probes, steps);
            best = if found.score < best.score { found } else { best };
        }
        best = attempts.run(sim, probes, best.steps);
    }
    best = attempts.settle_spreads(sim, probes, best);
    if sim.opened.len() > attempts.start.opened {
        best = attempts.try_larger_machines(sim, probes, best);
        best = attempts.enforce_max_share(sim, probes, best);
        best = attempts.search_cheaper(sim, probes, best);
    }
    best.left
}

#[derive(Clone)]
struct Attempts {
    start: Checkpoint,
    cause: LaunchCause,
    levels: Vec<Vec<PendingGroup>>,
    /// How many machines these offerings may add, unless pods can go nowhere else.
    caps: BTreeMap<OfferingIx, u64>,
    /// These offerings come first, instead of those that suit the mix.
    among: Option<Bits>,
    /// How long each step may search for cheaper machines.
    search: Millis,
}

/// One way to serve all groups.
struct Attempt {
    /// Groups that are served together, one step after the other.
    steps: Vec<Vec<PendingGroup>>,
    left: Vec<PendingGroup>,
    score: Score,
}

/// The lowest is the best.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Score {
    /// How many found no place, the highest priority first.
    missing: Vec<u64>,
    above_max_share: u64,
    /// The scheduler may leave a pod over, for which the bounds allow no machine.
    is_tight: bool,
    price: Price,
}

impl Attempts {
    fn run(&self, sim: &mut Simulation<'_>, probes: &mut Probes, steps: Vec<Vec<PendingGroup>>) -> Attempt {
        self.run_onto(sim, probes, steps, &[])
    }

    fn repeat(&self, sim: &mut Simulation<'_>, probes: &mut Probes, outcome: &Attempt) -> Attempt {
        let again = self.run(sim, probes, outcome.steps.clone());
        self.settle_spreads(sim, probes, again)
    }

    /// Cheap small machines may use up a maximum within which larger ones would hold all pods. Then the smallest size that
    /// may be bought doubles, until the bounds are no obstacle any more.
    fn try_larger_machines(
        &mut self,
        sim: &mut Simulation<'_>,
        probes: &mut Probes,
        first: Attempt,
    ) -> Attempt {
        if !first.score.is_tight && !self.is_contested(sim, probes, &first) {
            return first;
        }
        let mut best = (first.score.clone(), None);
        for offerings in maximums::ever_larger(sim, probes, &self.start) {
            self.among = Some(offerings);
            let found = self.repeat(sim, probes, &first);
            // A lower price alone is no reason, since the mix and the expander have chosen the first machines.
            if found.score < (Score { price: Price::ZERO, ..best.0.clone() }) {
                best = (found.score.clone(), self.among.clone());
            }
            if found.left.is_empty() && !found.score.is_tight {
                break;
            }
        }
        if core::mem::replace(&mut self.among, best.1).is_none() {
            first
        } else {
            self.repeat(sim, probes, &first)
        }
    }

    /// Caps the offerings that exceed `max_share`, until none does or nothing changes.
    fn enforce_max_share(
        &mut self,
        sim: &mut Simulation<'_>,
        probes: &mut Probes,
        first: Attempt,
    ) -> Attempt {
        let mut best = (first.score.clone(), BTreeMap::new());
        for _ in 0..SHARE_ROUNDS {
            let before = self.caps.clone();
            max_share::tighten(sim, self.start.opened, &mut self.caps);
            if self.caps == before {
                break;
            }
            best = best.min((self.repeat(sim, probes, &first).score, self.caps.clone()));
        }
        if core::mem::replace(&mut self.caps, best.1).is_empty() {
            first
        } else {
            self.repeat(sim, probes, &first)
        }
    }

    /// Only the best way is given time to search for cheaper machines.
    fn search_cheaper(&mut self, sim: &mut Simulation<'_>, probes: &mut Probes, first: Attempt) -> Attempt {
        let plain = self.levels.iter().flatten().filter(|group| sim.is_plain(group.spec));
        let pods = plain.map(PendingGroup::left).sum();
        self.search = Millis(purchase::search(sim.problem).0 / first.steps.len() as u64);
        if self.search.0 == 0 || !binpack::is_worth_searching(sim.problem.policy.expander.into(), pods) {
            return first;
        }
        let found = self.run(sim, probes, first.steps.clone());
        self.search = Millis(0);
        let found = self.settle_spreads(sim, probes, found);
        if found.score <= first.score { found } else { self.repeat(sim, probes, &first) }
    }

    /// From the start, machines of these offerings there before any pod is placed.
    fn run_onto(
        &self,
        sim: &mut Simulation<'_>,
        probes: &mut Probes,
        steps: Vec<Vec<PendingGroup>>,
        offerings: &[OfferingIx],
    ) -> Attempt {
        sim.back_to(&self.start);
        let maximums: Vec<_> =
            self.caps.iter().map(|(&offering, &cap)| (offering, sim.supply.cap(offering, cap))).collect();
        for &offering in offerings {
            sim.open(offering, self.cause);
        }
        let mut left = Vec::new();
        for step in &steps {
            let mut pending = step.clone();
            pending.iter_mut().for_each(|group| group.among.clone_from(&self.among));
            new_nodes::open(sim, probes, &mut pending, self.cause, Some(self.search));
            left.extend(pending.into_iter().filter(|group| group.left() > 0));
        }
        if !maximums.is_empty() {
            maximums.into_iter().for_each(|(offering, max)| sim.supply.uncap(offering, max));
            new_nodes::open(sim, probes, &mut left, self.cause, Some(Millis(0)));
        }
        self.retry_dependent_pods(sim, probes, &mut left);
        let score = self.score(sim, probes, &left);
        Attempt { steps, left, score }
    }

    /// Retries pods whose affinity or spread depends on pods that were placed after them.
    fn retry_dependent_pods(
        &self,
        sim: &mut Simulation<'_>,
        probes: &mut Probes,
        left: &mut Vec<PendingGroup>,
    ) {
        let count = |left: &[PendingGroup]| left.iter().map(PendingGroup::left).sum::<u64>();
        loop {
            let before = count(left);
            constrained::open(sim, probes, left, self.cause, None);
            left.retain(|group| group.left() > 0);
            if count(left) == before {
                break;
            }
        }
    }

    fn score(&self, sim: &mut Simulation<'_>, probes: &mut Probes, left: &[PendingGroup]) -> Score {
        let missing = |pending: &Vec<PendingGroup>| {
            let specs: BTreeSet<SpecIx> = pending.iter().map(|group| group.spec).collect();
            left.iter().filter(|group| specs.contains(&group.spec)).map(PendingGroup::left).sum()
        };
        let prices =
            sim.opened[self.start.opened..].iter().map(|one| sim.problem.offerings[one.offering].price);
        Score {
            missing: self.levels.iter().map(missing).collect(),
            above_max_share: max_share::excess(sim, &max_share::sizes(sim)),
            price: prices.sum(),
            is_tight: left.is_empty()
                && sim.problem.tuning.leaves_room_at_a_maximum
                && maximums::is_tight(sim, probes, self.start.opened, &self.specs()),
        }
    }

    /// Did others take the last machine that something without a place could have had?
    fn is_contested(&self, sim: &mut Simulation<'_>, probes: &mut Probes, outcome: &Attempt) -> bool {
        let machines = sim.problem.machines.iter().filter(|machine| machine.stage.is_coming());
        let minimums = sim.opened[..self.start.opened].iter().map(|one| one.offering);
        let not_up: BTreeSet<OfferingIx> =
            machines.filter_map(|machine| machine.offering).chain(minimums).collect();
        let run_out = |sim: &Simulation<'_>, offering: OfferingIx| {
            let could_be_had = self.start.supply.left(offering) > 0 || not_up.contains(&offering);
            could_be_had && sim.supply.left(offering) == 0
        };
        outcome
            .left
            .iter()
            .any(|group| probes.holds(sim, group.spec).iter().any(|offering| run_out(sim, offering)))
    }

    /// Each level in two steps, what has no place first.
    fn missed_first(&self, outcome: &Attempt) -> Vec<Vec<PendingGroup>> {
        let missed: BTreeSet<SpecIx> = outcome.left.iter().map(|group| group.spec).collect();
        let halves = self.levels.iter().flat_map(|pending| {
            let (first, then): (Vec<PendingGroup>, Vec<PendingGroup>) =
                pending.iter().cloned().partition(|group| missed.contains(&group.spec));
            [first, then]
        });
        halves.filter(|pending| !pending.is_empty()).collect()
    }

    fn specs(&self) -> BTreeSet<SpecIx> {
        self.levels.iter().flatten().map(|group| group.spec).collect()
    }

    fn has_spread(&self, sim: &Simulation<'_>) -> bool {
        self.levels.iter().flatten().any(|group| spreads(sim, group.spec))
    }

    /// Pods that must lie evenly were placed before the last machine was opened, and the scheduler will see them all. So
    /// everything is placed anew with those machines there, until no other is wanted.
    fn settle_spreads(&self, sim: &mut Simulation<'_>, probes: &mut Probes, mut outcome: Attempt) -> Attempt {
        if !self.has_spread(sim) {
            return outcome;
        }
        let mut needless = BTreeMap::new();
        for _ in 0..SPREAD_ROUNDS {
            let opened = sim.opened[self.start.opened..].iter();
            let (used, unused): (Vec<&Opened>, Vec<_>) =
                opened.partition(|one| sim.ledger.free(one.node) != probes.free[one.offering]);
            let offerings: Vec<OfferingIx> = used.iter().map(|one| one.offering).collect();
            needless.extend(unused.iter().map(|one| {
                (one.offering, offerings.iter().filter(|&&offering| offering == one.offering).count() as u64)
            }));
            if unused.is_empty() && lies_evenly(sim, self.start.placed) {
                return outcome;
            }
            outcome = self.run_onto(sim, probes, outcome.steps, &offerings);
        }
        if lies_evenly(sim, self.start.placed) {
            outcome
        } else {
            self.break_cycle(sim, probes, outcome.steps, needless)
        }
    }

    /// A machine for other pods adds a domain, so fewer of the spread pods fit, so the others take their room and the machine
    /// is needless again. Then the others try different offerings, or choose first.
    fn break_cycle(
        &self,
        sim: &mut Simulation<'_>,
        probes: &mut Probes,
        steps: Vec<Vec<PendingGroup>>,
        caps: BTreeMap<OfferingIx, u64>,
    ) -> Attempt {
        let outcome = Self { caps, ..self.clone() }.run(sim, probes, steps);
        if lies_evenly(sim, self.start.placed) {
            return outcome;
        }
        let (spread, others) = outcome.steps.concat().into_iter().partition(|group| spreads(sim, group.spec));
        let mut outcome = self.run(sim, probes, alloc::vec![others, spread]);
        for _ in 0..SPREAD_ROUNDS {
            if lies_evenly(sim, self.start.placed) {
                break;
            }
            let offerings: Vec<OfferingIx> =
                sim.opened[self.start.opened..].iter().map(|one| one.offering).collect();
            outcome = self.run_onto(sim, probes, outcome.steps, &offerings);
        }
        outcome
    }
}

/// Would every pod that was placed, from this one on, fit where it is with all machines there?
pub(super) fn lies_evenly(sim: &mut Simulation<'_>, from: usize) -> bool {
    let new: BTreeMap<(OfferingIx, usize), NodeIx> =
        sim.opened.iter().map(|one| ((one.offering, one.nth), one.node)).collect();
    let node = |sim: &Simulation<'_>, place: Place| match place {
        Place::Machine(machine) => sim.nodes[machine],
        Place::New(offering, nth) => new.get(&(offering, nth)).copied(),
    };
    let pods = &sim.problem.cluster.pods;
    let placed = sim.placed[from..].iter().map(|&(pod, place)| (pods[pod].spec, place));
    let placed: BTreeSet<(SpecIx, Place)> = placed.filter(|&(spec, _)| spreads(sim, spec)).collect();
    placed
        .into_iter()
        .all(|(spec, place)| node(sim, place).is_none_or(|node| sim.ledger.still_fits(spec, node)))
}

pub(super) fn spreads(sim: &Simulation<'_>, spec: SpecIx) -> bool {
    sim.ledger.spec(spec).is_some_and(|spec| !spec.spread.is_empty())
}
