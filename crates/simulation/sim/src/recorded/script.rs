//! What was asked of a Kubernetes cluster, apart from what its autoscaler did.
//!
//! A replica that was evicted and the one that took its place are one, so evictions add no demand. A pod that runs to
//! completion keeps its run time, but not its wait.

use super::boots::{between, hours, median};
use super::daemons::Daemons;
use super::outcome::Service;
use super::pods::{PodLife, Remover, Stay};
use super::trial::Trial;
use ostler_model::Millis;
use ostler_model::kube::{
    Budget, Eviction, Field, HOSTNAME, KubeNode, NodeOperator, NodeRequirement, Owner, PodSpec, VolumeNeed,
};
use ostler_savings::{Usage, keep_class};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// A pod stays in the simulation while its node is held for less than this. Ostler's side then pays for both its own node
/// and the held one, as it would during an upgrade.
const BRIEF_HOLD: Millis = Millis::secs(3600);

#[derive(Debug, Default)]
pub(super) struct Script {
    pub(super) apps: Vec<RecordedApp>,
    /// In order of time.
    pub(super) changes: Vec<(Millis, Change)>,
    /// The work, the waits and the evictions that Ostler's side takes from the recording as they were.
    pub(super) copied: Service,
}

/// Equal pods of one controller.
#[derive(Debug)]
pub(super) struct RecordedApp {
    pub(super) spec: Arc<PodSpec>,
    pub(super) owner: Option<Arc<Owner>>,
    pub(super) eviction: Eviction,
    /// Its pods end when they have run for their time, and not at a certain moment.
    pub(super) completes: bool,
    /// How long its pods took to stop.
    pub(super) grace_period: Millis,
}

/// A change of what is asked for. Apps are known by their place in [`Script::apps`], and nodes by theirs in the history.
#[derive(Debug, Clone)]
pub(super) enum Change {
    /// One more pod. `node` is where it was when the recording began.
    Arrive {
        app: usize,
        runs: Millis,
        node: Option<usize>,
    },
    /// One fewer. Its controller chooses which, unless the app still has a pod on `node`.
    Leave {
        app: usize,
        node: Option<usize>,
    },
    /// A pod gets other requests or annotations in place.
    Update {
        from: usize,
        to: usize,
        node: Option<usize>,
    },
    Daemons(Daemons),
    Headroom(Vec<(PodSpec, u32)>),
    /// `allowed` is how many of its pods may be unavailable. `None`: it was deleted.
    Budget(String, Option<Budget>),
}

/// A time for which a pod is simulated as one of an app.
#[derive(Debug)]
struct Phase<'h> {
    pod: &'h PodLife,
    app: usize,
    node: Option<usize>,
    asked_at: Millis,
    runs: Range<Millis>,
    /// The phase before it ended as this one began, or by an eviction.
    follows: bool,
}

/// The controller or else the place of a pod, whether it runs to completion, and its spec.
type AppKey<'h> = (Result<&'h str, usize>, bool, Arc<PodSpec>);

struct Writer<'t, 'h> {
    trial: &'t Trial<'h>,
    script: Script,
    /// Evictions have no order, so the apps of one key are searched for theirs.
    known: BTreeMap<AppKey<'h>, Vec<usize>>,
    stop_times: BTreeMap<usize, Vec<Millis>>,
    /// The nodes that have had a pod from the start which can run nowhere else.
    anchors: BTreeSet<usize>,
}

impl Script {
    pub(super) fn of(trial: &Trial<'_>) -> Self {
        let pods = &trial.history.pods;
        let script = Self { changes: pods.others.clone(), ..Self::default() };
        let mut writer = Writer {
            trial,
            script,
            known: BTreeMap::new(),
            stop_times: BTreeMap::new(),
            anchors: BTreeSet::new(),
        };

        for first in (0..pods.lives.len()).filter(|&pod| !pods.lives[pod].is_successor) {
            let mut phases = Vec::new();
            let mut follows = false;
            for pod in std::iter::successors(Some(first), |&pod| pods.lives[pod].successor) {
                follows = writer.add_phases(pod, follows, &mut phases);
            }
            writer.write(&phases);
        }

        let mut script = writer.script;
        for (app, times) in writer.stop_times {
            script.apps[app].grace_period = median(times).unwrap_or_default();
        }
        script.changes.sort_by_key(|(at, _)| *at);
        script
    }
}

impl<'h> Writer<'_, 'h> {
    /// `follows`: the pod replaces one that was simulated to its end. Returns the same for its own successor.
    fn add_phases(&mut self, place: usize, follows: bool, phases: &mut Vec<Phase<'h>>) -> bool {
        let history = self.trial.history;
        let pod = &history.pods.lives[place];
        let Some(arrival) = self.arrival(pod) else { return false };
        let mut follows = follows && arrival == pod.created_at && !pod.runs_to_completion;

        for (n, (runs, stay)) in pod.stays(Millis::NEVER).enumerate() {
            let counted = stay.node.filter(|&node| self.trial.offering_of(node).is_some());
            let is_held = counted.is_some_and(|node| history.nodes[node].hold.is_some());
            let length = between(runs.start, runs.end.min(history.length));

            if pod.placed_at.is_none() || counted.is_some() && !is_held {
                let asked_at = if n == 0 { arrival } else { runs.start };
                phases.push(Phase {
                    pod,
                    app: self.app(place, stay),
                    node: stay.node,
                    asked_at,
                    runs,
                    follows,
                });
                follows = true;
            } else if let Some(last) = phases.last_mut().filter(|_| follows && is_held && length < BRIEF_HOLD)
            {
                last.runs.end = runs.end;
            } else {
                if is_held {
                    self.script.copied.usage += Usage::of(&stay.spec.requests).times(hours(length));
                }
                follows = false;
            }
        }
        follows
    }

    /// When Ostler is asked for room for the pod, if ever.
    fn arrival(&mut self, pod: &PodLife) -> Option<Millis> {
        let history = self.trial.history;
        if !self.trial.keeps_waits() || !self.trial.has_waited_in_vain(pod) {
            return Some(pod.created_at);
        }

        self.script.copied.add_wait(pod.wait(history.length), pod.placed_at.is_some());
        Some(between(history.timing.start(), pod.placed_at?))
    }

    fn app(&mut self, place: usize, stay: &Stay) -> usize {
        let pod = &self.trial.history.pods.lives[place];
        let (spec, eviction) = self.as_simulated(pod, stay);
        let completes = pod.runs_to_completion && pod.placed_at.is_some();
        let owner = pod.owner.as_ref().map(|owner| &*owner.uid).ok_or(place);

        let apps = &mut self.script.apps;
        let alike = self.known.entry((owner, completes, spec.clone())).or_default();
        let app = alike.iter().copied().find(|&app| apps[app].eviction == eviction).unwrap_or(apps.len());
        if app == apps.len() {
            alike.push(app);
            apps.push(RecordedApp {
                spec,
                owner: pod.owner.clone(),
                eviction,
                completes,
                grace_period: Millis(0),
            });
        }

        if let Some((ended_at, gone_at)) = pod.ended_at.zip(pod.gone_at) {
            self.stop_times.entry(app).or_default().push(between(ended_at, gone_at));
        }
        app
    }

    fn as_simulated(&mut self, pod: &PodLife, stay: &Stay) -> (Arc<PodSpec>, Eviction) {
        let mut eviction = stay.eviction.clone();
        let Some(node) = stay.node else { return (pod.spec.clone(), eviction) };
        let life = &self.trial.history.nodes[node];
        let mut spec = PodSpec { requests: stay.spec.requests.clone(), ..PodSpec::clone(&pod.spec) };

        // Under Ostler, a local volume would have been made on another node, and would have kept its pod there.
        if let Some(unbound) = life.kube().and_then(|host| without_host(&spec, host)) {
            self.anchors.extend((pod.was_running && life.is_initial).then_some(node));
            if !self.anchors.contains(&node) {
                spec = unbound;
                eviction.safe = Some(false);
            }
        }
        if let Some(offering) = self.trial.offering_of(node) {
            keep_class(&mut spec, &self.trial.fleet.offerings[offering]);
        }

        (if spec == *pod.spec { pod.spec.clone() } else { Arc::new(spec) }, eviction)
    }

    fn write(&mut self, phases: &[Phase<'_>]) {
        let Script { apps, changes, copied } = &mut self.script;
        let place = |phase: &Phase<'_>| (&apps[phase.app].spec.node_selector, &apps[phase.app].spec.volumes);

        for seat in phases.chunk_by(|before, next| next.follows && place(before) == place(next)) {
            let (first, last) = (&seat[0], &seat[seat.len() - 1]);
            let node = first.node.filter(|_| first.pod.was_running);
            let runs = between(first.runs.start, last.runs.end);
            changes.push((first.asked_at, Change::Arrive { app: first.app, runs, node }));

            for pair in seat.windows(2).filter(|pair| pair[0].app != pair[1].app) {
                changes.push((
                    pair[1].asked_at,
                    Change::Update { from: pair[0].app, to: pair[1].app, node: pair[0].node },
                ));
            }

            if last.runs.end < Millis::NEVER {
                let goes_on = last.pod.successor.is_some() || last.pod.ended_at != Some(last.runs.end);
                changes.push((
                    last.runs.end,
                    Change::Leave { app: last.app, node: last.node.filter(|_| goes_on) },
                ));
            }
            // The simulation repeats this move, so the eviction counts against Ostler too.
            copied.evictions += usize::from(last.pod.evicted_by() == Some(Remover::Autoscaler));
        }
    }
}

/// The spec without what binds it to this very node. `None` if nothing does.
fn without_host(spec: &PodSpec, host: &KubeNode) -> Option<PodSpec> {
    let is_name = |value: &Arc<str>| **value == *host.id.as_str() || host.labels.get(HOSTNAME) == Some(value);
    let any_node = || NodeRequirement {
        field: Field::Label(HOSTNAME.into()),
        operator: NodeOperator::Exists,
        values: Vec::new(),
    };

    let mut unbound = spec.clone();
    if unbound.node_selector.contains_key(HOSTNAME) {
        unbound.node_selector.retain(|key, _| &**key != HOSTNAME);
    }

    let of_volumes = unbound.volumes.iter_mut().filter_map(|volume| match volume {
        VolumeNeed::Bound { nodes, .. } | VolumeNeed::Unbound { nodes, .. } => nodes.as_mut(),
        VolumeNeed::Zone { .. } | VolumeNeed::Missing { .. } => None,
    });
    let terms = of_volumes.chain(&mut unbound.node_affinity).flat_map(|selector| &mut selector.0);
    for requirement in terms.flat_map(|term| &mut term.requirements) {
        if requirement.operator == NodeOperator::In && requirement.values.iter().any(is_name) {
            *requirement = any_node();
        }
    }

    (unbound != *spec).then_some(unbound)
}
