//! Tries a change on the ledger: adds its machines, takes the others out, and finds a place for each of their pods.

use super::reserve::Reserve;
use super::review::Review;
use super::spread::{self, SpreadOut};
use super::targets::{MovingPod, OutOfWork, Takes, Targets};
use crate::fleet::MachineIx;
use crate::kubernetes::bound::BoundPod;
use crate::kubernetes::headroom::{self, Claim, Kept};
use crate::kubernetes::max_share;
use crate::kubernetes::problem::{Change, Closed, Elsewhere};
use crate::kubernetes::scale_down::keep::Budgets;
use crate::kubernetes::scale_up::Grown;
use crate::kubernetes::scheduler::ledger::NodeIx;
use crate::kubernetes::scheduler::predict::score::{self, Score};
use crate::kubernetes::scheduler::predict::{Order, PodMove, Variant, predict};
use crate::kubernetes::simulation::{Checkpoint, Simulation, What};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::kube::PodSpec;
use ostler_model::{EndCause, LaunchCause, PoolIx, Price, SpecIx};

/// Why a machine cannot be emptied.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stuck {
    /// This pod has no place. The reason is looked for only if the change adds no machine.
    Pod(u32, Option<Elsewhere>),
    /// This pod fits only where all other replicas are.
    Spread(u32),
    /// Room that is kept free has no other place.
    Headroom,
    /// The work of this plan is used up.
    Work,
}

impl From<OutOfWork> for Stuck {
    fn from(_: OutOfWork) -> Self {
        Self::Work
    }
}

/// A change that is possible. It stays on the ledger until it is committed or undone.
pub(super) struct Trial {
    before: Checkpoint,
    /// The nodes that go, and which pods they took.
    emptied: Vec<(NodeIx, Takes)>,
    moves: Vec<(u32, NodeIx)>,
    /// The headroom that was taken off the ledger, and where it is now.
    lifted: Vec<Kept>,
    placed: Vec<Kept>,
    /// The headroom that the pods are likely to take, and that would then need new nodes.
    pub(super) displaced: Vec<Claim>,
}

impl Trial {
    /// The node that each moved pod gets.
    pub(super) fn targets(&self) -> impl Iterator<Item = NodeIx> {
        self.moves.iter().map(|&(_, node)| node)
    }
}

/// Which headroom a trial takes off the ledger before the pods move.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lift {
    /// That on the old machines. This is the best case, in which the pods avoid all other headroom.
    Own,
    /// Also that on every node to which the scheduler could move the pods.
    Reachable,
}

/// Room for a pod: its spec, and the pool that it needs if it is headroom.
pub(super) type Room = (SpecIx, Option<PoolIx>);

/// Tries changes, and remembers those that were committed.
#[derive(Clone)]
pub(super) struct Mover {
    pub(super) targets: Targets,
    /// Machines that were promised pods.
    pub(super) receivers: BTreeSet<MachineIx>,
    pub(super) reserve: Reserve,
    lift: Lift,
    /// The machines that are closed while pods move, so that these leave the headroom alone.
    pub(super) guarded: BTreeMap<MachineIx, Closed>,
    budgets: Budgets,
    /// How many pods of each spec have a node.
    replicas: Vec<u32>,
    /// Pods of specs with a lower number are evicted first.
    turns: Vec<usize>,
    score: Score,
}

impl Mover {
    /// One that places pods as kube-scheduler would.
    pub(super) fn of(sim: &Simulation<'_>, grown: &Grown, review: &Review<'_>, reserve: Reserve) -> Self {
        let mut replicas = alloc::vec![0; sim.rank.len()];
        let specs = sim.problem.each_machine().flat_map(|machine| sim.specs_on(machine));
        specs.for_each(|spec| replicas[spec] += 1);
        Self {
            replicas,
            turns: eviction_turns(sim),
            targets: Targets::of(sim, review, &reserve),
            receivers: grown.promised.clone(),
            lift: if reserve.is_small { Lift::Reachable } else { Lift::Own },
            reserve,
            guarded: BTreeMap::new(),
            budgets: review.drains.covering.clone(),
            score: score::scheduler,
        }
    }

    /// A copy that packs pods as tightly as it can.
    pub(super) fn tight(&self) -> Self {
        let mut tight = Self { score: score::tightest, lift: Lift::Own, ..self.clone() };
        tight.targets.fill_in_order();
        tight
    }

    /// The machines are emptied in their order. If one cannot be, nothing is changed.
    pub(super) fn try_change(
        &mut self,
        sim: &mut Simulation<'_>,
        change: &Change,
    ) -> Result<Trial, (MachineIx, Stuck)> {
        let mut likely = self.attempt(sim, change, self.lift)?;
        if likely.displaced.is_empty() {
            return Ok(likely);
        }

        // Nothing is launched on a prediction. Until the pods have taken the headroom, they are planned beside it.
        let displaced = core::mem::take(&mut likely.displaced);
        self.undo(sim, likely);
        Ok(Trial { displaced, ..self.attempt(sim, change, Lift::Own)? })
    }

    fn attempt(
        &mut self,
        sim: &mut Simulation<'_>,
        change: &Change,
        lift: Lift,
    ) -> Result<Trial, (MachineIx, Stuck)> {
        let mut trial = self.begin(sim, &change.remove, lift)?;
        self.targets.added = change.open(sim);
        let result = self.move_all(sim, &change.remove, &mut trial);
        self.targets.added.clear();

        let stuck = match result {
            Ok(()) if lift == Lift::Own && !trial.displaced.is_empty() => (change.remove[0], Stuck::Headroom),
            Ok(()) => return Ok(trial),
            Err(stuck) => stuck,
        };
        self.undo(sim, trial);
        Err(stuck)
    }

    /// Moves the pods first, and the headroom into the room that they leave.
    fn move_all(
        &mut self,
        sim: &mut Simulation<'_>,
        machines: &[MachineIx],
        trial: &mut Trial,
    ) -> Result<(), (MachineIx, Stuck)> {
        let claims = headroom::lift(sim, &trial.lifted);
        self.empty_in_turn(sim, machines, trial)?;

        let placement = self.reserve.place_again(sim, &mut self.targets, machines, claims);
        let placement = placement.map_err(|OutOfWork| (machines[0], Stuck::Work))?;
        trial.placed = placement.kept;
        trial.displaced = placement.missing;
        Ok(())
    }

    /// Tries the change as if the scheduler chose nodes by this score. Returns the displaced headroom. Nothing is changed.
    pub(super) fn rehearse(
        &mut self,
        sim: &mut Simulation<'_>,
        change: &Change,
        score: Score,
    ) -> Result<Vec<Claim>, (MachineIx, Stuck)> {
        let usual = core::mem::replace(&mut self.score, score);
        let trial = self.try_change(sim, change);
        self.score = usual;

        let trial = trial?;
        let displaced = trial.displaced.clone();
        self.undo(sim, trial);
        Ok(displaced)
    }

    /// How many of so many pending pods of a spec would then fit beside the moved pods. Nothing is changed.
    pub(super) fn followers_after(
        &mut self,
        sim: &mut Simulation<'_>,
        change: &Change,
        spec: SpecIx,
        count: usize,
    ) -> usize {
        let first = sim.opened.len();
        let Ok(trial) = self.try_change(sim, change) else { return 0 };
        let new = sim.opened[first..].iter().map(|one| one.node);
        let nodes: Vec<NodeIx> =
            if change.add.is_empty() { trial.targets().collect() } else { new.collect() };
        let served = place_followers(sim, &nodes, spec, count);
        self.undo(sim, trial);
        served
    }

    /// Later changes start from this one. Returns the machine that each pod goes to.
    pub(super) fn commit(&mut self, sim: &Simulation<'_>, trial: Trial) -> Vec<(u32, MachineIx)> {
        self.reserve.record(&trial.lifted, &trial.placed, trial.emptied.iter().map(|&(node, _)| node));
        let to_machine = |(pod, node): (u32, NodeIx)| match sim.what(node) {
            What::Machine(machine) => Some((pod, machine)),
            What::Opened(_) | What::Nobody => None,
        };
        let moves: Vec<(u32, MachineIx)> = trial.moves.into_iter().filter_map(to_machine).collect();
        self.receivers.extend(moves.iter().map(|&(_, machine)| machine));
        moves
    }

    pub(super) fn undo(&mut self, sim: &mut Simulation<'_>, trial: Trial) {
        sim.back_to(&trial.before);
        for (node, takes) in trial.emptied {
            self.targets.set(node, takes);
        }
    }

    /// Takes the pods and the headroom off these machines, and packs them tightly onto the others. Returns what has no
    /// room there, with so many `pending` pods of a spec. With `vanish`, the nodes are no domains of a topology spread any more.
    pub(super) fn pods_without_room(
        &mut self,
        sim: &mut Simulation<'_>,
        machines: &[MachineIx],
        vanish: bool,
        pending: Option<(SpecIx, usize)>,
    ) -> Option<(Trial, Vec<Room>)> {
        let trial = self.begin(sim, machines, Lift::Own).ok()?;
        let Ok(rest) = self.pack_tightly(sim, machines, &trial.lifted, vanish, pending) else {
            self.undo(sim, trial);
            return None;
        };
        Some((trial, rest))
    }

    fn pack_tightly(
        &mut self,
        sim: &mut Simulation<'_>,
        machines: &[MachineIx],
        headroom: &[Kept],
        vanish: bool,
        pending: Option<(SpecIx, usize)>,
    ) -> Result<Vec<Room>, OutOfWork> {
        let claims = headroom::lift(sim, headroom);
        let spread_out = SpreadOut::of(sim, machines);
        let mut load = Vec::new();
        for &machine in machines {
            let Some(node) = sim.nodes[machine] else { continue };
            let own: Vec<SpecIx> = sim.specs_on(machine).collect();
            vacate(sim, node, own.iter().copied(), vanish);
            load.extend(own.into_iter().map(|spec| moving_pod(sim, machine, spec)));
        }
        load.sort_by_key(|one| Reverse((sim.ledger.request(one.spec), sim.rank[one.spec])));

        let mut rest = pending.map_or_else(Vec::new, |(spec, count)| alloc::vec![(spec, None); count]);
        let specs = load.iter().map(|moving_pod| moving_pod.spec).chain(pending.map(|(spec, _)| spec));
        let followers: BTreeSet<SpecIx> = specs.filter(|&spec| is_follower(sim, spec)).collect();
        for moving_pod in load {
            // Where these pods may go depends on the new nodes, so they are placed together with them.
            let is_leader = followers.iter().any(|&follower| sim.ledger.follows(follower, moving_pod.spec));
            if is_leader || spread::is_over_hosts(sim, moving_pod.spec) {
                rest.push((moving_pod.spec, None));
                continue;
            }

            match self.targets.find(sim, moving_pod, &spread_out, score::tightest)? {
                Some(node) => _ = sim.ledger.place(moving_pod.spec, node),
                None => rest.push((moving_pod.spec, None)),
            }
        }

        let placement = self.reserve.place_again(sim, &mut self.targets, machines, claims)?;
        for group in placement.missing.iter().flat_map(|claim| &claim.groups) {
            rest.extend(core::iter::repeat_n((group.spec, group.only), group.left() as usize));
        }
        Ok(rest)
    }

    fn begin(
        &mut self,
        sim: &Simulation<'_>,
        machines: &[MachineIx],
        lift: Lift,
    ) -> Result<Trial, (MachineIx, Stuck)> {
        let lifted = self.headroom_at_stake(sim, machines, lift);
        let mut specs: BTreeSet<SpecIx> = lifted.iter().map(|kept| kept.spec).collect();
        for &machine in machines {
            specs.extend(sim.specs_on(machine));
            for spec in core::mem::take(&mut specs) {
                self.targets.prepare(sim, &self.reserve, spec).map_err(|OutOfWork| (machine, Stuck::Work))?;
            }
        }

        let nodes = machines.iter().filter_map(|&machine| sim.nodes[machine]);
        let emptied = nodes.map(|node| (node, self.targets.set(node, Takes::None))).collect();
        Ok(Trial {
            before: sim.mark(),
            emptied,
            moves: Vec::new(),
            lifted,
            placed: Vec::new(),
            displaced: Vec::new(),
        })
    }

    fn headroom_at_stake(&self, sim: &Simulation<'_>, machines: &[MachineIx], lift: Lift) -> Vec<Kept> {
        let mut nodes: BTreeSet<NodeIx> = machines.iter().filter_map(|&machine| sim.nodes[machine]).collect();
        let moves_anything = nodes.iter().any(|&node| self.reserve.is_on(node))
            || machines.iter().any(|&machine| sim.movable(machine).next().is_some());

        if moves_anything && lift == Lift::Reachable {
            let must_go = spread::must_go(sim, machines[0]);
            nodes.extend(
                self.reserve.nodes().filter(|&node| self.targets.is_open(sim, node, machines[0], must_go)),
            );
        }
        nodes.into_iter().flat_map(|node| self.reserve.on(node)).copied().collect()
    }

    /// An emptied node is a domain without replicas. So nodes with a spread over hosts go last, each when the others are gone.
    fn empty_in_turn(
        &mut self,
        sim: &mut Simulation<'_>,
        machines: &[MachineIx],
        trial: &mut Trial,
    ) -> Result<(), (MachineIx, Stuck)> {
        let has_host_spread =
            |&machine: &MachineIx| sim.specs_on(machine).any(|spec| spread::is_over_hosts(sim, spec));
        let (last, first): (Vec<_>, Vec<_>) = machines.iter().copied().partition(has_host_spread);
        let waits_for_ends = !last.is_empty() && machines.len() > 1;

        for machine in first.into_iter().chain(last) {
            self.empty(sim, machine, trial).map_err(|stuck| (machine, stuck))?;
            if let Some(node) = sim.nodes[machine].filter(|_| waits_for_ends) {
                sim.ledger.remove_node(node);
            }
        }
        Ok(())
    }

    /// Ostler evicts the pods itself, so it knows their order.
    const fn variant(&self) -> Variant {
        Variant { order: Order::AsGiven, score: self.score }
    }

    fn empty(
        &mut self,
        sim: &mut Simulation<'_>,
        machine: MachineIx,
        trial: &mut Trial,
    ) -> Result<(), Stuck> {
        let Some(node) = sim.nodes[machine] else { return Ok(()) };
        // Until it is gone, the node is an empty domain for pods with a topology spread.
        let has_spread =
            sim.specs_on(machine).any(|spec| sim.ledger.spec(spec).is_some_and(|one| !one.spread.is_empty()));
        // Replicas that must run together cannot start elsewhere while the last one waits here for one of them to be ready.
        let is_tied = |spec: SpecIx| self.replicas[spec] > 1 && sim.ledger.follows(spec, spec);
        let may_be_gone =
            sim.machine(machine).renewal == Some(EndCause::Broken) || !sim.specs_on(machine).any(is_tied);

        let moves = match self.move_pods(sim, machine, node, may_be_gone && !has_spread) {
            Err(Stuck::Pod(..)) if may_be_gone && has_spread && spread::may_vanish(sim, machine) => {
                self.move_pods(sim, machine, node, true)
            }
            moves => moves,
        };
        trial.moves.extend(moves?);
        Ok(())
    }

    /// The pods that are evicted at once, and those that follow: the ones beyond what their budget allows, and the last
    /// replica of an app. These wait for pods to start, which takes an unknown time, so they come in the worst order.
    fn in_waves(&self, sim: &Simulation<'_>, mut pods: Vec<BoundPod>) -> [Vec<BoundPod>; 2] {
        let (mut of_budget, mut of_spec) = (BTreeMap::<usize, u32>::new(), BTreeMap::<SpecIx, u32>::new());
        let goes_at_once = |&BoundPod { spec, is_exempt_from_budget, .. }: &BoundPod| {
            let nth = *of_spec.entry(spec).and_modify(|count| *count += 1).or_insert(1);
            let is_last = nth > 1 && nth == self.replicas[spec];
            let is_allowed = is_exempt_from_budget
                || self.budgets.covering(spec).first().is_none_or(|&budget| {
                    let before = *of_budget.entry(budget).and_modify(|count| *count += 1).or_default();
                    before < sim.problem.cluster.budgets[budget].allowed.max(1)
                });
            is_allowed && !is_last
        };
        pods.sort_by_key(|pod| self.turns[pod.spec]);
        let (mut first, mut later): (Vec<_>, Vec<_>) = pods.into_iter().partition(goes_at_once);
        // The scheduler tries a pod again when the one that it must follow has a node.
        first.sort_by_key(|pod| is_follower(sim, pod.spec));
        later.sort_by_key(|pod| Reverse(self.turns[pod.spec]));
        [first, later]
    }

    /// In the order of their eviction. A Job does not move, but the next one of its kind will need room elsewhere too,
    /// unless a replacement was launched for that.
    fn move_pods(
        &mut self,
        sim: &mut Simulation<'_>,
        machine: MachineIx,
        node: NodeIx,
        vanish: bool,
    ) -> Result<Vec<(u32, NodeIx)>, Stuck> {
        let is_replaced = sim.machine(machine).is_being_replaced();
        let pods = sim.movable(machine).filter(|pod| !(is_replaced && pod.must_complete())).collect();
        let [first, later] = self.in_waves(sim, pods);
        let (mark, spread_out) = (sim.ledger.mark(), SpreadOut::of(sim, &[machine]));
        let gone = first.len() + if vanish { later.len() } else { 0 };
        let pods = [first, later].concat();
        vacate(sim, node, pods[..gone].iter().map(|pod| pod.spec), vanish);
        let as_move = |(index, pod): (usize, &BoundPod)| PodMove {
            spec: pod.spec,
            from: (index >= gone).then_some(node),
        };
        let moves: Vec<_> = pods.iter().enumerate().map(as_move).collect();
        let places = predict(sim, &moves, self.variant(), |sim, index, feasible| {
            let pod = pods[index];
            let mut moving_pod = moving_pod(sim, machine, pod.spec);
            moving_pod.takes_any_node |= pod.must_complete();
            self.targets.filter(sim, moving_pod, &spread_out, feasible)?;
            if !feasible.is_empty() {
                return Ok(());
            }

            if !spread_out.at_risk(sim, pod.spec).is_empty() {
                self.targets.filter(sim, moving_pod, &SpreadOut::default(), feasible)?;
            }
            if !feasible.is_empty() {
                return Err(Stuck::Spread(pod.at));
            }
            Err(Stuck::Pod(pod.at, self.targets.why_none(sim, moving_pod)))
        });
        let places = places.inspect_err(|_| sim.ledger.back_to(mark))?;

        // For all others it stays where it is, without its pods, until it is gone indeed.
        sim.ledger.restore_node(node);
        Ok(pods.iter().map(|pod| pod.at).zip(places.into_iter().flatten()).collect())
    }
}

impl Change {
    pub(super) fn removal(machine: MachineIx) -> Self {
        Self { remove: alloc::vec![machine], add: Vec::new() }
    }

    /// Puts the new machines on the ledger.
    fn open(&self, sim: &mut Simulation<'_>) -> Vec<NodeIx> {
        let offerings = self.add.iter().flat_map(|&(offering, count)| (0..count).map(move |_| offering));
        offerings.map(|offering| sim.open(offering, LaunchCause::Replacement)).collect()
    }

    /// What the old machines cost per hour.
    pub(super) fn price(&self, sim: &Simulation<'_>) -> Price {
        self.remove.iter().map(|&machine| sim.machine(machine).price).sum()
    }

    /// By how much it raises the hourly bill, which may be less than nothing.
    pub(super) fn rise(&self, sim: &Simulation<'_>) -> i128 {
        i128::from(sim.problem.price_of(&self.add).0) - i128::from(self.price(sim).0)
    }

    /// Per hour, after the cost of the moves.
    pub(super) fn saving(&self, sim: &Simulation<'_>) -> Price {
        let moves = self.remove.iter().map(|&machine| sim.movable(machine).count()).sum();
        self.price(sim) - sim.problem.price_of(&self.add) - sim.problem.policy.cost.of_moves(moves)
    }

    /// Does it save this percentage, and keep to minimums and shares?
    pub(super) fn pays(&self, sim: &Simulation<'_>, percent: u32) -> bool {
        let saving = u128::from(self.saving(sim).0);
        let wanted = u128::from(self.price(sim).0) * u128::from(percent);
        let before = max_share::sizes(sim);
        let mut after = before.clone();
        self.add.iter().for_each(|&(offering, count)| after[offering] += count);
        let old = || self.remove.iter().filter_map(|&machine| sim.machine(machine).offering);
        old().for_each(|offering| after[offering] = after[offering].saturating_sub(1));
        saving > 0
            && saving * 100 >= wanted
            && old().all(|offering| sim.has_minimum(offering, |offering| after[offering]))
            && max_share::excess(sim, &after) <= max_share::excess(sim, &before)
    }
}

/// Returns how many of the pods have a place on these nodes.
pub(super) fn place_followers(
    sim: &mut Simulation<'_>,
    nodes: &[NodeIx],
    spec: SpecIx,
    count: usize,
) -> usize {
    let mut served = 0;
    while let Some(&node) = nodes.iter().find(|&&node| served < count && sim.ledger.fits(spec, node)) {
        sim.ledger.place(spec, node);
        served += 1;
    }
    served
}

fn is_follower(sim: &Simulation<'_>, spec: SpecIx) -> bool {
    sim.ledger.spec(spec).is_some_and(|spec| !spec.affinity.is_empty())
}

/// Takes these pods off the node. With `vanish`, the node is no domain of a topology spread any more.
fn vacate(sim: &mut Simulation<'_>, node: NodeIx, specs: impl Iterator<Item = SpecIx>, vanish: bool) {
    for spec in specs {
        sim.ledger.unplace(spec, node);
    }
    if vanish {
        sim.ledger.remove_node(node);
    }
}

/// By spec. Those that may be evicted in any order have the same number.
fn eviction_turns(sim: &Simulation<'_>) -> Vec<usize> {
    let order = |spec: SpecIx| sim.ledger.spec(spec).map(PodSpec::eviction_order);
    let orders: Vec<_> = SpecIx::all(sim.rank.len()).map(order).collect();
    let mut sorted = orders.clone();
    sorted.sort_unstable();
    orders.iter().map(|own| sorted.partition_point(|other| other < own)).collect()
}

fn moving_pod(sim: &Simulation<'_>, from: MachineIx, spec: SpecIx) -> MovingPod {
    MovingPod { spec, from, takes_any_node: spread::must_go(sim, from) }
}
