//! Cheaper machines in the place of dearer ones: one for one, or a few for many.
//!
//! Looked for when nothing else moves: no machine could just go, none is on its way in or out. The machines
//! that are worth the least for their price are given up together, one, two, four and so on; their pods go
//! where there is room, and for the rest new machines are packed as the expander would. The set that saves
//! the most is taken, if it saves enough of what it replaces, and only if the plan that comes after it would
//! indeed find all pods a place. Prices fall with every replacement, so there is no way back to where it began.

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
use ostler_model::kube::Expander;
use ostler_model::{EndCause, Millis, Price};

/// So many machines are looked at one by one: half of them the dearest for their use, the others in turn. The sets of
/// many look at all.
const SINGLES: usize = 200;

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
        let mut size = 2;
        while size / 2 < order.len() {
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
        found.sort_by(|a, b| b.saves.cmp(&a.saves).then(a.old.len().cmp(&b.old.len())));
    }
    let Some(chosen) = found.into_iter().take(8).find(|one| scene.holds(sim, &one.old, &one.new)) else {
        return Vec::new();
    };
    let ripe = is_due || chosen.old.iter().all(|&machine| keep::long_enough(sim, machine));
    for &machine in &chosen.old {
        go.unneeded.push(machine);
        kept.insert(machine, if ripe { Keep::ReplacementComing } else { Keep::NotLongEnough });
    }
    if !ripe {
        return Vec::new();
    }
    let chosen = scene.improve(sim, chosen);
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
        (!one.new.is_empty() && scene.holds(sim, &one.old, &one.new)).then_some(one)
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
        let full = sim.limits.left(pool) == 0 && sim.limits.exceeded(pool).is_none();
        (problem.rules(machine)?.drain_first && full && leaves_at_once(sim, machine))
            .then_some((machine, pool, *cause))
    };
    let due: Vec<_> = sim.order.iter().filter_map(due).take(SINGLES).collect();
    due.into_iter().find_map(|(machine, pool, cause)| {
        scene.holds(sim, &[machine], &[(pool, 1)]).then_some((machine, cause))
    })
}

/// Machines that nothing but their pods keeps, those first whose pods are worth the least for the price.
fn candidates(sim: &Simulation<'_>, kept: &BTreeMap<MachineIx, Keep>) -> Vec<MachineIx> {
    let only_pods = |machine: &MachineIx| {
        let keep = kept.get(machine);
        matches!(
            keep,
            Some(
                Keep::Used { .. }
                    | Keep::NoPlace { .. }
                    | Keep::Spread { .. }
                    | Keep::Due { .. }
                    | Keep::NotLookedAt
            )
        )
    };
    let mut list: Vec<_> = sim
        .order
        .iter()
        .copied()
        .filter(only_pods)
        .enumerate()
        .map(|(rank, machine)| {
            let price = u64::from(keep::used::share(sim, machine)).saturating_mul(1_000_000);
            // Used for its price: by the share of it, and what that share costs.
            let dear = sim.machine(machine).price.0.max(1);
            ((price / dear, rank), machine)
        })
        .collect();
    list.sort_unstable();
    list.into_iter().map(|(_, machine)| machine).collect()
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
    let rest = rest?;
    // Pods that look at other pods are judged one by one afterwards; here they count by their size.
    let mut groups: BTreeMap<(u32, Vec<i64>), (u32, u64)> = BTreeMap::new();
    for spec in rest {
        let key = (sim.ledger.nature(spec), sim.ledger.request(spec).to_vec());
        groups.entry(key).or_insert((spec, 0)).1 += 1;
    }
    let mut list = Vec::new();
    for ((_, ask), (spec, count)) in groups {
        list.push((sim.rank[spec as usize], Group { ask, count, kinds: probes.suits(sim, spec).clone() }));
    }
    list.sort_by_key(|(rank, _)| *rank);
    let groups: Vec<Group> = list.into_iter().map(|(_, group)| group).collect();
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
    let (shares, total) = (&sim.limits.left_in_groups(), sim.limits.left_in_total());
    // What the expander would not choose it would soon undo.
    let choice = Choice::from(sim.problem.policy.expander);
    answer(&Ask { groups, kinds, shares, total, choice, search })
}

/// What exchanges are judged by.
struct Scene<'s> {
    values: &'s Values,
    grown: &'s Grown,
    kept: &'s BTreeMap<MachineIx, Keep>,
}

impl Scene<'_> {
    /// Searches for cheaper machines for the same pods.
    fn improve(&self, sim: &mut Simulation<'_>, first: Exchange) -> Exchange {
        let search = purchase::search(sim.problem);
        let found = Exchange::of(sim, &first.old, first.groups.clone(), first.kinds.clone(), search);
        found
            .filter(|one| {
                one.saves > first.saves && one.saves_enough(sim) && self.holds(sim, &one.old, &one.new)
            })
            .unwrap_or(first)
    }

    /// Would the plan that comes once the new machines are up find all pods of the old ones a place? It takes the old
    /// ones in an order that may have shifted by then.
    fn holds(&self, sim: &mut Simulation<'_>, old: &[MachineIx], new: &[(usize, u64)]) -> bool {
        let mut order = old.to_vec();
        order.sort_by_cached_key(|&machine| order::worth_keeping(sim, self.values, machine));
        let orders = [order.clone(), order.into_iter().rev().collect()];
        let ways = WINDOWS.iter().flat_map(|&window| orders.iter().map(move |order| (window, order)));
        let mut all_go = |(window, order): (usize, &Vec<MachineIx>)| {
            let mark = sim.ledger.mark();
            let mut mover = Mover::of(sim, self.values, self.kept, self.grown, window);
            let mut nodes = Vec::new();
            for &(pool, count) in new {
                let template = &sim.problem.pools[pool].template;
                nodes.extend((0..count).map(|_| sim.ledger.add_node(template)));
            }
            mover.prefer(&nodes);
            let all = order.iter().all(|&machine| mover.empty(sim, machine).is_ok());
            sim.ledger.back_to(mark);
            all
        };
        let mut ways = ways;
        ways.all(&mut all_go)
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
