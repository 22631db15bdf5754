//! Applies pending launches and terminations to the worker groups of a RayCluster.
//!
//! Each worker group is converted to a replica group of `ostler-replicas` and reconciled with its [`Ledger`], which
//! records the launches that wait for a pod and the launch that each pod belongs to. The decision is written to
//! `replicas` and `workersToDelete` in the [`State`], which the caller then sends as a patch.

use crate::error::{CANNOT_GROW, LAUNCH_REPLACED, NO_GROUP, NOT_CREATED, NOT_SCHEDULED, error};
use crate::launch_annotation::UNKNOWN_GROUP;
use crate::node_autoscaler::ScaleUpStatus;
use crate::state::State;
use crate::workers::{Group, Worker, WorkerPhase};
use ostler_model::{FailureClass, LaunchToken, Millis};
use ostler_provider::ProviderError;
use ostler_replicas::{self as replicas, Ledger, Member, Refusal, Replacements, Requests, Responses, Rules};
use std::collections::BTreeSet;

/// The behaviour of the KubeRay operator. `picks_victims` and `launch_timeout` are overridden for each RayCluster.
const BASE_RULES: Rules = Rules {
    replacements: Replacements::Removed,
    picks_victims: false,
    // The operator replaces a failed worker at once, and the launch that needs the replacement arrives a moment later.
    adoption_grace: Millis::secs(5),
    launch_timeout: None,
    abandon_after: Some(Millis::secs(120)),
    // Kubernetes limits the annotations of an object to 256 KiB.
    max_removed_entries: 100,
};

impl State {
    /// Applies `requests` to all worker groups and their ledgers. `launch_timeout` is how long a launch may wait for a
    /// scheduled pod; `None` means no limit.
    pub(crate) fn apply(&mut self, requests: &Requests, launch_timeout: Option<Millis>) -> Responses {
        let rules = Rules { launch_timeout, picks_victims: self.picks_victims, ..BASE_RULES };

        // Include groups that are missing from the RayCluster, but still have a ledger, pods or launches.
        let mut names: BTreeSet<String> = self.annotation.groups.keys().cloned().collect();
        names.extend(self.groups.iter().map(|group| group.name.clone()));
        names.extend(self.workers.iter().map(|worker| worker.group.clone()));
        names.extend(
            requests.launches.iter().map(|launch| self.group_for_launch(launch, requests).to_owned()),
        );

        let stuck_group = self.first_incomplete_group().map(|group| group.name.clone());
        let mut responses = Responses::default();
        for name in names {
            let Responses { launches, terminations } =
                self.apply_to_group(&name, stuck_group.as_ref() == Some(&name), &rules, requests);
            responses.launches.extend(launches);
            responses.terminations.extend(terminations.into_iter().filter(|(_, result)| result.is_err()));
        }

        // Every group sees every termination, so a termination is accepted unless some group has refused it.
        for pod in &requests.terminations {
            responses.terminations.entry(pod.clone()).or_insert(Ok(()));
        }
        self.annotation.groups.retain(|_, ledger| *ledger != Ledger::default());
        responses
    }

    /// Reconciles one worker group. `is_stuck` means that it is the first group with too few pods, so that any failure
    /// of the operator to create pods is attributed to it.
    fn apply_to_group(
        &mut self,
        name: &str,
        is_stuck: bool,
        rules: &Rules,
        all_requests: &Requests,
    ) -> Responses {
        let group_index = self.groups.iter().position(|group| group.name == name);
        let deleting_index = self.deleting_group(name);

        // If no group can delete the pods, keep the terminations away from the ledger, and refuse them below.
        let mut requests = all_requests.clone();
        requests.launches.retain(|launch| self.group_for_launch(launch, all_requests) == name);
        let impossible_terminations = if deleting_index.is_none() {
            std::mem::take(&mut requests.terminations)
        } else {
            BTreeSet::new()
        };

        // A launch without a timeout keeps waiting even if the node autoscaler refuses its pod.
        let mut group = self.replica_group(name, group_index.map(|index| &self.groups[index]), is_stuck);
        if rules.launch_timeout.is_some() {
            self.fail_unschedulable_members(name, &mut group.members);
        }

        let ledger = self.annotation.groups.entry(name.to_owned()).or_default();
        let decision = ledger.reconcile(&group, rules, &requests, self.now);
        let explain =
            |launch: &LaunchToken, refusal: &Refusal| refusal_error(name, group.max, launch, refusal);
        let mut responses = Responses::new(ledger, &requests, &decision.refused, explain);
        for pod in impossible_terminations.into_iter().filter(|pod| ledger.machines.contains_key(pod)) {
            let message = format!(
                "the worker group of pod {pod} is no longer in the RayCluster, and KubeRay does not delete its pods: kubectl -n {} \
                 delete pod {pod}",
                self.namespace
            );
            responses.terminations.insert(pod, Err(error(FailureClass::Permanent, NO_GROUP, message)));
        }

        // Write the decision to `workersToDelete` and `replicas`.
        if let Some(index) = deleting_index {
            self.groups[index].to_delete.extend(decision.remove.iter().map(ToString::to_string));
        }
        if let Some(index) = group_index
            && decision.replicas != group.replicas
        {
            self.groups[index].replicas = Some(decision.replicas);
            // The operator counts a terminating pod toward `replicas`, unless the pod is in `workersToDelete`.
            let unlisted: Vec<String> = self
                .pods_of(name)
                .filter(|worker| {
                    worker.phase == WorkerPhase::Terminating
                        && !self.groups[index].to_delete.contains(&worker.name)
                })
                .map(|worker| worker.name.clone())
                .collect();
            self.groups[index].to_delete.extend(unlisted);
        }
        responses
    }

    /// Returns the index of a group whose `workersToDelete` can delete the pods of group `name`: normally that group
    /// itself. If the group was removed from the RayCluster, the operator ignores its pods, but still deletes any pod
    /// that a single-host group lists.
    pub(crate) fn deleting_group(&self, name: &str) -> Option<usize> {
        let own_index = self.groups.iter().position(|group| group.name == name);
        own_index.or_else(|| self.groups.iter().position(|group| group.hosts == 1))
    }

    /// Returns the name of the group whose ledger handles `launch`.
    fn group_for_launch<'a>(&self, launch: &LaunchToken, requests: &'a Requests) -> &'a str {
        // Earlier releases did not store the group of a deleted pod, so such pods are kept in a ledger under
        // `UNKNOWN_GROUP`. If one of them belonged to this launch, a retry must not get a second pod.
        let migrated = self.annotation.groups.get(UNKNOWN_GROUP);
        if migrated.is_some_and(|ledger| ledger.machine_of(launch).is_some()) {
            return UNKNOWN_GROUP;
        }
        requests.specs.get(launch).map_or(UNKNOWN_GROUP, |spec| spec.offering.as_str())
    }

    /// Returns the first group that has too few pods. The operator handles the groups in order and stops at the first
    /// pod that it cannot create, so any failure that it reports concerns this group.
    fn first_incomplete_group(&self) -> Option<&Group> {
        self.groups.iter().find(|group| {
            let pods = self.pods_of(&group.name).filter(|worker| worker.phase != WorkerPhase::Terminating);
            (pods.count() as i64) < group.target() * group.hosts
        })
    }

    fn pods_of<'a>(&'a self, group: &'a str) -> impl Iterator<Item = &'a Worker> {
        self.workers.iter().filter(move |worker| worker.group == group)
    }

    /// Converts a worker group and its pods to a replica group. `group` is `None` if the RayCluster has no such group.
    fn replica_group(&self, name: &str, group: Option<&Group>, is_stuck: bool) -> replicas::Group {
        let members = self.pods_of(name).map(|worker| self.member(worker)).collect();
        let Some(group) = group else {
            let missing = self.missing_group_error(name);
            return replicas::Group {
                max: 0,
                launch_blocker: missing.clone(),
                creation_failure: missing,
                ..replicas::Group::new(0, members)
            };
        };

        // A scale gate blocks new launches, and also fails those that already wait for a pod.
        let gate_error = if group.gates.is_empty() {
            None
        } else {
            let text = format!("worker group {name} has the scaleGate {}", group.gates.join(", "));
            Some(error(FailureClass::Quota, CANNOT_GROW, text))
        };
        let launch_blocker = if group.suspended {
            Some(error(FailureClass::OutOfCapacity, CANNOT_GROW, format!("worker group {name} is suspended")))
        } else {
            gate_error.clone()
        };
        let creation_failure = match &self.creation_failure {
            Some(failure) if is_stuck => {
                let text = format!("KubeRay cannot create a pod for worker group {name}: {}", failure.text);
                Some(error(failure.class, NOT_CREATED, text))
            }
            _ => gate_error,
        };
        replicas::Group {
            min: group.min,
            max: group.max,
            hosts_per_replica: group.hosts,
            launch_blocker,
            creation_failure,
            ..replicas::Group::new(group.target(), members)
        }
    }

    /// Marks pods as failed if the node autoscaler will launch no node for them, so that their launches fail at once.
    ///
    /// At most one pod is marked for each waiting launch. The operator would only recreate any other pod.
    fn fail_unschedulable_members(&self, group: &str, members: &mut [Member]) {
        let mut launches_left = self.annotation.groups.get(group).map_or(0, |ledger| ledger.waiting.len());
        for (worker, member) in self.pods_of(group).zip(members) {
            if launches_left > 0
                && matches!(worker.phase, WorkerPhase::Unscheduled(_))
                && let Some(ScaleUpStatus::Refused(reason)) = &worker.signals.scale_up
            {
                let text = format!("no node can be added for pod {}: {reason}", member.id);
                member.stage =
                    replicas::Stage::Failed(error(FailureClass::OutOfCapacity, NOT_SCHEDULED, text));
                launches_left -= 1;
            }
        }
    }

    /// Converts a worker pod to a member of a replica group.
    fn member(&self, worker: &Worker) -> Member {
        let stage = match &worker.phase {
            WorkerPhase::Unscheduled(failure) => {
                let waited = self.now.since(worker.created_at);
                let text = format!("pod {} found no node within {waited}: {}", worker.name, failure.text);
                replicas::Stage::Pending(error(failure.class, NOT_SCHEDULED, text))
            }
            WorkerPhase::Starting | WorkerPhase::Running => replicas::Stage::Up,
            WorkerPhase::Terminating => replicas::Stage::Terminating,
        };
        Member {
            id: worker.name.as_str().into(),
            replica: worker.replica.as_str().into(),
            created_at: worker.created_at,
            stage,
        }
    }

    /// Returns an error if the RayCluster has no worker group of this name.
    pub(crate) fn missing_group_error(&self, name: &str) -> Option<ProviderError> {
        if self.groups.iter().any(|group| group.name == name) {
            return None;
        }
        let names: Vec<&str> = self.groups.iter().map(|group| group.name.as_str()).collect();
        let names =
            if names.is_empty() { "has none".to_owned() } else { format!("has only {}", names.join(", ")) };
        let message =
            format!("the RayCluster has no worker group {name}, it {names}; rename the pool or the group");
        Some(error(FailureClass::Permanent, NO_GROUP, message))
    }
}

/// Converts the refusal of a launch to this provider's error. `max` is the group's `maxReplicas`.
fn refusal_error(group: &str, max: i64, launch: &LaunchToken, refusal: &Refusal) -> ProviderError {
    match refusal {
        Refusal::Full => error(
            FailureClass::Quota,
            CANNOT_GROW,
            format!("worker group {group} is at its maxReplicas of {max}"),
        ),
        Refusal::Replaced => error(
            FailureClass::Permanent,
            LAUNCH_REPLACED,
            format!("launch {launch} was replaced by a later attempt"),
        ),
        Refusal::TimedOut(waited) => {
            let text = format!(
                "KubeRay created no pod for worker group {group} within {waited}; check that the operator runs and that nothing else \
                 changes `replicas`"
            );
            error(FailureClass::OutOfCapacity, NOT_CREATED, text)
        }
        Refusal::Service(error) => error.clone(),
    }
}
