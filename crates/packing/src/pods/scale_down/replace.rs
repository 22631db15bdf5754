//! Replaces machines by cheaper ones, when nothing else is launched or removed.
//!
//! The most overpriced machines for their pods are tried together: one, two, four and so on. Their pods go where there is
//! room, and new machines are packed for the rest. The set that saves the most wins, if it saves enough and the next plan
//! will find a place for every pod. Each replacement lowers the price, so there are no cycles.

use super::moving::{Mover, leaves_at_once};
use super::order::{self, Values};
use super::{Going, WINDOWS};
use crate::fleet::{MachineIx, Stage};
use crate::pods::binpack::{self, Ask, Choice, Group, Kind, Packed};
use crate::pods::problem::{Decision, Keep, Replacement};
use crate::pods::scale_up::Grown;
use crate::pods::scale_up::{new_nodes, probe::Probes};
use crate::pods::simulation::Simulation;
use crate::pods::{keep, max_share, purchase};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::kube::Expander;
use ostler_model::{EndCause, Millis, Price};

/// How many machines are tried on their own: half of them the most overpriced, the others in turn.
const SINGLES: usize = 200;
/// The most machines that are replaced at once. Until they are drained, old and new ones both cost money.
const LARGEST_SET: usize = 128;
/// How many exchanges are checked pod by pod.
const FINALISTS: usize = 10;

/// A set of machines, and what would stand for it.
struct Exchange {
    old: Vec<MachineIx>,
    new: Vec<(usize, u64)>,
    /// Per hour, after the cost of the moves.
    saves: u64,
    /// The pods that need the new machines, the choice of these, and who goes where.
    groups: Vec<Group>,
    kinds: Vec<Kind>,
    packed: Packed,
}

/// The best exchange, if there is one; at most one in a plan, so that each is seen through before the next.
pub(super) fn cheaper<'a>(
    sim: &mut Simulation<'a>,
    values: &Values,
    grown: &Grown,
    (before, kept): (&BTreeMap<MachineIx, Keep>, &mut BTreeMap<MachineIx, Keep>),
    go: &mut Going<'a>,
    decision: &mut Decision,
) -> Vec<Replacement> {
    let restless = |machine: &crate::pods::problem::Machine| {
        machine.replaces || machine.stage.is_coming() || machine.stage.is_leaving()
    };
    if go.holds.gate.is_some()
        || !kept.iter().any(|(&machine, keep)| {
            is_candidate(keep) && (matches!(keep, Keep::Due { .. }) || sim.problem.consolidates(machine))
        })
        || !go.holds.useful.is_empty()
        || !decision.launches.is_empty()
        || !go.removals.is_empty()
        || go.unneeded.iter().any(|machine| !go.holds.waits.contains_key(machine))
        || sim.problem.machines.iter().any(restless)
    {
        return Vec::new();
    }
    let mut probes = Probes::of(sim);
    let mut mover = Mover::of(sim, values, kept, grown, WINDOWS[0]);
    let scene = Scene { values, grown, kept: before };
    let mut found: Vec<Exchange> = Vec::new();
    found.extend(for_due(sim, &mut mover, &mut probes, &scene, kept));
    let is_due = !found.is_empty();
    if !is_due && let Some((machine, cause)) = to_drain_first(sim, &scene, kept) {
        kept.extend(go.force(sim, machine, cause, &[]).map(|keep| (machine, keep)));
        return Vec::new();
    }
    if !is_due {
        let mut order = candidates(sim, kept);
        order.retain(|&machine| sim.problem.consolidates(machine));
        most_overpriced_first(sim, &mut probes, &mut order);
        let mut size = 2;
        while size / 2 < order.len().min(LARGEST_SET) {
            let set = &order[..size.min(order.len())];
            found.extend(
                exchange(sim, &mut mover, &mut probes, set, true).filter(|one| one.saves_enough(sim)),
            );
            size *= 2;
        }
        let pools = sim.problem.pools.iter().filter(|pool| !pool.gone);
        let cheapest = pools.map(|pool| pool.price).min().unwrap_or_default();
        let mut singles = order.clone();
        singles.retain(|&machine| sim.machine(machine).price > cheapest);
        go.turn.replace = None;
        if singles.len() > SINGLES {
            let others = &mut singles[SINGLES / 2..];
            order::by_name_from(sim, others, &sim.problem.turn.replace);
            go.turn.replace = Some(sim.machine(others[SINGLES / 2]).name.clone());
            singles.truncate(SINGLES);
        }
        for machine in &singles {
            let single = core::slice::from_ref(machine);
            found.extend(
                exchange(sim, &mut mover, &mut probes, single, true).filter(|one| one.saves_enough(sim)),
            );
        }
    }
    let Some(chosen) = scene.best(sim, found) else { return Vec::new() };
    go.unneeded.extend(&chosen.old);
    kept.extend(chosen.old.iter().map(|&machine| (machine, Keep::NotLongEnough)));
    // In a busy cluster, some machine of a large set has always just received a pod.
    let mut ripe = chosen.old.clone();
    ripe.retain(|&machine| is_due || keep::long_enough(sim, machine));
    let chosen = if ripe.len() == chosen.old.len() {
        Some(chosen)
    } else {
        let part = exchange(sim, &mut mover, &mut probes, &ripe, true).filter(|one| one.saves_enough(sim));
        scene.best(sim, part.into_iter().filter(|part| part.saves * 2 > chosen.saves).collect())
    };
    let Some(chosen) = chosen.map(|chosen| scene.improve(sim, chosen)) else { return Vec::new() };
    kept.extend(chosen.old.iter().map(|&machine| (machine, Keep::ReplacementComing)));
    if chosen.kinds.iter().any(|kind| kind.price > 0) {
        let quote = |ask: &Ask<'_>| binpack::quote(ask, chosen.packed.batches).0;
        decision.quote = Some(ask(sim, &chosen.groups, &chosen.kinds, purchase::search(sim.problem), quote));
    }
    alloc::vec![Replacement { old: chosen.old, new: chosen.new }]
}

/// For the first machine that is to go whatever it costs, and for whose pods others can be had. If none are wanted it
/// could go, and waits for something else.
fn for_due(
    sim: &mut Simulation<'_>,
    mover: &mut Mover,
    probes: &mut Probes,
    scene: &Scene<'_>,
    kept: &BTreeMap<MachineIx, Keep>,
) -> Option<Exchange> {
    let mut due = candidates(sim, kept);
    due.retain(|machine| matches!(kept[machine], Keep::Due { .. }));
    due.truncate(SINGLES);
    due.into_iter().find_map(|machine| {
        let by_priority =
            matches!(kept[&machine], Keep::Due { cause: EndCause::Outdated | EndCause::Expired, .. });
        let one = exchange(sim, mover, probes, &[machine], by_priority)?;
        (!one.new.is_empty() && scene.stuck(sim, &one.old, &one.new).is_none()).then_some(one)
    })
}

/// A machine that must make room for its own replacement. Its pods wait meanwhile, so the replacement must suit them, and
/// their PodDisruptionBudgets must allow all of them to be down.
fn to_drain_first(
    sim: &mut Simulation<'_>,
    scene: &Scene<'_>,
    kept: &BTreeMap<MachineIx, Keep>,
) -> Option<(MachineIx, EndCause)> {
    let problem = sim.problem;
    if problem.machines.iter().any(|machine| machine.stage == Stage::Ending) {
        return None;
    }
    let due = |&machine: &MachineIx| {
        let Keep::Due { cause: cause @ (EndCause::Outdated | EndCause::Expired), .. } = kept.get(&machine)?
        else {
            return None;
        };
        let pool = sim.machine(machine).pool.filter(|&pool| !problem.pools[pool].unavailable)?;
        let full = sim.supply.left(pool) == 0
            && sim.supply.exceeded(pool).is_none()
            && !sim.supply.is_overdrawn(pool);
        (problem.rules(machine)?.drain_first && full && leaves_at_once(sim, machine))
            .then_some((machine, pool, *cause))
    };
    let due: Vec<_> = sim.order.iter().filter_map(due).take(SINGLES).collect();
    due.into_iter().find_map(|(machine, pool, cause)| {
        scene.stuck(sim, &[machine], &[(pool, 1)]).is_none().then_some((machine, cause))
    })
}

/// Machines that only their pods keep, the least used first.
fn candidates(sim: &Simulation<'_>, kept: &BTreeMap<MachineIx, Keep>) -> Vec<MachineIx> {
    let only_pods = |machine: &MachineIx| kept.get(machine).is_some_and(is_candidate);
    let mut list: Vec<_> = sim.order.iter().copied().filter(only_pods).collect();
    list.sort_by_cached_key(|&machine| keep::used::share(sim, machine));
    list
}

const fn is_candidate(keep: &Keep) -> bool {
    matches!(
        keep,
        Keep::Used { .. } | Keep::NoPlace { .. } | Keep::Spread { .. } | Keep::Due { .. } | Keep::NotLookedAt
    )
}

/// Compares the price of each machine with what its pods would cost on the cheapest mix of new machines.
fn most_overpriced_first(sim: &mut Simulation<'_>, probes: &mut Probes, machines: &mut [MachineIx]) {
    let pods = &sim.problem.cluster.pods;
    let spec = |pod: u32| pods[pod as usize].spec;
    let specs = machines.iter().flat_map(|&machine| sim.movable(machine)).map(spec).collect();
    let ((groups, group_of), kinds) = (grouped(sim, probes, specs), new_nodes::kinds(sim, probes));
    let worth = ask(sim, &groups, &kinds, Millis(0), binpack::worth);
    // No new machine takes a pod without a worth, so its machine comes last.
    let worth = |pod| Some(worth[group_of[&spec(pod)]]).filter(|&worth| worth > 0).unwrap_or(i64::MAX);
    machines.sort_by_cached_key(|&machine| {
        let load: i128 = sim.movable(machine).map(worth).map(i128::from).sum();
        (load << 32) / i128::from(sim.machine(machine).price.0.max(1))
    });
}

/// Groups of equal pods, and the group of each spec. Constraints between pods are checked later.
fn grouped(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    mut specs: Vec<u32>,
) -> (Vec<Group>, BTreeMap<u32, usize>) {
    specs.sort_unstable_by_key(|&spec| sim.rank[spec as usize]);
    let (mut groups, mut known, mut group_of) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
    for equal in specs.chunk_by(|a, b| a == b) {
        let key = (sim.ledger.nature(equal[0]), sim.ledger.request(equal[0]).to_vec());
        let group = *known.entry(key).or_insert_with_key(|(_, ask)| {
            groups.push(Group { ask: ask.clone(), count: 0, kinds: probes.suits(sim, equal[0]).clone() });
            groups.len() - 1
        });
        groups[group].count += equal.len() as u64;
        group_of.insert(equal[0], group);
    }
    (groups, group_of)
}

/// The cheapest machines for what of these has no place elsewhere. `by_priority`: as the expander prefers pools, no worse
/// than those that these are of.
fn exchange(
    sim: &mut Simulation<'_>,
    mover: &mut Mover,
    probes: &mut Probes,
    old: &[MachineIx],
    by_priority: bool,
) -> Option<Exchange> {
    let mark = sim.ledger.mark();
    let rest = mover.rest(sim, old);
    sim.ledger.back_to(mark);
    let (groups, _) = grouped(sim, probes, rest?);
    let mut kinds = new_nodes::kinds(sim, probes);
    if by_priority && sim.problem.policy.expander == Expander::Priority {
        // What was preferred is not given up for what is not, however cheap.
        let pools = old.iter().filter_map(|&machine| sim.machine(machine).pool);
        let least = pools.map(|pool| sim.problem.pools[pool].priority).max();
        kinds.iter_mut().filter(|kind| Some(kind.priority) < least).for_each(|kind| kind.room = 0);
    }
    Exchange::of(sim, old, groups, kinds, Millis(0))
}

fn ask<T>(
    sim: &Simulation<'_>,
    groups: &[Group],
    kinds: &[Kind],
    search: Millis,
    answer: impl FnOnce(&Ask<'_>) -> T,
) -> T {
    // What the expander would not choose it would soon undo.
    let choice = Choice::from(sim.problem.policy.expander);
    answer(&Ask { groups, kinds, supply: &sim.supply, choice, search })
}

/// What exchanges are judged by.
struct Scene<'s> {
    values: &'s Values,
    grown: &'s Grown,
    kept: &'s BTreeMap<MachineIx, Keep>,
}

impl Scene<'_> {
    /// The feasible exchange that saves the most. A mix of pools may hold the pods only if each lands on the right node,
    /// which no scheduler promises. So each exchange is also tried with a single pool.
    fn best(&self, sim: &mut Simulation<'_>, mut found: Vec<Exchange>) -> Option<Exchange> {
        let uniform = found.iter().filter_map(|one| one.of_one_pool(sim, Millis(0)));
        let mut uniform: Vec<_> = uniform.filter(|one| one.saves_enough(sim)).collect();
        for list in [&mut found, &mut uniform] {
            list.sort_by_key(|one| (Reverse(one.saves), one.old.len()));
            list.truncate(FINALISTS);
        }
        let mut best: Option<Exchange> = None;
        for one in found.into_iter().chain(uniform) {
            let is_better = |one: &Exchange| best.as_ref().is_none_or(|best| one.saves > best.saves);
            if is_better(&one) {
                best = self.feasible(sim, one).filter(is_better).or(best);
            }
        }
        best
    }

    /// Searches for cheaper machines for the same pods.
    fn improve(&self, sim: &mut Simulation<'_>, first: Exchange) -> Exchange {
        let search = purchase::search(sim.problem);
        let mixed = Exchange::of(sim, &first.old, first.groups.clone(), first.kinds.clone(), search);
        let uniform = mixed.as_ref().and_then(|mixed| mixed.of_one_pool(sim, search));
        let found = mixed.into_iter().chain(uniform).filter(|one| one.saves_enough(sim)).collect();
        self.best(sim, found).filter(|one| one.saves > first.saves).unwrap_or(first)
    }

    /// Pods move one machine at a time, which packs less tightly than planned. Leaves out the machines that would be stuck.
    fn feasible(&self, sim: &mut Simulation<'_>, mut exchange: Exchange) -> Option<Exchange> {
        while let Some(machine) = self.stuck(sim, &exchange.old, &exchange.new) {
            exchange.old.retain(|&old| old != machine);
            exchange.saves = exchange.saves.saturating_sub(sim.machine(machine).price.0);
            if !exchange.saves_enough(sim) {
                return None;
            }
        }
        Some(exchange)
    }

    /// An old machine that could not be emptied once the new ones are up. Their order may have changed by then.
    fn stuck(&self, sim: &mut Simulation<'_>, old: &[MachineIx], new: &[(usize, u64)]) -> Option<MachineIx> {
        let mut order = old.to_vec();
        order.sort_by_cached_key(|&machine| order::worth_keeping(sim, self.values, machine));
        let orders = [order.clone(), order.into_iter().rev().collect()];
        let mut ways = WINDOWS.iter().flat_map(|&window| orders.iter().map(move |order| (window, order)));
        ways.find_map(|(window, order)| {
            let mark = sim.ledger.mark();
            let mut mover = Mover::of(sim, self.values, self.kept, self.grown, window);
            let mut nodes = Vec::new();
            for &(pool, count) in new {
                let template = &sim.problem.pools[pool].template;
                nodes.extend((0..count).map(|_| sim.ledger.add_node(template)));
            }
            mover.replace(old.iter().filter_map(|&machine| sim.nodes[machine]), &nodes);
            let stuck = order.iter().copied().find(|&machine| mover.empty(sim, machine).is_err());
            sim.ledger.back_to(mark);
            stuck
        })
    }
}

impl Exchange {
    fn of(
        sim: &Simulation<'_>,
        old: &[MachineIx],
        groups: Vec<Group>,
        kinds: Vec<Kind>,
        search: Millis,
    ) -> Option<Self> {
        let packed = ask(sim, &groups, &kinds, search, binpack::pack);
        if packed.unplaced() > 0 {
            return None;
        }
        let mut new: BTreeMap<usize, u64> = BTreeMap::new();
        for batch in &packed.batches {
            *new.entry(batch.kind).or_default() += batch.count;
        }
        let price: Price = old.iter().map(|&machine| sim.machine(machine).price).sum();
        let costs = Price(u64::try_from(packed.price(&kinds)).unwrap_or(u64::MAX));
        let moves = old.iter().map(|&machine| sim.movable(machine).count()).sum();
        let Price(saves) = price - costs - sim.problem.policy.cost.of_moves(moves);
        Some(Self { old: old.to_vec(), new: new.into_iter().collect(), saves, groups, kinds, packed })
    }

    /// The same with new machines of only one pool: the cheapest for the sum of the pods.
    fn of_one_pool(&self, sim: &Simulation<'_>, search: Millis) -> Option<Self> {
        let price = |pool: usize| {
            let kind = &self.kinds[pool];
            let takes =
                |g: &Group| g.kinds.has(pool) && g.ask.iter().zip(&kind.has).all(|(ask, has)| ask <= has);
            let sum =
                |c: usize| self.groups.iter().map(|g| g.ask[c] as u128 * u128::from(g.count)).sum::<u128>();
            let count =
                kind.has.iter().enumerate().map(|(c, &has)| sum(c).div_ceil(has.max(1) as u128)).max()?;
            let suits = count <= kind.room.into() && !kind.recently_failed && self.groups.iter().all(takes);
            // Each machine adds 0.1 %, or hundreds of tiny ones would win by a rounding error.
            suits.then(|| ((count * u128::from(kind.price)).saturating_mul(1000 + count), count, pool))
        };
        let (.., cheapest) = (0..self.kinds.len()).filter(|_| self.new.len() > 1).filter_map(price).min()?;
        let mut kinds = self.kinds.clone();
        kinds
            .iter_mut()
            .enumerate()
            .filter(|(pool, _)| *pool != cheapest)
            .for_each(|(_, kind)| kind.room = 0);
        let one = Self::of(sim, &self.old, self.groups.clone(), kinds, search)?;
        Some(Self { kinds: self.kinds.clone(), ..one })
    }

    /// Are no more nodes above `max_share` afterwards?
    fn keeps_shares(&self, sim: &Simulation<'_>) -> bool {
        let mut sizes = max_share::sizes(sim);
        let before = max_share::excess(sim, &sizes);
        self.new.iter().for_each(|&(pool, count)| sizes[pool] += count);
        let old = self.old.iter().filter_map(|&machine| sim.machine(machine).pool);
        old.for_each(|pool| sizes[pool] = sizes[pool].saturating_sub(1));
        max_share::excess(sim, &sizes) <= before
    }

    /// Has every pool its minimum once the old machines are gone?
    fn keeps_minimums(&self, sim: &Simulation<'_>) -> bool {
        sim.problem.pools.iter().enumerate().all(|(pool, option)| {
            let gone =
                self.old.iter().filter(|&&machine| sim.machine(machine).pool == Some(pool)).count() as u64;
            let new = self.new.iter().filter(|(of, _)| *of == pool).map(|(_, count)| count).sum::<u64>();
            gone == 0 || sim.size_of(pool) + new >= gone + u64::from(option.min)
        })
    }

    fn saves_enough(&self, sim: &Simulation<'_>) -> bool {
        let price: u64 = self.old.iter().map(|&machine| sim.machine(machine).price.0).sum();
        let wanted = u128::from(price) * u128::from(sim.problem.policy.min_saving_percent);
        self.saves > 0
            && !self.new.is_empty()
            && self.keeps_minimums(sim)
            && self.keeps_shares(sim)
            && u128::from(self.saves) * 100 >= wanted
    }
}
