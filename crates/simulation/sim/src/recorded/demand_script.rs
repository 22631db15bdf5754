//! Turns the pods in a recording of a Kubernetes cluster into a [`DemandScript`]: what its controllers asked for, apart
//! from what its autoscaler did. A replay runs the script in a simulated cluster that Ostler scales, and compares the
//! two *sides*, the recorded one and Ostler's.
//!
//! A replica that was evicted and the pod that replaced it count as one, so evictions add no demand. A pod that runs to
//! completion keeps its run time, but not its wait.
//!
//! A node is *held* while no autoscaler could have removed it, because it is cordoned, not ready or protected by an
//! annotation. Held nodes are not simulated, and both sides pay for them.

use super::case::ReplayCase;
use super::daemon_sets::DaemonSets;
use super::outcome::WorkStats;
use super::pods::{PodInterval, RecordedPod, Remover};
use super::timing::{hours, median, saturating_sub, time_between};
use ostler_model::Millis;
use ostler_model::kube::{
    DisruptionBudget, Eviction, Field, HOSTNAME, KubeNode, NodeOperator, NodeRequirement, Owner, PodSpec,
    VolumeConstraint,
};
use ostler_savings::{Usage, select_machine_class};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// A pod stays in the simulation while its node is held for less than this. Ostler's side then pays for both its own
/// node and the held one, as it would during an upgrade.
const BRIEF_HOLD: Millis = Millis::secs(3600);

/// The demand of a Kubernetes cluster over time, as changes to the replicas of apps.
#[derive(Debug, Default)]
pub(super) struct DemandScript {
    pub(super) apps: Vec<RecordedApp>,
    /// The changes with their times, in order of time.
    pub(super) changes: Vec<(Millis, DemandChange)>,
    /// The work, the waits and the evictions that Ostler's side takes from the recording as they were.
    pub(super) copied: WorkStats,
}

/// A set of equal pods of one controller.
#[derive(Debug)]
pub(super) struct RecordedApp {
    pub(super) spec: Arc<PodSpec>,
    pub(super) owner: Option<Arc<Owner>>,
    pub(super) eviction: Eviction,
    /// Whether the pods end when they have run for their time, and not at a recorded moment.
    pub(super) completes: bool,
    /// The median time that the pods took to terminate.
    pub(super) grace_period: Millis,
}

/// A change of the demand. An app is an index in the script's `apps`, and a node is an index in the history.
#[derive(Debug, Clone)]
pub(super) enum DemandChange {
    /// The app gets one more replica, which ran for `run_time`. `node` is where it ran when the recording began.
    AddPod { app: usize, run_time: Millis, node: Option<usize> },
    /// The app loses one replica: one on `node` if it still has one there, or else the one that its controller chooses.
    RemovePod { app: usize, node: Option<usize> },
    /// A pod gets other requests or annotations in place, and so moves from one app to another.
    UpdatePod { from: usize, to: usize, node: Option<usize> },
    /// Replaces all DaemonSets.
    DaemonSets(DaemonSets),
    /// Replaces all CapacityBuffers, each given by a spec and a number of pods.
    Headroom(Vec<(PodSpec, u32)>),
    /// Sets the named PodDisruptionBudget, or deletes it if `None`. Its `allowed` is how many of its pods may be
    /// unavailable.
    Budget(String, Option<DisruptionBudget>),
}

/// A period for which a recorded pod is simulated as a replica of one app.
#[derive(Debug)]
struct Phase<'h> {
    pod: &'h RecordedPod,
    app: usize,
    node: Option<usize>,
    /// When the simulated pod is created or changed.
    requested_at: Millis,
    /// When the recorded pod ran.
    span: Range<Millis>,
    /// Whether the previous phase ended as this one began, or by an eviction.
    continues_previous: bool,
}

/// What the pods of one app have in common, apart from their eviction rules.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct AppKey<'h> {
    owner: AppOwner<'h>,
    completes: bool,
    spec: Arc<PodSpec>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum AppOwner<'h> {
    /// The UID of the pods' controller.
    Controller(&'h str),
    /// The index of a pod without a controller, which is an app by itself.
    BarePod(usize),
}

/// Builds a script from one chain of pods at a time. A chain is a pod and the pods that replaced it after evictions.
struct ScriptBuilder<'t, 'h> {
    case: &'t ReplayCase<'h>,
    script: DemandScript,
    /// The apps with each key. Eviction rules have no order, so they cannot be part of the key.
    apps_by_key: BTreeMap<AppKey<'h>, Vec<usize>>,
    /// For each app, how long each of its pods took to terminate.
    termination_times: BTreeMap<usize, Vec<Millis>>,
    /// The nodes that have had a pod from the start which can run nowhere else.
    nodes_with_bound_pods: BTreeSet<usize>,
}

impl DemandScript {
    pub(super) fn new(case: &ReplayCase<'_>) -> Self {
        let history = &case.history.pods;
        let mut builder = ScriptBuilder {
            case,
            script: Self { changes: history.other_changes.clone(), ..Self::default() },
            apps_by_key: BTreeMap::new(),
            termination_times: BTreeMap::new(),
            nodes_with_bound_pods: BTreeSet::new(),
        };

        for first in (0..history.entries.len()).filter(|&pod| !history.entries[pod].is_successor) {
            let mut phases = Vec::new();
            let mut continues = false;
            for pod in std::iter::successors(Some(first), |&pod| history.entries[pod].successor) {
                continues = builder.add_phases(pod, continues, &mut phases);
            }
            builder.add_changes(&phases);
        }

        let mut script = builder.script;
        for (app, times) in builder.termination_times {
            script.apps[app].grace_period = median(times).unwrap_or_default();
        }
        script.changes.sort_by_key(|(at, _)| *at);
        script
    }
}

impl<'h> ScriptBuilder<'_, 'h> {
    /// Appends the phases of the pod at `index`. `predecessor_was_simulated` says that the pod replaces one which was
    /// simulated to its end. Returns whether this pod is simulated to its end too.
    fn add_phases(
        &mut self,
        index: usize,
        predecessor_was_simulated: bool,
        phases: &mut Vec<Phase<'h>>,
    ) -> bool {
        let history = self.case.history;
        let pod = &history.pods.entries[index];
        let Some(arrival) = self.arrival_time(pod) else { return false };

        // Whether the next phase continues the previous one as the same replica. A pod whose creation is postponed, or
        // that runs to completion, is a new replica.
        let is_postponed = arrival != pod.created_at;
        let mut continues = predecessor_was_simulated && !is_postponed && !pod.runs_to_completion;

        for (position, (span, interval)) in pod.intervals(Millis::NEVER).enumerate() {
            let compared_node = interval.node.filter(|&node| self.case.offering_of(node).is_some());
            let is_held = compared_node.is_some_and(|node| history.nodes[node].hold.is_some());
            let length = time_between(span.start, span.end.min(history.length));
            let is_on_scalable_node = compared_node.is_some() && !is_held;

            if pod.placed_at.is_none() || is_on_scalable_node {
                // The pod was pending, or on a node that an autoscaler controls. Ostler must find room for it.
                phases.push(Phase {
                    pod,
                    app: self.find_or_add_app(index, interval),
                    node: interval.node,
                    requested_at: if position == 0 { arrival } else { span.start },
                    span,
                    continues_previous: continues,
                });
                continues = true;
            } else if continues
                && is_held
                && length < BRIEF_HOLD
                && let Some(last) = phases.last_mut()
            {
                // The node is held only briefly, so the pod stays in the simulation.
                last.span.end = span.end;
            } else {
                // The pod leaves the simulation. Both sides pay for a held node, so both get its work.
                if is_held {
                    self.script.copied.usage +=
                        Usage::from_resources(&interval.spec.requests).times(hours(length));
                }
                continues = false;
            }
        }
        continues
    }

    /// When the simulated pod is created. `None` if it never is.
    ///
    /// If the case keeps long waits as they were recorded, a pod that had one is created only one node startup time
    /// before it was really bound. Its recorded wait is copied to Ostler's side.
    fn arrival_time(&mut self, pod: &RecordedPod) -> Option<Millis> {
        let history = self.case.history;
        if !self.case.keeps_waits() || !self.case.has_lost_time_waiting(pod) {
            return Some(pod.created_at);
        }

        self.script.copied.add_wait(pod.wait(history.length), pod.placed_at.is_some());
        Some(saturating_sub(pod.placed_at?, history.timing.startup_time()))
    }

    /// The app to which the pod at `index` belongs during the interval. Adds the app if it is new, and records how long
    /// the pod took to terminate.
    fn find_or_add_app(&mut self, index: usize, interval: &PodInterval) -> usize {
        let pod = &self.case.history.pods.entries[index];
        let (spec, eviction) = self.simulated_constraints(pod, interval);
        let completes = pod.runs_to_completion && pod.placed_at.is_some();
        let owner =
            pod.owner.as_ref().map_or(AppOwner::BarePod(index), |owner| AppOwner::Controller(&owner.uid));

        let apps = &mut self.script.apps;
        let candidates = self.apps_by_key.entry(AppKey { owner, completes, spec: spec.clone() }).or_default();
        let app = match candidates.iter().copied().find(|&app| apps[app].eviction == eviction) {
            Some(app) => app,
            None => {
                let app = apps.len();
                candidates.push(app);
                apps.push(RecordedApp {
                    spec,
                    owner: pod.owner.clone(),
                    eviction,
                    completes,
                    grace_period: Millis(0),
                });
                app
            }
        };

        if let Some((ended_at, gone_at)) = pod.ended_at.zip(pod.gone_at) {
            self.termination_times.entry(app).or_default().push(time_between(ended_at, gone_at));
        }
        app
    }

    /// The spec and the eviction rules that the simulated pod has during the interval.
    fn simulated_constraints(
        &mut self,
        pod: &RecordedPod,
        interval: &PodInterval,
    ) -> (Arc<PodSpec>, Eviction) {
        let mut eviction = interval.eviction.clone();
        let Some(node) = interval.node else { return (pod.spec.clone(), eviction) };
        let recorded_node = &self.case.history.nodes[node];
        let mut spec = PodSpec { requests: interval.spec.requests.clone(), ..PodSpec::clone(&pod.spec) };

        // Under Ostler, a local volume would have been created on another node, and would have kept its pod there. So
        // drop the binding to the recorded node, and make the pod unevictable instead. The binding stays only for a
        // node that had such a pod from the start, since that node is sure to exist in the simulation too.
        if let Some(unbound) = recorded_node.kube().and_then(|host| without_binding_to(&spec, host)) {
            if pod.was_running && recorded_node.is_initial {
                self.nodes_with_bound_pods.insert(node);
            }
            if !self.nodes_with_bound_pods.contains(&node) {
                spec = unbound;
                eviction.safe_to_evict = Some(false);
            }
        }
        // Keep the pod on its machine class, such as spot or Arm, if the case restricts that.
        if let Some(offering) = self.case.offering_of(node) {
            select_machine_class(&mut spec, &self.case.fleet.offerings[offering]);
        }

        let spec = if spec == *pod.spec { pod.spec.clone() } else { Arc::new(spec) };
        (spec, eviction)
    }

    /// Writes the changes for the phases of one chain of pods.
    fn add_changes(&mut self, phases: &[Phase<'_>]) {
        let DemandScript { apps, changes, copied } = &mut self.script;

        // Consecutive phases are one simulated replica, unless the pod had to move to another machine class or volume.
        let placement =
            |phase: &Phase<'_>| (&apps[phase.app].spec.node_selector, &apps[phase.app].spec.volumes);
        for replica in phases
            .chunk_by(|previous, next| next.continues_previous && placement(previous) == placement(next))
        {
            let first = &replica[0];
            let last = &replica[replica.len() - 1];

            let node = if first.pod.was_running { first.node } else { None };
            let run_time = time_between(first.span.start, last.span.end);
            changes.push((first.requested_at, DemandChange::AddPod { app: first.app, run_time, node }));

            for (previous, next) in replica.iter().zip(&replica[1..]) {
                if previous.app != next.app {
                    changes.push((
                        next.requested_at,
                        DemandChange::UpdatePod { from: previous.app, to: next.app, node: previous.node },
                    ));
                }
            }

            // A phase that ends at `NEVER` outlives the recording. Otherwise, if the recorded pod lives on or is
            // replaced, remove the replica on its node. If not, the controller chooses which replica to remove.
            if last.span.end < Millis::NEVER {
                let lives_on = last.pod.successor.is_some() || last.pod.ended_at != Some(last.span.end);
                let node = if lives_on { last.node } else { None };
                changes.push((last.span.end, DemandChange::RemovePod { app: last.app, node }));
            }

            // The recorded autoscaler evicted the pod, and the next phase is another replica. The script therefore
            // repeats this move, so the eviction counts against Ostler too.
            if last.pod.evicted_by() == Some(Remover::Autoscaler) {
                copied.evictions += 1;
            }
        }
    }
}

/// The spec without the selectors and volume affinities that bind it to this very node. `None` if it has none.
fn without_binding_to(spec: &PodSpec, host: &KubeNode) -> Option<PodSpec> {
    let names_host =
        |value: &Arc<str>| **value == *host.id.as_str() || host.labels.get(HOSTNAME) == Some(value);

    let mut unbound = spec.clone();
    if unbound.node_selector.contains_key(HOSTNAME) {
        unbound.node_selector.retain(|key, _| &**key != HOSTNAME);
    }

    // Replace each requirement that names the node with one that every node meets.
    let volume_selectors = unbound.volumes.iter_mut().filter_map(|volume| match volume {
        VolumeConstraint::Bound { nodes, .. } | VolumeConstraint::Unbound { nodes, .. } => nodes.as_mut(),
        VolumeConstraint::Zone { .. } | VolumeConstraint::Missing { .. } => None,
    });
    let terms = volume_selectors.chain(&mut unbound.node_affinity).flat_map(|selector| &mut selector.0);
    for requirement in terms.flat_map(|term| &mut term.requirements) {
        if requirement.operator == NodeOperator::In && requirement.values.iter().any(names_host) {
            *requirement = NodeRequirement {
                field: Field::Label(HOSTNAME.into()),
                operator: NodeOperator::Exists,
                values: Vec::new(),
            };
        }
    }

    (unbound != *spec).then_some(unbound)
}
