//! Planned nodes whose type is still open. Each is a set of pods and the offerings that could hold them, and counts at the
//! price of the cheapest.

use super::demand::Demand;
use crate::binpack::Bits;
use crate::kubernetes::scale_up::has_room;
use crate::kubernetes::scale_up::pending::PendingGroup;
use crate::kubernetes::scheduler::ledger::{Mark, NodeIx};
use crate::kubernetes::simulation::Simulation;
use crate::supply::Supply;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx, SpecIx};

#[derive(Clone)]
pub(super) struct Planned {
    pub(super) site: usize,
    /// The offerings that all of its pods accept, large enough or not.
    pub(super) offerings: Bits,
    /// The place in its site of the cheapest one that holds them.
    pub(super) size: usize,
    /// What stands for it in the ledger, for spreads, affinities and ports.
    pub(super) node: NodeIx,
    load: Vec<i64>,
}

/// Where a pod can go.
#[derive(Clone, Copy)]
pub(super) enum Spot {
    Existing(NodeIx),
    /// A planned node, and its size with the pod.
    Planned {
        at: usize,
        size: usize,
    },
    New {
        site: usize,
        size: usize,
        keeps_to_mix: bool,
    },
}

struct Step {
    app: usize,
    node: NodeIx,
    mark: Mark,
    /// The planned node, and what it was before unless it is new.
    changed: Option<(usize, Option<Planned>)>,
}

pub(super) struct Draft<'d> {
    demand: &'d Demand,
    pub(super) nodes: Vec<Planned>,
    /// How many pods of each app have no place.
    pub(super) left: Vec<u64>,
    /// How many nodes each site has.
    pub(super) crowds: Vec<u64>,
    pub(super) supply: Supply,
    start: Mark,
    steps: Vec<Step>,
}

impl<'d> Draft<'d> {
    pub(super) fn new(sim: &Simulation<'_>, demand: &'d Demand) -> Self {
        let crowds = demand
            .sites
            .iter()
            .map(|site| site.offerings.iter().map(|&offering| sim.size_of(offering)).sum());
        Self {
            demand,
            nodes: Vec::new(),
            left: demand.apps.iter().map(|app| app.count).collect(),
            crowds: crowds.collect(),
            supply: sim.supply.clone(),
            start: sim.ledger.mark(),
            steps: Vec::new(),
        }
    }

    pub(super) fn offering_of(&self, node: &Planned) -> OfferingIx {
        self.demand.sites[node.site].offerings[node.size]
    }

    /// The size that a planned node would have with one more pod, at this cost at most.
    pub(super) fn size_with(&mut self, at: usize, app: usize, request: &[i64], most: u64) -> Option<usize> {
        let node = &self.nodes[at];
        let own = self.offering_of(node);
        let larger = self.demand.sites[node.site].offerings.iter().enumerate().skip(node.size);
        for (size, &offering) in larger.take_while(|&(_, &offering)| self.demand.cost[offering] <= most) {
            let mut amounts = node.load.iter().zip(request).zip(&self.demand.free[offering]);
            let will_do = self.demand.apps[app].offerings.has(offering)
                && node.offerings.has(offering)
                && amounts.all(|((load, more), &free)| load + more <= free.max(0));
            if will_do && (offering == own || can_swap(&mut self.supply, own, offering)) {
                return Some(size);
            }
        }
        None
    }

    /// Returns its place.
    pub(super) fn add_node(
        &mut self,
        sim: &mut Simulation<'_>,
        site: usize,
        size: usize,
        offerings: Bits,
    ) -> usize {
        let offering = self.demand.sites[site].offerings[size];
        let node = sim.ledger.add_node(&sim.problem.offerings[offering].template);
        self.supply.take(offering, 1);
        self.crowds[site] += 1;
        self.nodes.push(Planned {
            site,
            offerings,
            size,
            node,
            load: alloc::vec![0; self.demand.free[offering].len()],
        });
        self.nodes.len() - 1
    }

    pub(super) fn place(&mut self, sim: &mut Simulation<'_>, app: usize, spot: Spot) {
        let own = &self.demand.apps[app];
        let mark = sim.ledger.mark();
        let (node, changed) = match spot {
            Spot::Existing(node) => (node, None),
            Spot::Planned { at, size } => {
                let before = self.nodes[at].clone();
                self.resize(at, size);
                (before.node, Some((at, Some(before))))
            }
            Spot::New { site, size, keeps_to_mix } => {
                let offerings = own.among.as_ref().filter(|_| keeps_to_mix).unwrap_or(&own.offerings);
                let at = self.add_node(sim, site, size, offerings.clone());
                (self.nodes[at].node, Some((at, None)))
            }
        };

        if let Some((at, _)) = changed {
            let planned = &mut self.nodes[at];
            planned.offerings.intersect(&own.offerings);
            planned.load.iter_mut().zip(sim.ledger.request(own.spec)).for_each(|(load, more)| *load += more);
        }
        sim.ledger.place(own.spec, node);
        self.left[app] -= 1;
        self.steps.push(Step { app, node, mark, changed });
    }

    fn resize(&mut self, at: usize, size: usize) {
        self.supply.give_back(self.offering_of(&self.nodes[at]), 1);
        self.nodes[at].size = size;
        self.supply.take(self.offering_of(&self.nodes[at]), 1);
    }

    pub(super) fn placed(&self) -> usize {
        self.steps.len()
    }

    /// Takes pods back until only so many are placed.
    pub(super) fn back_to(&mut self, sim: &mut Simulation<'_>, placed: usize) {
        for step in self.steps.split_off(placed).into_iter().rev() {
            sim.ledger.back_to(step.mark);
            self.left[step.app] += 1;
            match step.changed {
                Some((at, Some(before))) => {
                    self.resize(at, before.size);
                    self.nodes[at] = before;
                }
                Some((at, None)) => {
                    let node = self.nodes.remove(at);
                    self.supply.give_back(self.offering_of(&node), 1);
                    self.crowds[node.site] -= 1;
                }
                None => {}
            }
        }
    }

    /// Chooses the types, and takes the draft off the ledger.
    pub(super) fn finish(mut self, sim: &mut Simulation<'_>) -> Plan {
        let mut pods = alloc::vec![Vec::new(); self.nodes.len()];
        for step in &self.steps {
            if let Some((at, _)) = step.changed {
                pods[at].push((self.demand.apps[step.app].spec, 1));
            }
        }
        sim.ledger.back_to(self.start);

        let mut sizes: Vec<u64> = sim.problem.each_offering().map(|offering| sim.size_of(offering)).collect();
        let mut nodes = Vec::new();
        for (at, pods) in pods.iter().enumerate().filter(|(_, pods)| !pods.is_empty()) {
            let size = self.best_size(sim, at, pods, &sizes);
            self.resize(at, size);
            let offering = self.offering_of(&self.nodes[at]);
            sizes[offering] += 1;
            nodes.push((offering, self.nodes[at].clone()));
        }
        Plan { nodes, pods: self.steps.iter().map(|step| (step.app, step.node)).collect() }
    }

    /// Among offerings of one price, the preferences of the pods choose, and then the balance of the pools.
    fn best_size(&mut self, sim: &Simulation<'_>, at: usize, pods: &[(SpecIx, u64)], sizes: &[u64]) -> usize {
        let node = &self.nodes[at];
        let own = self.offering_of(node);
        let Demand { cost, free, sites, .. } = self.demand;

        let mut best = None;
        for (size, &offering) in sites[node.site]
            .offerings
            .iter()
            .enumerate()
            .take_while(|&(_, &offering)| cost[offering] <= cost[own])
        {
            if node.offerings.has(offering)
                && has_room(&node.load, &free[offering])
                && can_swap(&mut self.supply, own, offering)
            {
                let rank = (
                    cost[offering],
                    sim.ledger.dislike(pods, &sim.problem.offerings[offering].template),
                    sizes[offering],
                    size,
                );
                best = Some(best.map_or(rank, |best| rank.min(best)));
            }
        }
        best.map_or(node.size, |(.., size)| size)
    }
}

fn can_swap(supply: &mut Supply, old: OfferingIx, new: OfferingIx) -> bool {
    supply.give_back(old, 1);
    let has_room = supply.left(new) > 0;
    supply.take(old, 1);
    has_room
}

/// A finished draft.
pub(super) struct Plan {
    /// Each with its offering.
    pub(super) nodes: Vec<(OfferingIx, Planned)>,
    /// The app of each pod and its node, in the order in which they were placed.
    pub(super) pods: Vec<(usize, NodeIx)>,
}

impl Plan {
    /// Opens all machines first, as the scheduler will see them, and then seats the pods that pass all filters. Returns their
    /// specs and nodes.
    pub(super) fn carry_out(
        &self,
        sim: &mut Simulation<'_>,
        pending: &mut [PendingGroup],
        cause: LaunchCause,
    ) -> Vec<(SpecIx, NodeIx)> {
        let opened: Vec<NodeIx> = self.nodes.iter().map(|&(offering, _)| sim.open(offering, cause)).collect();
        let real = |node: NodeIx| {
            self.nodes.binary_search_by_key(&node, |(_, planned)| planned.node).map_or(node, |at| opened[at])
        };
        let mut waiting: Vec<_> = self.pods.iter().map(|&(app, node)| (app, real(node))).collect();

        let mut seated = Vec::new();
        loop {
            let before = seated.len();
            for (app, node) in core::mem::take(&mut waiting) {
                let group = &mut pending[app];
                if sim.ledger.fits(group.spec, node) {
                    group.seat(sim, node, 1);
                    seated.push((group.spec, node));
                } else {
                    waiting.push((app, node));
                }
            }
            if seated.len() == before {
                return seated;
            }
        }
    }
}
