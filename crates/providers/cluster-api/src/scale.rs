//! Reconciles one MachineDeployment or MachineSet with the pending launches and terminations, as an `ostler_replicas`
//! service.
//!
//! Each reconciliation reads the group and its ledger, which records the launch that each replica is for. It selects
//! the requests that are safe now, lets the ledger decide on a replica count, and writes the result. If the group has
//! changed meanwhile, it starts again.
//!
//! To remove a Machine, Ostler *marks* it with the `delete-machine` annotation and lowers the replica count. Cluster
//! API then deletes marked Machines first.

use crate::annotation;
use crate::group::{Group, is_deleted, machine_id};
use crate::management_cluster::{MACHINE_DEPLOYMENT, ManagementCluster, SizeLimit, invalid_pool};
use async_trait::async_trait;
use kube::ResourceExt;
use kube::api::DynamicObject;
use ostler_kube_client::{now, tags_to_annotations};
use ostler_model::{CloudId, FailureClass, LaunchToken, Millis, OfferingId, Timestamp, pluralize};
use ostler_provider::{LaunchSpec, ProviderError, ServedPool, tags};
use ostler_replicas::{
    self as replicas, Decision, Ledger, Member, Refusal, Replacements, Requests, ResizeMode, Responses,
    Rules, Service, Stage, parse_launch_token,
};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Earlier releases put this annotation on Machines that already existed before a launch.
const ADOPTED: &str = "ostler.dev/adopted";
/// How many times a reconciliation is tried. Conflicts are normal, because Cluster API's controllers update the group
/// too.
const ATTEMPTS_MAX: usize = 10;
/// Describes Cluster API's behaviour to `ostler_replicas`. Each reconciler fills in its own `launch_timeout`.
const RULES: Rules = Rules {
    replacements: Replacements::Adopted,
    picks_victims: true,
    adoption_grace: Millis(0),
    launch_timeout: None,
    abandon_after: Some(Millis::secs(60)),
    // Kubernetes limits the annotations of an object to 256 KiB.
    max_removed_entries: 500,
};

/// Reconciles the group of one pool.
pub(crate) struct PoolReconciler {
    pub(crate) management: ManagementCluster,
    /// The name of this installation of Ostler, which the Machines that it launches carry in an annotation.
    pub(crate) site: String,
    /// The pool's id, and its `template` setting, which names the group.
    pub(crate) served: ServedPool,
    /// How long a launch waits for its Machine object before it is withdrawn.
    pub(crate) launch_timeout: Millis,
    /// Whether a launch, termination or cancellation was ever requested. Until then, a reconciliation writes nothing,
    /// so listings work with a read-only connection.
    pub(crate) is_in_use: AtomicBool,
}

/// The outcome of a reconciliation: the group as it was read, and the updated ledger.
pub(crate) struct PoolState {
    pub(crate) group: Group,
    pub(crate) ledger: Ledger,
    /// Why no Machine can be removed at present, or `None` if removals are possible.
    pub(crate) scale_down_blocker: Option<String>,
}

#[async_trait]
impl Service for PoolReconciler {
    type State = PoolState;

    async fn reconcile(&self, requests: &Requests) -> Result<(PoolState, Responses), ProviderError> {
        let has_requests = !(requests.launches.is_empty()
            && requests.terminations.is_empty()
            && requests.cancellations.is_empty());
        let may_write = self.is_in_use.fetch_or(has_requests, Ordering::Relaxed) || has_requests;

        let mut kind = MACHINE_DEPLOYMENT;
        for _ in 0..ATTEMPTS_MAX {
            let group = self.management.group(&self.served.offering, &self.served.template).await?;
            kind = group.kind;
            let now = now();
            let id_of = |name: &str| group.find(name).map_or_else(|| name.into(), machine_id);
            let stored = annotation::read(&group.object, id_of, now)
                .map_err(|reason| invalid_pool(&self.served.offering, &reason))?;
            let mut ledger = complete_ledger(stored.clone(), &group);

            let observed = self.replica_group(&group, &ledger);
            let ScreenedRequests { allowed, rejected_terminations } =
                self.screen_requests(&group, &observed, &ledger, requests);
            let rules = Rules { launch_timeout: Some(self.launch_timeout), ..RULES };
            let decision = ledger.reconcile(&observed, &rules, &allowed, now);
            if may_write && !self.apply_decision(&group, &decision, &stored, &ledger, requests).await? {
                continue;
            }

            let to_error = |launch: &LaunchToken, refusal: &Refusal| {
                self.refusal_error(&group, observed.max, launch, refusal)
            };
            let mut responses = Responses::new(&ledger, &allowed, &decision.refused, to_error);

            // A caller may have passed a Machine's name instead of its provider ID, so key each response as it was
            // requested.
            let mut terminations = BTreeMap::new();
            for requested in &requests.terminations {
                if responses.terminations.contains_key(&id_of(requested.as_str())) {
                    terminations.insert(requested.clone(), Ok(()));
                }
            }
            terminations.extend(rejected_terminations);
            responses.terminations = terminations;

            let scale_down_blocker = scale_down_blocker(&group, &observed, &ledger, decision.replicas);
            return Ok((PoolState { group, ledger, scale_down_blocker }, responses));
        }
        Err(conflict_error(&self.served.offering, kind))
    }

    fn poll_interval(&self) -> Duration {
        Duration::from_millis(500)
    }
}

/// The result of [`PoolReconciler::screen_requests`]. A request that is in neither field keeps waiting.
struct ScreenedRequests {
    /// The requests that Cluster API can carry out now.
    allowed: Requests,
    /// The error for each termination that is blocked.
    rejected_terminations: BTreeMap<CloudId, Result<(), ProviderError>>,
}

/// Completes a stored ledger with the current ids of the Machines, and with the launch tokens in their annotations.
fn complete_ledger(mut ledger: Ledger, group: &Group) -> Ledger {
    for machine in &group.machines {
        let id = machine_id(machine);
        if id.as_str() != machine.name_any() {
            ledger.rename(&CloudId::new(machine.name_any()), &id);
        }
        if let Some(launch) = machine.annotations().get(tags::TOKEN) {
            ledger.record(&id, launch.as_str().into());
        } else if machine.annotations().contains_key(ADOPTED) && ledger.removal_of(&id).is_none() {
            ledger.machines.insert(id, None);
        }
    }

    // If no Machine is left to delete for the current count, or a rollout is in progress, Cluster API may have deleted
    // another Machine instead of a marked one. The marked one then becomes active again, and has to be terminated once
    // more.
    if group.is_rolling_out() || group.active_machines().count() as i64 <= group.replicas() {
        for machine in group.active_machines() {
            ledger.restore(&machine_id(machine));
        }
    }
    ledger
}

/// Why no Machine of the group can be removed for a while. `replicas` is the count that was just decided. The minimum
/// size is not a reason, because Ostler can launch a replacement first, which lifts the group above its minimum.
fn scale_down_blocker(
    group: &Group,
    observed: &replicas::Group,
    ledger: &Ledger,
    replicas: i64,
) -> Option<String> {
    if observed.launch_blocker.is_some() {
        return Some(format!("{} cannot be scaled", group.object.name_any()));
    }
    if let Some(blocker) = group.removal_blocker() {
        return Some(blocker);
    }

    // If somebody else has deleted a Machine, a lower count would only give up that Machine's replica.
    let awaits_replacement = ledger.waiting.is_empty() && (group.active_machines().count() as i64) < replicas;
    if awaits_replacement { pending_deletion(group) } else { None }
}

/// A message that names a Machine which is being deleted but still occupies a replica, if there is one.
fn pending_deletion(group: &Group) -> Option<String> {
    group.lingering_machines().first().map(|machine| format!("machine {machine} is still being deleted"))
}

impl PoolReconciler {
    /// Converts the group to the form that the ledger reconciles against.
    fn replica_group(&self, group: &Group, ledger: &Ledger) -> replicas::Group {
        let member = |machine: &DynamicObject| {
            Member::new(
                machine_id(machine),
                Timestamp(0),
                if is_deleted(machine) { Stage::Terminating } else { Stage::Up },
            )
        };

        // The count must not change until Cluster API has begun to delete the Machines that it was lowered for.
        let is_removing = ledger
            .terminating()
            .any(|id| group.find(id.as_str()).is_some_and(|machine| !is_deleted(machine)));
        let resize_mode = if group.is_rolling_out() {
            ResizeMode::Rollout
        } else if is_removing {
            ResizeMode::Frozen
        } else {
            ResizeMode::Unrestricted
        };

        let unbounded = replicas::Group::new(group.replicas(), group.machines.iter().map(member).collect());
        replicas::Group {
            min: group.size_limit(SizeLimit::Min).ok().flatten().unwrap_or(unbounded.min),
            max: group.size_limit(SizeLimit::Max).ok().flatten().unwrap_or(unbounded.max),
            terminating_replicas: group.lingering_machines().len() as i64,
            resize_mode,
            launch_blocker: self.configuration_error(group),
            ..unbounded
        }
    }

    /// An error if Ostler cannot scale the group at all: a size annotation is invalid, or a ClusterClass owns the
    /// count.
    pub(crate) fn configuration_error(&self, group: &Group) -> Option<ProviderError> {
        if let Err(error) = group.size_limit(SizeLimit::Min).and(group.size_limit(SizeLimit::Max)) {
            return Some(error);
        }
        if group.is_scaled_by_topology() {
            let reason = format!(
                "the topology of its Cluster sets the replicas of {}, and would undo every change. Remove `replicas` from its entry \
                 in `spec.topology.workers.machineDeployments`",
                group.object.name_any()
            );
            return Some(invalid_pool(&self.served.offering, &reason));
        }
        None
    }

    /// Selects the requests that Cluster API can carry out now, and rejects the terminations that are blocked.
    fn screen_requests(
        &self,
        group: &Group,
        observed: &replicas::Group,
        ledger: &Ledger,
        requests: &Requests,
    ) -> ScreenedRequests {
        let name = group.object.name_any();
        let mut allowed = requests.clone();
        allowed.terminations.clear();
        let mut rejected_terminations = BTreeMap::new();

        // With fewer Machines than replicas, a lower count removes none. With more, it may remove the wrong ones.
        let is_steady = observed.resize_mode == ResizeMode::Unrestricted
            && group.active_machines().count() as i64 == observed.replicas;
        let mut replicas = observed.replicas;
        for requested in &requests.terminations {
            // Terminating a Machine that is unknown or already on its way out does not change the count.
            let Some(machine) = group.find(requested.as_str()) else {
                allowed.terminations.insert(requested.clone());
                continue;
            };
            if is_deleted(machine) || ledger.removal_of(&machine_id(machine)).is_some() {
                allowed.terminations.insert(machine_id(machine));
                continue;
            }

            let error = if let Some(error) = &observed.launch_blocker {
                error.clone()
            } else if let Some(blocker) = group.removal_blocker() {
                transient_error(format!("machine {} stays while {blocker}", machine.name_any()))
            } else if replicas <= observed.min {
                let message = format!(
                    "{name} is at its minimum of {}; lower its annotation to remove more",
                    pluralize(observed.min, "machine")
                );
                ProviderError::new(FailureClass::Permanent, "OSTLER-P647", message)
            } else {
                // A Machine that was requested by both its name and its provider ID is counted once.
                if is_steady && allowed.terminations.insert(machine_id(machine)) {
                    replicas -= 1;
                }
                continue;
            };
            rejected_terminations.insert(requested.clone(), Err(error));
        }

        // New launches wait, because they would raise the count again and the marked Machines would stay.
        if replicas < observed.replicas {
            allowed
                .launches
                .retain(|launch| ledger.is_waiting(launch) || ledger.machine_of(launch).is_some());
        }
        ScreenedRequests { allowed, rejected_terminations }
    }

    /// Writes a decision: annotates newly assigned Machines, marks those to remove, and patches the count and the
    /// ledger. Returns `false` if an object has changed since it was read.
    async fn apply_decision(
        &self,
        group: &Group,
        decision: &Decision,
        stored: &Ledger,
        ledger: &Ledger,
        requests: &Requests,
    ) -> Result<bool, ProviderError> {
        for (machine, launch) in &decision.assigned {
            let Some(machine) = group.find(machine.as_str()) else { continue };
            let spec = requests
                .specs
                .get(launch)
                .map_or_else(|| self.spec_from_token(launch), |spec| (**spec).clone());
            if !group
                .annotate(machine, json!(tags_to_annotations(tags::write(&self.site, &spec, launch)?)))
                .await?
            {
                return Ok(false);
            }
        }

        if decision.replicas < group.replicas() && !group.mark_for_deletion(&decision.remove).await? {
            return Ok(false);
        }

        let ledger = annotation::stored_part(ledger);
        if decision.replicas == group.replicas() && ledger == *stored {
            return Ok(true);
        }
        group.scale(decision.replicas, &ledger).await
    }

    /// Reconstructs the specification of a launch from its token, for a launch that was stored before a restart and has
    /// not been retried since. Only Ostler's own tags can be derived from the result, and not the user's.
    fn spec_from_token(&self, launch: &LaunchToken) -> LaunchSpec {
        let (instance, attempt) = parse_launch_token(launch).unwrap_or_else(|| (launch.as_str().into(), 1));
        LaunchSpec { instance, attempt, ..self.served.dry_run_spec() }
    }

    /// Converts the ledger's reason for refusing a launch to an error. `max` is the group's maximum size.
    fn refusal_error(
        &self,
        group: &Group,
        max: i64,
        launch: &LaunchToken,
        refusal: &Refusal,
    ) -> ProviderError {
        let pool = &self.served.offering;
        let name = group.object.name_any();
        match refusal {
            Refusal::Full => {
                let cause =
                    pending_deletion(group).map(|deletion| format!(", since {deletion}")).unwrap_or_default();
                let max = pluralize(max, "machine");
                let message = format!("pool {pool}: {name} is at its maximum of {max}{cause}");
                ProviderError::new(FailureClass::Quota, "OSTLER-P646", message)
            }
            Refusal::Replaced => transient_error(format!("launch {launch} was replaced by a later attempt")),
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

/// The error after every attempt to write has conflicted. `kind` is the kind of the pool's group.
fn conflict_error(offering: &OfferingId, kind: &str) -> ProviderError {
    transient_error(format!("pool {offering}: its {kind} keeps changing while Ostler writes to it"))
}

pub(crate) fn transient_error(message: String) -> ProviderError {
    ProviderError::new(FailureClass::Transient, "OSTLER-P648", message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::management_cluster::MACHINE_SET;

    #[test]
    fn a_conflict_names_the_kind_of_the_group() {
        let message = conflict_error(&"workers".into(), MACHINE_SET).to_string();
        assert!(message.contains("pool workers: its MachineSet keeps changing"), "{message}");
    }
}
