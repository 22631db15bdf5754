//! Implements the setting `buy_for_preferences`, with which Ostler launches nodes for the soft constraints of pods.
//!
//! The decision is made for a copy of the cluster in which pods require what they really only prefer. As in Karpenter,
//! a pending pod that fits nowhere has its preferences relaxed, one at a time, until it fits or none are left.

use super::scale_up;
use super::types::{Decision, KeepReason, ScalingInput};
use crate::kubernetes::scheduler::cluster::{NodeIx, SimulatedCluster};
use crate::kubernetes::scheduler::fit::node_affinity::term_matches;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::SpecIx;
use ostler_model::kube::{Cluster, HOSTNAME, NodeSelector, Pod, PodSpec, Preference};

/// How many preferred anti-affinity terms of a pod are considered. Each term can cost another simulated scale-up.
const ANTI_AFFINITY_TERMS_MAX: usize = 3;

/// A copy of the cluster with additional, stricter pod specs, which require what the original specs prefer.
struct StrictCluster<'p> {
    original: &'p ScalingInput<'p>,
    cluster: Cluster,
    /// For each additional spec, the spec that requires one preference less.
    relaxed: BTreeMap<SpecIx, SpecIx>,
    /// For each original spec, the variant that requires the most preferences.
    strictest: Vec<SpecIx>,
}

/// Runs `decide` with preferences turned into requirements. Returns `None` if no pod has a preference that counts. `T`
/// is passed through from the last run of `decide`, which uses it for statistics.
pub(super) fn decide<T>(
    input: &ScalingInput<'_>,
    decide: impl Fn(&ScalingInput<'_>) -> (Decision, T),
) -> Option<(Decision, T)> {
    let mut strict = StrictCluster::new(input)?;
    strict.assign_specs();
    // Each call drops one more preference of the pods that stay pending, until there is none left to drop.
    while strict.relax_unplaced_pods() {}

    let (mut decision, mut stats) = decide(&strict.scaling_input());

    // A preference must not keep a node that has to be removed. So decide again without the preferences of the pods on
    // such nodes, if either of these fits nowhere: an evicted or preempted pod (`has_displaced_pods`), or a pod on a
    // node that must be removed regardless of cost.
    if decision.has_displaced_pods
        || decision.kept.iter().any(|(_, reason)| matches!(reason, KeepReason::ForcedRemovalLacksRoom { .. }))
    {
        strict.drop_preferences_on_nodes_to_remove();
        (decision, stats) = decide(&strict.scaling_input());
    }

    // The caller knows only the original specs.
    for pods in decision.unplaced.iter_mut().chain(&mut decision.missing_pool_headroom) {
        pods.spec = strict.original_spec(pods.spec);
    }
    for (spec, _) in &mut decision.dual_prices {
        *spec = strict.original_spec(*spec);
    }
    Some((decision, stats))
}

impl<'p> StrictCluster<'p> {
    /// Copies the cluster and adds the stricter specs, which no pod uses yet. Returns `None` if there are none.
    fn new(original: &'p ScalingInput<'p>) -> Option<Self> {
        let variants: Vec<Vec<PodSpec>> =
            original.cluster.specs.iter().map(|spec| stricter_variants(original, spec)).collect();
        if variants.iter().all(Vec::is_empty) {
            return None;
        }

        let mut strict = Self {
            original,
            cluster: original.cluster.clone(),
            relaxed: BTreeMap::new(),
            strictest: Vec::new(),
        };
        for (mut previous, specs) in SpecIx::enumerate(variants) {
            for spec in specs {
                let next = SpecIx::from(strict.cluster.specs.len());
                strict.cluster.specs.push(spec);
                strict.relaxed.insert(next, previous);
                previous = next;
            }
            strict.strictest.push(previous);
        }
        Some(strict)
    }

    /// Gives each pod with preferences the variant of its spec with which planning starts.
    fn assign_specs(&mut self) {
        let original = self.original.cluster;
        let variants = self.cluster.specs[original.specs.len()..].to_vec();
        let mut simulated = SimulatedCluster::with_extra_specs(original, self.original.policy, &variants);

        let has_preferences =
            |pod: &Pod| self.strictest.get(pod.spec.index()).is_some_and(|&spec| spec != pod.spec);
        let mut pods = Vec::new();
        for (index, pod) in original.pods.iter().enumerate() {
            if has_preferences(pod) && pod.is_movable() && pod.ignore_reason.is_none() {
                pods.push(index);
            }
        }
        pods.sort_by_key(|&pod| &original.pods[pod].name);

        let running: Vec<_> =
            pods.iter().filter_map(|&pod| Some((pod, simulated.bound_node(pod as u32)?))).collect();
        self.assign_running(&mut simulated, &running);
        pods.retain(|&pod| original.pods[pod].is_pending());
        self.assign_pending(&mut simulated, &pods);
    }

    /// Makes each running pod require the preferences that its node meets. `running` lists pod indices with their
    /// nodes.
    fn assign_running(&mut self, simulated: &mut SimulatedCluster<'_>, running: &[(usize, NodeIx)]) {
        // First check each pod with all other pods in place.
        let pods = &self.original.cluster.pods;
        for &(pod, node) in running {
            simulated.unplace(pods[pod].spec, node);
            self.require_met_preferences(simulated, pod, node);
        }

        // Then add the pods back one by one. If several violate each other's preferences, the first one keeps its own.
        for &(pod, node) in running {
            simulated.unplace(pods[pod].spec, node);
        }
        for &(pod, node) in running {
            self.require_met_preferences(simulated, pod, node);
        }
    }

    /// Gives the pod the strictest variant that fits on its node, unless it already has a stricter one. The caller has
    /// taken the pod off the simulated node, and this function puts it back.
    fn require_met_preferences(&mut self, simulated: &mut SimulatedCluster<'_>, pod: usize, node: NodeIx) {
        let original = self.original.cluster.pods[pod].spec;
        let mut variants =
            core::iter::successors(Some(self.strictest[original]), |spec| self.relaxed.get(spec).copied());
        let met = variants.find(|&spec| simulated.fits(spec, node)).unwrap_or(original);

        // Stricter variants have higher indices.
        let assigned = &mut self.cluster.pods[pod].spec;
        *assigned = met.max(*assigned);
        simulated.place(original, node);
    }

    /// Makes each pending pod require all its preferences, unless it fits on a ready node without them. The scheduler
    /// is about to bind such a pod, so it is treated as nominated to that node.
    fn assign_pending(&mut self, simulated: &mut SimulatedCluster<'_>, pending: &[usize]) {
        let nodes = simulated.nodes().zip(&self.original.cluster.nodes);
        let mut ready: Vec<_> = nodes.filter(|(_, node)| node.ready && !node.draining).collect();
        ready.sort_by_key(|(_, node)| &node.id);

        let mut fits_nowhere = BTreeSet::new();
        for &index in pending {
            let pod = &mut self.cluster.pods[index];
            if !fits_nowhere.contains(&pod.spec)
                && let Some(&(node_ix, node)) =
                    ready.iter().find(|(node_ix, _)| simulated.fits(pod.spec, *node_ix))
            {
                simulated.place(pod.spec, node_ix);
                pod.nominated.get_or_insert_with(|| node.id.clone());
            } else {
                fits_nowhere.insert(pod.spec);
                pod.spec = self.strictest[pod.spec];
            }
        }
    }

    /// Simulates a scale-up, and drops one preference of each pod that stays pending. Returns whether any was dropped.
    fn relax_unplaced_pods(&mut self) -> bool {
        if !self.cluster.pods.iter().any(|pod| pod.is_pending() && self.relaxed.contains_key(&pod.spec)) {
            return false;
        }

        let placed: BTreeSet<usize> = {
            let input = self.scaling_input();
            let headroom_specs = scale_up::headroom_specs(&input);
            let (sim, _) = scale_up::run(&input, &headroom_specs);
            sim.placed.iter().map(|&(pod, _)| pod).collect()
        };

        let mut has_relaxed = false;
        for (index, pod) in self.cluster.pods.iter_mut().enumerate() {
            if pod.is_pending()
                && !placed.contains(&index)
                && let Some(&relaxed) = self.relaxed.get(&pod.spec)
            {
                pod.spec = relaxed;
                has_relaxed = true;
            }
        }
        has_relaxed
    }

    /// Restores the original specs of the pods on nodes that are draining or must be replaced.
    fn drop_preferences_on_nodes_to_remove(&mut self) {
        let nodes_to_remove: BTreeSet<&str> = self
            .original
            .machines
            .iter()
            .filter(|machine| machine.must_be_replaced() || machine.stage.is_draining())
            .map(|machine| &*machine.name)
            .collect();

        // If there is no such node, a maximum is exceeded, and any node may have to be removed.
        let may_be_removed = |node: &str| nodes_to_remove.is_empty() || nodes_to_remove.contains(node);
        for (pod, original) in self.cluster.pods.iter_mut().zip(&self.original.cluster.pods) {
            if pod.node.as_ref().is_some_and(|node| may_be_removed(node.as_str())) {
                pod.spec = original.spec;
            }
        }
    }

    /// The original input, with the strict cluster in place of the real one.
    fn scaling_input(&self) -> ScalingInput<'_> {
        ScalingInput { cluster: &self.cluster, ..self.original.clone() }
    }

    /// Translates a spec index of the strict cluster to one of the original input.
    fn original_spec(&self, spec: SpecIx) -> SpecIx {
        match self.relaxed.get(&spec) {
            Some(&relaxed) => self.original_spec(relaxed),
            // Headroom specs are numbered after those of the cluster, so the additional specs have shifted them.
            None if spec.index() >= self.cluster.specs.len() => {
                SpecIx::from(spec.index() - self.relaxed.len())
            }
            None => spec,
        }
    }
}

/// Variants of a spec, each of which requires one more preference than the one before. The preference that is added
/// first is relaxed last.
fn stricter_variants(input: &ScalingInput<'_>, original: &PodSpec) -> Vec<PodSpec> {
    let mut variants: Vec<PodSpec> = Vec::new();

    // A topology spread constraint can be met only if new nodes have its topology key.
    let is_offered_label =
        |key: &str| input.offerings.iter().any(|offering| offering.template.labels.contains_key(key));
    for constraint in &original.soft_spread {
        if &*constraint.topology == HOSTNAME || is_offered_label(&constraint.topology) {
            add_variant(&mut variants, original).spread.push(constraint.clone());
        }
    }
    if let Some(selector) = node_affinity_with_preference(input, original) {
        add_variant(&mut variants, original).node_affinity = Some(selector);
    }
    for term in original.soft_anti_affinity.iter().take(ANTI_AFFINITY_TERMS_MAX) {
        // One-way terms restrict only this pod. Like a preference, they do not keep other pods away from it.
        add_variant(&mut variants, original).one_way_anti_affinity.push(term.clone());
    }
    if let Some(term) = &original.soft_affinity {
        add_variant(&mut variants, original).affinity.push(term.clone());
    }
    variants
}

/// Appends a copy of the last variant, or of `original` if there is none, and returns the copy to be made stricter.
fn add_variant<'v>(variants: &'v mut Vec<PodSpec>, original: &PodSpec) -> &'v mut PodSpec {
    let index = variants.len();
    variants.push(variants.last().unwrap_or(original).clone());
    &mut variants[index]
}

/// The spec's required node affinity, combined with the preferred term of the highest weight that an available offering
/// meets. `None` if no offering meets any preferred term.
fn node_affinity_with_preference(input: &ScalingInput<'_>, spec: &PodSpec) -> Option<NodeSelector> {
    let is_offered = |term: &&Preference| {
        input
            .offerings
            .iter()
            .any(|offering| !offering.unavailable && term_matches(&term.nodes, &offering.template))
    };
    let preferred = &spec.preferences.iter().filter(is_offered).max_by_key(|term| term.weight)?.nodes;

    let Some(mut required) = spec.node_affinity.clone() else {
        return Some(NodeSelector(alloc::vec![preferred.clone()]));
    };
    for term in required.0.iter_mut().filter(|term| !term.requirements.is_empty()) {
        term.requirements.extend(preferred.requirements.iter().cloned());
    }
    Some(required)
}
