//! Greedily places all pods in one [`Draft`], which is a set of new nodes whose instance types are not final. An *app*
//! is a group of pods with the same spec. Each pod takes the first of these that works:
//!
//! 1. free room on an existing node, or on a node of the draft;
//! 2. a node of the draft that grows to a larger offering, within the cost cap;
//! 3. a new node;
//! 4. a node of the draft that grows beyond the cap.
//!
//! A pod that is the target of a required affinity is placed together with its share of the dependent pods. If those do
//! not fit near it, the search backtracks and tries other nodes for the target.
//!
//! An *offering* is one kind of machine that a pool can launch. A [*site*](super::demand::Site) is a set of offerings
//! in the same topology domains, such as all instance types of one zone. A node's *size* is the index of its offering
//! in its site, which is sorted by cost.

use super::demand::{App, Demand, Tier};
use super::draft::{Destination, Draft, NodePlan};
use crate::kubernetes::scale_up::existing_nodes::{awaits_first_affinity_match, how_many_fit};
use crate::kubernetes::scheduler::cluster::{NodeIx, PreferencePenalty};
use crate::kubernetes::scheduler::fit::AssumedDomains;
use crate::kubernetes::simulation::Simulation;
use alloc::vec::Vec;
use ostler_model::OfferingIx;

/// When backtracking, an affinity target tries this many existing nodes, and as many nodes of the draft.
const ALTERNATIVES_MAX: usize = 3;
/// In a chain of affinities, only this many levels backtrack, because each level multiplies the work.
const BACKTRACK_DEPTH_MAX: usize = 3;

/// The number of hosts that a topology spread constraint over hosts is assumed to have. Any number could be launched,
/// and two are enough to keep a service up when one fails.
const ASSUMED_HOSTS: u32 = 2;

/// How a topology spread constraint over hosts is checked while nodes are still being added.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum HostSpread {
    /// The skew is ignored once there are [`ASSUMED_HOSTS`], so that the pods' requests determine the number of nodes.
    Deferred,
    /// The skew is checked against the nodes that exist so far.
    Enforced,
    /// The skew is checked as if another host stayed empty, so that no later node can violate the constraint.
    AssumeEmptyHost,
}

/// The parameters that differ between drafts.
#[derive(Clone)]
pub(super) struct DraftOptions {
    /// A node grows beyond this cost only for a pod that cannot get a new node.
    pub(super) cost_cap: u64,
    /// Indices into [`Demand::apps`], in the order of placement.
    pub(super) app_order: Vec<usize>,
    /// For each app, how many of its [possible domains](App::possible_domains) are not expected to get a node.
    pub(super) skipped_domains: Vec<u32>,
    /// If false, the apps with [simple constraints](App::is_simple) are left to bin packing.
    pub(super) includes_simple_pods: bool,
    /// Whether new nodes use the [preferred offerings](App::preferred_offerings) of their first pod where possible.
    pub(super) uses_preferred_offerings: bool,
    /// If true, the most expensive node grows until it reaches the cap. Otherwise the node grows whose cost rises the
    /// least.
    pub(super) grows_largest_node: bool,
}

/// The state of filling one draft. Apps are identified by their index in [`Demand::apps`].
pub(super) struct Filler<'f, 'a> {
    sim: &'f mut Simulation<'a>,
    demand: &'f Demand,
    options: &'f DraftOptions,
    draft: Draft<'f>,
    /// For each app, one entry for each of its topology spread constraints.
    assumed_domains: Vec<Vec<AssumedDomains>>,
    /// The chain of affinity targets whose dependents are being placed.
    target_stack: Vec<usize>,
    /// How many more nodes may be examined. At zero, the draft is finished without backtracking.
    work_left: &'f mut u64,
}

/// Where the search for the next pod of an app resumes, so that full nodes are not examined for every pod.
#[derive(Default)]
struct Cursor {
    /// An index into [`App::existing_nodes`].
    existing: usize,
    /// An index into [`Draft::nodes`].
    drafted: usize,
    /// The draft's nodes before this index will never accept the app.
    first_usable_drafted: usize,
}

/// A node of the draft that can take a pod, and what the node would cost afterwards.
struct Growth {
    cost: u64,
    destination: Destination,
}

/// A node that could be added for a pod, and its initial offering.
struct NewNode {
    offering: OfferingIx,
    destination: Destination,
}

/// The sort key for new nodes. The node with the smallest key is tried first, and fields compare from top to bottom.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct NewNodeRank {
    lacks_preferred_offering: bool,
    /// Offerings that are a last resort, such as those that failed recently, come last. Then a higher pool priority
    /// comes first.
    tier: Tier,
    cost_per_pod: u128,
    preference_penalty: PreferencePenalty,
    /// Among equally good sites, such as zones, the one with the fewest nodes wins.
    nodes_in_site: u64,
    offering: OfferingIx,
}

impl<'f, 'a> Filler<'f, 'a> {
    pub(super) fn new(
        sim: &'f mut Simulation<'a>,
        demand: &'f Demand,
        options: &'f DraftOptions,
        host_spread: HostSpread,
        work_left: &'f mut u64,
    ) -> Self {
        let apps = demand.apps.iter().zip(&options.skipped_domains);
        let assumed_domains = apps.map(|(app, &skipped)| assume_domains(app, skipped, host_spread)).collect();
        let draft = Draft::new(sim, demand);
        Self { sim, demand, options, draft, assumed_domains, target_stack: Vec::new(), work_left }
    }

    /// Places as many pods as possible, and leaves the simulation unchanged. The nodes of `previous` are added empty
    /// before any pod is placed, so that topology spread constraints count all of their domains.
    pub(super) fn fill(mut self, previous: Option<NodePlan>) -> NodePlan {
        if let Some(previous) = previous {
            for (_, node) in previous.nodes {
                self.draft.add_node(self.sim, node.site, node.size, node.allowed_offerings);
            }
        }

        let apps = &self.demand.apps;
        let mut order = self.options.app_order.clone();
        if !self.options.includes_simple_pods {
            order.retain(|&app| !apps[app].is_simple);
        }

        // Placing one app can satisfy the affinity or topology spread of another, so repeat until a pass places
        // nothing.
        loop {
            let before = self.draft.placed_count();
            for &app in &order {
                self.place_pods(app, u64::MAX);
            }
            if self.draft.placed_count() == before {
                return self.draft.finish(self.sim);
            }
            order.retain(|&app| apps[app].may_fit_later);
        }
    }

    /// Places up to `count` pods of an app. Returns whether all of them, and their dependents, were placed.
    fn place_pods(&mut self, app: usize, count: u64) -> bool {
        let remaining = self.draft.unplaced[app].saturating_sub(count);
        let mut cursor = Cursor::default();
        let mut placed_all = true;
        while self.draft.unplaced[app] > remaining {
            let Some(destination) = self.find_destination(app, &mut cursor) else { return false };
            placed_all &= self.place_with_backtracking(app, destination);
        }
        placed_all
    }

    /// Places one pod at `first_choice`. If some of its dependents do not fit, moves it to the destination where the
    /// most of them do, unless the backtracking is too deep or no work is left. Returns whether all dependents were
    /// placed.
    fn place_with_backtracking(&mut self, app: usize, first_choice: Destination) -> bool {
        let before = self.draft.placed_count();
        let placed_all = self.place_with_dependents(app, first_choice);
        if placed_all || self.target_stack.len() >= BACKTRACK_DEPTH_MAX || *self.work_left == 0 {
            return placed_all;
        }

        let mut best_destination = first_choice;
        let mut most_placed = self.draft.placed_count();
        self.draft.revert(self.sim, before);
        for destination in self.alternative_destinations(app) {
            if self.place_with_dependents(app, destination) {
                return true;
            }
            if self.draft.placed_count() > most_placed {
                best_destination = destination;
                most_placed = self.draft.placed_count();
            }
            self.draft.revert(self.sim, before);
        }
        self.place_with_dependents(app, best_destination)
    }

    /// Places one pod, and then its share of the pods that have an affinity to it. If it is the first pod of an app
    /// whose required affinity no pod matches yet, also places the app's other replicas. Returns whether all of those
    /// pods were placed.
    fn place_with_dependents(&mut self, app_index: usize, destination: Destination) -> bool {
        let app = &self.demand.apps[app_index];
        let is_first_replica = awaits_first_affinity_match(self.sim, app.spec);
        self.draft.place(self.sim, app_index, destination);
        // Limit the recursion. The rest of a very long chain is placed by the passes in `fill`.
        if self.target_stack.len() > 2 * BACKTRACK_DEPTH_MAX {
            return true;
        }

        let mut placed_all = true;
        self.target_stack.push(app_index);
        for &dependent in &app.dependents {
            // Apps with an affinity to each other are all placed together with their very first pod.
            let is_mutual = self.sim.cluster.has_affinity_to(app.spec, self.demand.apps[dependent].spec);
            let follows_this_pod = is_first_replica || !is_mutual;
            // An app on the stack is already being placed, further up in a cycle of affinities.
            if follows_this_pod && !self.target_stack.contains(&dependent) {
                placed_all &= self.place_pods(dependent, self.share_per_target(dependent));
            }
        }
        // The first pod of an app with an affinity to itself fixes the domain, so all other replicas must fit there
        // too.
        if is_first_replica {
            placed_all &= self.place_pods(app_index, u64::MAX);
        }
        self.target_stack.pop();
        placed_all
    }

    /// How many pods of `dependent` go with the target pod that was just placed. For example, with 10 dependent pods
    /// and 2 more target pods to come, the share is 4. All target apps count, because pods with a volume each are
    /// separate apps.
    fn share_per_target(&self, dependent: usize) -> u64 {
        let targets = self.demand.apps[dependent].affinity_targets.iter();
        let targets_to_come: u64 = targets.map(|&target| self.draft.unplaced[target]).sum();
        self.draft.unplaced[dependent].div_ceil(targets_to_come + 1)
    }

    /// The destinations to try when backtracking: a few existing nodes, the newest nodes of the draft, and a new node
    /// in each site.
    fn alternative_destinations(&mut self, app: usize) -> Vec<Destination> {
        let existing =
            self.demand.apps[app].existing_nodes.iter().filter(|&&node| self.fits_on_existing(app, node));
        let mut destinations: Vec<Destination> =
            existing.take(ALTERNATIVES_MAX).map(|&node| Destination::Existing(node)).collect();

        let mut drafted = 0;
        for index in (0..self.draft.nodes.len()).rev() {
            let Some(growth) = self.growth_for_pod(app, index, self.options.cost_cap) else { continue };
            destinations.push(growth.destination);
            drafted += 1;
            if drafted == ALTERNATIVES_MAX {
                break;
            }
        }

        let use_preferred = false;
        for new_node in self.new_node_options(app, use_preferred) {
            if self.fits_on_new(app, new_node.offering) {
                destinations.push(new_node.destination);
            }
        }
        destinations
    }

    /// Chooses the destination for the next pod of an app, in the order of the module comment.
    fn find_destination(&mut self, app: usize, cursor: &mut Cursor) -> Option<Destination> {
        if let Some(destination) = self.find_existing(app, cursor) {
            return Some(destination);
        }
        if let Some(destination) = self.find_drafted(app, cursor, self.options.cost_cap) {
            return Some(destination);
        }

        for new_node in self.new_node_options(app, self.options.uses_preferred_offerings) {
            if self.fits_on_new(app, new_node.offering) {
                // The app's next pod tries the new node first.
                cursor.drafted = self.draft.nodes.len();
                if !self.demand.apps[app].may_fit_later {
                    cursor.first_usable_drafted = cursor.drafted;
                }
                return Some(new_node.destination);
            }
        }

        // No new node can take the pod, so let a node of the draft grow beyond the cost cap.
        self.find_drafted(app, &mut Cursor::default(), u64::MAX)
    }

    /// The next existing node on which the pod fits.
    fn find_existing(&mut self, app: usize, cursor: &mut Cursor) -> Option<Destination> {
        let App { existing_nodes, may_fit_later, .. } = &self.demand.apps[app];
        // Wrap around only if a node that rejected an earlier pod may accept this one.
        let revisited = if *may_fit_later { 0..cursor.existing } else { 0..0 };
        for index in (cursor.existing..existing_nodes.len()).chain(revisited) {
            *self.work_left = self.work_left.saturating_sub(1);
            if self.fits_on_existing(app, existing_nodes[index]) {
                cursor.existing = index;
                return Some(Destination::Existing(existing_nodes[index]));
            }
        }

        cursor.existing = existing_nodes.len();
        None
    }

    /// The first node of the draft that holds the pod at no extra cost, or else the best one to grow within `cost_cap`.
    fn find_drafted(&mut self, app: usize, cursor: &mut Cursor, cost_cap: u64) -> Option<Destination> {
        let mut best = None;
        // Larger increases cannot beat the best node so far, so those sizes need not be examined.
        let mut max_increase = u64::MAX;
        for index in
            (cursor.drafted..self.draft.nodes.len()).chain(cursor.first_usable_drafted..cursor.drafted)
        {
            let cost = self.demand.costs[self.draft.offering_of(&self.draft.nodes[index])];
            // A node that is already above the cap may keep its size. For example, with a cap of 8 and a `max_increase`
            // of 2, a node that costs 4 may grow to 6, and one that costs 10 stays at 10.
            let highest_useful_cost = cost.saturating_add(max_increase);
            let max_cost = cost_cap.clamp(cost, highest_useful_cost);
            let Some(growth) = self.growth_for_pod(app, index, max_cost) else { continue };
            if growth.cost == cost {
                cursor.drafted = index;
                return Some(growth.destination);
            }

            // The node with the lowest rank grows: either the most expensive, or the one whose cost rises the least.
            let rank = if self.options.grows_largest_node { u64::MAX - cost } else { growth.cost - cost };
            if best.is_none_or(|(best_rank, _)| rank < best_rank) {
                best = Some((rank, growth.destination));
                // With `grows_largest_node`, the rank is so high that this prunes nothing.
                max_increase = rank - 1;
            }
        }
        best.map(|(_, destination)| destination)
    }

    /// How the draft's node at `index` could take one more pod of the app, at a cost of at most `max_cost`.
    fn growth_for_pod(&mut self, app: usize, index: usize, max_cost: u64) -> Option<Growth> {
        *self.work_left = self.work_left.saturating_sub(1);
        let request = self.sim.cluster.request(self.demand.apps[app].spec);
        let size = self.draft.size_with_pod(index, app, request, max_cost)?;

        let node = &self.draft.nodes[index];
        if !self.passes_inter_pod_filters(app, node.node) {
            return None;
        }
        let cost = self.demand.costs[self.demand.sites[node.site].offerings[size]];
        Some(Growth { cost, destination: Destination::Drafted { index, size } })
    }

    /// One new node for each site that can run the app, the best site first. Each node begins with the site's cheapest
    /// usable offering. With `use_preferred`, a site that has preferred offerings uses only those.
    fn new_node_options(&mut self, app_index: usize, use_preferred: bool) -> Vec<NewNode> {
        *self.work_left = self.work_left.saturating_sub(self.demand.costs.len() as u64);
        let app = &self.demand.apps[app_index];
        let request = self.sim.cluster.request(app.spec);
        let unplaced_pods: u64 = self.draft.unplaced.iter().sum();
        let is_usable = |offering: OfferingIx| {
            app.offerings.contains(offering) && self.draft.limits.remaining(offering) > 0
        };
        let is_preferred = |offering: OfferingIx| {
            use_preferred
                && app.preferred_offerings.as_ref().is_some_and(|preferred| preferred.contains(offering))
        };

        let mut ranked = Vec::new();
        for (site_index, site) in self.demand.sites.iter().enumerate() {
            let preferred_only =
                site.offerings.iter().any(|&offering| is_preferred(offering) && is_usable(offering));
            let mut sizes =
                site.offerings.iter().enumerate().filter(|&(_, &offering)| {
                    is_usable(offering) && is_preferred(offering) == preferred_only
                });
            let Some((size, &offering)) = sizes.next() else { continue };

            // Rate the site by the best offering that the node could grow to.
            let mut lowest_cost_per_pod = self.cost_per_pod(request, offering, unplaced_pods);
            for (_, &larger) in sizes {
                if self.demand.costs[larger] > self.options.cost_cap {
                    break;
                }
                lowest_cost_per_pod =
                    lowest_cost_per_pod.min(self.cost_per_pod(request, larger, unplaced_pods));
            }

            let template = &self.sim.input.offerings[offering].template;
            let rank = NewNodeRank {
                lacks_preferred_offering: !preferred_only,
                tier: site.tier,
                cost_per_pod: lowest_cost_per_pod,
                preference_penalty: self.sim.cluster.preference_penalty(&[(app.spec, 1)], template),
                nodes_in_site: self.draft.nodes_per_site[site_index],
                offering,
            };
            let destination = Destination::New { site: site_index, size, preferred_only };
            ranked.push((rank, NewNode { offering, destination }));
        }

        ranked.sort_by_key(|&(rank, _)| rank);
        ranked.into_iter().map(|(_, new_node)| new_node).collect()
    }

    /// The cost of a node divided by the pods of this size that it holds, at most `unplaced_pods`, with 16 fractional
    /// bits. A node above the cost cap counts as holding one pod.
    fn cost_per_pod(&self, request: &[i64], offering: OfferingIx, unplaced_pods: u64) -> u128 {
        let cost = self.demand.costs[offering];
        let mut pods = 1;
        if cost <= self.options.cost_cap {
            pods = how_many_fit(request, &self.demand.free[offering]).unwrap_or(1).clamp(1, unplaced_pods);
        }
        (u128::from(cost) << 16) / u128::from(pods)
    }

    fn passes_inter_pod_filters(&self, app: usize, node: NodeIx) -> bool {
        self.sim.cluster.passes_inter_pod_filters(
            self.demand.apps[app].spec,
            node,
            &self.assumed_domains[app],
        )
    }

    /// Whether the pod fits on an existing node, both now and with the domains that are expected to get nodes.
    fn fits_on_existing(&self, app: usize, node: NodeIx) -> bool {
        self.sim.cluster.fits(self.demand.apps[app].spec, node) && self.passes_inter_pod_filters(app, node)
    }

    /// Whether the other pods would allow this one on a new node of the offering. Leaves the simulation unchanged.
    fn fits_on_new(&mut self, app: usize, offering: OfferingIx) -> bool {
        let checkpoint = self.sim.cluster.checkpoint();
        let node = self.sim.cluster.add_node(&self.sim.input.offerings[offering].template);
        let fits = self.passes_inter_pod_filters(app, node);
        self.sim.cluster.revert(checkpoint);
        fits
    }
}

/// What to assume about the domains of each of the app's topology spread constraints.
fn assume_domains(app: &App, skipped_domains: u32, host_spread: HostSpread) -> Vec<AssumedDomains> {
    // With more required domains than exist, the scheduler counts the missing ones as empty.
    let assumed_hosts = if host_spread == HostSpread::AssumeEmptyHost { u32::MAX } else { ASSUMED_HOSTS };
    app.possible_domains
        .iter()
        .map(|possible| {
            // A constraint over hosts has no fixed number of domains.
            let is_over_hosts = possible.is_none();
            AssumedDomains {
                min_domains: possible.unwrap_or(assumed_hosts).saturating_sub(skipped_domains),
                defers_skew: is_over_hosts && host_spread == HostSpread::Deferred,
            }
        })
        .collect()
}
