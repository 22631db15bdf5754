//! Doubts what was learned about the nodes of an offering, since they may have been odd ones.

use super::expected::{Expected, Observations};
use crate::draft::Draft;
use crate::memory::Learned;
use crate::steps::scale::trials;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::kube::{Cluster, KubeNode, KubePolicy, PodSpec, ZoneLabels};
use ostler_model::{LaunchCause, Offering, OfferingId, Resources};
use ostler_packing::decision::Unfit;
use ostler_packing::pods::ledger::Ledger;
use ostler_packing::pods::problem::{Decision, Problem};

/// Tries an offering if a pod without a place would fit on one of its nodes, were they as declared.
pub(super) fn try_a_pool(draft: &mut Draft<'_>, problem: &Problem<'_>, decision: &Decision) {
    let (cluster, policy) = (problem.cluster, problem.policy);
    if decision.unplaced.is_empty() || draft.memory.kube.partition.is_some() {
        return;
    }

    let spec = |spec: u32| cluster.specs.get(spec as usize).cloned();
    let mut specs: Vec<PodSpec> = cluster.daemons.iter().filter_map(|daemon| spec(daemon.spec)).collect();
    let daemons = specs.len();
    specs.extend(decision.unplaced.iter().filter_map(|left| spec(left.spec)));
    let waiting = Waiting { policy, zones: ZoneLabels::of(cluster), specs, daemons };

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

impl Waiting<'_> {
    fn fits_only_as_declared(&self, draft: &Draft<'_>, offering: &Offering, expected: Expected) -> bool {
        let fitting = |expected: Expected| self.fitting(&expected.node(draft, offering, &self.zones));

        // A pod may need a label that was learned, or be kept away by one.
        let hopes = [fitting(expected.at_its_best(offering)), fitting(Expected::default())];
        let as_learned = fitting(expected);
        hopes.iter().flatten().any(|spec| !as_learned.contains(spec))
    }

    /// The pods of which one would fit on this node beside those of the DaemonSets.
    fn fitting(&self, node: &KubeNode) -> Vec<usize> {
        let alone = Cluster::default();
        let mut ledger = Ledger::with(&alone, self.policy, &self.specs);
        let place = ledger.add_node(node);
        let is_allowed = |spec: &usize| ledger.static_fit(*spec as u32, place);

        let mut taken = Resources::default();
        for daemon in (0..self.daemons).filter(is_allowed) {
            taken.add(&self.specs[daemon].requests);
        }
        let has_room = |spec: &usize| {
            let mut requests = self.specs[*spec].requests.iter();
            requests.all(|(name, asked)| asked <= node.allocatable.get(name).saturating_sub(taken.get(name)))
        };
        (self.daemons..self.specs.len()).filter(is_allowed).filter(has_room).collect()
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
            trials::count(draft, offering);
        }
    }
}
