//! Worker groups as groups of replicas: how the RayCluster must change for the launches and terminations that callers wait for. Pure.

use crate::annotation::UNKNOWN_GROUP;
use crate::error::{FULL, NO_GROUP, NOT_CREATED, NOT_SCHEDULED, OVERTAKEN, error};
use crate::map::{Group, Stage, Worker};
use crate::node_layer::Answer;
use crate::state::State;
use ostler_model::{FailureClass, LaunchToken, Millis};
use ostler_provider::ProviderError;
use ostler_replicas::{self as replicas, Answers, Ledger, Member, Refusal, Replacements, Requests, Rules};
use std::collections::BTreeSet;

const RULES: Rules = Rules {
    replacements: Replacements::Removed,
    picks_victims: false,
    // When a worker fails, the operator replaces it at once, and the launch that wants the replacement comes a moment later.
    grace: Millis::secs(5),
    patience: None,
    abandon_after: Some(Millis::secs(120)),
    // An object has room for 256 KiB of annotations.
    remembered: 100,
};

impl State {
    /// Changes the groups and their ledgers. `patience` is how long a launch may wait for a pod with a node.
    pub(crate) fn apply(&mut self, requests: &Requests, patience: Option<Millis>) -> Answers {
        let rules = Rules { patience, picks_victims: self.picks_victims, ..RULES };
        let mut names: BTreeSet<String> = self.annotation.groups.keys().cloned().collect();
        names.extend(self.groups.iter().map(|group| group.name.clone()));
        names.extend(self.workers.iter().map(|worker| worker.group.clone()));
        names.extend(requests.launches.iter().map(|launch| self.group_of(launch, requests).to_owned()));
        let stuck = self.stuck_group().map(|group| group.name.clone());
        let mut all = Answers::default();
        for name in names {
            let answers = self.apply_to(&name, stuck.as_ref() == Some(&name), &rules, requests);
            all.launches.extend(answers.launches);
            all.terminations.extend(answers.terminations.into_iter().filter(|(_, answer)| answer.is_err()));
        }
        for pod in &requests.terminations {
            all.terminations.entry(pod.clone()).or_insert(Ok(()));
        }
        self.annotation.groups.retain(|_, ledger| *ledger != Ledger::default());
        all
    }

    fn apply_to(&mut self, name: &str, is_stuck: bool, rules: &Rules, all: &Requests) -> Answers {
        let own = self.groups.iter().position(|group| group.name == name);
        let naming = self.naming_group(name);
        let mut requests = all.clone();
        requests.launches.retain(|launch| self.group_of(launch, all) == name);
        let refused =
            if naming.is_none() { std::mem::take(&mut requests.terminations) } else { BTreeSet::new() };

        let mut group = self.observed(name, own.map(|index| &self.groups[index]), is_stuck);
        if rules.patience.is_some() {
            self.fail_refused(name, &mut group.members);
        }
        let ledger = self.annotation.groups.entry(name.to_owned()).or_default();
        let decision = ledger.reconcile(&group, rules, &requests, self.now);
        let explain = |launch: &LaunchToken, refusal: &Refusal| explain(name, group.max, launch, refusal);
        let mut answers = Answers::new(ledger, &requests, &decision.refused, explain);
        for pod in refused.into_iter().filter(|pod| ledger.machines.contains_key(pod)) {
            let message = format!(
                "the worker group of pod {pod} is no longer in the RayCluster, and KubeRay does not delete its pods: kubectl -n {} \
                 delete pod {pod}",
                self.namespace
            );
            answers.terminations.insert(pod, Err(error(FailureClass::Permanent, NO_GROUP, message)));
        }

        if let Some(index) = naming {
            self.groups[index].to_delete.extend(decision.remove.iter().map(ToString::to_string));
        }
        if let Some(index) = own.filter(|_| decision.replicas != group.replicas) {
            self.groups[index].replicas = Some(decision.replicas);
            // The operator counts a pod that is still stopping, unless it is named.
            let ending = self.pods_of(name).filter(|worker| worker.stage == Stage::Ending);
            let mut ending: Vec<String> = ending.map(|worker| worker.name.clone()).collect();
            ending.retain(|pod| !self.groups[index].to_delete.contains(pod));
            self.groups[index].to_delete.extend(ending);
        }
        answers
    }

    /// The group that can name the pods of this one for deletion. The operator ignores pods whose group was removed, but it deletes any
    /// pod that a group with single hosts names.
    pub(crate) fn naming_group(&self, name: &str) -> Option<usize> {
        let own = self.groups.iter().position(|group| group.name == name);
        own.or_else(|| self.groups.iter().position(|group| group.hosts == 1))
    }

    fn group_of<'a>(&self, launch: &LaunchToken, requests: &'a Requests) -> &'a str {
        let gone = self.annotation.groups.get(UNKNOWN_GROUP).and_then(|ledger| ledger.machine_of(launch));
        requests.specs.get(launch).filter(|_| gone.is_none()).map_or(UNKNOWN_GROUP, |spec| spec.pool.as_str())
    }

    /// The operator goes through the groups in order and stops at the first pod that it cannot create.
    fn stuck_group(&self) -> Option<&Group> {
        self.groups.iter().find(|group| {
            let pods = self.pods_of(&group.name).filter(|worker| worker.stage != Stage::Ending);
            (pods.count() as i64) < group.target() * group.hosts
        })
    }

    fn pods_of<'a>(&'a self, group: &'a str) -> impl Iterator<Item = &'a Worker> {
        self.workers.iter().filter(move |worker| worker.group == group)
    }

    fn observed(&self, name: &str, group: Option<&Group>, is_stuck: bool) -> replicas::Group {
        let members = self.pods_of(name).map(|worker| self.member(worker)).collect();
        let Some(group) = group else {
            let missing = self.missing_group(name);
            return replicas::Group {
                max: 0,
                closed: missing.clone(),
                failure: missing,
                ..replicas::Group::new(0, members)
            };
        };
        let suspended =
            || error(FailureClass::OutOfCapacity, FULL, format!("worker group {name} is suspended"));
        let failure = self.creation_failure.as_ref().filter(|_| is_stuck).map(|trouble| {
            let text = format!("KubeRay cannot create a pod for worker group {name}: {}", trouble.text);
            error(trouble.class, NOT_CREATED, text)
        });
        let gated = (!group.gates.is_empty()).then(|| {
            error(
                FailureClass::Quota,
                FULL,
                format!("worker group {name} has the scaleGate {}", group.gates.join(", ")),
            )
        });
        replicas::Group {
            min: group.min,
            max: group.max,
            hosts: group.hosts,
            closed: group.suspended.then(suspended).or(gated.clone()),
            failure: failure.or(gated),
            ..replicas::Group::new(group.target(), members)
        }
    }

    /// A pod for which no node will come fails its launch at once. One that no launch waits for stays, or the operator would only
    /// create it again.
    fn fail_refused(&self, group: &str, members: &mut [Member]) {
        let launches = self.annotation.groups.get(group).map_or(0, |ledger| ledger.waiting.len());
        let refused = self.pods_of(group).zip(members).filter_map(|(worker, member)| {
            match (&worker.stage, &worker.told.answer) {
                (Stage::Unscheduled(_), Some(Answer::Refused(why))) => Some((member, why)),
                _ => None,
            }
        });
        for (member, why) in refused.take(launches) {
            let text = format!("no node can be added for pod {}: {why}", member.id);
            member.stage = replicas::Stage::Failed(error(FailureClass::OutOfCapacity, NOT_SCHEDULED, text));
        }
    }

    fn member(&self, worker: &Worker) -> Member {
        let stage = match &worker.stage {
            Stage::Unscheduled(trouble) => {
                let waited = self.now.since(worker.created_at);
                let text = format!("pod {} found no node within {waited}: {}", worker.name, trouble.text);
                replicas::Stage::Pending(error(trouble.class, NOT_SCHEDULED, text))
            }
            Stage::Starting | Stage::Running => replicas::Stage::Up,
            Stage::Ending => replicas::Stage::Ending,
        };
        let (id, replica) = (worker.name.as_str().into(), worker.replica.as_str().into());
        Member { id, replica, created_at: worker.created_at, stage }
    }

    pub(crate) fn missing_group(&self, name: &str) -> Option<ProviderError> {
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

fn explain(group: &str, max: i64, launch: &LaunchToken, refusal: &Refusal) -> ProviderError {
    match refusal {
        Refusal::Full => {
            error(FailureClass::Quota, FULL, format!("worker group {group} is at its maxReplicas of {max}"))
        }
        Refusal::Replaced => error(
            FailureClass::Permanent,
            OVERTAKEN,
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
