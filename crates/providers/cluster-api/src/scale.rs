//! One pool as a group of replicas.

use crate::annotation;
use crate::group::{Group, id, is_deleted};
use crate::place::{Place, invalid};
use async_trait::async_trait;
use kube::ResourceExt;
use kube::api::DynamicObject;
use ostler_kube_client::{annotations, now};
use ostler_model::{CloudId, FailureClass, LaunchToken, Millis, Timestamp, counted};
use ostler_provider::{LaunchSpec, ProviderError, ServedPool, tags};
use ostler_replicas::{
    self as replicas, Answers, Decision, Ledger, Member, Pace, Refusal, Replacements, Requests, Rules,
    Service, Stage, launched_for,
};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Earlier releases put this annotation on machines that were there before a launch.
const ADOPTED: &str = "ostler.dev/adopted";
/// Cluster API's controllers write to the group as well.
const TRIES: usize = 10;
const RULES: Rules = Rules {
    replacements: Replacements::Adopted,
    picks_victims: true,
    grace: Millis(0),
    patience: None,
    abandon_after: Some(Millis::secs(60)),
    // An object has room for 256 KiB of annotations.
    remembered: 500,
};

pub(crate) struct Pool {
    pub(crate) place: Place,
    pub(crate) site: String,
    pub(crate) served: ServedPool,
    pub(crate) give_up_after: Millis,
    /// Until the first launch or termination a listing writes nothing, so it works with a read-only connection.
    pub(crate) is_in_use: AtomicBool,
}

/// A pool after a pass.
pub(crate) struct State {
    pub(crate) group: Group,
    pub(crate) ledger: Ledger,
    /// Why no machine can be removed for the time being.
    pub(crate) cannot_shrink: Option<String>,
}

#[async_trait]
impl Service for Pool {
    type State = State;

    async fn reconcile(&self, requests: &Requests) -> Result<(State, Answers), ProviderError> {
        let is_asked = !(requests.launches.is_empty()
            && requests.terminations.is_empty()
            && requests.cancellations.is_empty());
        let may_write = self.is_in_use.fetch_or(is_asked, Ordering::Relaxed) || is_asked;
        for _ in 0..TRIES {
            let (group, now) = (self.place.group(&self.served.pool, &self.served.template).await?, now());
            let id_of = |name: &str| group.find(name).map_or_else(|| name.into(), id);
            let stored = annotation::read(&group.object, id_of, now)
                .map_err(|why| invalid(&self.served.pool, &why))?;
            let mut ledger = with_machines(stored.clone(), &group);
            let observed = self.observed(&group, &ledger);
            let (possible, held) = self.possible(&group, &observed, &ledger, requests);
            let rules = Rules { patience: Some(self.give_up_after), ..RULES };
            let decision = ledger.reconcile(&observed, &rules, &possible, now);
            if may_write && !self.carry_out(&group, &decision, &stored, &ledger, requests).await? {
                continue;
            }
            let explain =
                |launch: &LaunchToken, refusal: &Refusal| self.explain(&group, observed.max, launch, refusal);
            let mut answers = Answers::new(&ledger, &possible, &decision.refused, explain);
            // Callers may know a machine by its name.
            let accepted = |asked: &&CloudId| answers.terminations.contains_key(&id_of(asked.as_str()));
            let accepted = requests.terminations.iter().filter(accepted).map(|asked| (asked.clone(), Ok(())));
            answers.terminations = accepted.chain(held).collect();
            let cannot_shrink = cannot_shrink(&group, &observed, &ledger, decision.replicas);
            return Ok((State { group, ledger, cannot_shrink }, answers));
        }
        Err(not_yet(format!(
            "pool {}: its MachineDeployment keeps changing while Ostler writes to it",
            self.served.pool
        )))
    }

    fn poll(&self) -> Duration {
        Duration::from_millis(500)
    }
}

/// Adds what the machines say about themselves.
fn with_machines(mut ledger: Ledger, group: &Group) -> Ledger {
    for machine in &group.machines {
        let id = id(machine);
        if id.as_str() != machine.name_any() {
            ledger.rename(&CloudId::new(machine.name_any()), &id);
        }
        if let Some(launch) = machine.annotations().get(tags::TOKEN) {
            ledger.record(&id, launch.as_str().into());
        } else if machine.annotations().contains_key(ADOPTED) && ledger.ending(&id).is_none() {
            ledger.machines.insert(id, None);
        }
    }
    // If Cluster API has deleted another machine in place of a marked one, that one stays and has to be terminated again.
    if group.is_rolling_out() || group.living().count() as i64 <= group.replicas() {
        group.living().for_each(|machine| ledger.restore(&id(machine)));
    }
    ledger
}

/// The lasting reasons. The minimum is not among them, because a replacement lifts the group above it.
fn cannot_shrink(
    group: &Group,
    observed: &replicas::Group,
    ledger: &Ledger,
    replicas: i64,
) -> Option<String> {
    if observed.closed.is_some() {
        return Some(format!("{} cannot be scaled", group.object.name_any()));
    }
    group.blocker().or_else(|| {
        // A lower count would only take the replica of the machine that somebody else has deleted.
        let awaits_replacement = ledger.waiting.is_empty() && (group.living().count() as i64) < replicas;
        deletion(group).filter(|_| awaits_replacement)
    })
}

fn deletion(group: &Group) -> Option<String> {
    group.lingering().first().map(|machine| format!("machine {machine} is still being deleted"))
}

impl Pool {
    fn observed(&self, group: &Group, ledger: &Ledger) -> replicas::Group {
        let member = |machine: &DynamicObject| {
            Member::new(
                id(machine),
                Timestamp(0),
                if is_deleted(machine) { Stage::Ending } else { Stage::Up },
            )
        };
        let is_removing =
            ledger.terminating().any(|id| group.find(id.as_str()).is_some_and(|it| !is_deleted(it)));
        let open = replicas::Group::new(group.replicas(), group.machines.iter().map(member).collect());
        replicas::Group {
            min: group.bound("min").ok().flatten().unwrap_or(open.min),
            max: group.bound("max").ok().flatten().unwrap_or(open.max),
            lingering: group.lingering().len() as i64,
            pace: match () {
                () if group.is_rolling_out() => Pace::Rollout,
                () if is_removing => Pace::Frozen,
                () => Pace::Free,
            },
            closed: self.unusable(group),
            ..open
        }
    }

    /// Why Ostler cannot scale the group at all.
    pub(crate) fn unusable(&self, group: &Group) -> Option<ProviderError> {
        let by_topology = || {
            let why = format!(
                "the topology of its Cluster sets the replicas of {}, and would undo every change. Remove `replicas` from its entry \
                 in `spec.topology.workers.machineDeployments`",
                group.object.name_any()
            );
            invalid(&self.served.pool, &why)
        };
        group
            .bound("min")
            .and(group.bound("max"))
            .err()
            .or_else(|| group.is_scaled_by_topology().then(by_topology))
    }

    /// The requests that Cluster API can carry out now, and the refusals of terminations. All others wait.
    fn possible(
        &self,
        group: &Group,
        observed: &replicas::Group,
        ledger: &Ledger,
        requests: &Requests,
    ) -> (Requests, BTreeMap<CloudId, Result<(), ProviderError>>) {
        let name = group.object.name_any();
        let (mut possible, mut refused) = (requests.clone(), BTreeMap::new());
        possible.terminations.clear();
        // With fewer machines than replicas a lower count removes none, and with more it may remove other ones.
        let is_steady = observed.pace == Pace::Free && group.living().count() as i64 == observed.replicas;
        let mut replicas = observed.replicas;
        for asked in &requests.terminations {
            let machine = group.find(asked.as_str());
            let Some(machine) = machine.filter(|it| !is_deleted(it) && ledger.ending(&id(it)).is_none())
            else {
                possible.terminations.insert(machine.map_or_else(|| asked.clone(), id));
                continue;
            };
            let refusal = if let Some(error) = &observed.closed {
                error.clone()
            } else if let Some(blocker) = group.blocker() {
                not_yet(format!("machine {} stays while {blocker}", machine.name_any()))
            } else if replicas <= observed.min {
                let message = format!(
                    "{name} is at its minimum of {}; lower its annotation to remove more",
                    counted(observed.min, "machine")
                );
                ProviderError::new(FailureClass::Permanent, "OSTLER-P647", message)
            } else {
                replicas -= i64::from(is_steady && possible.terminations.insert(id(machine)));
                continue;
            };
            refused.insert(asked.clone(), Err(refusal));
        }
        if replicas < observed.replicas {
            // A new launch would raise the count again, and the marked machines would stay.
            possible
                .launches
                .retain(|launch| ledger.is_waiting(launch) || ledger.machine_of(launch).is_some());
        }
        (possible, refused)
    }

    /// `false`: something has changed since it was read.
    async fn carry_out(
        &self,
        group: &Group,
        decision: &Decision,
        stored: &Ledger,
        ledger: &Ledger,
        requests: &Requests,
    ) -> Result<bool, ProviderError> {
        for (machine, launch) in &decision.assigned {
            let Some(machine) = group.find(machine.as_str()) else { continue };
            let spec =
                requests.specs.get(launch).map_or_else(|| self.spec_of(launch), |spec| (**spec).clone());
            if !group.annotate(machine, json!(annotations(tags::write(&self.site, &spec, launch)?))).await? {
                return Ok(false);
            }
        }
        if decision.replicas < group.replicas() && !group.mark(&decision.remove).await? {
            return Ok(false);
        }
        let ledger = annotation::stored_part(ledger);
        Ok(decision.replicas == group.replicas() && ledger == *stored
            || group.scale(decision.replicas, &ledger).await?)
    }

    /// What is known of a launch that nobody has repeated since Ostler started.
    fn spec_of(&self, launch: &LaunchToken) -> LaunchSpec {
        let (instance, attempt) = launched_for(launch).unwrap_or_else(|| (launch.as_str().into(), 1));
        LaunchSpec { instance, attempt, ..self.served.trial() }
    }

    fn explain(&self, group: &Group, max: i64, launch: &LaunchToken, refusal: &Refusal) -> ProviderError {
        let (pool, name) = (&self.served.pool, group.object.name_any());
        match refusal {
            Refusal::Full => {
                let cause = deletion(group).map(|deletion| format!(", since {deletion}")).unwrap_or_default();
                let max = counted(max, "machine");
                let message = format!("pool {pool}: {name} is at its maximum of {max}{cause}");
                ProviderError::new(FailureClass::Quota, "OSTLER-P646", message)
            }
            Refusal::Replaced => not_yet(format!("launch {launch} was replaced by a later attempt")),
            Refusal::TimedOut(waited) => {
                let message = format!(
                    "pool {pool}: Cluster API created no machine within {waited}, so Ostler withdrew the request. It creates none while \
                     {name} or its Cluster is paused, or while the control plane is upgraded"
                );
                ProviderError::new(FailureClass::OutOfCapacity, "OSTLER-P649", message)
            }
            Refusal::Service(error) => error.clone(),
        }
    }
}

pub(crate) fn not_yet(message: String) -> ProviderError {
    ProviderError::new(FailureClass::Transient, "OSTLER-P648", message)
}
