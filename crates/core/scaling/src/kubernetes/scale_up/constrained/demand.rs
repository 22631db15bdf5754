//! Precomputes the input of the search for new nodes: the pending pods as [`App`]s (pods with one spec), and the
//! launchable offerings (kinds of machine) as [`Site`]s, such as zones. The search tries several
//! [drafts](super::draft), which are sets of new nodes whose instance types are not final, and all of them share this
//! input.
//!
//! For each app, this finds the offerings and existing nodes that could run it, the apps that it has an affinity to,
//! and the number of domains that its topology spread constraints could have.

use crate::binpack::BitSet;
use crate::kubernetes::scale_up::existing_nodes::{self, has_room};
use crate::kubernetes::scale_up::pending::PendingGroup;
use crate::kubernetes::scale_up::template_nodes::TemplateNodes;
use crate::kubernetes::scheduler::cluster::NodeIx;
use crate::kubernetes::scheduler::fit::is_exclusive;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::kube::{Expander, HOSTNAME};
use ostler_model::{LaunchCause, OfferingIx, SpecIx};

/// Ranks offerings ahead of their price. A lower tier is used up before the next one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Tier {
    /// Whether the offering has failed recently, or is too small for the few machines that a maximum still allows.
    is_last_resort: bool,
    priority: Reverse<i32>,
}

/// Offerings of one tier that no topology spread constraint or affinity can distinguish, such as all instance types in
/// one zone. A node of a draft keeps its site, but may change its offering within the site.
pub(super) struct Site {
    pub(super) tier: Tier,
    /// Sorted by cost, the cheapest first.
    pub(super) offerings: Vec<OfferingIx>,
}

/// The pods of one [`PendingGroup`]. An app has the same index as its group.
pub(super) struct App {
    pub(super) spec: SpecIx,
    /// The number of pods to place.
    pub(super) count: u64,
    /// The offerings whose empty node could run one of the pods.
    pub(super) offerings: BitSet,
    /// The offerings that new nodes should have if possible, usually those that suit the cluster's whole
    /// [mix](crate::kubernetes::mix) of pods.
    pub(super) preferred_offerings: Option<BitSet>,
    /// The running, starting and new nodes that had room for one of the pods when the search began.
    pub(super) existing_nodes: Vec<NodeIx>,
    /// The other apps that have a required affinity to this one.
    pub(super) dependents: Vec<usize>,
    /// The other apps to which this one has a required affinity.
    pub(super) affinity_targets: Vec<usize>,
    /// For each topology spread constraint, how many domains have a node or could get one. `None` for a constraint over
    /// hosts.
    pub(super) possible_domains: Vec<Option<u32>>,
    /// Whether the pods can be left to bin packing: they depend on no other pod, and no app depends on them.
    pub(super) is_simple: bool,
    /// Whether a node that rejects a pod may accept it later, because of a topology spread constraint or an affinity.
    pub(super) may_fit_later: bool,
}

/// The fixed input of all drafts.
pub(super) struct Demand {
    pub(super) apps: Vec<App>,
    pub(super) sites: Vec<Site>,
    /// For each offering, its price, or its size if prices are not used.
    pub(super) costs: Vec<u64>,
    /// For each offering, the free resources of a new node.
    pub(super) free: Vec<Vec<i64>>,
}

/// The sort key for apps. The app with the smallest key is placed first, and fields compare from top to bottom.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PlacementOrder<'s> {
    priority: Reverse<i32>,
    is_spread_over_hosts: Reverse<bool>,
    usable_sites: usize,
    is_simple: bool,
    usable_offerings: u32,
    request: Reverse<&'s [i64]>,
    /// Breaks ties, so that the order of the input does not matter.
    spec_rank: u32,
}

impl Tier {
    pub(super) fn new(sim: &Simulation<'_>, offering: OfferingIx) -> Self {
        Self {
            is_last_resort: sim.input.offerings[offering].is_last_resort(),
            priority: Reverse(sim.input.priority(offering)),
        }
    }
}

impl Site {
    /// The cheapest offering of the site that can run a pod of the app.
    pub(super) fn cheapest_for(&self, app: &App) -> Option<OfferingIx> {
        self.offerings.iter().copied().find(|&offering| app.offerings.contains(offering))
    }
}

impl App {
    /// Fills in what depends only on the group. [`Demand::new`] adds the rest.
    fn new(
        sim: &mut Simulation<'_>,
        templates: &mut TemplateNodes,
        group: &PendingGroup,
        nodes: &[NodeIx],
    ) -> Self {
        let spec = group.spec;
        let fitting = templates.fitting_offerings(sim, spec);
        let existing_nodes = nodes.iter().copied().filter(|&node| {
            has_room(sim.cluster.request(spec), sim.cluster.free(node))
                && sim.is_in_pool(sim.offering_of(node), group.required_pool)
                && sim.cluster.passes_static_filters(spec, node)
        });
        Self {
            spec,
            count: group.unplaced_count(),
            offerings: fitting
                .iter()
                .filter(|&offering| sim.is_in_pool(Some(offering), group.required_pool))
                .collect(),
            preferred_offerings: group.preferred_offerings.clone(),
            existing_nodes: existing_nodes.collect(),
            dependents: Vec::new(),
            affinity_targets: Vec::new(),
            possible_domains: Vec::new(),
            is_simple: sim.has_simple_constraints(spec),
            may_fit_later: sim
                .cluster
                .spec(spec)
                .is_some_and(|spec| !spec.spread.is_empty() || !spec.affinity.is_empty()),
        }
    }

    fn is_spread_over_hosts(&self) -> bool {
        self.possible_domains.contains(&None)
    }
}

impl Demand {
    pub(super) fn new(
        sim: &mut Simulation<'_>,
        templates: &mut TemplateNodes,
        groups: &[PendingGroup],
        cause: LaunchCause,
    ) -> Self {
        let nodes = existing_nodes::running_and_upcoming(sim);
        let apps = groups.iter().map(|group| App::new(sim, templates, group, &nodes)).collect();
        let costs = offering_costs(sim, templates);
        let sites = group_into_sites(sim, templates, &costs);

        let mut demand = Self { apps, sites, costs, free: templates.free.clone() };
        demand.filter_by_volumes_and_ports(sim, templates);
        demand.link_affinities(sim);
        demand.count_possible_domains(sim, cause);
        demand
    }

    /// Removes the offerings that an app cannot use, for example because its volume is in another zone or a DaemonSet
    /// has its host port. The results are cached in `templates`.
    fn filter_by_volumes_and_ports(&mut self, sim: &mut Simulation<'_>, templates: &mut TemplateNodes) {
        let mut uncached = Vec::new();
        for app in &mut self.apps {
            let Some(spec) = sim.cluster.spec(app.spec) else { continue };
            if spec.volumes.is_empty() && spec.ports.is_empty() {
                continue;
            }
            match templates.volume_and_port_cache.get(&app.spec) {
                Some(passing) => app.offerings.intersect(passing),
                None => uncached.push((app, <BitSet>::default())),
            }
        }
        if uncached.is_empty() {
            return;
        }

        // Adding a node is slow, so each offering's node is added once for all apps.
        let checkpoint = sim.cluster.checkpoint();
        for (offering, offering_info) in OfferingIx::enumerate(sim.input.offerings.iter()) {
            let node = sim.cluster.add_node(&offering_info.template);
            for (app, passing) in &mut uncached {
                if sim.cluster.fits_ignoring_topology(app.spec, node) {
                    passing.insert(offering);
                }
            }
            sim.cluster.revert(checkpoint);
        }

        for (app, passing) in uncached {
            app.offerings.intersect(&passing);
            // The result for a `ReadWriteOncePod` volume depends on which pods are placed, so it cannot be cached.
            if !sim.cluster.spec(app.spec).is_some_and(|spec| spec.volumes.iter().any(is_exclusive)) {
                templates.volume_and_port_cache.insert(app.spec, passing);
            }
        }
    }

    /// Fills in [`App::dependents`] and [`App::affinity_targets`]. A target is no longer simple, because it must be
    /// placed together with its dependents.
    fn link_affinities(&mut self, sim: &Simulation<'_>) {
        for dependent in 0..self.apps.len() {
            let App { spec, count, may_fit_later, .. } = self.apps[dependent];
            if count == 0 || !may_fit_later {
                continue;
            }

            for target in 0..self.apps.len() {
                let target_app = &mut self.apps[target];
                if target_app.spec != spec && sim.cluster.has_affinity_to(spec, target_app.spec) {
                    target_app.dependents.push(dependent);
                    target_app.is_simple = false;
                    self.apps[dependent].affinity_targets.push(target);
                }
            }
        }
    }

    /// Fills in [`App::possible_domains`]. The scheduler counts only domains that have a node. Scale-up also counts
    /// those in which it could launch one, so that replicas are spread over all zones.
    fn count_possible_domains(&mut self, sim: &mut Simulation<'_>, cause: LaunchCause) {
        // Nodes that replace others, as in a consolidation, only keep the existing domains. So no site counts for them.
        let sites = if cause == LaunchCause::Replacement { &[] } else { &self.sites[..] };
        let checkpoint = sim.cluster.checkpoint();
        for app in &mut self.apps {
            let Some(spec) = sim.cluster.spec(app.spec) else { continue };
            if spec.spread.is_empty() {
                continue;
            }

            // Add one node for each usable site, and let the simulated cluster count the domains.
            for offering in sites.iter().filter_map(|site| site.cheapest_for(app)) {
                let offering_info = &sim.input.offerings[offering];
                if !offering_info.is_last_resort() {
                    sim.cluster.add_node(&offering_info.template);
                }
            }
            for (constraint, domains) in spec.spread.iter().zip(sim.cluster.domains_with_nodes(app.spec)) {
                let is_over_hosts = &*constraint.topology == HOSTNAME;
                app.possible_domains.push(if is_over_hosts { None } else { Some(domains) });
            }
            sim.cluster.revert(checkpoint);
        }
    }

    /// The indices of the apps in the order in which to place them. Within a priority, those with the fewest choices
    /// come first, and the others fill the room beside them.
    pub(super) fn most_constrained_first(&self, sim: &Simulation<'_>) -> Vec<usize> {
        let mut order: Vec<usize> = (0..self.apps.len()).collect();
        order.sort_by_cached_key(|&index| {
            let app = &self.apps[index];
            let usable_sites = self.sites.iter().filter_map(|site| site.cheapest_for(app)).count();
            PlacementOrder {
                priority: Reverse(sim.cluster.priority(app.spec)),
                is_spread_over_hosts: Reverse(app.is_spread_over_hosts()),
                usable_sites,
                is_simple: app.is_simple,
                usable_offerings: app.offerings.len(),
                request: Reverse(sim.cluster.request(app.spec)),
                spec_rank: sim.spec_rank[app.spec],
            }
        });
        order
    }
}

/// Groups the offerings that are available and below their limits. The sites are sorted by tier.
fn group_into_sites(sim: &Simulation<'_>, templates: &TemplateNodes, costs: &[u64]) -> Vec<Site> {
    let input = sim.input;
    let mut offerings: Vec<OfferingIx> = input
        .offering_indices()
        .filter(|&offering| !input.offerings[offering].unavailable && sim.limits.remaining(offering) > 0)
        .collect();
    offerings.sort_by_key(|&offering| costs[offering]);

    let mut sites: BTreeMap<(Tier, OfferingIx), Vec<OfferingIx>> = BTreeMap::new();
    for offering in offerings {
        sites
            .entry((Tier::new(sim, offering), templates.topology_class[offering]))
            .or_default()
            .push(offering);
    }
    sites.into_iter().map(|((tier, _), offerings)| Site { tier, offerings }).collect()
}

/// The price of each offering. With the expander `least-waste`, or without any prices, the size takes its place.
fn offering_costs(sim: &Simulation<'_>, templates: &TemplateNodes) -> Vec<u64> {
    let offerings = &sim.input.offerings;
    if sim.input.policy.expander != Expander::LeastWaste
        && offerings.iter().any(|offering| !offering.price.is_zero())
    {
        return offerings.iter().map(|offering| offering.price.0).collect();
    }

    // The first two resources are CPU in millicores and memory in bytes. The size counts memory in units of 4 MiB
    // (`>> 22`), so that one core weighs about as much as 4 GiB.
    templates.free.iter().map(|free| (free[0] + (free[1] >> 22)).max(1).unsigned_abs()).collect()
}
