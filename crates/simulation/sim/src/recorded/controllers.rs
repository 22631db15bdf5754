//! Simulates the controllers of a recorded Kubernetes cluster. They create, change and delete the pods of the simulated
//! cluster as a [`DemandScript`](super::demand_script::DemandScript) prescribes.
//!
//! An *app* is a set of equal pods of one controller. The *first frame* is the state of the cluster when the recording
//! began.

use super::demand_script::{DemandChange, RecordedApp};
use super::timing::hours;
use crate::kube::{App, SimKube};
use ostler_model::kube::Eviction;
use ostler_model::{Millis, NodeId, Timestamp};
use ostler_savings::Usage;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// The state of all replayed controllers. An app is identified by its index in `apps`.
#[derive(Debug)]
pub(super) struct Controllers {
    pub(super) apps: Vec<RecordedApp>,
    /// The changes that are yet to be made, in order of time.
    script: VecDeque<(Millis, DemandChange)>,
    /// The simulated node for each node of the first frame, by the index of that node in the history.
    pub(super) initial_nodes: BTreeMap<usize, NodeId>,
    /// The apps whose pods run to completion.
    jobs: BTreeMap<usize, Job>,
    /// The apps that have no replicas left, and whose last pods may still be terminating.
    ending: BTreeSet<usize>,
    /// The number of pods that had a node from the start.
    pub(super) initial_pods: u64,
    /// The resource-hours that Jobs have lost (positive) or gained (negative), because their ends are rounded to a time
    /// step of the replay. They are added to the simulated usage at the end.
    pub(super) rounding: Usage,
}

/// The run times of the pods of one app. The pods are equal, so it does not matter which pod gets which time.
#[derive(Debug, Default)]
struct Job {
    /// The run times that have no pod with a node yet.
    waiting: VecDeque<Millis>,
    /// The run time of each pod that has a node, by its name.
    running: BTreeMap<Arc<str>, Millis>,
}

impl Controllers {
    pub(super) fn new(apps: Vec<RecordedApp>, changes: Vec<(Millis, DemandChange)>) -> Self {
        Self {
            apps,
            script: changes.into(),
            rounding: Usage::default(),
            initial_nodes: BTreeMap::new(),
            jobs: BTreeMap::new(),
            ending: BTreeSet::new(),
            initial_pods: 0,
        }
    }

    /// Completes the pods whose run time ends within `ahead` of `now`, and makes the changes up to the recorded time
    /// `due`.
    pub(super) fn advance(&mut self, cluster: &mut SimKube, now: Timestamp, due: Millis, ahead: Millis) {
        for (&app, job) in &mut self.jobs {
            let hours_early = job.complete_due_pods(cluster, &app_name(app), now, ahead);
            self.rounding += Usage::from_resources(&self.apps[app].spec.requests).times(hours_early);
        }
        let finished = self.jobs.extract_if(.., |_, job| job.waiting.is_empty() && job.running.is_empty());
        self.ending.extend(finished.map(|(app, _)| app));

        while let Some((_, change)) = self.script.pop_front_if(|(at, _)| *at <= due) {
            self.apply(cluster, now, change);
            cluster.mark_changed();
        }
        self.ending.retain(|&app| !cluster.remove_app_if_empty(&app_name(app)));
    }

    fn apply(&mut self, cluster: &mut SimKube, now: Timestamp, change: DemandChange) {
        match change {
            DemandChange::AddPod { app, run_time, node } => self.add_pod(cluster, now, app, run_time, node),
            // The pods of a Job end when their run time is up, which depends on when they got a node.
            DemandChange::RemovePod { app, .. } if self.apps[app].completes => {}
            DemandChange::RemovePod { app, node } => {
                if let Some(pod) = self.pod_on(cluster, app, node) {
                    cluster.terminate_pod(now, &pod);
                }
                self.shrink(cluster, app);
            }
            DemandChange::UpdatePod { from, to, node } => self.update_pod(cluster, now, from, to, node),
            DemandChange::DaemonSets(daemons) => {
                cluster.replace_daemon_sets(daemons.into_iter().map(|(_, spec)| spec).collect())
            }
            DemandChange::Headroom(headroom) => cluster.headroom = headroom,
            DemandChange::Budget(name, Some(budget)) => _ = cluster.shared_budgets.insert(name, budget),
            DemandChange::Budget(name, None) => _ = cluster.shared_budgets.remove(&name),
        }
    }

    /// Raises the app's replicas by one, and creates the app in the cluster if it is new.
    fn grow(&mut self, cluster: &mut SimKube, app: usize) {
        cluster.apps.entry(app_name(app)).or_insert_with(|| simulated_app(&self.apps[app])).replicas += 1;
        self.ending.remove(&app);
    }

    /// Lowers the app's replicas by one.
    fn shrink(&mut self, cluster: &mut SimKube, app: usize) {
        let Some(simulated) = cluster.apps.get_mut(&app_name(app)) else { return };
        simulated.replicas = simulated.replicas.saturating_sub(1);
        if simulated.replicas == 0 {
            self.ending.insert(app);
        }
    }

    /// A pod of the app on the simulated counterpart of a recorded node. Only the nodes of the first frame have one.
    fn pod_on(&self, cluster: &SimKube, app: usize, node: Option<usize>) -> Option<Arc<str>> {
        let node = self.initial_nodes.get(&node?)?;
        cluster
            .placed_pods(&app_name(app))
            .into_keys()
            .find(|pod| cluster.pods[pod].node.as_ref() == Some(node))
    }

    /// Turns a pod of the app `from` into one of the app `to`, without moving it. Prefers a pod on the recorded `node`.
    fn update_pod(
        &mut self,
        cluster: &mut SimKube,
        now: Timestamp,
        from: usize,
        to: usize,
        node: Option<usize>,
    ) {
        let pod = self
            .pod_on(cluster, from, node)
            .or_else(|| cluster.placed_pods(&app_name(from)).into_keys().next());
        let run_time = match self.jobs.get_mut(&from) {
            Some(job) => job.take_run_time(pod.as_deref()),
            None => None,
        };
        // A Job that got its node sooner than in the recording may have completed already.
        if self.apps[from].completes && run_time.is_none() {
            return;
        }

        self.grow(cluster, to);
        let pod = pod.map(|pod| cluster.update_pod(now, &pod, &app_name(to)));
        self.shrink(cluster, from);
        if let Some(run_time) = run_time {
            self.jobs.entry(to).or_default().add(pod, run_time);
        }
    }

    /// Adds a replica. It starts on `node` if that is a node of the first frame, and is pending otherwise.
    fn add_pod(
        &mut self,
        cluster: &mut SimKube,
        now: Timestamp,
        app: usize,
        run_time: Millis,
        node: Option<usize>,
    ) {
        self.grow(cluster, app);

        let node = node.and_then(|node| self.initial_nodes.get(&node));
        let pod = node.map(|node| cluster.start_pod(now, &app_name(app), node));
        if pod.is_some() {
            self.initial_pods += 1;
        }
        if self.apps[app].completes {
            self.jobs.entry(app).or_default().add(pod, run_time);
        }
    }
}

impl Job {
    /// Adds a run time, for a pod that has a node already or else for the next one that gets a node.
    fn add(&mut self, pod: Option<Arc<str>>, run_time: Millis) {
        match pod {
            Some(pod) => _ = self.running.insert(pod, run_time),
            None => self.waiting.push_back(run_time),
        }
    }

    /// Removes and returns the run time of this pod, or else the next waiting one.
    fn take_run_time(&mut self, pod: Option<&str>) -> Option<Millis> {
        if let Some(pod) = pod
            && let Some(run_time) = self.running.remove(pod)
        {
            return Some(run_time);
        }
        self.waiting.pop_front()
    }

    /// Completes the pods whose run time ends within `ahead` of `now`. Returns by how many hours they completed early,
    /// which is negative if they were late.
    fn complete_due_pods(&mut self, cluster: &mut SimKube, app: &str, now: Timestamp, ahead: Millis) -> f64 {
        let mut early = 0.0;
        let placed = cluster.placed_pods(app);

        // A pod that was evicted or preempted begins again.
        for (_, run_time) in self.running.extract_if(.., |pod, _| !placed.contains_key(pod)) {
            self.waiting.push_front(run_time);
        }

        for (pod, placed_at) in placed {
            let Some(run_time) = self.take_run_time(Some(&pod)) else { continue };
            if placed_at + run_time <= now + ahead {
                cluster.complete_pod(&pod);
                early += hours(run_time) - hours(now.since(placed_at));
            } else {
                self.running.insert(pod, run_time);
            }
        }
        early
    }
}

fn app_name(app: usize) -> Arc<str> {
    format!("app-{app}").into()
}

/// The simulator's app for a recorded one, with no replicas yet.
fn simulated_app(recorded: &RecordedApp) -> App {
    // The simulator knows only a few kinds of controller, so choose the one that behaves most alike.
    let owner_kind = |kind: &str| match kind {
        "ReplicaSet" => "ReplicaSet",
        "Job" => "Job",
        _ if recorded.completes => "Workflow",
        _ => "StatefulSet",
    };
    App {
        spec: (*recorded.spec).clone(),
        owner_kind: recorded.owner.as_ref().map(|owner| owner_kind(&owner.kind)),
        controller: recorded.owner.clone(),
        eviction: Eviction { surge: None, ..recorded.eviction.clone() },
        surges: recorded.eviction.surge.is_some(),
        grace_period: recorded.grace_period,
        ..App::new("", 0, 0, 0)
    }
}
