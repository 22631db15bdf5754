//! `buy_for_preferences`: each pod is planned as if it required what it prefers. It gives up one preference after the other
//! while it has no place.

use super::problem::{Decision, Keep, Problem};
use super::scale_up;
use crate::kubernetes::scheduler::fit::node_affinity::term_holds;
use crate::kubernetes::scheduler::ledger::{Ledger, NodeIx};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::SpecIx;
use ostler_model::kube::{Cluster, HOSTNAME, NodeSelector, Pod, PodSpec, Preference};

/// Each further term of preferred anti-affinity could cost another plan.
const TERMS_MAX: usize = 3;

/// A copy of the cluster, with further specs that require what the real ones prefer.
struct Strict<'p> {
    problem: &'p Problem<'p>,
    cluster: Cluster,
    /// For each further spec, the one with a preference less.
    weaker: BTreeMap<SpecIx, SpecIx>,
    /// For each real spec, the one that requires the most.
    strictest: Vec<SpecIx>,
}

/// `None` if no pod prefers anything.
pub(super) fn decide<T>(
    problem: &Problem<'_>,
    decide: impl Fn(&Problem<'_>) -> (Decision, T),
) -> Option<(Decision, T)> {
    let mut strict = Strict::of(problem)?;
    strict.assign();
    while strict.weaken_unplaced() {}

    let mut found = decide(&strict.problem());
    // No preference keeps a node that must go.
    if found.0.displaced || found.0.kept.iter().any(|(_, keep)| matches!(keep, Keep::Due { .. })) {
        strict.forget_for_running_pods();
        found = decide(&strict.problem());
    }

    let Decision { unplaced, pool_headroom_short, proof, .. } = &mut found.0;
    let specs = unplaced.iter_mut().chain(pool_headroom_short).map(|one| &mut one.spec);
    for spec in specs.chain(proof.iter_mut().map(|(spec, _)| spec)) {
        *spec = strict.real(*spec);
    }
    Some(found)
}

impl<'p> Strict<'p> {
    fn of(problem: &'p Problem<'p>) -> Option<Self> {
        let further: Vec<Vec<PodSpec>> =
            problem.cluster.specs.iter().map(|spec| ever_stricter(problem, spec)).collect();
        if further.iter().all(Vec::is_empty) {
            return None;
        }

        let mut strict = Self {
            problem,
            cluster: problem.cluster.clone(),
            weaker: BTreeMap::new(),
            strictest: Vec::new(),
        };
        for (mut last, specs) in SpecIx::enumerate(further) {
            for spec in specs {
                let next = SpecIx::from(strict.cluster.specs.len());
                strict.cluster.specs.push(spec);
                strict.weaker.insert(next, last);
                last = next;
            }
            strict.strictest.push(last);
        }
        Some(strict)
    }

    fn assign(&mut self) {
        let real = self.problem.cluster;
        let further = self.cluster.specs[real.specs.len()..].to_vec();
        let mut ledger = Ledger::with(real, self.problem.policy, &further);

        let prefers = |pod: &Pod| self.strictest.get(pod.spec.index()).is_some_and(|&spec| spec != pod.spec);
        let pods = real
            .pods
            .iter()
            .enumerate()
            .filter(|(_, pod)| prefers(pod) && pod.is_movable() && pod.ignored.is_none());
        let mut pods: Vec<usize> = pods.map(|(n, _)| n).collect();
        pods.sort_by_key(|&n| &real.pods[n].name);

        let running: Vec<_> = pods.iter().filter_map(|&n| Some((n, ledger.home(n as u32)?))).collect();
        self.assign_running(&mut ledger, &running);
        pods.retain(|&n| real.pods[n].waits());
        self.assign_pending(&mut ledger, &pods);
    }

    /// A running pod keeps the preferences that are met. Of several pods that spoil each other's, the first keeps them.
    fn assign_running(&mut self, ledger: &mut Ledger<'_>, running: &[(usize, NodeIx)]) {
        let real = &self.problem.cluster.pods;
        for &(n, node) in running {
            ledger.unplace(real[n].spec, node);
            self.keep_what_is_met(ledger, n, node);
        }

        for &(n, node) in running {
            ledger.unplace(real[n].spec, node);
        }
        for &(n, node) in running {
            self.keep_what_is_met(ledger, n, node);
        }
    }

    /// Also puts the pod back on its node.
    fn keep_what_is_met(&mut self, ledger: &mut Ledger<'_>, pod: usize, node: NodeIx) {
        let own = self.problem.cluster.pods[pod].spec;
        let mut specs =
            core::iter::successors(Some(self.strictest[own]), |spec| self.weaker.get(spec).copied());
        let met = specs.find(|&spec| ledger.fits(spec, node)).unwrap_or(own);

        let kept = &mut self.cluster.pods[pod].spec;
        *kept = met.max(*kept);
        ledger.place(own, node);
    }

    /// A pending pod asks for all that it prefers, unless the scheduler is about to give it a node as it is.
    fn assign_pending(&mut self, ledger: &mut Ledger<'_>, pending: &[usize]) {
        let nodes = ledger.nodes().zip(&self.problem.cluster.nodes);
        let mut ready: Vec<_> = nodes.filter(|(_, node)| node.ready && !node.draining).collect();
        ready.sort_by_key(|(_, node)| &node.id);

        let mut fits_nowhere = BTreeSet::new();
        for &n in pending {
            let pod = &mut self.cluster.pods[n];
            if !fits_nowhere.contains(&pod.spec)
                && let Some(&(at, node)) = ready.iter().find(|(at, _)| ledger.fits(pod.spec, *at))
            {
                ledger.place(pod.spec, at);
                pod.nominated.get_or_insert_with(|| node.id.clone());
            } else {
                fits_nowhere.insert(pod.spec);
                pod.spec = self.strictest[pod.spec];
            }
        }
    }

    /// Returns whether any pod has given up a preference.
    fn weaken_unplaced(&mut self) -> bool {
        if !self.cluster.pods.iter().any(|pod| pod.waits() && self.weaker.contains_key(&pod.spec)) {
            return false;
        }

        let placed: BTreeSet<usize> = {
            let problem = self.problem();
            let shapes = scale_up::shapes(&problem);
            scale_up::grow_whole(&problem, &shapes).0.placed.iter().map(|&(pod, _)| pod).collect()
        };

        let mut any = false;
        for (_, pod) in
            self.cluster.pods.iter_mut().enumerate().filter(|(n, pod)| pod.waits() && !placed.contains(n))
        {
            if let Some(&weaker) = self.weaker.get(&pod.spec) {
                pod.spec = weaker;
                any = true;
            }
        }
        any
    }

    fn forget_for_running_pods(&mut self) {
        let going = self
            .problem
            .machines
            .iter()
            .filter(|machine| machine.needs_renewal() || machine.stage.is_leaving());
        let going: BTreeSet<&str> = going.map(|machine| &*machine.name).collect();
        for (pod, real) in self.cluster.pods.iter_mut().zip(&self.problem.cluster.pods) {
            // If none is outdated or leaving, a maximum is exceeded, and any node may have to go.
            if pod.node.as_ref().is_some_and(|node| going.is_empty() || going.contains(node.as_str())) {
                pod.spec = real.spec;
            }
        }
    }

    fn problem(&self) -> Problem<'_> {
        Problem { cluster: &self.cluster, ..self.problem.clone() }
    }

    /// The specs of headroom are numbered after those of the cluster.
    fn real(&self, spec: SpecIx) -> SpecIx {
        match self.weaker.get(&spec) {
            Some(&weaker) => self.real(weaker),
            None if spec.index() >= self.cluster.specs.len() => {
                SpecIx::from(spec.index() - self.weaker.len())
            }
            None => spec,
        }
    }
}

/// Each requires one preference more than the one before, so the first is the last to be given up.
fn ever_stricter(problem: &Problem<'_>, real: &PodSpec) -> Vec<PodSpec> {
    let mut specs: Vec<PodSpec> = Vec::new();
    let mut require = |add: &dyn Fn(&mut PodSpec)| {
        let mut spec = specs.last().unwrap_or(real).clone();
        add(&mut spec);
        specs.push(spec);
    };

    let has_label =
        |key: &str| problem.offerings.iter().any(|offering| offering.template.labels.contains_key(key));
    for rule in
        real.soft_spread.iter().filter(|rule| &*rule.topology == HOSTNAME || has_label(&rule.topology))
    {
        require(&|spec| spec.spread.push(rule.clone()));
    }
    if let Some(nodes) = preferred_nodes(problem, real) {
        require(&|spec| spec.node_affinity = Some(nodes.clone()));
    }
    for term in real.soft_anti_affinity.iter().take(TERMS_MAX) {
        require(&|spec| spec.avoids.push(term.clone()));
    }
    if let Some(term) = &real.soft_affinity {
        require(&|spec| spec.affinity.push(term.clone()));
    }
    specs
}

/// What it requires of its node, together with the heaviest preference that an offering can meet.
fn preferred_nodes(problem: &Problem<'_>, spec: &PodSpec) -> Option<NodeSelector> {
    let is_offered = |term: &&Preference| {
        problem
            .offerings
            .iter()
            .any(|offering| !offering.unavailable && term_holds(&term.nodes, &offering.template))
    };
    let heaviest = &spec.preferences.iter().filter(is_offered).max_by_key(|term| term.weight)?.nodes;

    let Some(mut required) = spec.node_affinity.clone() else {
        return Some(NodeSelector(alloc::vec![heaviest.clone()]));
    };
    for term in required.0.iter_mut().filter(|term| !term.requirements.is_empty()) {
        term.requirements.extend(heaviest.requirements.iter().cloned());
    }
    Some(required)
}
