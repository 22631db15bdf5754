//! Handles new nodes that cannot run the pods that they were launched for, for example because of an undeclared taint.
//!
//! Such a node counts as a failed launch, and [`learn`] records its defect so that no more nodes are launched in vain.
//! But the node may have been an outlier, and without further launches what was learned would never be corrected. So a
//! pending pod that would fit the offering as declared gets a single trial node, and old defects are forgotten in time.
//!
//! An *offering* is one kind of machine of a pool, and declares its resources, labels and taints in the configuration.
//! Its *template* is the simulated form of its next node. A *trial* node is launched only to test the offering again.

use super::expected::{ExpectedNode, NodePredictor};
use super::{learn, repair};
use crate::attempts::{FailedLaunch, LaunchFault, machines, record_trial};
use crate::draft::Draft;
use crate::fleet::is_outdated;
use crate::memory::LearnedNode;
use crate::steps::scale::trials;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::StateName;
use ostler_model::kube::{Cluster, KubeNode, KubePolicy, PodSpec, ZoneLabels};
use ostler_model::{LaunchCause, NodeId, Offering, OfferingId, Resources, SpecIx};
use ostler_scaling::decision::Unfit;
use ostler_scaling::kubernetes::scheduler::cluster::SimulatedCluster;
use ostler_scaling::kubernetes::types::{Decision, ScalingInput};

/// Counts a failed launch for each new node that fits none of the pods that its template fits. This must run before
/// anything is learned from the node, since learning changes the template.
pub(super) fn check_new_nodes(draft: &mut Draft<'_>, policy: &KubePolicy, cluster: &Cluster) {
    // Ostler stores which pods a node was launched for until the node's labels and taints have settled. These planned
    // placements therefore identify the new nodes.
    let new_serials = draft.serials_where(|instance| {
        instance.state().name() == StateName::Running
            && draft.memory.kube.planned_placements.contains_key(instance.id())
    });
    if new_serials.is_empty() {
        return;
    }

    // Headroom is for future pods like the running ones, so test those too if a node was launched for headroom.
    let is_for_headroom = new_serials
        .iter()
        .any(|serial| draft.instances[serial].launch_cause() == Some(LaunchCause::Headroom));
    let pods =
        cluster.pods.iter().filter(|pod| !pod.is_daemon_or_mirror() && (pod.is_pending() || is_for_headroom));
    let tester = FitTester::new(policy, cluster, pods.map(|pod| pod.spec).collect::<BTreeSet<_>>());
    let predictor = NodePredictor::new(draft, &draft.memory.kube.learned);
    let nodes: BTreeMap<&NodeId, &KubeNode> = cluster.nodes.iter().map(|node| (&node.id, node)).collect();

    let mut unusable = Vec::new();
    for serial in new_serials {
        let instance = &draft.instances[&serial];
        let Some(node) = instance.state().node().and_then(|id| nodes.get(id)) else { continue };
        let Some(offering) = draft.offering(instance.offering()) else { continue };
        // A node of an older configuration says nothing about the next launch.
        if is_outdated(instance, offering) {
            continue;
        }
        let template = predictor.predict(offering).into_template_node(draft, offering, &tester.zone_labels);
        if !node.ready || learn::is_settling(draft, policy, cluster, instance, node, &template) {
            continue;
        }

        let fits_node = tester.fitting_specs(node);
        let fits_template = tester.fitting_specs(&template);
        let fits_an_expected_pod = fits_template.iter().any(|spec| fits_node.contains(spec));
        if !fits_template.is_empty() && !fits_an_expected_pod {
            unusable.push(serial);
        }
    }

    for serial in unusable {
        machines::record_failure(draft, serial, LaunchFault::Unusable, draft.snapshot.now);
    }
}

/// Launches one trial node if an unschedulable pod would fit an offering as declared, but not as its nodes were
/// observed. Does nothing while so many nodes are unready that a network partition is likely.
pub(super) fn launch_trial_node(draft: &mut Draft<'_>, input: &ScalingInput<'_>, decision: &Decision) {
    if decision.unplaced.is_empty() || draft.memory.kube.partition.is_some() {
        return;
    }

    let tester = FitTester::new(input.policy, input.cluster, decision.unplaced.iter().map(|pods| pods.spec));

    // Simulating a node is slow, and most offerings are ruled out for a reason that no trial would change. So test only
    // those with learned labels or taints, and those that are too small because their nodes have less than declared.
    let mut smaller_than_declared: BTreeSet<OfferingId> = BTreeSet::new();
    for (id, unfit) in draft.report.unplaced.iter().flat_map(|demand| &demand.why) {
        if matches!(
            unfit,
            Unfit::TooLarge { declared: Some(_), .. } | Unfit::TakenByDaemonSets { declared: Some(_), .. }
        ) {
            smaller_than_declared.insert(id.clone());
        }
    }

    let learned = draft.memory.kube.learned.clone();
    let predictor = NodePredictor::new(draft, &learned);
    trials::launch_trial(draft, LaunchCause::Demand, &predictor.allocatable_samples, |draft, offering| {
        let expected = predictor.predict(offering);
        (expected.affects_labels_or_taints() || smaller_than_declared.contains(&offering.id))
            && tester.any_fits_only_as_declared(draft, offering, expected)
    });
}

/// Tests which of a set of pod specs fit on a node that runs only its DaemonSet pods.
struct FitTester<'a> {
    policy: &'a KubePolicy,
    zone_labels: ZoneLabels,
    /// The specs of all DaemonSets, followed by the specs to test.
    specs: Vec<PodSpec>,
    /// How many entries of `specs` belong to DaemonSets.
    daemon_set_count: usize,
}

impl<'a> FitTester<'a> {
    fn new(policy: &'a KubePolicy, cluster: &Cluster, tested: impl IntoIterator<Item = SpecIx>) -> Self {
        let mut specs: Vec<PodSpec> = cluster
            .daemon_sets
            .iter()
            .filter_map(|daemon_set| cluster.spec(daemon_set.spec))
            .cloned()
            .collect();
        let daemon_set_count = specs.len();
        specs.extend(tested.into_iter().filter_map(|spec| cluster.spec(spec)).cloned());
        Self { policy, zone_labels: ZoneLabels::from_cluster(cluster), specs, daemon_set_count }
    }

    /// Whether some spec does not fit the `expected` node, but would fit if the node were as its offering declares.
    fn any_fits_only_as_declared(
        &self,
        draft: &Draft<'_>,
        offering: &Offering,
        expected: ExpectedNode,
    ) -> bool {
        let fitting_specs = |node: ExpectedNode| {
            self.fitting_specs(&node.into_template_node(draft, offering, &self.zone_labels))
        };

        // A learned label may be required by one pod and rule out another, so test with and without those labels.
        let without_defects = fitting_specs(expected.without_defects(offering));
        let as_declared = fitting_specs(expected.as_declared(offering));
        let as_learned = fitting_specs(expected);
        without_defects.iter().chain(&as_declared).any(|spec| !as_learned.contains(spec))
    }

    /// The tested specs of which one pod would fit on the node, as indexes into `self.specs`.
    fn fitting_specs(&self, node: &KubeNode) -> Vec<SpecIx> {
        let empty_cluster = Cluster::default();
        let mut simulated = SimulatedCluster::with_extra_specs(&empty_cluster, self.policy, &self.specs);
        let node_index = simulated.add_node(node);

        let mut daemon_set_requests = Resources::default();
        for index in SpecIx::all(self.daemon_set_count) {
            if simulated.passes_static_filters(index, node_index) {
                daemon_set_requests.add(&self.specs[index].requests);
            }
        }
        let free = |name: &str| node.allocatable.get(name).saturating_sub(daemon_set_requests.get(name));

        let mut fitting = Vec::new();
        for index in SpecIx::all(self.specs.len()).skip(self.daemon_set_count) {
            let spec = &self.specs[index];
            if !simulated.passes_static_filters(index, node_index) {
                continue;
            }
            // The full check adds volumes and topology keys. A pod with a required affinity would always fail it,
            // because its target is not in the empty cluster.
            if spec.affinity.is_empty() && !simulated.fits(index, node_index) {
                continue;
            }
            if spec.requests.iter().all(|(name, requested)| requested <= free(name)) {
                fitting.push(index);
            }
        }
        fitting
    }
}

/// Forgets the undeclared taints, missing labels and missing devices of offerings that have long had no node. Less CPU
/// or memory than declared is not a defect, since the kubelet reserves a part.
pub(super) fn forget_stale_defects(draft: &mut Draft<'_>) {
    for offering in &draft.snapshot.offerings {
        let Some(learned) = draft.memory.kube.learned.get(&offering.id) else { continue };
        if !learned.vacant_since.is_some_and(|since| trials::is_stale(draft, offering, since)) {
            continue;
        }

        let mut cleared =
            LearnedNode { taints: Vec::new(), missing_labels: BTreeSet::new(), ..learned.clone() };
        cleared
            .allocatable
            .0
            .retain(|name, amount| !repair::is_device(name) || *amount >= offering.resources.get(name));
        if cleared != *learned {
            // The taints and labels are unknown again, until a new node has settled.
            cleared.is_unsettled = true;
            draft.memory.kube.learned.insert(offering.id.clone(), cleared);
            // The next launch is in effect a trial. Count it, so that the wait grows if the defect is still there.
            record_trial(draft, FailedLaunch::from_offering(draft, offering, LaunchFault::Unusable));
        }
    }
}
