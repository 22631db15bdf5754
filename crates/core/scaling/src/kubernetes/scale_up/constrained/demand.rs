//! What all drafts of one purchase share: the pods, and the offerings that each could have.

use crate::binpack::Bits;
use crate::kubernetes::scale_up::existing_nodes::{self, has_room};
use crate::kubernetes::scale_up::pending::PendingGroup;
use crate::kubernetes::scale_up::probe::Probes;
use crate::kubernetes::scheduler::fit::is_exclusive;
use crate::kubernetes::scheduler::ledger::NodeIx;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::kube::{Expander, HOSTNAME};
use ostler_model::{LaunchCause, OfferingIx, SpecIx};

/// A lower tier is used up before the next: sound pools first, then by priority.
pub(super) type Tier = (bool, Reverse<i32>);

/// Offerings that are alike to every spread and affinity, such as all types in one zone. A planned node keeps its site, and
/// may change its type within it.
pub(super) struct Site {
    pub(super) tier: Tier,
    /// The cheapest first.
    pub(super) offerings: Vec<OfferingIx>,
}

/// Equal pods. It has the same place as its [`PendingGroup`].
pub(super) struct App {
    pub(super) spec: SpecIx,
    pub(super) count: u64,
    /// The offerings whose new machine would take one.
    pub(super) offerings: Bits,
    /// The offerings of its mix.
    pub(super) among: Option<Bits>,
    /// The nodes that exist or come, and had room for one.
    pub(super) nodes: Vec<NodeIx>,
    /// The other apps that must run near it.
    pub(super) followers: Vec<usize>,
    /// The other apps that it must run near.
    pub(super) leaders: Vec<usize>,
    /// For each spread rule, how many domains it could have. `None` is a rule about hosts.
    pub(super) offered: Vec<Option<u32>>,
    /// It looks at no other pod, and no pending pod follows it.
    pub(super) is_plain: bool,
    /// A node that has refused one of them may take one later, when others have found their place.
    pub(super) asks_again: bool,
}

pub(super) struct Demand {
    pub(super) apps: Vec<App>,
    pub(super) sites: Vec<Site>,
    /// By offering: its price, or its size where prices do not decide.
    pub(super) cost: Vec<u64>,
    /// By offering.
    pub(super) free: Vec<Vec<i64>>,
}

impl Site {
    pub(super) fn cheapest_for(&self, app: &App) -> Option<OfferingIx> {
        self.offerings.iter().copied().find(|&offering| app.offerings.has(offering))
    }
}

impl App {
    fn of(sim: &mut Simulation<'_>, probes: &mut Probes, group: &PendingGroup, nodes: &[NodeIx]) -> Self {
        let spec = group.spec;
        let holding = probes.holds(sim, spec);
        let may_take = |&node: &NodeIx| {
            has_room(sim.ledger.request(spec), sim.ledger.free(node))
                && sim.is_of(sim.offering_of(node), group.only)
                && sim.ledger.static_fit(spec, node)
        };
        Self {
            spec,
            count: group.left(),
            offerings: holding.iter().filter(|&offering| sim.is_of(Some(offering), group.only)).collect(),
            among: group.among.clone(),
            nodes: nodes.iter().copied().filter(may_take).collect(),
            followers: Vec::new(),
            leaders: Vec::new(),
            offered: Vec::new(),
            is_plain: sim.is_plain(spec),
            asks_again: sim
                .ledger
                .spec(spec)
                .is_some_and(|spec| !spec.spread.is_empty() || !spec.affinity.is_empty()),
        }
    }

    pub(super) fn is_spread_over_hosts(&self) -> bool {
        self.offered.contains(&None)
    }
}

impl Demand {
    pub(super) fn of(
        sim: &mut Simulation<'_>,
        probes: &mut Probes,
        pending: &[PendingGroup],
        cause: LaunchCause,
    ) -> Self {
        let nodes = existing_nodes::all(sim);
        let apps = pending.iter().map(|group| App::of(sim, probes, group, &nodes)).collect();
        let cost = costs(sim, probes);

        let mut demand = Self { apps, sites: sites(sim, probes, &cost), cost, free: probes.free.clone() };
        demand.check_volumes_and_ports(sim, probes);
        demand.find_followers(sim);
        demand.count_domains(sim, cause);
        demand
    }

    /// A volume may be in another zone, and a DaemonSet may have the port.
    fn check_volumes_and_ports(&mut self, sim: &mut Simulation<'_>, probes: &mut Probes) {
        let has_any = |app: &&mut App| {
            sim.ledger.spec(app.spec).is_some_and(|spec| !spec.volumes.is_empty() || !spec.ports.is_empty())
        };
        let mut checked = Vec::new();
        for app in self.apps.iter_mut().filter(has_any) {
            match probes.takes_alone.get(&app.spec) {
                Some(known) => app.offerings.intersect(known),
                None => checked.push((app, <Bits>::default())),
            }
        }
        if checked.is_empty() {
            return;
        }

        let mark = sim.ledger.mark();
        for (offering, option) in OfferingIx::enumerate(&sim.problem.offerings) {
            let node = sim.ledger.add_node(&option.template);
            for (_, fitting) in checked.iter_mut().filter(|(app, _)| sim.ledger.fits_alone(app.spec, node)) {
                fitting.set(offering);
            }
            sim.ledger.back_to(mark);
        }
        for (app, fitting) in checked {
            app.offerings.intersect(&fitting);
            if !sim.ledger.spec(app.spec).is_some_and(|spec| spec.volumes.iter().any(is_exclusive)) {
                probes.takes_alone.insert(app.spec, fitting);
            }
        }
    }

    fn find_followers(&mut self, sim: &Simulation<'_>) {
        for follower in 0..self.apps.len() {
            let App { spec, count, asks_again, .. } = self.apps[follower];
            if count == 0 || !asks_again {
                continue;
            }

            for leader in 0..self.apps.len() {
                let app = &mut self.apps[leader];
                if app.spec != spec && sim.ledger.follows(spec, app.spec) {
                    app.followers.push(follower);
                    app.is_plain = false;
                    self.apps[follower].leaders.push(leader);
                }
            }
        }
    }

    /// The scheduler knows only the domains with a node. A purchase also counts those in which a sound offering offers one.
    fn count_domains(&mut self, sim: &mut Simulation<'_>, cause: LaunchCause) {
        // A replacement keeps the domains that its pods have, and adds none.
        let sites = if cause == LaunchCause::Replacement { &[] } else { &self.sites[..] };
        let mark = sim.ledger.mark();
        for app in &mut self.apps {
            let Some(spec) = sim.ledger.spec(app.spec).filter(|spec| !spec.spread.is_empty()) else {
                continue;
            };
            let firsts = sites.iter().filter_map(|site| site.cheapest_for(app));
            for option in firsts
                .map(|offering| &sim.problem.offerings[offering])
                .filter(|option| !option.is_last_resort())
            {
                sim.ledger.add_node(&option.template);
            }

            let rules = spec.spread.iter().zip(sim.ledger.domains_with_nodes(app.spec));
            app.offered =
                rules.map(|(rule, domains)| (&*rule.topology != HOSTNAME).then_some(domains)).collect();
            sim.ledger.back_to(mark);
        }
    }

    /// Those with the least choice come first, and the others fill the room beside them.
    pub(super) fn hardest_first(&self, sim: &Simulation<'_>) -> Vec<usize> {
        let mut order: Vec<usize> = (0..self.apps.len()).collect();
        order.sort_by_cached_key(|&n| {
            let app = &self.apps[n];
            let priority = sim.ledger.spec(app.spec).map_or(0, |spec| spec.priority);
            let sites = self.sites.iter().filter_map(|site| site.cheapest_for(app));
            let choice = (!app.is_spread_over_hosts(), sites.count(), app.is_plain, app.offerings.len());
            (Reverse(priority), choice, Reverse(sim.ledger.request(app.spec)), sim.rank[app.spec])
        });
        order
    }
}

pub(super) fn tier(sim: &Simulation<'_>, offering: OfferingIx) -> Tier {
    (sim.problem.offerings[offering].is_last_resort(), Reverse(sim.problem.priority(offering)))
}

fn sites(sim: &Simulation<'_>, probes: &Probes, cost: &[u64]) -> Vec<Site> {
    let can_launch = |&offering: &OfferingIx| {
        !sim.problem.offerings[offering].unavailable && sim.supply.left(offering) > 0
    };
    let mut offerings: Vec<OfferingIx> = sim.problem.each_offering().filter(can_launch).collect();
    offerings.sort_by_key(|&offering| cost[offering]);

    let mut sites: BTreeMap<(Tier, OfferingIx), Vec<OfferingIx>> = BTreeMap::new();
    for offering in offerings {
        sites.entry((tier(sim, offering), probes.topology[offering])).or_default().push(offering);
    }
    sites.into_iter().map(|((tier, _), offerings)| Site { tier, offerings }).collect()
}

fn costs(sim: &Simulation<'_>, probes: &Probes) -> Vec<u64> {
    let offerings = &sim.problem.offerings;
    if sim.problem.policy.expander != Expander::LeastWaste
        && offerings.iter().any(|offering| !offering.price.is_zero())
    {
        return offerings.iter().map(|offering| offering.price.0).collect();
    }

    // A core counts like 4 GiB.
    probes.free.iter().map(|free| (free[0] + (free[1] >> 22)).max(1).unsigned_abs()).collect()
}
