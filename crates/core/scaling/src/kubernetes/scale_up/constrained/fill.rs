//! Fills one draft. Each pod goes where it adds the least to the price, and gets a new node if all others would exceed the cap.

use super::demand::{App, Demand};
use super::draft::{Draft, Plan, Spot};
use crate::kubernetes::scale_up::existing_nodes::{chooses_its_place, how_many_fit};
use crate::kubernetes::scheduler::fit::Domains;
use crate::kubernetes::scheduler::ledger::NodeIx;
use crate::kubernetes::simulation::Simulation;
use alloc::vec::Vec;
use ostler_model::OfferingIx;

/// A pod that others must follow tries so many existing nodes, and as many planned ones.
const TRIES: usize = 3;
/// In a chain of affinities, so many leaders may try other places at once. Each multiplies the work.
const DEPTH: usize = 3;

/// There are as many hosts as anybody buys. So many keep a service up when one of them fails.
const HOSTS: u32 = 2;

/// How a spread over hosts is judged while nodes are still being added.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Hosts {
    /// Not yet, so that the pods' sizes alone tell how many nodes they need.
    Later,
    AsTheyAre,
    /// As if one more host stayed empty. No later node can spoil that.
    OneEmpty,
}

/// What differs between drafts.
#[derive(Clone)]
pub(super) struct Recipe {
    /// A node grows beyond this cost only for a pod that can have no new one.
    pub(super) cap: u64,
    pub(super) order: Vec<usize>,
    /// By app: its spreads do without so many of the offered domains.
    pub(super) forgone: Vec<u32>,
    /// Otherwise plain pods are left to the exact packing.
    pub(super) takes_plain: bool,
    pub(super) keeps_to_mix: bool,
    /// One node grows to the cap before the next does. Otherwise the one grows whose cost rises the least.
    pub(super) grows_in_turn: bool,
}

pub(super) struct Fill<'f, 'a> {
    sim: &'f mut Simulation<'a>,
    demand: &'f Demand,
    recipe: &'f Recipe,
    draft: Draft<'f>,
    /// By app.
    domains: Vec<Vec<Domains>>,
    /// The apps whose followers are being placed.
    leaders: Vec<usize>,
    /// How many more nodes may be looked at before shortcuts are taken.
    work: &'f mut u64,
}

/// Where the search for the next pod of an app begins.
#[derive(Default)]
struct Cursor {
    existing: usize,
    planned: usize,
    /// The planned nodes before this one have refused for good.
    first: usize,
}

impl<'f, 'a> Fill<'f, 'a> {
    pub(super) fn new(
        sim: &'f mut Simulation<'a>,
        demand: &'f Demand,
        recipe: &'f Recipe,
        hosts: Hosts,
        work: &'f mut u64,
    ) -> Self {
        let offered_hosts = if hosts == Hosts::OneEmpty { u32::MAX } else { HOSTS };
        let domains = |(app, &forgone): (&App, &u32)| {
            let assumed = |offered: &Option<u32>| Domains {
                at_least: offered.unwrap_or(offered_hosts).saturating_sub(forgone),
                is_lenient: offered.is_none() && hosts == Hosts::Later,
            };
            app.offered.iter().map(assumed).collect()
        };
        let domains = demand.apps.iter().zip(&recipe.forgone).map(domains).collect();
        Self { draft: Draft::new(sim, demand), sim, demand, recipe, domains, leaders: Vec::new(), work }
    }

    /// The nodes of an earlier plan are there from the start, so that spreads see them all.
    pub(super) fn plan(mut self, earlier: Option<Plan>) -> Plan {
        for (_, node) in earlier.into_iter().flat_map(|plan| plan.nodes) {
            self.draft.add_node(self.sim, node.site, node.size, node.offerings);
        }

        let apps = &self.demand.apps;
        let mut order = self.recipe.order.clone();
        order.retain(|&app| self.recipe.takes_plain || !apps[app].is_plain);
        loop {
            let before = self.draft.placed();
            for &app in &order {
                self.place(app, u64::MAX);
            }
            if self.draft.placed() == before {
                return self.draft.finish(self.sim);
            }
            order.retain(|&app| apps[app].asks_again);
        }
    }

    /// Places up to so many pods of an app. Returns whether they and their followers all have a place.
    fn place(&mut self, app: usize, count: u64) -> bool {
        let rest = self.draft.left[app].saturating_sub(count);
        let mut cursor = Cursor::default();
        let mut is_complete = true;
        while self.draft.left[app] > rest {
            let Some(spot) = self.find(app, &mut cursor) else { return false };
            is_complete &= self.lead(app, spot);
        }
        is_complete
    }

    /// A pod that others must follow goes where the most of them can.
    fn lead(&mut self, app: usize, usual: Spot) -> bool {
        let before = self.draft.placed();
        let is_complete = self.place_with_followers(app, usual);
        if is_complete || self.leaders.len() >= DEPTH || *self.work == 0 {
            return is_complete;
        }

        let mut best = (self.draft.placed(), usual);
        self.draft.back_to(self.sim, before);
        for spot in self.other_spots(app) {
            if self.place_with_followers(app, spot) {
                return true;
            }
            if self.draft.placed() > best.0 {
                best = (self.draft.placed(), spot);
            }
            self.draft.back_to(self.sim, before);
        }
        self.place_with_followers(app, best.1)
    }

    /// Each pod of a leader brings an equal share of its followers. The first pod of an app that stays together brings all.
    fn place_with_followers(&mut self, app: usize, spot: Spot) -> bool {
        let own = &self.demand.apps[app];
        let is_first = chooses_its_place(self.sim, own.spec);
        self.draft.place(self.sim, app, spot);
        if self.leaders.len() > 2 * DEPTH {
            return true;
        }

        let mut is_complete = true;
        self.leaders.push(app);
        for &follower in &own.followers {
            let is_sibling = self.sim.ledger.follows(own.spec, self.demand.apps[follower].spec);
            if !self.leaders.contains(&follower) && (is_first || !is_sibling) {
                is_complete &= self.place(follower, self.share_of(follower));
            }
        }
        if is_first {
            is_complete &= self.place(app, u64::MAX);
        }
        self.leaders.pop();
        is_complete
    }

    /// How many of a follower's pods the leader that was just placed brings. Pods with a volume each are apps of their own.
    fn share_of(&self, follower: usize) -> u64 {
        let leaders = self.demand.apps[follower].leaders.iter();
        let to_come: u64 = leaders.map(|&leader| self.draft.left[leader]).sum();
        self.draft.left[follower].div_ceil(to_come + 1)
    }

    fn other_spots(&mut self, app: usize) -> Vec<Spot> {
        let existing = self.demand.apps[app].nodes.iter().filter(|&&node| self.fits_existing(app, node));
        let mut spots: Vec<Spot> = existing.take(TRIES).map(|&node| Spot::Existing(node)).collect();

        let cap = self.recipe.cap;
        let planned = (0..self.draft.nodes.len()).rev().filter_map(|at| self.planned_spot(app, at, cap));
        spots.extend(planned.take(TRIES).map(|(_, spot)| spot));
        spots.extend(
            self.new_spots(app, false)
                .into_iter()
                .filter_map(|(offering, spot)| self.fits_new(app, offering).then_some(spot)),
        );
        spots
    }

    fn find(&mut self, app: usize, cursor: &mut Cursor) -> Option<Spot> {
        if let Some(spot) =
            self.on_existing(app, cursor).or_else(|| self.on_planned(app, cursor, self.recipe.cap))
        {
            return Some(spot);
        }

        let mut new = self.new_spots(app, self.recipe.keeps_to_mix).into_iter();
        let Some((_, spot)) = new.find(|&(offering, _)| self.fits_new(app, offering)) else {
            return self.on_planned(app, &mut Cursor::default(), u64::MAX);
        };
        cursor.planned = self.draft.nodes.len();
        if !self.demand.apps[app].asks_again {
            cursor.first = cursor.planned;
        }
        Some(spot)
    }

    fn on_existing(&mut self, app: usize, cursor: &mut Cursor) -> Option<Spot> {
        let App { nodes, asks_again, .. } = &self.demand.apps[app];
        let again = if *asks_again { cursor.existing } else { 0 };
        for at in (cursor.existing..nodes.len()).chain(0..again) {
            *self.work = self.work.saturating_sub(1);
            if self.fits_existing(app, nodes[at]) {
                cursor.existing = at;
                return Some(Spot::Existing(nodes[at]));
            }
        }

        cursor.existing = nodes.len();
        None
    }

    /// A planned node that has room as it is comes first.
    fn on_planned(&mut self, app: usize, cursor: &mut Cursor, cap: u64) -> Option<Spot> {
        let mut best = None;
        let mut highest_rise = u64::MAX;
        for at in (cursor.planned..self.draft.nodes.len()).chain(cursor.first..cursor.planned) {
            let cost = self.demand.cost[self.draft.offering_of(&self.draft.nodes[at])];
            let most = cap.clamp(cost, cost.saturating_add(highest_rise));
            let Some((grown, spot)) = self.planned_spot(app, at, most) else { continue };
            if grown == cost {
                cursor.planned = at;
                return Some(spot);
            }

            let rank = if self.recipe.grows_in_turn { u64::MAX - cost } else { grown - cost };
            if best.is_none_or(|(lowest, _)| rank < lowest) {
                best = Some((rank, spot));
                highest_rise = rank - 1;
            }
        }
        best.map(|(_, spot)| spot)
    }

    /// Also returns what the node would cost.
    fn planned_spot(&mut self, app: usize, at: usize, most: u64) -> Option<(u64, Spot)> {
        *self.work = self.work.saturating_sub(1);
        let size =
            self.draft.size_with(at, app, self.sim.ledger.request(self.demand.apps[app].spec), most)?;
        let node = &self.draft.nodes[at];
        let cost = self.demand.cost[self.demand.sites[node.site].offerings[size]];
        self.is_allowed(app, node.node).then_some((cost, Spot::Planned { at, size }))
    }

    /// A new node in each site, with its first offering. The site comes first in which such pods cost the least.
    fn new_spots(&mut self, app: usize, wants_mix: bool) -> Vec<(OfferingIx, Spot)> {
        *self.work = self.work.saturating_sub(self.demand.cost.len() as u64);
        let own = &self.demand.apps[app];
        let request = self.sim.ledger.request(own.spec);
        let pods: u64 = self.draft.left.iter().sum();
        let cost_of_a_pod = |offering: OfferingIx| {
            let may_fill = self.demand.cost[offering] <= self.recipe.cap;
            let held = how_many_fit(request, &self.demand.free[offering])
                .filter(|_| may_fill)
                .unwrap_or(1)
                .clamp(1, pods);
            (u128::from(self.demand.cost[offering]) << 16) / u128::from(held)
        };
        let is_open =
            |offering: OfferingIx| own.offerings.has(offering) && self.draft.supply.left(offering) > 0;
        let is_of_mix =
            |offering: OfferingIx| wants_mix && own.among.as_ref().is_some_and(|mix| mix.has(offering));

        let mut spots = Vec::new();
        for (n, site) in self.demand.sites.iter().enumerate() {
            let keeps_to_mix =
                site.offerings.iter().any(|&offering| is_of_mix(offering) && is_open(offering));
            let mut sizes = site
                .offerings
                .iter()
                .enumerate()
                .filter(|&(_, &offering)| is_open(offering) && is_of_mix(offering) == keeps_to_mix);
            let Some((size, &first)) = sizes.next() else { continue };

            let larger = sizes
                .map(|(_, &offering)| offering)
                .take_while(|&offering| self.demand.cost[offering] <= self.recipe.cap);
            let lowest = larger.map(cost_of_a_pod).fold(cost_of_a_pod(first), u128::min);
            let dislike =
                self.sim.ledger.dislike(&[(own.spec, 1)], &self.sim.problem.offerings[first].template);
            let rank = (!keeps_to_mix, site.tier, lowest, dislike, self.draft.crowds[n]);
            spots.push((rank, first, Spot::New { site: n, size, keeps_to_mix }));
        }

        spots.sort_by_key(|&(rank, first, _)| (rank, first));
        spots.into_iter().map(|(_, first, spot)| (first, spot)).collect()
    }

    fn is_allowed(&self, app: usize, node: NodeIx) -> bool {
        self.sim.ledger.fits_beside_others(self.demand.apps[app].spec, node, &self.domains[app])
    }

    fn fits_existing(&self, app: usize, node: NodeIx) -> bool {
        self.sim.ledger.fits(self.demand.apps[app].spec, node) && self.is_allowed(app, node)
    }

    fn fits_new(&mut self, app: usize, offering: OfferingIx) -> bool {
        let mark = self.sim.ledger.mark();
        let node = self.sim.ledger.add_node(&self.sim.problem.offerings[offering].template);
        let fits = self.is_allowed(app, node);
        self.sim.ledger.back_to(mark);
        fits
    }
}
