//! What a new machine of each offering is like with its daemon pods.

use super::has_room;
use crate::binpack::Bits;
use crate::kubernetes::mix::{self, Mix};
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::{OfferingIx, SpecIx};

/// What a new machine of each offering is like.
pub(in crate::kubernetes) struct Probes {
    /// What is free on one, by offering.
    pub(in crate::kubernetes) free: Vec<Vec<i64>>,
    /// By offering. The new machines of offerings with the same number are alike to every spread and affinity.
    pub(in crate::kubernetes) topology: Vec<OfferingIx>,
    /// Sets of offerings that are alike to every selector and toleration.
    classes: BTreeMap<u32, Vec<OfferingIx>>,
    /// Offerings whose labels, taints and features suit a nature of pods.
    suits: BTreeMap<u32, Bits>,
    /// By spec.
    holds: BTreeMap<SpecIx, Bits>,
    /// By spec: the offerings whose new machine would take such a pod, whatever runs on other nodes.
    pub(super) takes_alone: BTreeMap<SpecIx, Bits>,
    none: Bits,
    /// Offerings that could launch a machine when the probes were made.
    open: Bits,
    /// By spec, once they are needed.
    mixes: Option<BTreeMap<SpecIx, Rc<Mix>>>,
}

impl Probes {
    pub(in crate::kubernetes) fn of(sim: &mut Simulation<'_>) -> Self {
        let mark = sim.ledger.mark();
        let problem = sim.problem;
        let mut free = Vec::with_capacity(problem.offerings.len());
        let mut topology = Vec::with_capacity(problem.offerings.len());
        let mut numbers = BTreeMap::new();
        let mut classes: BTreeMap<u32, Vec<OfferingIx>> = BTreeMap::new();
        for (offering, option) in OfferingIx::enumerate(&problem.offerings) {
            let node = sim.ledger.add_node(&option.template);
            free.push(sim.ledger.free(node).to_vec());
            topology.push(*numbers.entry(sim.ledger.topology_of(node)).or_insert(offering));
            classes.entry(sim.ledger.class(node)).or_default().push(offering);
            sim.ledger.back_to(mark);
        }

        let open = problem.each_offering().filter(|&offering| sim.can_launch(offering)).collect();
        Self {
            free,
            topology,
            classes,
            suits: BTreeMap::new(),
            holds: BTreeMap::new(),
            takes_alone: BTreeMap::new(),
            none: Bits::default(),
            open,
            mixes: None,
        }
    }

    /// The machines to buy for such a pod, if the scheduler mixes it with others.
    pub(in crate::kubernetes) fn mix(&mut self, sim: &mut Simulation<'_>, spec: SpecIx) -> Option<&Mix> {
        if self.mixes.is_none() {
            self.mixes = Some(mix::of(sim, self, &self.open.clone()));
        }
        self.mixes.as_ref()?.get(&spec).map(Rc::as_ref)
    }

    /// The offerings of its mix, or else all that suit it.
    pub(in crate::kubernetes) fn preferred(&mut self, sim: &mut Simulation<'_>, spec: SpecIx) -> Bits {
        let offerings = self.mix(sim, spec).map(|mix| mix.offerings.clone());
        offerings.unwrap_or_else(|| self.suits(sim, spec).clone())
    }

    /// Offerings that suit this spec, and whose machines are large enough for it.
    pub(in crate::kubernetes) fn holds(&mut self, sim: &mut Simulation<'_>, spec: SpecIx) -> Bits {
        if let Some(known) = self.holds.get(&spec) {
            return known.clone();
        }

        let suits = self.suits(sim, spec).clone();
        let holds = suits.iter().filter(|&offering| has_room(sim.ledger.request(spec), &self.free[offering]));
        self.holds.entry(spec).or_insert(holds.collect()).clone()
    }

    /// Offerings that suit the nature of this spec, room or not.
    pub(in crate::kubernetes) fn suits(&mut self, sim: &mut Simulation<'_>, spec: SpecIx) -> &Bits {
        if sim.ledger.spec(spec).is_none_or(|spec| spec.unjudged.is_some()) {
            return &self.none;
        }
        let nature = sim.ledger.nature(spec);
        self.suits.entry(nature).or_insert_with(|| {
            let mark = sim.ledger.mark();
            let problem = sim.problem;
            let mut bits = Bits::default();
            let at_once = if sim.ledger.goes_by_name(spec) { 1 } else { usize::MAX };
            for alike in self.classes.values().flat_map(|offerings| offerings.chunks(at_once)) {
                let node = sim.ledger.add_node(&problem.offerings[alike[0]].template);
                if sim.ledger.static_fit(spec, node) {
                    alike.iter().for_each(|&offering| bits.set(offering));
                }
                sim.ledger.back_to(mark);
            }
            bits
        })
    }
}
