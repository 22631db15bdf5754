//! The Eviction API, and the books on each drain. These judge by what happens in the cluster, and never ask `ostler_drain`.

use super::{PodState, VirtualKube};
use crate::cluster::Killed;
use ostler_drain::Answer;
use ostler_model::kube::Budget;
use ostler_model::{EndCause, Millis, NodeId, Timestamp};
use ostler_planner::{Reason, Report};
use ostler_scaling::kubernetes::problem::Keep;
use ostler_workload::DrainCause;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A replica that has found no node in this time has no room.
const PLACED_WITHIN: Millis = Millis::secs(10);

#[derive(Debug, Clone, Default)]
pub(crate) struct Books {
    /// The most pods of each app that the node has had at one time. A successor does not add to that.
    pub(crate) had: BTreeMap<Arc<str>, usize>,
    /// The names of the evicted pods, by app. One whose surge ends in an eviction has moved only once.
    pub(crate) evicted: BTreeMap<Arc<str>, BTreeSet<Arc<str>>>,
    /// The pods that it has had, each with its app.
    seen: BTreeMap<Arc<str>, Arc<str>>,
    pub(super) was_seen_drained: bool,
}

impl VirtualKube {
    pub(super) fn evict(&mut self, now: Timestamp, name: &Arc<str>, node: &NodeId) -> Answer {
        let Some(pod) = self.pods.get(name).cloned() else { return Answer::Gone };
        let left = self.available(&pod.app, now) - usize::from(pod.is_available(now));
        if let Some(budget) = self.exceeded_budget(now, &pod, left) {
            return Answer::Refused {
                why: format!("the disruption budget {budget} needs it"),
                retry_after: None,
            };
        }

        let drain = &self.draining[node];
        let is_last = left == 0 && self.needs_a_replica(now, &pod, drain.cause);
        if !has_deadline(drain.reason) && (is_last || self.loses_work(&pod)) {
            self.killed.push(Killed { at: now, node: node.clone(), work: 1, by_us: Some(drain.reason) });
        }

        self.terminate(now, name);
        self.count_eviction(node, &pod.app, name);
        self.fewest.entry(pod.app.clone()).and_modify(|fewest| *fewest = left.min(*fewest));

        // Its controller is quicker than the next eviction.
        if pod.old_spec.is_none() && self.apps.contains_key(&pod.app) {
            self.create(now, &pod.app);
        }
        Answer::Accepted
    }

    /// The budget that does not allow the pod's app to have only so many available pods left.
    fn exceeded_budget(&self, now: Timestamp, pod: &PodState, left: usize) -> Option<Arc<str>> {
        if self.apps.get(&pod.app)?.min_available.is_some_and(|least| left < least) {
            return Some(pod.app.clone());
        }
        let is_used_up = |budget: &Budget| {
            pod.is_available(now) && budget.allowed == 0 && budget.covers(self.spec_of(pod))
        };
        self.shared_budgets_now(now).into_iter().find(is_used_up).map(|budget| budget.name)
    }

    /// Brings the books up to date after a node was tainted, or has got a pod since.
    pub(super) fn note_pods_of(&mut self, node: &NodeId) {
        if !self.draining.contains_key(node) {
            return;
        }

        let mut seen = Vec::new();
        let mut here: BTreeMap<Arc<str>, usize> = BTreeMap::new();
        for (name, pod) in self.listed_pods().filter(|(_, pod)| pod.node.as_ref() == Some(node)) {
            seen.push((name.clone(), pod.app.clone()));
            *here.entry(pod.app.clone()).or_default() += usize::from(self.pods.contains_key(name));
        }

        let Some(drain) = self.draining.get_mut(node) else { return };
        drain.books.seen.extend(seen);
        for (app, count) in here {
            let had = drain.books.had.entry(app).or_default();
            *had = count.max(*had);
        }
    }

    /// Ostler sees the node as drained, and will terminate its machine. Only stuck pods may be on it, and successors that
    /// their app can spare.
    pub(super) fn judge_drained(&mut self, now: Timestamp, node: &NodeId) {
        let drain = &self.draining[node];
        let is_here = |pod: &PodState| pod.node.as_ref() == Some(node);
        let is_lost_work = |pod: &&PodState| {
            let replicas = self.pods.values().filter(|other| other.app == pod.app);
            let here = replicas.clone().filter(|other| is_here(other)).count();
            let left = replicas.filter(|other| !is_here(other) && other.is_available(now)).count();
            let departed =
                drain.books.seen.values().filter(|app| **app == pod.app).count().saturating_sub(here);

            let is_last =
                left == 0 && self.needs_a_replica(now, pod, drain.cause) && !has_deadline(drain.reason);
            here > departed || is_last || self.exceeded_budget(now, pod, left).is_some()
        };

        let running = self.pods.values().filter(|pod| is_here(pod)).filter(is_lost_work);
        let stopping = self.terminating.values().filter(|one| is_here(&one.pod) && now < one.until);
        let work = (running.count() + stopping.count()) as u64;
        if work > 0 {
            self.killed.push(Killed { at: now, node: node.clone(), work, by_us: Some(drain.reason) });
        }
        self.draining.entry(node.clone()).and_modify(|drain| drain.books.was_seen_drained = true);
    }

    /// A drain does not say whether another node was launched for it.
    pub(super) fn note_replacements(&mut self, report: &Report) {
        for record in &report.instances {
            let (Some(node), Some(Reason::NodeKept { why })) = (&record.node, &record.reason) else {
                continue;
            };
            if *why == Keep::ReplacementComing {
                self.replaced.insert(node.clone());
            } else if *why != Keep::Leaving && record.waste.is_none() {
                self.replaced.remove(node);
            }
        }
    }

    pub(super) fn count_eviction(&mut self, node: &NodeId, app: &Arc<str>, pod: &Arc<str>) {
        let Some(drain) = self.draining.get_mut(node) else { return };
        drain.books.evicted.entry(app.clone()).or_default().insert(pod.clone());

        let cause = match drain.reason {
            EndCause::Underused | EndCause::Consolidated if self.replaced.contains(node) => {
                "replacement".to_owned()
            }
            EndCause::Underused | EndCause::Consolidated => "removal".to_owned(),
            cause => cause.to_string(),
        };
        self.evictions += 1;
        *self.evictions_by_cause.entry(cause).or_default() += 1;
    }

    /// Is the pod an available one of several, of which another could become available first?
    fn needs_a_replica(&self, now: Timestamp, pod: &PodState, cause: DrainCause) -> bool {
        let Some(app) = self.apps.get(&pod.app) else { return false };
        if !pod.is_available(now) || self.policy.is_expendable(&app.spec) {
            return false;
        }

        let mut others =
            self.pods.values().filter(|other| other.app == pod.app && other.number != pod.number).peekable();
        let has_several = app.replicas > 1 || others.peek().is_some();
        let lacks_room =
            |other: &PodState| other.node.is_none() && now.since(other.created_at) >= PLACED_WITHIN;
        has_several && !(cause == DrainCause::Renewal { goes_first: true } && others.all(lacks_room))
    }

    fn loses_work(&self, pod: &PodState) -> bool {
        let Some(app) = self.apps.get(&pod.app) else { return false };
        let is_given_up = app.eviction.safe == Some(true) || self.policy.is_expendable(&app.spec);
        matches!(app.owner, Some("Job" | "Workflow")) && self.policy.drain.let_jobs_finish && !is_given_up
    }
}

pub(super) const fn has_deadline(cause: EndCause) -> bool {
    matches!(cause, EndCause::Reclaimed | EndCause::Asked | EndCause::Broken | EndCause::Shutdown)
}
