//! Describes the *template node* of each offering (a kind of machine that a pool can launch): a hypothetical new node
//! with its DaemonSet pods. Scale-up and scale-down use template nodes to find the offerings that can run a pod.
//! Results are cached, because there may be thousands of offerings.

use super::has_room;
use crate::binpack::BitSet;
use crate::kubernetes::mix::{self, Mix};
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::{OfferingIx, SpecIx};

/// The template nodes of all offerings, with caches of the pods that they can run.
#[derive(Default)]
pub(in crate::kubernetes) struct TemplateNodes {
    /// For each offering, the resources that its DaemonSet pods leave free.
    pub(in crate::kubernetes) free: Vec<Vec<i64>>,
    /// For each offering, the first offering that no topology spread constraint or pod affinity can distinguish from
    /// it.
    pub(in crate::kubernetes) topology_class: Vec<OfferingIx>,
    /// The offerings of each node class. No node selector or toleration can distinguish the offerings of one class.
    offerings_by_class: BTreeMap<u32, Vec<OfferingIx>>,
    /// The cache of [`Self::matching_offerings`], by constraint class: an id that specs share if their node selectors,
    /// node affinities, tolerations and required node features are equal.
    matching_cache: BTreeMap<u32, BitSet>,
    /// The cache of [`Self::fitting_offerings`].
    fitting_cache: BTreeMap<SpecIx, BitSet>,
    /// For specs with volumes or host ports: the offerings whose template node also passes those filters.
    pub(super) volume_and_port_cache: BTreeMap<SpecIx, BitSet>,
    /// An empty set to return by reference.
    no_offerings: BitSet,
    /// The offerings that could launch a machine when the template nodes were created or last refreshed.
    launchable: BitSet,
    /// For each spec that has one, the [`Mix`]: the offerings that suit all pods that will share its nodes. Computed on
    /// first use.
    mixes: Option<BTreeMap<SpecIx, Rc<Mix>>>,
}

impl TemplateNodes {
    /// Adds a node of each offering to the simulation, measures it, and removes it again.
    pub(in crate::kubernetes) fn new(sim: &mut Simulation<'_>) -> Self {
        let checkpoint = sim.cluster.checkpoint();
        let input = sim.input;
        let mut free = Vec::with_capacity(input.offerings.len());
        let mut topology_classes = Vec::with_capacity(input.offerings.len());
        let mut first_with_signature = BTreeMap::new();
        let mut offerings_by_class: BTreeMap<u32, Vec<OfferingIx>> = BTreeMap::new();
        for (offering, offering_info) in OfferingIx::enumerate(input.offerings.iter()) {
            let node = sim.cluster.add_node(&offering_info.template);
            free.push(sim.cluster.free(node).to_vec());
            topology_classes
                .push(*first_with_signature.entry(sim.cluster.topology_signature(node)).or_insert(offering));
            offerings_by_class.entry(sim.cluster.node_class(node)).or_default().push(offering);
            sim.cluster.revert(checkpoint);
        }

        Self {
            free,
            topology_class: topology_classes,
            offerings_by_class,
            launchable: launchable_offerings(sim),
            ..Self::default()
        }
    }

    /// Forgets what depends on the machines and pods that were added to the simulation since the nodes were measured.
    pub(in crate::kubernetes) fn refresh(&mut self, sim: &Simulation<'_>) {
        self.launchable = launchable_offerings(sim);
        self.mixes = None;
        self.volume_and_port_cache.clear();
    }

    /// The offerings that suit all the pods that will share nodes with this one. `None` if the spec is part of no
    /// [`Mix`].
    pub(in crate::kubernetes) fn mix(&mut self, sim: &mut Simulation<'_>, spec: SpecIx) -> Option<&Mix> {
        if self.mixes.is_none() {
            self.mixes = Some(mix::mixes_by_spec(sim, self, &self.launchable.clone()));
        }
        self.mixes.as_ref()?.get(&spec).map(Rc::as_ref)
    }

    /// The offerings of the spec's [`Mix`], or all [matching offerings](Self::matching_offerings) if it has none.
    pub(in crate::kubernetes) fn preferred_offerings(
        &mut self,
        sim: &mut Simulation<'_>,
        spec: SpecIx,
    ) -> BitSet {
        if let Some(mix) = self.mix(sim, spec) {
            return mix.peak_sizes.clone();
        }
        self.matching_offerings(sim, spec).clone()
    }

    /// The [matching offerings](Self::matching_offerings) whose nodes are large enough for one pod of the spec.
    pub(in crate::kubernetes) fn fitting_offerings(
        &mut self,
        sim: &mut Simulation<'_>,
        spec: SpecIx,
    ) -> BitSet {
        if let Some(cached) = self.fitting_cache.get(&spec) {
            return cached.clone();
        }

        let matching = self.matching_offerings(sim, spec).clone();
        let request = sim.cluster.request(spec);
        let fitting: BitSet =
            matching.iter().filter(|&offering| has_room(request, &self.free[offering])).collect();
        self.fitting_cache.insert(spec, fitting.clone());
        fitting
    }

    /// The offerings whose labels, taints and features allow the spec, whatever their size. The set is empty for a spec
    /// that Ostler cannot evaluate.
    pub(in crate::kubernetes) fn matching_offerings(
        &mut self,
        sim: &mut Simulation<'_>,
        spec: SpecIx,
    ) -> &BitSet {
        if sim.cluster.spec(spec).is_none_or(|spec| spec.unsupported.is_some()) {
            return &self.no_offerings;
        }
        self.matching_cache
            .entry(sim.cluster.constraint_class(spec))
            .or_insert_with(|| find_matching(sim, spec, &self.offerings_by_class))
    }
}

fn launchable_offerings(sim: &Simulation<'_>) -> BitSet {
    sim.input.offering_indices().filter(|&offering| sim.can_launch(offering)).collect()
}

/// The offerings whose template nodes pass the static filters for a spec. Those check labels, taints and node features,
/// but not resources or other pods.
fn find_matching(
    sim: &mut Simulation<'_>,
    spec: SpecIx,
    offerings_by_class: &BTreeMap<u32, Vec<OfferingIx>>,
) -> BitSet {
    let checkpoint = sim.cluster.checkpoint();
    let input = sim.input;

    // One offering represents its whole class, unless the pod selects nodes by name.
    let chunk_size = if sim.cluster.selects_by_name(spec) { 1 } else { usize::MAX };
    let mut matching = BitSet::default();
    for equivalent in offerings_by_class.values().flat_map(|offerings| offerings.chunks(chunk_size)) {
        let node = sim.cluster.add_node(&input.offerings[equivalent[0]].template);
        if sim.cluster.passes_static_filters(spec, node) {
            for &offering in equivalent {
                matching.insert(offering);
            }
        }
        sim.cluster.revert(checkpoint);
    }
    matching
}
