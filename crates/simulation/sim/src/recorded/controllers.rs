//! Asks a simulated Kubernetes cluster for the pods of a history, as their controllers did.

use super::boots::hours;
use super::script::{Change, RecordedApp};
use crate::kube::{App, VirtualKube};
use ostler_model::kube::Eviction;
use ostler_model::{Millis, NodeId, Timestamp};
use ostler_savings::Usage;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

#[derive(Debug)]
pub(super) struct Controllers {
    pub(super) apps: Vec<RecordedApp>,
    script: VecDeque<(Millis, Change)>,
    /// The simulated nodes that stand for those of the start, by their place in the history.
    pub(super) initial_nodes: BTreeMap<usize, NodeId>,
    /// The apps whose pods run to completion.
    jobs: BTreeMap<usize, Job>,
    /// The apps that have shrunk to nothing, and whose last pods may still be stopping.
    ending: BTreeSet<usize>,
    /// Pods that had a node from the start.
    pub(super) initial_pods: u64,
    /// The work that Jobs have lost or gained because their ends are rounded to a step.
    pub(super) rounding: Usage,
}

/// The run times of an app's pods. Its pods are equal, so it does not matter which gets which.
#[derive(Debug, Default)]
struct Job {
    waiting: VecDeque<Millis>,
    running: BTreeMap<Arc<str>, Millis>,
}

impl Controllers {
    pub(super) fn new(apps: Vec<RecordedApp>, changes: Vec<(Millis, Change)>) -> Self {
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

    /// Makes the changes up to `due` of the recorded time, and ends the pods that complete within `ahead`.
    pub(super) fn act(&mut self, cluster: &mut VirtualKube, now: Timestamp, due: Millis, ahead: Millis) {
        for (&app, job) in &mut self.jobs {
            let hours = job.follow(cluster, &name(app), now, ahead);
            self.rounding += Usage::of(&self.apps[app].spec.requests).times(hours);
        }
        let finished = self.jobs.extract_if(.., |_, job| job.waiting.is_empty() && job.running.is_empty());
        self.ending.extend(finished.map(|(app, _)| app));

        while let Some((_, change)) = self.script.pop_front_if(|(at, _)| *at <= due) {
            self.apply(cluster, now, change);
            cluster.touch();
        }
        self.ending.retain(|&app| !cluster.forget_if_ended(&name(app)));
    }

    fn apply(&mut self, cluster: &mut VirtualKube, now: Timestamp, change: Change) {
        match change {
            Change::Arrive { app, runs, node } => self.add_pod(cluster, now, app, runs, node),
            Change::Leave { app, .. } if self.apps[app].completes => {}
            Change::Leave { app, node } => {
                if let Some(pod) = self.pod_on(cluster, app, node) {
                    cluster.terminate(now, &pod);
                }
                self.shrink(cluster, app);
            }
            Change::Update { from, to, node } => self.update_pod(cluster, now, from, to, node),
            Change::Daemons(daemons) => {
                cluster.replace_daemons(daemons.into_iter().map(|(_, spec)| spec).collect())
            }
            Change::Headroom(headroom) => cluster.headroom = headroom,
            Change::Budget(name, Some(budget)) => _ = cluster.shared_budgets.insert(name, budget),
            Change::Budget(name, None) => _ = cluster.shared_budgets.remove(&name),
        }
    }

    fn grow(&mut self, cluster: &mut VirtualKube, app: usize) {
        cluster.apps.entry(name(app)).or_insert_with(|| simulated(&self.apps[app])).replicas += 1;
        self.ending.remove(&app);
    }

    fn shrink(&mut self, cluster: &mut VirtualKube, app: usize) {
        let Some(simulated) = cluster.apps.get_mut(&name(app)) else { return };
        simulated.replicas = simulated.replicas.saturating_sub(1);
        if simulated.replicas == 0 {
            self.ending.insert(app);
        }
    }

    /// A pod of the app on the simulated node that stands for this recorded one.
    fn pod_on(&self, cluster: &VirtualKube, app: usize, node: Option<usize>) -> Option<Arc<str>> {
        let node = self.initial_nodes.get(&node?)?;
        cluster.placed_pods(&name(app)).into_keys().find(|pod| cluster.pods[pod].node.as_ref() == Some(node))
    }

    fn update_pod(
        &mut self,
        cluster: &mut VirtualKube,
        now: Timestamp,
        from: usize,
        to: usize,
        node: Option<usize>,
    ) {
        let pod =
            self.pod_on(cluster, from, node).or_else(|| cluster.placed_pods(&name(from)).into_keys().next());
        let runs = self.jobs.get_mut(&from).and_then(|job| job.take(pod.as_deref()));
        // A Job that got its node sooner than in the recording may be over.
        if self.apps[from].completes && runs.is_none() {
            return;
        }

        self.grow(cluster, to);
        let pod = pod.map(|pod| cluster.update_pod(now, &pod, &name(to)));
        self.shrink(cluster, from);
        if let Some(runs) = runs {
            self.jobs.entry(to).or_default().add(pod, runs);
        }
    }

    fn add_pod(
        &mut self,
        cluster: &mut VirtualKube,
        now: Timestamp,
        app: usize,
        runs: Millis,
        node: Option<usize>,
    ) {
        self.grow(cluster, app);

        let node = node.and_then(|node| self.initial_nodes.get(&node));
        let pod = node.map(|node| cluster.start_pod(now, &name(app), node));
        self.initial_pods += u64::from(pod.is_some());
        if self.apps[app].completes {
            self.jobs.entry(app).or_default().add(pod, runs);
        }
    }
}

impl Job {
    fn add(&mut self, pod: Option<Arc<str>>, runs: Millis) {
        match pod {
            Some(pod) => _ = self.running.insert(pod, runs),
            None => self.waiting.push_back(runs),
        }
    }

    fn take(&mut self, pod: Option<&str>) -> Option<Millis> {
        pod.and_then(|pod| self.running.remove(pod)).or_else(|| self.waiting.pop_front())
    }

    /// A pod that was evicted or preempted begins again. Returns by how many hours pods have completed early.
    fn follow(&mut self, cluster: &mut VirtualKube, app: &str, now: Timestamp, ahead: Millis) -> f64 {
        let mut early = 0.0;
        let placed = cluster.placed_pods(app);
        for (_, runs) in self.running.extract_if(.., |pod, _| !placed.contains_key(pod)) {
            self.waiting.push_front(runs);
        }

        for (pod, placed_at) in placed {
            let Some(runs) = self.take(Some(&pod)) else { continue };
            if placed_at + runs <= now + ahead {
                cluster.complete(&pod);
                early += hours(runs) - hours(now.since(placed_at));
            } else {
                self.running.insert(pod, runs);
            }
        }
        early
    }
}

fn name(app: usize) -> Arc<str> {
    format!("app-{app}").into()
}

fn simulated(recorded: &RecordedApp) -> App {
    let kind = |kind: &str| match kind {
        "ReplicaSet" => "ReplicaSet",
        "Job" => "Job",
        _ if recorded.completes => "Workflow",
        _ => "StatefulSet",
    };
    App {
        spec: (*recorded.spec).clone(),
        owner: recorded.owner.as_ref().map(|owner| kind(&owner.kind)),
        controller: recorded.owner.clone(),
        eviction: Eviction { surge: None, ..recorded.eviction.clone() },
        surges: recorded.eviction.surge.is_some(),
        grace_period: recorded.grace_period,
        ..App::new("", 0, 0, 0)
    }
}
