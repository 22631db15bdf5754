//! Nodes: how they come, lose touch, are emptied, and go.

use super::{PodState, VirtualKube};
use crate::cluster::{Killed, running, take_oddity};
use ostler_config::scenario::Habits;
use ostler_model::kube::{Budget, EvictionBlocker, HOSTNAME};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, EndCause, Labels, Millis, Motive, NodeId, Offering, Quantity,
    Resources, Timestamp,
};
use ostler_packing::pods::problem::Keep;
use ostler_planner::{Reason, Report};
use ostler_workload::DrainCause;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The node of a machine.
#[derive(Debug, Clone)]
pub(super) struct Member {
    pub(super) node: NodeId,
    /// Its pool as it was when it was made.
    pub(super) made_of: Offering,
    pub(super) habits: Habits,
    pub(super) labels: Labels,
    pub(super) allocatable: Resources,
    /// `None`: never.
    pub(super) ready_at: Option<Timestamp>,
    /// The DaemonSets that have their pod here.
    pub(super) daemons: Vec<usize>,
    /// The last time at which Ostler might give it up although pods are on it.
    pub(super) may_go_at: Option<Timestamp>,
}

/// A node that is emptied.
#[derive(Debug, Clone, Copy)]
pub(super) struct Drain {
    /// Tainted before, and looked at once more.
    pub(super) from: Timestamp,
    /// Then it goes back to work.
    pub(super) until: Timestamp,
    pub(super) cause: DrainCause,
    /// Why Ostler removes it, whatever it has made of that.
    pub(super) reason: EndCause,
    /// The time that it was given.
    pub(super) timeout: Millis,
}

/// From the decision to give up a node to the end of its machine.
const GIVEN_UP_FOR: Millis = Millis::secs(120);

/// As in `workload-kubernetes`: a replica that has found no node in this time has no room.
const PLACED_WITHIN: Millis = Millis::secs(10);

impl Member {
    pub(super) fn is_ready(&self, now: Timestamp) -> bool {
        self.ready_at.is_some_and(|at| at <= now)
    }
}

impl VirtualKube {
    /// Marks a node for a drain with which nobody goes on.
    pub fn mark(&mut self, node: NodeId) {
        let never = Timestamp(u64::MAX);
        self.draining.insert(
            node,
            Drain {
                from: never,
                until: never,
                cause: DrainCause::Preemption,
                reason: EndCause::Asked,
                timeout: Millis(0),
            },
        );
    }

    /// The name of a machine's node, once that has been ready.
    pub(crate) fn node_of(&self, now: Timestamp, machine: &CloudId) -> Option<String> {
        self.members.get(machine).filter(|member| member.is_ready(now)).map(|member| member.node.to_string())
    }

    /// From now on, the node offers this much of a resource.
    pub fn offer(&mut self, node: &NodeId, resource: &str, amount: Quantity) {
        for member in self.members.values_mut().filter(|member| member.node == *node) {
            member.allocatable.0.insert(resource.into(), amount);
        }
    }

    /// Is any node marked for a drain?
    pub fn is_draining(&self) -> bool {
        !self.draining.is_empty()
    }

    /// Nodes whose machine no longer runs are gone, and what was on them with them.
    pub(super) fn lose_nodes(
        &mut self,
        now: Timestamp,
        machines: &[CloudInstance],
        ended: &BTreeMap<CloudId, EndCause>,
    ) {
        let runs: BTreeSet<&CloudId> = running(machines).collect();
        let gone: Vec<CloudId> = self.members.keys().filter(|id| !runs.contains(id)).cloned().collect();
        for id in gone {
            let Some(member) = self.members.remove(&id) else { continue };
            self.draining.remove(&member.node);
            self.lost.remove(&member.node);
            let was_deleted = self.deleted.remove(&member.node).is_some();
            let work = self.lose_pods(&member.node) as u64;
            let given_up = member.may_go_at.is_some_and(|at| now.since(at) < GIVEN_UP_FOR);
            // A deleted node cannot be drained, so a deadline ends its machine as it is.
            let is_forced = |cause: EndCause| was_deleted && has_deadline(cause);
            let by_us = ended.get(&id).copied().filter(|&cause| !given_up && !is_forced(cause));
            if work > 0 {
                self.killed.push(Killed { at: now, node: member.node, work, by_us });
            }
        }
        let there: BTreeSet<&NodeId> = self.foreign.iter().map(|node| &node.id).collect();
        let members: BTreeSet<&NodeId> = self.members.values().map(|member| &member.node).collect();
        let exists = |node: &NodeId| there.contains(node) || members.contains(node);
        self.pods.retain(|_, pod| pod.node.as_ref().is_none_or(exists));
    }

    pub(super) fn meet_nodes(&mut self, now: Timestamp, machines: &[CloudInstance]) {
        for machine in machines.iter().filter(|machine| machine.phase == CloudPhase::Running) {
            let Some((pool, habits)) = self.pools.get(&machine.pool) else { continue };
            if self.members.contains_key(&machine.id) {
                continue;
            }
            let never = habits.never_ready || self.never_ready > 0;
            self.never_ready -= u32::from(self.never_ready > 0 && !habits.never_ready);
            let node = name(&machine.id);
            let known = self.known_labels.get(&pool.id).cloned();
            let mut labels = known.unwrap_or_else(|| ostler_model::kube::node_labels(pool));
            let mut allocatable = pool.resources.clone();
            labels.insert(HOSTNAME.into(), node.as_str().into());
            allocatable.overwrite(&habits.allocatable);
            allocatable.drop_zeros();
            let mut member = Member {
                node,
                labels,
                allocatable,
                made_of: pool.clone(),
                habits: habits.clone(),
                ready_at: (!never).then(|| now + habits.boot),
                daemons: Vec::new(),
                may_go_at: None,
            };
            if let Some(order) = take_oddity(&mut self.odd_nodes, pool) {
                member.make_odd(order);
            }
            self.members.insert(machine.id.clone(), member);
        }
    }

    /// Why a node cannot be drained. One that will be taken away always can.
    pub(super) fn objection(&self, now: Timestamp, node: &NodeId, cause: DrainCause) -> Option<String> {
        let mut on_it = self.pods.iter().filter(|(_, pod)| pod.node.as_ref() == Some(node));
        on_it.find_map(|(name, pod)| match cause {
            DrainCause::Reclaimed => None,
            DrainCause::Idle { .. } => Some(format!("pod {name} was placed on it")),
            _ => self.blocker(now, name, pod).map(|why| format!("pod {name} cannot be evicted: {why}")),
        })
    }

    pub(super) fn blocker(&self, now: Timestamp, name: &Arc<str>, pod: &PodState) -> Option<EvictionBlocker> {
        let mut rules =
            self.policy.drain.for_priority(self.spec_of(pod).priority, self.policy.expendable_below);
        // No worker is ever asked to leave here, so all other motives are alike.
        let drain = pod.node.as_ref().and_then(|node| self.draining.get(node));
        if drain.is_some_and(|drain| drain.cause == DrainCause::Reclaimed) {
            rules = rules.for_motive(Motive::Notice);
        }
        self.pod(name, pod, 0).eviction_blocker(&rules, now)
    }

    /// Evicts what is on nodes that are being emptied, within the budgets and in the order of `workload-kubernetes`. A node
    /// that cannot be emptied goes back to work.
    pub(super) fn evict(&mut self, now: Timestamp) {
        let due: Vec<(NodeId, Drain)> =
            self.draining.iter().map(|(node, drain)| (node.clone(), *drain)).collect();
        let mut leaving: Vec<(Arc<str>, NodeId)> = Vec::new();
        for (node, drain) in due.into_iter().filter(|(_, drain)| drain.from <= now) {
            let here = self.pods.iter().filter(|(_, pod)| pod.node.as_ref() == Some(&node));
            let (free, blocked): (Vec<_>, Vec<_>) =
                here.partition(|(name, pod)| self.blocker(now, name, pod).is_none());
            let is_blocked = !blocked.is_empty() && drain.cause != DrainCause::Reclaimed;
            if is_blocked || !free.is_empty() && drain.until <= now {
                self.draining.remove(&node);
                self.touch();
            } else {
                leaving.extend(free.into_iter().map(|(name, _)| (name.clone(), node.clone())));
            }
        }
        leaving.sort_by_key(|(name, _)| self.spec_of(&self.pods[name]).eviction_order());
        for (name, node) in leaving {
            if !self.surge(now, &name, &node) {
                self.evict_pod(now, &name, &node);
            }
        }
    }

    fn evict_pod(&mut self, now: Timestamp, name: &Arc<str>, node: &NodeId) {
        let pod = self.pods[name].clone();
        let drain = self.draining[node];
        let left = self.available(&pod.app, now) - usize::from(pod.is_available(now));
        let is_last = left == 0 && self.needs_a_replica(now, &pod, drain.cause);
        let budget = self.apps.get(&pod.app).and_then(|app| app.min_available);
        if is_last && drain.cause.motive().is_choice() || budget.is_some_and(|least| left < least) {
            return;
        }
        let is_used_up = |budget: &Budget| budget.allowed == 0 && budget.covers(self.spec_of(&pod));
        if pod.is_available(now) && self.shared_budgets_now(now).iter().any(is_used_up) {
            return;
        }

        if !has_deadline(drain.reason) && (is_last || self.loses_work(&pod)) {
            self.killed.push(Killed { at: now, node: node.clone(), work: 1, by_us: Some(drain.reason) });
        }

        self.terminate(now, name);
        self.count_eviction(node);
        self.fewest.entry(pod.app.clone()).and_modify(|fewest| *fewest = left.min(*fewest));
        if drain.cause.motive().is_choice() {
            self.draining.insert(node.clone(), Drain { until: now + drain.timeout, ..drain });
        }

        // Its controller is quicker than the next eviction.
        if pod.old_spec.is_none() && self.apps.contains_key(&pod.app) {
            self.create(now, &pod.app);
        }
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

    pub(super) fn count_eviction(&mut self, node: &NodeId) {
        let cause = match self.draining[node].reason {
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

const fn has_deadline(cause: EndCause) -> bool {
    matches!(cause, EndCause::Reclaimed | EndCause::Asked | EndCause::Broken | EndCause::Shutdown)
}

pub(super) fn name(machine: &CloudId) -> NodeId {
    NodeId::new(format!("node-{}", machine.as_str().replace('/', "-")))
}
