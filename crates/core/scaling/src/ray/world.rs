//! The problem in the form that placing needs: distinct machines with counts, requests and names by number.

use super::fit::{Item, fits};
use super::idle::is_unused;
use super::labels::{Class, Classes};
use super::names::{Names, shapes};
use super::problem::{Machine, OfferingOption, Problem};
use super::request::{Request, Requests, bit};
use super::want::{WantId, versions};
use crate::decision::Removal;
use crate::fleet::Stage;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cell::Cell;
use ostler_model::{LaunchCause, NodeKind, OfferingId, OfferingIx, Strategy};

/// What is the same for all machines of one kind.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Spec {
    /// Its offering, if that is known.
    pub(super) offering: Option<OfferingIx>,
    /// Capacity by resource number.
    pub(super) total: Vec<i128>,
    /// Resources that it has.
    pub(super) has: u128,
    /// Resources that its use is measured by.
    pub(super) declared: u128,
    /// Label class: which selectors it meets, which gangs it must keep off.
    pub(super) class: usize,
    /// Rank of its pool by recoverable availability, priority, availability; higher is better.
    pub(super) standing: u32,
}

/// The problem, prepared.
pub(super) struct World<'a> {
    pub(super) problem: &'a Problem,
    pub(super) names: Names<'a>,
    pub(super) requests: Requests<'a>,
    /// By request: some offering suits it that has nothing special that it does not ask for.
    pub(super) elsewhere: Vec<bool>,
    /// Work for these resources is packed before other work. They are the custom ones, and without prices the accelerators.
    pub(super) special: u128,
    /// Plans avoid unused custom resources, and the wait for a terminating machine.
    pub(super) has_preferences: bool,
    /// Does any offering have a price?
    pub(super) has_prices: bool,
    /// An empty machine of each offering.
    pub(super) fresh: Vec<Spec>,
    /// What it costs; all zero if there are no prices.
    pub(super) price: Vec<u64>,
    /// What it weighs: its size, where prices do not tell.
    pub(super) weight: Vec<i128>,
    pub(super) classes: Vec<Class>,
    /// Distinct kinds of machines that exist.
    pub(super) specs: Vec<Spec>,
    /// By machine: its kind and what is free on it; `None`: takes nothing, ever.
    pub(super) hosts: Vec<Option<(usize, Vec<i128>)>>,
    /// By machine: index of its offering.
    pub(super) offering_of: Vec<Option<OfferingIx>>,
    /// Machines by instance id, so that the order of the input decides nothing.
    pub(super) canonical: Vec<usize>,
    /// Machines that were found idle, and go.
    pub(super) released: Vec<Removal>,
    /// The ways to serve each want, in order of preference.
    pub(super) wants: BTreeMap<WantId, Vec<Vec<Item>>>,
    /// The request of each of the problem's headroom.
    pub(super) headroom: Vec<usize>,
    /// How many steps the searches of the current plan may still take.
    pub(super) steps: Cell<u32>,
}

impl<'a> World<'a> {
    pub(super) fn of(problem: &'a Problem, has_preferences: bool) -> Self {
        let names = Names::of(problem);
        let offerings: BTreeMap<&OfferingId, OfferingIx> = OfferingIx::all(problem.offerings.len())
            .rev()
            .map(|n| (&problem.offerings[n].offering.id, n))
            .collect();
        let mut canonical: Vec<usize> = (0..problem.machines.len()).collect();
        canonical.sort_by(|&a, &b| problem.machines[a].instance.cmp(&problem.machines[b].instance));
        let mut world = Self {
            offering_of: problem.machines.iter().map(|m| offerings.get(&m.offering).copied()).collect(),
            requests: Requests::default(),
            elsewhere: Vec::new(),
            special: 0,
            has_preferences,
            has_prices: problem.offerings.iter().any(|option| option.offering.price.0 > 0),
            fresh: Vec::new(),
            price: problem.offerings.iter().map(|option| option.offering.price.0).collect(),
            weight: Vec::new(),
            classes: Vec::new(),
            specs: Vec::new(),
            hosts: Vec::new(),
            released: Vec::new(),
            wants: BTreeMap::new(),
            headroom: Vec::new(),
            steps: Cell::new(0),
            problem,
            names,
            canonical,
        };
        world.read_demand();
        world.read_machines();
        world.find_special();
        world
    }

    fn read_demand(&mut self) {
        let largest = largest(self.problem, &self.names);
        for shape in shapes(self.problem) {
            self.requests.intern(shape, &self.names, &largest);
        }
        for want in self.problem.wants() {
            let versions = versions(want, &mut self.requests, &self.names, &largest);
            self.wants.insert((want.cause, want.index), versions);
        }
        for headroom in &self.problem.headroom {
            self.headroom.push(self.requests.intern(&headroom.places.shape, &self.names, &largest));
        }
    }

    fn read_machines(&mut self) {
        let problem = self.problem;
        let mut classes = Classes::of(problem);
        for option in &problem.offerings {
            let total = self.names.amounts(&option.offering.resources);
            let declared = mask(&total);
            let class = classes.number(
                &option.offering.labels,
                self.reserved(Some(OfferingIx(self.fresh.len())), declared),
                &self.requests,
            );
            self.fresh.push(Spec {
                offering: Some(OfferingIx(self.fresh.len())),
                has: declared,
                declared,
                class,
                total,
                standing: standing(problem, option),
            });
        }
        let mut known: BTreeMap<Spec, usize> = BTreeMap::new();
        for (n, machine) in problem.machines.iter().enumerate() {
            let host = self.host(n, machine, &mut classes).map(|(spec, free)| {
                let next = known.len();
                (*known.entry(spec).or_insert(next), free)
            });
            self.hosts.push(host);
        }
        self.classes = classes.all;
        let mut specs: Vec<(Spec, usize)> = known.into_iter().collect();
        specs.sort_unstable_by_key(|(_, n)| *n);
        self.specs = specs.into_iter().map(|(spec, _)| spec).collect();
    }

    /// What a machine can take, if anything: one on its way counts as a whole empty machine of its offering.
    fn host(&self, n: usize, machine: &Machine, classes: &mut Classes) -> Option<(Spec, Vec<i128>)> {
        let offering = self.offering_of[n];
        if machine.stage.is_coming() {
            let spec = self.fresh[offering?].clone();
            let free = spec.total.clone();
            return Some((spec, free));
        }
        let up = machine.up.as_ref().filter(|_| machine.stage == Stage::Up)?;
        let total = self.names.amounts(&up.total);
        // More free than there is: no machine is launched on account of a reading that is wrong for a moment.
        let free = self.names.amounts(&up.available);
        let has = mask(&total);
        let fresh = offering.map(|p| &self.fresh[p]);
        // Ray runs any work on a reserved node, but such work is no reason to keep it.
        let reserved = if is_unused(self, n) { self.reserved(offering, has) } else { 0 };
        let spec = Spec {
            offering,
            has,
            declared: fresh.map_or(has, |f| f.declared & has),
            class: classes.number(&up.labels, reserved, &self.requests),
            total,
            standing: fresh.map_or(0, |f| f.standing),
        };
        Some((spec, free))
    }

    /// The resources, of those that a machine `has`, of which work must ask for one.
    fn reserved(&self, offering: Option<OfferingIx>, has: u128) -> u128 {
        let pool = offering.map(|offering| &self.problem.offerings[offering].offering.pool);
        if pool.is_some_and(|pool| self.problem.reserved.contains(&pool.name)) {
            has & (self.names.custom | self.names.accelerators())
        } else {
            0
        }
    }

    /// Do the pools differ in their `priority`?
    pub(super) fn has_priorities(&self) -> bool {
        self.problem
            .configured()
            .windows(2)
            .any(|pair| pair[0].offering.pool.priority != pair[1].offering.pool.priority)
    }

    pub(super) fn priority(&self, offering: OfferingIx) -> i32 {
        self.problem.offerings[offering].offering.pool.priority
    }

    /// The accelerators that a PACK group requests, as bits. They work together, which is much faster within one node.
    pub(super) fn packed_accelerators(&self, gang: usize) -> u128 {
        if self.problem.gangs[gang].strategy != Strategy::Pack {
            return 0;
        }
        let items = self.wants[&(LaunchCause::Gang, gang)][0].iter();
        items.fold(0, |mask, item| mask | self.requests.all[item.request].mask) & self.names.accelerators()
    }

    /// How much a new machine has of these resources together. They are given as bits.
    pub(super) fn amount(&self, offering: OfferingIx, resources: u128) -> i128 {
        let amounts = self.fresh[offering].total.iter().enumerate();
        amounts.filter(|&(resource, _)| resources & bit(resource) != 0).map(|(_, amount)| amount).sum()
    }

    /// Is there a placement group that may need machines which a provider has refused?
    pub(super) fn has_shortage(&self) -> bool {
        !self.problem.shortages.is_empty() && !self.problem.gangs.is_empty()
    }

    /// What a machine of the offering costs; without prices, what it weighs.
    pub(super) fn cost(&self, offering: OfferingIx) -> u64 {
        if self.has_prices {
            self.price[offering]
        } else {
            (self.weight[offering] >> 20).clamp(1, 1 << 36) as u64
        }
    }

    fn find_special(&mut self) {
        let weights = weights(&self.names);
        self.weight = self.fresh.iter().map(|spec| weight(&spec.total, &weights)).collect();
        let accelerators = if self.problem.conserve_gpu { self.names.accelerators() } else { 0 };
        let spared = self.names.custom | accelerators;
        self.special = if self.has_prices { self.names.custom } else { spared };

        let elsewhere = |asked: &Request| {
            let has_no_more = |spec: &Spec| spec.has & spared & !asked.mask == 0;
            let suits = |spec: &Spec| fits(asked, &spec.total) && self.meets(asked, spec.class).is_some();
            let offerings = self
                .fresh
                .iter()
                .zip(self.problem.configured())
                .filter(|(_, option)| option.offering.max > 0);
            self.has_preferences
                && offerings.map(|(spec, _)| spec).any(|spec| has_no_more(spec) && suits(spec))
        };
        self.elsewhere = self.requests.all.iter().map(elsewhere).collect();
    }

    /// Has a new machine of the offering a custom resource that nothing on it asks for, though all of that could go elsewhere?
    pub(super) fn has_idle_custom(&self, offering: OfferingIx, touched: u128, elsewhere: bool) -> bool {
        elsewhere && self.fresh[offering].has & self.names.custom & !touched != 0
    }
    /// Has it an accelerator that nothing on it asks for?
    pub(super) fn has_idle_accelerators(&self, offering: OfferingIx, touched: u128) -> bool {
        self.problem.conserve_gpu && self.fresh[offering].has & self.names.accelerators() & !touched != 0
    }
    /// The wants of one kind, each in its first version.
    pub(super) fn wanted(&self, cause: LaunchCause) -> impl DoubleEndedIterator<Item = (WantId, &[Item])> {
        self.wants.range((cause, 0)..=(cause, usize::MAX)).map(|(&id, versions)| (id, &versions[0][..]))
    }
    /// Their requests in one list.
    pub(super) fn items(&self, cause: LaunchCause) -> impl Iterator<Item = Item> {
        self.wanted(cause).flat_map(|(_, items)| items).copied()
    }
    /// Does the configuration still have the offering of this machine?
    pub(super) fn is_configured(&self, machine: usize) -> bool {
        self.offering_of[machine].is_some_and(|offering| offering.0 < self.problem.configured().len())
    }
    /// Is it the head? It is never removed, and has a place of its own in the bounds.
    pub(super) fn is_head(&self, machine: usize) -> bool {
        self.problem.machines[machine].kind == NodeKind::Head
    }
    /// Index of the head's pool.
    pub(super) fn head_pool(&self) -> Option<OfferingIx> {
        let head = self.problem.head_pool.as_ref()?;
        OfferingIx::find(&self.problem.offerings, |option| option.offering.id == *head)
    }
    /// The index of the first selector that machines of this class meet, for each list of the request; the worst
    /// of them counts. `None`: they meet none.
    pub(super) fn rank(&self, request: usize, class: usize) -> Option<u32> {
        self.meets(&self.requests.all[request], class)
    }
    fn meets(&self, request: &Request, class: usize) -> Option<u32> {
        let class = Some(&self.classes[class]).filter(|class| !class.refuses(request.mask))?;
        request.lists.iter().try_fold(0, |worst, &list| class.met[list].map(|met| worst.max(met)))
    }
}

/// What a machine weighs, in 2⁻²⁰ ten-thousandths of a CPU. The machine itself counts as two CPUs, for what runs on it to
/// make it one of the cluster, and for cutting what is free into pieces.
fn weight(total: &[i128], weights: &[i128]) -> i128 {
    let own = 20_000 << 20;
    let parts = total.iter().zip(weights);
    parts.fold(own, |sum: i128, (a, w)| sum.saturating_add(a.saturating_mul(*w) >> 20))
}

/// What a unit weighs: a CPU is 1, 8 GiB of memory are 1, an accelerator is 16 (about what clouds ask). Anything
/// else is a mark on a machine rather than a thing that costs.
fn weights(names: &Names<'_>) -> Vec<i128> {
    let mut weights = alloc::vec![0; names.len()];
    let mut set = |name: &str, weight| names.get(name).into_iter().for_each(|r| weights[r] = weight);
    set("CPU", 1 << 40);
    set("memory", (1 << 40) >> 33);
    (0..names.len()).filter(|&r| names.accelerators() & bit(r) != 0).for_each(|r| weights[r] = 16 << 40);
    weights
}

/// The most of each resource that a new machine has.
fn largest(problem: &Problem, names: &Names<'_>) -> Vec<i128> {
    let most = |name| {
        problem.offerings.iter().map(|one| one.offering.resources.get(name).as_ten_thousandths()).max()
    };
    names.all().map(|name| most(name).unwrap_or(0)).collect()
}

/// How many pools are less likely to be had, or as likely and of lower priority.
fn standing(problem: &Problem, option: &OfferingOption) -> u32 {
    let key =
        |option: &OfferingOption| (option.recoverable, option.offering.pool.priority, option.availability);
    problem.offerings.iter().filter(|other| key(other) < key(option)).count() as u32
}

fn mask(total: &[i128]) -> u128 {
    total.iter().enumerate().filter(|(_, t)| **t > 0).fold(0, |mask, (r, _)| mask | bit(r))
}
