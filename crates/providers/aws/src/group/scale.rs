//! Reconciles one Auto Scaling group with the pending launches and terminations, as an `ostler_replicas` service.
//!
//! The [`Ledger`], which records the waiting launches and the launch that each instance belongs to, is only kept in
//! memory. That is safe because instances carry their launch token in a tag, and the desired capacity is always set to
//! an absolute value, so a launch that is retried after a crash changes nothing.

use super::api::{GroupDescription, MemberRole, missing_group_error, unusable_group_error};
use super::managed::UpdateStatus;
use super::{GroupState, Groups};
use crate::api::Parameters;
use crate::instances::{self, CLAIM_WINDOW, Instance};
use crate::launch::add_tags;
use async_trait::async_trait;
use ostler_model::{CloudId, CloudPhase, FailureClass, LaunchToken, Millis};
use ostler_provider::{ProviderError, now, tags};
use ostler_replicas::{
    Decision, Group, Ledger, Member, Refusal, Replacements, Requests, ResizeMode, Responses, Rules, Service,
    Stage,
};
use serde::de::IgnoredAny;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The behaviour of Auto Scaling groups, and the timeouts that Ostler applies to them.
const RULES: Rules = Rules {
    replacements: Replacements::Adopted,
    // Scale-in protection keeps AWS from choosing instances. `reconcile` overrides this for unprotected groups.
    picks_victims: false,
    // For this long, a new instance is reserved for a launch. After that, it is managed without one.
    adoption_grace: CLAIM_WINDOW,
    launch_timeout: Some(Millis::secs(600)),
    abandon_after: Some(Millis::secs(120)),
    max_removed_entries: 2_000,
};

/// One Auto Scaling group, with the clients and state that are needed to reconcile it.
pub(super) struct GroupReconciler<'a> {
    pub(super) groups: &'a Groups,
    pub(super) name: &'a str,
    pub(super) state: &'a GroupState,
}

/// The results of terminations, by machine.
type Terminations = BTreeMap<CloudId, Result<(), ProviderError>>;

#[async_trait]
impl Service for GroupReconciler<'_> {
    type State = ();

    async fn reconcile(&self, requests: &Requests) -> Result<((), Responses), ProviderError> {
        // Read the group's current state.
        let scaling = &self.groups.scaling;
        let description = self
            .groups
            .describe(&[self.name], Duration::ZERO)
            .await?
            .pop()
            .ok_or_else(|| missing_group_error(self.name))?;
        let instances = self.groups.members(&[self.name]).await?;
        let mut ledger = self.state.ledger.lock().clone();
        let mut group = self.build_group(&description, &instances, &mut ledger);
        let counted = group.members.iter().filter(|member| member.stage != Stage::Terminating).count() as i64;

        // If instances are missing, the group's last activity may explain why.
        if let Some(newest) = ledger.waiting.last()
            && counted < group.replicas
        {
            group.creation_failure = scaling.latest_failure(self.name, newest.since).await?;
        }
        // Desired capacity that no known launch accounts for, as after a restart, is listed as a launch with the token
        // `UNFILLED_TOKEN`. Cancelling that launch adds the capacity to `surplus`, by which the group is then shrunk.
        if requests.cancellations.contains(&LaunchToken::from(super::UNFILLED_TOKEN)) {
            ledger.surplus = ledger.surplus.max(self.state.unfilled_capacity(&description));
        }
        let mut allowed = requests.clone();
        let mut terminations = self.screen_terminations(&description, &ledger, counted, &mut allowed).await;

        // Decide, then tag and resize.
        let rules = Rules { picks_victims: description.is_scaled_unprotected(), ..RULES };
        let decision = ledger.reconcile(&group, &rules, &allowed, now());
        let tagging_failures = self.tag_assigned_instances(&decision, &mut ledger, requests).await;
        let resized = self.resize(group.replicas, &decision, &mut ledger, &mut terminations).await;

        let to_error =
            |launch: &LaunchToken, refusal: &Refusal| self.refusal_error(group.max, launch, refusal);
        let mut responses = Responses::new(&ledger, &allowed, &decision.refused, to_error);
        responses.launches.extend(tagging_failures.into_iter().map(|(launch, error)| (launch, Err(error))));
        responses.terminations.extend(terminations);
        match resized {
            Ok(()) => {}
            // No launch is affected. Record the excess capacity, so that a later reconciliation removes it.
            Err(_) if ledger.waiting.is_empty() => {
                ledger.surplus += (group.replicas - decision.replicas).max(0)
            }
            Err(error) => {
                // After a transient error the resize may have happened, so the launches stay in the ledger for a retry.
                // After any other error, drop the launches that the increase was for.
                let failed = if error.class == FailureClass::Transient {
                    allowed.launches.into_iter().filter(|launch| ledger.is_waiting(launch)).collect()
                } else {
                    ledger.drop_newest(usize::try_from(decision.replicas - group.replicas).unwrap_or(0))
                };
                responses.launches.extend(failed.into_iter().map(|launch| (launch, Err(error.clone()))));
            }
        }

        *self.state.ledger.lock() = ledger;
        Ok(((), responses))
    }

    fn poll_interval(&self) -> Duration {
        Duration::from_secs(2)
    }
}

impl GroupReconciler<'_> {
    /// Builds the group's state for the reconciler. Auto Scaling reports which instances count towards the desired
    /// capacity. Their EC2 tags name the launch that each belongs to, which is recorded in `ledger`.
    fn build_group(
        &self,
        description: &GroupDescription,
        instances: &[Instance],
        ledger: &mut Ledger,
    ) -> Group {
        let instances: BTreeMap<&str, &Instance> =
            instances.iter().map(|instance| (instance.instance_id.as_str(), instance)).collect();
        let mut members = Vec::new();
        for member in description.members() {
            if !matches!(member.role(), MemberRole::Counted | MemberRole::Terminating) {
                continue;
            }
            let id = member.id();
            let instance = instances.get(member.instance_id.as_str());
            let stage = match instance.map(|instance| instance.phase()) {
                _ if member.role() == MemberRole::Terminating => Stage::Terminating,
                Some(None | Some(CloudPhase::Stopping)) => Stage::Terminating,
                Some(_) => Stage::Up,
                // EC2 does not list the instance yet.
                None => Stage::Pending(self.launch_timeout_error(RULES.launch_timeout.unwrap_or_default())),
            };

            if stage == Stage::Up
                && let Some(instance) = instance
                && let Some(launch) = instance.token()
            {
                if instance.belongs_to_site(&self.groups.site) {
                    ledger.record(&id, launch);
                } else {
                    // Another installation of Ostler has tagged the instance. Record it without a launch, so that no
                    // launch of this installation takes it.
                    ledger.machines.insert(id.clone(), None);
                }
            }

            let created_at = instance.and_then(|instance| instance.launched_at()).unwrap_or_else(now);
            members.push(Member::new(id, created_at, stage));
        }
        members.sort_by_key(|member| member.created_at);

        let mut group = Group {
            min: description.min_size,
            max: description.max_size,
            launch_blocker: description.configuration_error(),
            ..Group::new(description.desired_capacity, members)
        };
        match description.update {
            UpdateStatus::InProgress => group.resize_mode = ResizeMode::Rollout,
            UpdateStatus::Unavailable => {
                group.resize_mode = ResizeMode::Frozen;
                group.launch_blocker = self.update_error(description);
            }
            UpdateStatus::None | UpdateStatus::Unknown(_) => {}
        }
        group
    }

    /// Protects the group's instances from scale-in, and then handles the terminations that must not lower the desired
    /// capacity: it terminates instances in standby, and rejects terminations that are blocked. Removes both kinds from
    /// `requests`, and returns their results. `counted` is the number of members that are not shutting down.
    async fn screen_terminations(
        &self,
        description: &GroupDescription,
        ledger: &Ledger,
        counted: i64,
        requests: &mut Requests,
    ) -> Terminations {
        // After a scale-in, the group may rebalance its zones by terminating any unprotected instance.
        let protection_error = self.groups.scaling.protect(description).await.err().and_then(|error| {
            let protection_error = description.protection_error()?;
            Some(ProviderError {
                message: format!("{}. {}", protection_error.message, error.message),
                class: error.class,
                ..protection_error
            })
        });
        let is_denied = protection_error.as_ref().is_some_and(|error| error.class == FailureClass::Denied);
        self.state.is_protection_denied.store(is_denied, Ordering::Relaxed);

        let mut results = Terminations::new();
        let mut remaining_size = counted.max(description.desired_capacity);
        for member in
            description.members().iter().filter(|member| requests.terminations.contains(&member.id()))
        {
            let result = match member.role() {
                // An instance in standby is not part of the desired capacity.
                MemberRole::Standby => {
                    let decrement = false;
                    self.groups.scaling.terminate(&member.instance_id, decrement).await
                }
                MemberRole::Terminating | MemberRole::Outside => continue,
                // The ledger already records this instance as terminating or lost.
                MemberRole::Counted if ledger.removal_of(&member.id()).is_some() => continue,
                MemberRole::Counted if remaining_size <= description.min_size => {
                    let reason = format!(
                        "is at its minimum of {} instances; lower its minimum size",
                        description.min_size
                    );
                    Err(unusable_group_error(self.name, &reason))
                }
                MemberRole::Counted => {
                    remaining_size -= 1;
                    let Some(error) = self.update_error(description).or_else(|| protection_error.clone())
                    else {
                        continue;
                    };
                    Err(error)
                }
            };
            results.insert(member.id(), result);
        }
        requests.terminations.retain(|id| !results.contains_key(id));
        results
    }

    /// Tags the instances that `decision` assigns to launches. Returns the launches whose tagging failed.
    async fn tag_assigned_instances(
        &self,
        decision: &Decision,
        ledger: &mut Ledger,
        requests: &Requests,
    ) -> Vec<(LaunchToken, ProviderError)> {
        let mut failed = Vec::new();
        let mut outage = None;
        for (id, launch) in &decision.assigned {
            // After one transient failure, further calls would probably just delay the reconciliation.
            let tagged = match outage.clone() {
                Some(error) => Err(error),
                None => self.tag_instance(id, launch, requests).await,
            };
            let Err(mut error) = tagged else { continue };
            if matches!(error.class, FailureClass::Transient | FailureClass::Throttled) {
                error.class = FailureClass::Transient;
                outage = Some(error.clone());
                ledger.unassign(id, now());
            } else {
                // The instance may already run work. Adopt it without a launch, so that it is listed, and removed once
                // idle.
                ledger.machines.insert(id.clone(), None);
            }
            failed.push((launch.clone(), error));
        }
        failed
    }

    /// Claims an instance for a launch by giving it the launch's tags.
    async fn tag_instance(
        &self,
        id: &CloudId,
        launch: &LaunchToken,
        requests: &Requests,
    ) -> Result<(), ProviderError> {
        let Some(instance) = instances::instance_id(id) else { return Ok(()) };
        let Some(spec) = requests.specs.get(launch) else { return Ok(()) };

        let mut parameters = Parameters::from([("ResourceId.1".to_owned(), instance.to_owned())]);
        add_tags("", &tags::write(&self.groups.site, spec, launch)?, &mut parameters);
        self.groups.ec2.call::<IgnoredAny>("CreateTags", &parameters).await?.map_err(|api_error| {
            // EC2 is eventually consistent, so it may not know a new instance yet.
            let is_early = api_error.code == "InvalidInstanceID.NotFound";
            let class = if is_early { FailureClass::Transient } else { api_error.class() };
            ProviderError { class, ..api_error.to_provider_error() }
        })?;
        // Record the assignment at once, because EC2 may show the tags late and this future may be dropped.
        self.state.ledger.lock().record(id, launch.clone());
        Ok(())
    }

    /// Terminates the instances in `decision.remove`, and then sets the desired capacity if it still differs from the
    /// target. `size` is the current desired capacity. Failed terminations are added to `terminations`.
    async fn resize(
        &self,
        mut size: i64,
        decision: &Decision,
        ledger: &mut Ledger,
        terminations: &mut Terminations,
    ) -> Result<(), ProviderError> {
        let mut target = decision.replicas;
        for id in &decision.remove {
            let decrement = size > target;
            match self
                .groups
                .scaling
                .terminate(instances::instance_id(id).unwrap_or_default(), decrement)
                .await
            {
                Ok(()) => size -= i64::from(decrement),
                Err(error) => {
                    // The instance stays, so it keeps its share of the desired capacity.
                    target += i64::from(decrement);
                    ledger.restore(id);
                    terminations.insert(id.clone(), Err(error));
                }
            }
        }
        if size == target { Ok(()) } else { self.groups.scaling.resize(self.name, target).await }
    }

    /// The error for a request that an EKS update blocks, or `None` if there is no update.
    fn update_error(&self, description: &GroupDescription) -> Option<ProviderError> {
        let message =
            format!("Auto Scaling group {} {}", self.name, description.update.termination_blocker()?);
        Some(ProviderError::new(FailureClass::OutOfCapacity, "OSTLER-P825", message))
    }

    fn launch_timeout_error(&self, waited: Millis) -> ProviderError {
        let message = format!(
            "Auto Scaling group {} launched no instance within {waited}; see its activity history",
            self.name
        );
        ProviderError::new(FailureClass::OutOfCapacity, "OSTLER-P825", message)
    }

    /// Converts the reconciler's reason for refusing a launch to an error. `max` is the group's maximum size.
    fn refusal_error(&self, max: i64, launch: &LaunchToken, refusal: &Refusal) -> ProviderError {
        match refusal {
            Refusal::Full => {
                let message = format!(
                    "Auto Scaling group {} is at its maximum of {max} instances; raise its maximum size, or lower `max` of the pool",
                    self.name
                );
                ProviderError::new(FailureClass::Quota, "OSTLER-P825", message)
            }
            Refusal::Replaced => ProviderError::new(
                FailureClass::Transient,
                "OSTLER-P825",
                format!("launch {launch} was replaced by a later attempt"),
            ),
            Refusal::TimedOut(waited) => self.launch_timeout_error(*waited),
            Refusal::Service(error) => error.clone(),
        }
    }
}
