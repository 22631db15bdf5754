//! Finds new nodes that are of no use to their pods, and doubts what was learned from them, since they may be odd ones.

use super::expected::{Expected, Observations};
use super::learn;
use crate::attempts::{FailedLaunch, LaunchFault, machines, note_trial};
use crate::draft::Draft;
use crate::memory::Learned;
use crate::steps::scale::trials;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::kube::{Cluster, KubeNode, KubePolicy, PodSpec, ZoneLabels};
use ostler_model::{LaunchCause, NodeId, Offering, OfferingId, Resources, SpecIx};
use ostler_scaling::decision::Unfit;
use ostler_scaling::kubernetes::problem::{Decision, Problem};
use ostler_scaling::kubernetes::scheduler::ledger::Ledger;

/// Counts a failed launch for each new node that cannot take any of the pods that it was expected to. A node keeps its
/// seats until it has settled, and this runs before anything is learned from it.
pub(super) fn judge_new_nodes(draft: &mut Draft<'_>, policy: &KubePolicy, cluster: &Cluster) {
    let is_new = |record: &Instance| {
        record.state().name() == StateName::Running && draft.memory.kube.seats.contains_key(record.id())
    };
    let mut new = draft.serials(is_new);
    if new.is_empty() {
        return;
    }

    // Headroom is for pods like those that run.
    let is_for_headroom =
        new.iter().any(|serial| draft.instances[serial].launched_for() == Some(LaunchCause::Headroom));
    let pods = cluster.pods.iter().filter(|pod| !pod.is_of_node() && (pod.waits() || is_for_headroom));
    let waiting = Waiting::new(policy, cluster, pods.map(|pod| pod.spec).collect::<BTreeSet<_>>());
    let observations = Observations::of(draft, &draft.memory.kube.learned);
    let nodes: BTreeMap<&NodeId, &KubeNode> = cluster.nodes.iter().map(|node| (&node.id, node)).collect();

    new.retain(|serial| {
        let record = &draft.instances[serial];
        let Some(node) = record.state().node().and_then(|id| nodes.get(id)) else { return false };
        let Some(offering) = draft.offering(record.offering()) else { return false };
        let template = observations.expected_of(offering).node(draft, offering, &waiting.zones);
        if !node.ready || learn::may_settle(draft, policy, cluster, node, &template) {
            return false;
        }

        let fitting = waiting.fitting(node);
        let expected = waiting.fitting(&template);
        !expected.is_empty() && !expected.iter().any(|spec| fitting.contains(spec))
    });
    for serial in new {
        machines::note_failure(draft, serial, LaunchFault::Unusable, draft.snapshot.now);
    }
}

/// Tries an offering if a pod without a place would fit on one of its nodes, were they as declared.
pub(super) fn try_a_pool(draft: &mut Draft<'_>, problem: &Problem<'_>, decision: &Decision) {
    let (cluster, policy) = (problem.cluster, problem.policy);
    if decision.unplaced.is_empty() || draft.memory.kube.partition.is_some() {
        return;
    }

    let waiting = Waiting::new(policy, cluster, decision.unplaced.iter().map(|left| left.spec));

    // Checking a node takes time, and most offerings are out of the question for a reason that no trial would change.
    let reasons = draft.report.unplaced.iter().flat_map(|left| &left.why);
    let too_small: BTreeSet<OfferingId> = reasons
        .filter(|(_, why)| {
            matches!(
                why,
                Unfit::TooLarge { declared: Some(_), .. } | Unfit::TakenByDaemons { declared: Some(_), .. }
            )
        })
        .map(|(id, _)| id.clone())
        .collect();

    let learned = draft.memory.kube.learned.clone();
    let observations = Observations::of(draft, &learned);
    trials::launch_one(draft, LaunchCause::Demand, &observations.sizes, |draft, offering| {
        let expected = observations.expected_of(offering);
        (expected.differs_in_nature() || too_small.contains(&offering.id))
            && waiting.fits_only_as_declared(draft, offering, expected)
    });
}

/// The pods without a place.
struct Waiting<'a> {
    policy: &'a KubePolicy,
    zones: ZoneLabels,
    /// Those of the DaemonSets come first.
    specs: Vec<PodSpec>,
    daemons: usize,
}

impl<'a> Waiting<'a> {
    fn new(policy: &'a KubePolicy, cluster: &Cluster, pods: impl IntoIterator<Item = SpecIx>) -> Self {
        let spec = |spec: SpecIx| cluster.spec(spec).cloned();
        let mut specs: Vec<PodSpec> = cluster.daemons.iter().filter_map(|daemon| spec(daemon.spec)).collect();
        let daemons = specs.len();
        specs.extend(pods.into_iter().filter_map(spec));
        Self { policy, zones: ZoneLabels::of(cluster), specs, daemons }
    }

    fn fits_only_as_declared(&self, draft: &Draft<'_>, offering: &Offering, expected: Expected) -> bool {
        let fitting = |expected: Expected| self.fitting(&expected.node(draft, offering, &self.zones));

        // A pod may need a label that was learned, or be kept away by one.
        let hopes = [fitting(expected.at_its_best(offering)), fitting(expected.as_declared(offering))];
        let as_learned = fitting(expected);
        hopes.iter().flatten().any(|spec| !as_learned.contains(spec))
    }

    /// The pods of which one would fit on this node beside those of the DaemonSets.
    fn fitting(&self, node: &KubeNode) -> Vec<SpecIx> {
        let alone = Cluster::default();
        let mut ledger = Ledger::with(&alone, self.policy, &self.specs);
        let place = ledger.add_node(node);
        let is_allowed = |spec: &SpecIx| ledger.static_fit(*spec, place);

        let mut taken = Resources::default();
        for daemon in SpecIx::all(self.daemons).filter(is_allowed) {
            taken.add(&self.specs[daemon].requests);
        }
        let has_room = |spec: &SpecIx| {
            let mut requests = self.specs[*spec].requests.iter();
            requests.all(|(name, asked)| asked <= node.allocatable.get(name).saturating_sub(taken.get(name)))
        };
        // Volumes and topology keys count too. But the target of an affinity is not in this empty cluster.
        let fits_alone = |spec: &SpecIx| !self.specs[*spec].affinity.is_empty() || ledger.fits(*spec, place);
        let pods = SpecIx::all(self.specs.len()).skip(self.daemons);
        pods.filter(is_allowed).filter(fits_alone).filter(has_room).collect()
    }
}

/// Forgets the faults of nodes that have long been gone. Less CPU or memory is no fault: the kubelet reserves a part.
pub(super) fn forget_faults(draft: &mut Draft<'_>) {
    for offering in &draft.snapshot.offerings {
        let Some(learned) = draft.memory.kube.learned.get(&offering.id) else { continue };
        if !learned.vacant_since.is_some_and(|since| trials::is_stale(draft, offering, since)) {
            continue;
        }

        let mut sound = Learned { taints: Vec::new(), lacks: BTreeSet::new(), ..learned.clone() };
        sound.allocatable.0.retain(|name, amount| {
            !super::repair::is_device(name) || *amount >= offering.resources.get(name)
        });
        if sound != *learned {
            sound.is_unsettled = true;
            draft.memory.kube.learned.insert(offering.id.clone(), sound);
            note_trial(draft, FailedLaunch::of_offering(draft, offering, LaunchFault::Unusable));
        }
    }
}
