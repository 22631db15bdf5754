//! The evictor: empties every node that has our taint and our go-mark, whoever set them and when.
//!
//! Pods of the lowest priority go first, the next ones once these have gone. Of the same priority, those with the
//! fewest places to go to are first, because the scheduler takes them in that order and the plan counts on it. A budget that allows no more
//! is waited for until the mark's time; then, or when a pod comes that may not be moved, the node goes back
//! to work and an event says why. What belongs to the node (mirror pods, DaemonSets) stays, except for pods of DaemonSets that are
//! annotated to be evicted: they go last.
//!
//! A drain by choice leaves each app a ready replica (`replicas`), and its time begins anew with each eviction.
//!
//! While the cache is not current, only machines that will be taken away are emptied.
//!
//! Ray workers (`workers`) and lone replicas (`surge`) leave in ways of their own, and are only waited for.
//!
//! A machine that will be taken away does not go back to work: pods that may not be moved run there to the end. The others are
//! evicted together, because there may be time for only one grace period.

use crate::balancers::Balancers;
use crate::cache::{Cache, DrainFacts, EVICTION_AGE_MAX};
use crate::config::Config;
use crate::drain::{Marks, Rules, plain};
use crate::map::{NodeFacts, PodFacts};
use crate::now;
use crate::publish::{Events, Line, On};
use crate::replicas::Replicas;
use crate::retries::Retries;
use k8s_openapi::api::core::v1 as core;
use kube::Client;
use kube::api::Api;
use ostler_kube_client::{evict, reason, retry_after, status};
use ostler_model::kube::EvictionBlocker;
use ostler_model::kube::moves::Surge;
use ostler_model::{Backoff, Millis, Motive, NodeId, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Nodes that are emptied at one time, first those whose time is up first. Those that will be taken away do not wait for a turn.
const NODES_AT_ONCE: usize = 20;
/// Evictions under way at one time.
const CALLS_AT_ONCE: usize = 32;
/// Each round evicts this part of the pods that are due, or all that are equal to the first. Calls of one round arrive in any
/// order.
const ROUNDS: usize = 16;
/// Between two looks while something is being emptied; times and budgets change without a word.
const TICK: Duration = Duration::from_millis(500);
/// Between two looks at the cluster at the least.
const PAUSE_BETWEEN_PASSES: Duration = Duration::from_millis(100);
/// After a refused eviction. A budget may allow it at any moment, and the drain has a deadline.
const BACKOFF: Backoff = Backoff { first: Millis::secs(1), most: Millis::secs(10) };
/// An eviction that was accepted is asked for again if the pod is still not leaving after this.
const ACCEPTED: Duration = Duration::from_secs(10);
/// A node that was given back is let alone until the cache has seen it.
const GIVEN_BACK: Duration = Duration::from_secs(5);

/// An idle Ray worker that has not left after this time has no autoscaler that listens, and is evicted.
const WORKER_LEAVES_WITHIN: Duration = Duration::from_secs(30);

/// On a machine that will be taken away, a pod that waits for others is evicted at the latest this long before its grace period must begin.
const SPARE: Millis = Millis::secs(5);

/// What is known of a pod's eviction.
#[derive(Debug)]
struct Try {
    under_way: bool,
    is_accepted: bool,
    /// The answer was lost. The pod counts as evicted until `next`, when the cache shows whether it was.
    is_in_doubt: bool,
    next: Instant,
    refusals: u32,
    why: Option<String>,
}

/// What came of a call.
enum Done {
    Evicted { uid: Arc<str>, node: Option<NodeId>, result: Result<(), kube::Error> },
    GaveBack { node: NodeId, result: Result<(), kube::Error> },
}

struct Evictor {
    client: Client,
    cache: Arc<Cache>,
    marks: Marks,
    events: Events,
    rules: Rules,
    timeout: Duration,
    replicas: Replicas,
    balancers: Balancers,
    /// When a pod of each node was last evicted.
    progress: BTreeMap<NodeId, Instant>,
    tries: BTreeMap<Arc<str>, Try>,
    given_back: BTreeMap<NodeId, Instant>,
    /// Nodes that could not be given back.
    still_marked: Retries<NodeId>,
    calls: JoinSet<Done>,
}

/// Runs until it is dropped.
pub(crate) async fn run(client: Client, cache: Arc<Cache>, events: Events, config: Config) {
    let mut evictor = Evictor {
        marks: Marks::new(client.clone()),
        balancers: Balancers::new(Marks::new(client.clone())),
        client,
        cache,
        events,
        rules: Rules::of(&config),
        timeout: config.drain_timeout,
        replicas: Replicas::default(),
        progress: BTreeMap::new(),
        tries: BTreeMap::new(),
        given_back: BTreeMap::new(),
        still_marked: Retries::default(),
        calls: JoinSet::new(),
    };
    loop {
        let busy = evictor.tick();
        let pause = if busy { TICK } else { Duration::from_secs(60) };
        tokio::select! {
            () = evictor.cache.for_evictor.notified() => {}
            Some(Ok(done)) = evictor.calls.join_next() => evictor.note(done),
            () = tokio::time::sleep(pause) => {}
        }
        // A look goes over all pods: what happens together is seen together.
        tokio::time::sleep(PAUSE_BETWEEN_PASSES).await;
        while let Some(Ok(done)) = evictor.calls.try_join_next() {
            evictor.note(done);
        }
    }
}

impl Evictor {
    /// One look at all nodes that are to be emptied; is there anything to do?
    fn tick(&mut self) -> bool {
        let at = Instant::now();
        self.given_back.retain(|_, since| at - *since < GIVEN_BACK);
        let is_current = self.cache.is_current_enough_to_evict();
        let mut drains = self.cache.drains();
        let draining: BTreeSet<NodeId> = drains.iter().map(|drain| drain.node.node.id.clone()).collect();
        self.still_marked.retain(|node| drains.iter().any(|drain| drain.node.node.id == *node));
        drains.retain(|drain| drain.node.is_reclaimed() || self.still_marked.is_due(&drain.node.node.id));
        drains.retain(|drain| !self.given_back.contains_key(&drain.node.node.id));
        drains.iter_mut().for_each(|drain| self.keep_leaving(drain));
        let emptied = drains.extract_if(.., |drain| drain.pods.is_empty() && drain.odd.is_none());
        let mut unserving: Vec<Arc<NodeFacts>> = emptied.map(|drain| drain.node).collect();
        drains.sort_by_key(|drain| {
            (!drain.node.is_reclaimed(), drain.node.evict_until, drain.node.node.id.clone())
        });
        let reclaimed = drains.iter().filter(|drain| drain.node.is_reclaimed()).count();
        drains.truncate(reclaimed + NODES_AT_ONCE);
        let there: BTreeSet<&Arc<str>> =
            drains.iter().flat_map(|drain| &drain.pods).map(|pod| &pod.uid).collect();
        self.tries.retain(|uid, _| there.contains(uid));
        self.progress.retain(|node, _| drains.iter().any(|drain| drain.node.node.id == *node));
        for state in self.tries.values_mut() {
            state.is_in_doubt &= at < state.next;
        }
        let is_evicted = |pod: &PodFacts| self.tries.get(&pod.uid).is_some_and(Try::may_be_accepted);
        self.replicas.observe(&self.cache.apps(&drains), &draining, is_evicted, now());

        let mut due = Vec::new();
        for drain in &drains {
            if !is_current && !drain.node.is_reclaimed() {
                continue;
            }
            if let Some(why) = self.verdict(drain, now()) {
                self.give_back(&drain.node.node.id, &why);
                continue;
            }
            if drain.node.is_reclaimed() {
                self.due(drain).into_iter().for_each(|pod| self.evict(pod));
            } else {
                due.extend(self.due(drain).into_iter().map(|pod| (pod, &*drain.node)));
            }
            if drain.node.is_reclaimed() || !drain.pods.iter().any(|pod| self.replicas.needs_traffic(pod)) {
                unserving.push(drain.node.clone());
            }
        }
        let is_excluding = self.balancers.exclude(&unserving);

        due.retain(|&(pod, node)| !self.waits_for_a_replica(node, pod));
        due.sort_by_cached_key(|(pod, _)| pod.spec.eviction_order());
        let last = due.get(due.len() / ROUNDS).map(|(pod, _)| pod.spec.eviction_order());
        for (pod, node) in due.into_iter().take_while(|(pod, _)| Some(pod.spec.eviction_order()) <= last) {
            // The evictions of this round count too.
            if !self.waits_for_a_replica(node, pod) {
                self.evict(pod);
            }
        }
        is_excluding || !drains.is_empty() || !self.calls.is_empty() || !self.still_marked.is_empty()
    }

    fn waits_for_a_replica(&self, node: &NodeFacts, pod: &PodFacts) -> bool {
        node.motive.is_choice()
            && !self.rules.is_expendable(pod)
            && self.replicas.is_last(pod)
            && !(node.goes_first && self.replicas.others_lack_room(pod))
    }

    /// Keeps only the pods that must leave before anything else happens to the node.
    fn keep_leaving(&self, drain: &mut DrainFacts) {
        let (at, node) = (now(), &drain.node);
        // On a node whose kubelet may be gone, nobody ends what was to be gone by now.
        let gone = |pod: &PodFacts| node.silent && pod.gone_by.is_some_and(|until| until < at);
        let stays = |pod: &PodFacts| node.is_reclaimed() && self.blocker(node, pod, at).is_some();
        let last =
            |pod: &&Arc<PodFacts>| node.drain_began.is_some_and(|began| pod.stops_first(began)) && !gone(pod);
        let mut daemons: Vec<_> = drain.pods.iter().filter(last).cloned().collect();
        drain.pods.retain(|pod| !plain(pod).is_of_node() && !gone(pod) && !stays(pod));
        if !drain.pods.is_empty() {
            let end = node.evict_until.filter(|_| node.is_reclaimed());
            daemons.retain(|pod| end.is_some_and(|end| end <= at + pod.eviction.grace + SPARE));
        }
        drain.pods.extend(daemons);
        // A pod that cannot be read must not keep the others on a machine that ends.
        drain.odd.take_if(|_| node.is_reclaimed());
    }

    /// Why the pod keeps the node, or runs to the end of its machine.
    fn blocker(&self, node: &NodeFacts, pod: &PodFacts, at: Timestamp) -> Option<EvictionBlocker> {
        // A worker that was idle when it was asked to leave may have got a last task, which is waited for.
        let is_leaving = node.motive == Motive::Saving && plain(pod).has_successor();
        self.rules.for_motive(if is_leaving { Motive::Renewal } else { node.motive }).blocker(pod, at)
    }

    /// Is the pod waited for instead of being evicted?
    fn leaves_by_itself(&self, node: &NodeFacts, pod: &PodFacts, at: Timestamp) -> bool {
        if pod.eviction.worker.is_some() {
            let patience = WORKER_LEAVES_WITHIN.min(self.timeout / 2);
            let is_early = |began| Duration::from_millis(at.since(began).0) < patience;
            return self.rules.blocker(pod, at).is_some() || node.drain_began.is_some_and(is_early);
        }
        let end = node.evict_until.filter(|_| node.is_reclaimed());
        let is_out_of_time = end.is_some_and(|end| end <= at + pod.eviction.grace + SPARE);
        matches!(pod.eviction.surge, Some(Surge::Possible | Surge::Begun)) && !is_out_of_time
    }

    /// Why the node goes back to work.
    fn verdict(&self, drain: &DrainFacts, at: Timestamp) -> Option<String> {
        if let Some(odd) = &drain.odd {
            return Some(format!("pod {odd} on it cannot be read"));
        }
        // Only DaemonSet pods are left, and these do not keep it.
        if drain.pods.iter().all(|pod| plain(pod).is_of_node()) {
            return None;
        }
        let name = |pod: &PodFacts| format!("{}/{}", pod.spec.namespace, pod.name);
        for pod in &drain.pods {
            if let Some(blocker) = self.blocker(&drain.node, pod, at) {
                return Some(format!("pod {} cannot be evicted: {blocker}", name(pod)));
            }
        }
        let progress = self.progress.get(&drain.node.node.id).filter(|_| drain.node.motive.is_choice());
        if drain.node.evict_until.is_none_or(|until| at < until)
            || progress.is_some_and(|last| last.elapsed() < self.timeout)
        {
            return None;
        }
        if let Some(pod) =
            drain.pods.iter().find(|pod| pod.gone_by.is_none() && self.waits_for_a_replica(&drain.node, pod))
        {
            return Some(format!(
                "pod {} is the last ready replica, and no other became ready in time",
                name(pod)
            ));
        }
        if let Some(pod) = drain.pods.iter().find(|pod| pod.gone_by.is_none() && pod.eviction.surge.is_some())
        {
            return Some(format!("the successor of pod {} did not become ready in time", name(pod)));
        }
        if let Some(pod) =
            drain.pods.iter().find(|pod| pod.eviction.worker.is_some_and(|worker| worker.is_busy))
        {
            return Some(format!("pod {} is a Ray worker that is still at work", name(pod)));
        }
        let refused = |pod: &&Arc<PodFacts>| self.tries.get(&pod.uid).and_then(|t| t.why.clone());
        let worst = drain.pods.iter().find_map(|pod| Some((pod, refused(&pod)?)));
        Some(match worst {
            Some((pod, why)) => format!("pod {} could not be evicted in time: {why}", name(pod)),
            None => format!("pod {} did not stop in time", name(drain.pods.first()?)),
        })
    }

    fn give_back(&mut self, node: &NodeId, why: &str) {
        tracing::warn!(%node, why, "drain failed, the node stays");
        self.given_back.insert(node.clone(), Instant::now());
        let (marks, events, node) = (self.marks.clone(), self.events.clone(), node.clone());
        let line = Line::warning("ScaleDownFailed", format!("the node is not removed: {why}"));
        self.calls.spawn(async move {
            let result = marks.clear(&node).await;
            if result.is_ok() {
                events.tell(&On::Node(node.clone()), &line).await;
            }
            Done::GaveBack { node, result }
        });
    }

    /// The pods of a node that may be evicted now, including those whose call is under way.
    fn due<'d>(&self, drain: &'d DrainFacts) -> Vec<&'d PodFacts> {
        // Pods that are leaving hold the next wave up, those of a higher priority do not.
        let (wave, at) = (drain.pods.iter().map(|pod| pod.spec.priority).min(), Instant::now());
        let has_turn = |pod: &PodFacts| drain.node.is_reclaimed() || Some(pod.spec.priority) == wave;
        let pods = drain.pods.iter().filter(|pod| has_turn(pod) && pod.gone_by.is_none());
        let pods = pods.filter(|pod| !self.leaves_by_itself(&drain.node, pod, now()));
        pods.filter(|pod| self.tries.get(&pod.uid).is_none_or(|state| state.next <= at))
            .map(|pod| &**pod)
            .collect()
    }

    fn evict(&mut self, pod: &PodFacts) {
        let new = || Try {
            under_way: false,
            is_accepted: false,
            is_in_doubt: false,
            next: Instant::now(),
            refusals: 0,
            why: None,
        };
        let state = self.tries.entry(pod.uid.clone()).or_insert_with(new);
        if state.under_way || self.calls.len() >= CALLS_AT_ONCE {
            return;
        }
        if !state.may_be_accepted() {
            self.replicas.lose(pod);
        }
        state.under_way = true;
        let pods: Api<core::Pod> = Api::namespaced(self.client.clone(), &pod.spec.namespace);
        let (name, uid, node) = (pod.name.clone(), pod.uid.clone(), pod.node.clone());
        self.calls.spawn(async move {
            let result = evict(&pods, &name, &uid).await;
            Done::Evicted { uid, node, result }
        });
    }

    fn note(&mut self, done: Done) {
        match done {
            Done::Evicted { uid, node, result } => {
                match result.as_ref().map_err(status) {
                    Ok(()) => self.cache.counts().pods.evicted += 1,
                    // No answer, or the pod was already gone.
                    Err(None | Some(404 | 409)) => {}
                    Err(Some(_)) => self.cache.counts().pods.evictions_refused += 1,
                }
                self.progress.extend(node.filter(|_| result.is_ok()).map(|node| (node, Instant::now())));
                let Some(state) = self.tries.get_mut(&uid) else { return };
                (state.under_way, state.is_accepted) = (false, result.is_ok());
                match result {
                    Ok(()) => (state.next, state.why) = (Instant::now() + ACCEPTED, None),
                    Err(error) => state.refused(&error),
                }
            }
            Done::GaveBack { node, result } => {
                if let Err(error) = &result {
                    tracing::warn!(%node, %error, "cannot uncordon the node, trying again later");
                    self.given_back.remove(&node);
                }
                self.still_marked.note(node, result.is_ok());
            }
        }
    }
}

impl Try {
    const fn may_be_accepted(&self) -> bool {
        self.under_way || self.is_accepted || self.is_in_doubt
    }

    fn refused(&mut self, error: &kube::Error) {
        self.refusals = self.refusals.saturating_add(1);
        self.is_in_doubt = matches!(status(error), None | Some(502 | 504));

        let asked = retry_after(error).map(|asked| asked.min(Duration::from_millis(BACKOFF.most.0)));
        let pause = asked.unwrap_or(BACKOFF.pause(self.refusals));
        self.next = Instant::now() + if self.is_in_doubt { pause.max(EVICTION_AGE_MAX) } else { pause };

        // A pod that is gone, or another of the same name, shows in the cache soon.
        self.why = (!matches!(status(error), Some(404 | 409))).then(|| words(error));
    }
}

/// What the API server says, with the budget that it names.
fn words(error: &kube::Error) -> String {
    let kube::Error::Api(status) = error else { return reason(error) };
    let causes = status.details.iter().flat_map(|details| &details.causes);
    let causes: Vec<_> = causes.map(|cause| cause.message.as_str()).filter(|text| !text.is_empty()).collect();
    if causes.is_empty() { status.message.clone() } else { causes.join("; ") }
}
