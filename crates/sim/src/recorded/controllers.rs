//! Asks a simulated Kubernetes cluster for the pods of a history, as their controllers did.

use super::pods::{Change, PodHistory, RecordedApp};
use crate::kube::{App, VirtualKube};
use ostler_model::kube::Eviction;
use ostler_model::{Millis, NodeId, Timestamp};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

#[derive(Debug)]
pub(super) struct Controllers<'h> {
    apps: &'h [RecordedApp],
    script: VecDeque<(Millis, Change)>,
    /// The simulated nodes that stand for those of the start, by their place in the history.
    pub(super) initial_nodes: BTreeMap<usize, NodeId>,
    /// The apps whose pods run to completion.
    jobs: BTreeMap<usize, Job>,
    /// The apps that have shrunk to nothing, and whose last pods may still be stopping.
    ending: BTreeSet<usize>,
    /// Pods that had a node from the start.
    pub(super) initial_pods: u64,
}

/// The run times of an app's pods. Its pods are equal, so it does not matter which gets which.
#[derive(Debug, Default)]
struct Job {
    waiting: VecDeque<Millis>,
    running: BTreeMap<Arc<str>, Millis>,
}

impl<'h> Controllers<'h> {
    pub(super) fn new(pods: &'h PodHistory, counted: &[bool]) -> Self {
        Self {
            apps: &pods.apps,
            script: pods.script(counted).into(),
            initial_nodes: BTreeMap::new(),
            jobs: BTreeMap::new(),
            ending: BTreeSet::new(),
            initial_pods: 0,
        }
    }

    /// Makes the changes up to `due` of the recorded time, and ends the pods that complete within `ahead`.
    pub(super) fn act(&mut self, cluster: &mut VirtualKube, now: Timestamp, due: Millis, ahead: Millis) {
        for (&app, job) in &mut self.jobs {
            job.follow(cluster, &name(app), now + ahead);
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
            Change::Leave { app } if self.apps[app].completes => {}
            Change::Leave { app } => {
                let Some(simulated) = cluster.apps.get_mut(&name(app)) else { return };
                simulated.replicas = simulated.replicas.saturating_sub(1);
                if simulated.replicas == 0 {
                    self.ending.insert(app);
                }
            }
            Change::Daemons(daemons) => {
                cluster.replace_daemons(daemons.into_iter().map(|(_, spec)| spec).collect())
            }
            Change::Headroom(headroom) => cluster.headroom = headroom,
            Change::Budget(name, Some(budget)) => _ = cluster.shared_budgets.insert(name, budget),
            Change::Budget(name, None) => _ = cluster.shared_budgets.remove(&name),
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
        let recorded = &self.apps[app];
        cluster.apps.entry(name(app)).or_insert_with(|| simulated(recorded)).replicas += 1;
        self.ending.remove(&app);

        let node = node.and_then(|node| self.initial_nodes.get(&node));
        let pod = node.map(|node| cluster.start_pod(now, &name(app), node));
        self.initial_pods += u64::from(pod.is_some());
        if !recorded.completes {
            return;
        }

        let job = self.jobs.entry(app).or_default();
        match pod {
            Some(pod) => _ = job.running.insert(pod, runs),
            None => job.waiting.push_back(runs),
        }
    }
}

impl Job {
    /// A pod that was evicted or preempted begins again.
    fn follow(&mut self, cluster: &mut VirtualKube, app: &str, until: Timestamp) {
        let placed = cluster.placed_pods(app);
        for (_, runs) in self.running.extract_if(.., |pod, _| !placed.contains_key(pod)) {
            self.waiting.push_front(runs);
        }

        for (pod, placed_at) in placed {
            let Some(runs) = self.running.remove(&pod).or_else(|| self.waiting.pop_front()) else { continue };
            if placed_at + runs <= until {
                cluster.complete(&pod);
            } else {
                self.running.insert(pod, runs);
            }
        }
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
