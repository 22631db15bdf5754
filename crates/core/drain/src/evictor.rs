//! Decides the next steps of all drains.
//!
//! Pods leave in [waves](ostler_model::kube::Wave). Within a wave, those with the fewest places to go to are first, because
//! the scheduler takes them in that order and the plan counts on it. A drain is cancelled if a pod arrives that must stay, or
//! if it makes no progress for its timeout.
//!
//! On a machine that will be taken away, pods that may not be moved run to the end. The others are evicted together, because
//! there may be time for only one grace period.

use crate::attempt::{Answer, EVICTION_BACKOFF, WRITE_BACKOFF};
use crate::facts::{Cluster, Drain, DrainPod, Marks};
use crate::progress::Progress;
use crate::replicas::Replicas;
use crate::settings::Settings;
use crate::survey::{Survey, survey};
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_model::kube::moves::Surge;
use ostler_model::{EndCause, Millis, Motive, NodeId, Timestamp};

/// So many nodes have pods evicted at one time. Those that will be taken away do not wait for a turn.
const NODES_AT_ONCE: usize = 20;
const EVICTIONS_AT_ONCE: usize = 32;
const WRITES_AT_ONCE: usize = 20;
/// Each step evicts this part of the pods that are due, or all that are equal to the first. Its requests arrive in any order.
const ROUNDS: usize = 16;
/// An idle Ray worker that has not left after this time has no autoscaler that listens, and is evicted.
const WORKER_LEAVES_WITHIN: Millis = Millis::secs(30);
/// On a machine that will be taken away, a pod is evicted at the latest this long before its grace period must begin.
const SPARE: Millis = Millis::secs(5);

/// The nodes whose drains may go on, each with the cause in its record.
pub type Permits = BTreeMap<NodeId, EndCause>;

/// What to do now. The caller reports the result of each step with [`Evictor::note`], except for [`Step::AskToLeave`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    Evict {
        node: NodeId,
        pod: Box<DrainPod>,
    },
    /// Start the successor of a single replica, or tell a Ray worker of the drain. This is repeated while it applies.
    AskToLeave {
        node: NodeId,
        pod: Box<DrainPod>,
    },
    /// Write the roster, and take the node out of load balancers if the marks say so.
    Mark {
        node: NodeId,
        marks: Marks,
    },
    /// Put the node back into service.
    Cancel {
        node: NodeId,
        why: String,
    },
}

/// What it remembers only spares requests and time, so a new one can go on with any drain.
#[derive(Debug, Clone, Default)]
pub struct Evictor {
    settings: Settings,
    drains: BTreeMap<NodeId, Progress>,
    replicas: Replicas,
}

impl Evictor {
    /// Decides the next steps. `drains` are all marked nodes. Unless the cluster `is_current`, only machines that will be
    /// taken away are drained.
    pub fn step(
        &mut self,
        settings: &Settings,
        mut drains: Vec<Drain>,
        cluster: &dyn Cluster,
        permits: &Permits,
        is_current: bool,
        now: Timestamp,
    ) -> Vec<Step> {
        self.settings = *settings;
        let shown = self.observe(&mut drains);

        let mut nodes = survey(&drains, cluster, settings, now);
        nodes.retain(|node| is_permitted(node.drain, permits) && (is_current || ends_anyway(node)));
        nodes.sort_by_key(|node| (!ends_anyway(node), node.drain.marks.until, &node.drain.node));
        self.take_turns(&mut nodes, now);
        self.count_replicas(&nodes, &drains, cluster, now);

        let mut steps = Vec::new();
        nodes.retain(|node| self.goes_on(node, &mut steps, now));
        for node in &nodes {
            self.mark(node, &shown[&node.drain.node], &mut steps, now);
            ask_to_leave(node, &mut steps);
        }
        self.evict(&nodes, &mut steps, now);
        steps
    }

    /// Takes note of the result of a step.
    pub fn note(&mut self, step: &Step, answer: Answer, now: Timestamp) {
        let (Step::Evict { node, .. }
        | Step::AskToLeave { node, .. }
        | Step::Mark { node, .. }
        | Step::Cancel { node, .. }) = step;
        let Some(progress) = self.drains.get_mut(node) else { return };

        match step {
            Step::Evict { pod, .. } => {
                let marks = &progress.marks;
                if answer == Answer::Accepted && marks.motive.is_choice() && marks.roster.had_at_first(pod) {
                    progress.renewed_at = Some(now);
                }
                progress.evictions.entry(pod.pod.uid.clone()).or_default().note(
                    answer,
                    EVICTION_BACKOFF,
                    now,
                );
            }
            Step::Mark { .. } => progress.marking.note(answer, WRITE_BACKOFF, now),
            Step::Cancel { .. } => progress.cancelling.note(answer, WRITE_BACKOFF, now),
            Step::AskToLeave { .. } => {}
        }
    }

    /// Gives each drain its newest roster, and returns the marks that the nodes show.
    fn observe(&mut self, drains: &mut [Drain]) -> BTreeMap<NodeId, Marks> {
        let shown: BTreeMap<_, _> =
            drains.iter().map(|drain| (drain.node.clone(), drain.marks.clone())).collect();
        self.drains
            .retain(|node, known| shown.get(node).is_some_and(|marks| marks.began == known.marks.began));

        for drain in drains {
            let new = || Progress { marks: drain.marks.clone(), ..Progress::default() };
            let progress = self.drains.entry(drain.node.clone()).or_insert_with(new);
            progress.observe(&drain.marks, &drain.pods);
            drain.marks.roster.clone_from(&progress.marks.roster);
        }
        shown
    }

    fn progress(&mut self, node: &Survey<'_>) -> &mut Progress {
        self.drains.entry(node.drain.node.clone()).or_default()
    }

    /// Leaves out the nodes that wait for their turn. Neither that wait nor one for pods to stop counts toward a timeout.
    fn take_turns(&mut self, nodes: &mut Vec<Survey<'_>>, now: Timestamp) {
        let mut turns = 0;
        nodes.retain(|node| {
            let only_waits = Progress::only_waits(node);
            let needs_a_turn = !only_waits && !ends_anyway(node) && !node.leaving.is_empty();
            turns += usize::from(needs_a_turn);

            let lacks_a_turn = needs_a_turn && turns > NODES_AT_ONCE;
            if only_waits || lacks_a_turn {
                self.progress(node).renewed_at = Some(now);
            }
            !lacks_a_turn
        });
    }

    fn count_replicas(
        &mut self,
        nodes: &[Survey<'_>],
        drains: &[Drain],
        cluster: &dyn Cluster,
        now: Timestamp,
    ) {
        let attempts = self.drains.values().flat_map(|progress| &progress.evictions);
        let evicted: BTreeSet<&str> =
            attempts.filter(|(_, attempt)| attempt.may_be_accepted(now)).map(|(uid, _)| &**uid).collect();

        let pods = nodes.iter().filter(|node| !ends_anyway(node)).flat_map(Survey::running);
        self.replicas.observe(cluster, pods, drains, |uid| evicted.contains(uid), now);
    }

    /// Cancels the drain if it has failed, and returns whether it goes on.
    fn goes_on(&mut self, node: &Survey<'_>, steps: &mut Vec<Step>, now: Timestamp) -> bool {
        if !self.progress(node).cancelling.is_due(now) {
            return false;
        }
        let Some(why) = self.failure(node, now) else { return true };

        self.progress(node).cancelling.is_under_way = true;
        steps.push(Step::Cancel { node: node.drain.node.clone(), why });
        false
    }

    fn failure(&self, node: &Survey<'_>, now: Timestamp) -> Option<String> {
        let may_stay = !ends_anyway(node);
        if may_stay && node.protection.is_some() {
            return node.protection.clone();
        }
        if may_stay && let Some(pod) = node.leaving.iter().find(|pod| !node.drain.marks.roster.has(pod)) {
            return Some(format!("new pods keep starting on it, such as {pod}"));
        }

        let progress = self.drains.get(&node.drain.node)?;
        if !progress.is_out_of_time(self.settings.timeout, now) {
            return None;
        }
        if let Some(why) = node.leaving.iter().find_map(|pod| self.obstacle(node, pod)) {
            return Some(why);
        }
        match node.leaving.first() {
            Some(pod) => Some(format!("{pod} could not be evicted in time")),
            None => node.needed_successor.clone().filter(|_| may_stay),
        }
    }

    /// Why the pod has not left.
    fn obstacle(&self, node: &Survey<'_>, pod: &DrainPod) -> Option<String> {
        if self.waits_for_a_replica(node, pod) {
            return Some(format!("{pod} is the last ready replica, and no other became ready in time"));
        }
        if pod.pod.eviction.surge.is_some() {
            return Some(format!("the successor of {pod} did not become ready in time"));
        }
        if pod.pod.eviction.worker.is_some_and(|worker| worker.is_busy) {
            return Some(format!("{pod} is a Ray worker that is still at work"));
        }
        let why = self.drains.get(&node.drain.node)?.evictions.get(&pod.pod.uid)?.failure()?;
        Some(format!("{pod} could not be evicted in time: {why}"))
    }

    fn mark(&mut self, node: &Survey<'_>, shown: &Marks, steps: &mut Vec<Step>, now: Timestamp) {
        let needs_traffic = !ends_anyway(node) && node.running().any(|pod| self.replicas.needs_traffic(pod));
        let writes = self.drains.values().filter(|progress| progress.marking.is_under_way).count();

        let progress = self.progress(node);
        if !needs_traffic && shown.began.is_some() {
            progress.marks.excluded_at.get_or_insert(now);
        }
        if writes < WRITES_AT_ONCE
            && let Some(marks) = progress.begin_marking(shown, now)
        {
            steps.push(Step::Mark { node: node.drain.node.clone(), marks });
        }
    }

    fn evict(&mut self, nodes: &[Survey<'_>], steps: &mut Vec<Step>, now: Timestamp) {
        let due = nodes.iter().flat_map(|node| self.due(node, now).into_iter().map(move |pod| (node, pod)));
        let (urgent, mut others): (Vec<_>, Vec<_>) = due.partition(|(node, _)| ends_anyway(node));

        others.sort_by_cached_key(|(_, pod)| pod.spec.eviction_order());
        let last = others.get(others.len() / ROUNDS).map(|(_, pod)| pod.spec.eviction_order());
        let round = others.into_iter().take_while(|(_, pod)| Some(pod.spec.eviction_order()) <= last);

        let attempts = self.drains.values().flat_map(|progress| progress.evictions.values());
        let mut under_way = attempts.filter(|attempt| attempt.is_under_way).count();
        for (node, pod) in urgent.into_iter().chain(round) {
            // The earlier evictions of this round may have left it as the last replica.
            if under_way >= EVICTIONS_AT_ONCE || self.waits_for_a_replica(node, pod) {
                continue;
            }
            if !self.progress(node).may_have_evicted(&pod.pod.uid, now) {
                self.replicas.lose(pod);
            }

            let attempt = self.progress(node).evictions.entry(pod.pod.uid.clone()).or_default();
            if !attempt.is_under_way {
                attempt.is_under_way = true;
                under_way += 1;
                steps.push(Step::Evict { node: node.drain.node.clone(), pod: Box::new(pod.clone()) });
            }
        }
    }

    /// The pods of a node that may be evicted now. Those whose request is under way count, so that later ones wait for them.
    fn due<'d>(&self, node: &Survey<'d>, now: Timestamp) -> Vec<&'d DrainPod> {
        let marks = &node.drain.marks;
        let wave = node.leaving.iter().chain(&node.stopping).map(|pod| pod.spec.wave()).min();
        let mut pods = node.leaving.clone();
        pods.retain(|pod| marks.roster.has(pod) && (ends_anyway(node) || Some(pod.spec.wave()) == wave));

        let lowest = node.daemons.iter().map(|pod| pod.spec.priority).min();
        let is_next = |pod: &DrainPod| match marks.machine_ends_at() {
            Some(_) => wave.is_none() || must_stop_now(marks, pod, now),
            None => node.is_empty() && Some(pod.spec.priority) == lowest,
        };
        pods.extend(node.daemons.iter().filter(|pod| pod.gone_by.is_none() && is_next(pod)));

        let attempts = &self.drains[&node.drain.node].evictions;
        pods.retain(|pod| {
            let is_resting = attempts.get(&pod.pod.uid).is_some_and(|attempt| attempt.is_resting(now));
            !is_resting && !self.leaves_by_itself(marks, pod, now) && !self.waits_for_a_replica(node, pod)
        });
        pods
    }

    fn waits_for_a_replica(&self, node: &Survey<'_>, pod: &DrainPod) -> bool {
        let marks = &node.drain.marks;
        self.settings.spares_the_app(pod, marks.motive)
            && self.replicas.is_last(pod)
            && !(marks.goes_first && self.replicas.others_lack_room(pod))
    }

    fn leaves_by_itself(&self, marks: &Marks, pod: &DrainPod, now: Timestamp) -> bool {
        if pod.pod.eviction.worker.is_some() {
            let patience = WORKER_LEAVES_WITHIN.min(Millis(self.settings.timeout.0 / 2));
            let has_work = self.settings.blocker(pod, Motive::Saving, now).is_some();
            return has_work || marks.began.is_some_and(|began| now.since(began) < patience);
        }
        matches!(pod.pod.eviction.surge, Some(Surge::Possible | Surge::Begun))
            && !must_stop_now(marks, pod, now)
    }
}

/// The engine hears of an annotation only with its next observation, which may wait for a burst of changes to end.
fn is_permitted(drain: &Drain, permits: &Permits) -> bool {
    permits.get(&drain.node).is_some_and(|cause| !(drain.is_held && cause.is_voluntary()))
}

fn ends_anyway(node: &Survey<'_>) -> bool {
    node.drain.marks.machine_ends_at().is_some()
}

fn must_stop_now(marks: &Marks, pod: &DrainPod, now: Timestamp) -> bool {
    marks.machine_ends_at().is_some_and(|end| end <= now + pod.pod.eviction.grace + SPARE)
}

/// A drain by choice asks no worker whose work would suffer.
fn ask_to_leave(node: &Survey<'_>, steps: &mut Vec<Step>) {
    for pod in node.drain.pods.iter().filter(|pod| pod.gone_by.is_none()) {
        let is_asked = match (pod.pod.eviction.worker, node.drain.marks.motive) {
            (None, _) => pod.pod.eviction.surge == Some(Surge::Possible),
            (Some(worker), Motive::Saving) => !worker.is_leaving && !worker.is_busy,
            (Some(worker), Motive::Renewal) => !worker.is_leaving && !worker.is_stateful,
            (Some(worker), Motive::Order) => !worker.is_leaving,
            // An earlier request had no deadline, and may have been put off.
            (Some(_), Motive::Notice) => true,
        };
        if is_asked {
            steps.push(Step::AskToLeave { node: node.drain.node.clone(), pod: Box::new(pod.clone()) });
        }
    }
}
