//! One Auto Scaling group as a group of replicas.
//!
//! The ledger is kept in memory. Instances carry their launch in tags, and the size is always set to what is needed in all, so a launch
//! that is repeated after a crash changes nothing.

use super::api::{Description, Role, missing, unusable};
use super::managed::Update;
use super::{Groups, Known};
use crate::api::Parameters;
use crate::launch::tag;
use crate::map::{self, EXPECTED, Instance};
use async_trait::async_trait;
use ostler_model::{CloudId, CloudPhase, FailureClass, LaunchToken, Millis};
use ostler_provider::{ProviderError, now, tags};
use ostler_replicas::{
    Answers, Decision, Group, Ledger, Member, Pace, Refusal, Replacements, Requests, Rules, Service, Stage,
};
use serde::de::IgnoredAny;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

const RULES: Rules = Rules {
    replacements: Replacements::Adopted,
    // Its instances are protected from scale-in.
    picks_victims: false,
    grace: EXPECTED,
    patience: Some(Millis::secs(600)),
    abandon_after: Some(Millis::secs(120)),
    remembered: 2_000,
};

pub(super) struct Scaled<'a> {
    pub(super) groups: &'a Groups,
    pub(super) name: &'a str,
    pub(super) known: &'a Known,
}

type Terminations = BTreeMap<CloudId, Result<(), ProviderError>>;

#[async_trait]
impl Service for Scaled<'_> {
    type State = ();

    async fn reconcile(&self, requests: &Requests) -> Result<((), Answers), ProviderError> {
        let scaling = &self.groups.scaling;
        let described = self
            .groups
            .describe(&[self.name], Duration::ZERO)
            .await?
            .pop()
            .ok_or_else(|| missing(self.name))?;
        let instances = self.groups.members(&[self.name]).await?;
        let mut ledger = self.known.ledger.lock().clone();
        let mut group = self.observed(&described, &instances, &mut ledger);
        let counted = group.members.iter().filter(|member| member.stage != Stage::Ending).count() as i64;
        if let Some(newest) = ledger.waiting.last().filter(|_| counted < group.replicas) {
            group.failure = scaling.failure(self.name, newest.since).await?;
        }
        if requests.cancellations.contains(&LaunchToken::from(super::UNFILLED)) {
            ledger.surplus = ledger.surplus.max(self.known.unfilled_capacity(&described));
        }
        let mut possible = requests.clone();
        let mut terminations = self.hold_back(&described, &ledger, counted, &mut possible).await;

        let rules = Rules { picks_victims: described.goes_unprotected(), ..RULES };
        let decision = ledger.reconcile(&group, &rules, &possible, now());
        let untagged = self.assign_all(&decision, &mut ledger, requests).await;
        let resized = self.resize(group.replicas, &decision, &mut ledger, &mut terminations).await;
        let explain = |launch: &LaunchToken, refusal: &Refusal| self.explain(group.max, launch, refusal);
        let mut answers = Answers::new(&ledger, &possible, &decision.refused, explain);
        answers.launches.extend(untagged.into_iter().map(|(launch, error)| (launch, Err(error))));
        answers.terminations.extend(terminations);
        match resized {
            Ok(()) => {}
            Err(_) if ledger.waiting.is_empty() => {
                ledger.surplus += (group.replicas - decision.replicas).max(0)
            }
            Err(error) => {
                let open = if error.class == FailureClass::Transient {
                    possible.launches.into_iter().filter(|launch| ledger.is_waiting(launch)).collect()
                } else {
                    ledger.drop_newest(usize::try_from(decision.replicas - group.replicas).unwrap_or(0))
                };
                answers.launches.extend(open.into_iter().map(|launch| (launch, Err(error.clone()))));
            }
        }
        *self.known.ledger.lock() = ledger;
        Ok(((), answers))
    }

    fn poll(&self) -> Duration {
        Duration::from_secs(2)
    }
}

impl Scaled<'_> {
    /// Auto Scaling says which instances count, and EC2 whose they are.
    fn observed(&self, described: &Description, instances: &[Instance], ledger: &mut Ledger) -> Group {
        let instances: BTreeMap<&str, &Instance> =
            instances.iter().map(|one| (one.instance_id.as_str(), one)).collect();
        let mut members = Vec::new();
        for member in
            described.members().iter().filter(|one| matches!(one.role(), Role::Counted | Role::Terminating))
        {
            let (id, instance) = (member.id(), instances.get(member.instance_id.as_str()));
            let stage = match instance.map(|instance| instance.phase()) {
                _ if member.role() == Role::Terminating => Stage::Ending,
                Some(None | Some(CloudPhase::Stopping)) => Stage::Ending,
                Some(_) => Stage::Up,
                None => Stage::Pending(self.late(RULES.patience.unwrap_or_default())),
            };
            match instance.and_then(|instance| Some((instance.token()?, instance.is_of(&self.groups.site)))) {
                Some((launch, true)) if stage == Stage::Up => ledger.record(&id, launch),
                Some(_) if stage == Stage::Up => drop(ledger.machines.insert(id.clone(), None)),
                _ => {}
            }
            members.push(Member::new(
                id,
                instance.and_then(|instance| instance.launched_at()).unwrap_or_else(now),
                stage,
            ));
        }
        members.sort_by_key(|member| member.created_at);
        let (min, max, closed) = (described.min_size, described.max_size, described.unusable());
        let mut group = Group { min, max, closed, ..Group::new(described.desired_capacity, members) };
        match described.update {
            Update::InProgress => group.pace = Pace::Rollout,
            Update::Unavailable => (group.pace, group.closed) = (Pace::Frozen, self.updating(described)),
            Update::None | Update::Unknown(_) => {}
        }
        group
    }

    /// Protects all instances. Then takes the terminations out of `requests` that must not lower the size, and answers them.
    async fn hold_back(
        &self,
        described: &Description,
        ledger: &Ledger,
        counted: i64,
        requests: &mut Requests,
    ) -> Terminations {
        // A smaller group may rebalance its zones, at the cost of any instance that is not protected.
        let exposure = self.groups.scaling.protect(described).await.err().and_then(|error| {
            let exposure = described.exposure()?;
            Some(ProviderError {
                message: format!("{}. {}", exposure.message, error.message),
                class: error.class,
                ..exposure
            })
        });
        let is_denied = exposure.as_ref().is_some_and(|error| error.class == FailureClass::Denied);
        self.known.is_exposed.store(is_denied, Ordering::Relaxed);
        let (mut answers, mut left) = (Terminations::new(), counted.max(described.desired_capacity));
        for member in described.members().iter().filter(|member| requests.terminations.contains(&member.id()))
        {
            let answer = match member.role() {
                Role::Standby => self.groups.scaling.terminate(&member.instance_id, false).await,
                Role::Terminating | Role::Outside => continue,
                Role::Counted if ledger.ending(&member.id()).is_some() => continue,
                Role::Counted if left <= described.min_size => {
                    let why = format!(
                        "is at its minimum of {} instances; lower its minimum size",
                        described.min_size
                    );
                    Err(unusable(self.name, &why))
                }
                Role::Counted => {
                    left -= 1;
                    let Some(error) = self.updating(described).or_else(|| exposure.clone()) else { continue };
                    Err(error)
                }
            };
            answers.insert(member.id(), answer);
        }
        requests.terminations.retain(|id| !answers.contains_key(id));
        answers
    }

    /// Tags the instances that have got a launch, and returns the launches for which that has failed.
    async fn assign_all(
        &self,
        decision: &Decision,
        ledger: &mut Ledger,
        requests: &Requests,
    ) -> Vec<(LaunchToken, ProviderError)> {
        let (mut failed, mut outage) = (Vec::new(), None);
        for (id, launch) in &decision.assigned {
            // After one call without an answer, the others would only hold up the pass.
            let tagged = match outage.clone() {
                Some(error) => Err(error),
                None => self.assign(id, launch, requests).await,
            };
            let Err(mut error) = tagged else { continue };
            if matches!(error.class, FailureClass::Transient | FailureClass::Throttled) {
                error.class = FailureClass::Transient;
                outage = Some(error.clone());
                ledger.unassign(id, now());
            } else {
                // The instance may have work already. As a machine without a launch it is listed, and goes when it is idle.
                ledger.machines.insert(id.clone(), None);
            }
            failed.push((launch.clone(), error));
        }
        failed
    }

    async fn assign(
        &self,
        id: &CloudId,
        launch: &LaunchToken,
        requests: &Requests,
    ) -> Result<(), ProviderError> {
        let (Some(instance), Some(spec)) = (map::instance_id(id), requests.specs.get(launch)) else {
            return Ok(());
        };
        let mut parameters = Parameters::from([("ResourceId.1".to_owned(), instance.to_owned())]);
        tag("", &tags::write(&self.groups.site, spec, launch)?, &mut parameters);
        self.groups.ec2.call::<IgnoredAny>("CreateTags", &parameters).await?.map_err(|refusal| {
            // EC2 may not know a new instance everywhere yet.
            let is_early = refusal.code == "InvalidInstanceID.NotFound";
            let class = if is_early { FailureClass::Transient } else { refusal.class() };
            ProviderError { class, ..refusal.error() }
        })?;
        // AWS may show the tags late, and this pass may be dropped.
        self.known.ledger.lock().record(id, launch.clone());
        Ok(())
    }

    /// Terminates the instances that go, each with its replica if the size falls, and then sets the size.
    async fn resize(
        &self,
        mut size: i64,
        decision: &Decision,
        ledger: &mut Ledger,
        answers: &mut Terminations,
    ) -> Result<(), ProviderError> {
        let mut wanted = decision.replicas;
        for id in &decision.remove {
            let decrement = size > wanted;
            match self.groups.scaling.terminate(map::instance_id(id).unwrap_or_default(), decrement).await {
                Ok(()) => size -= i64::from(decrement),
                Err(error) => {
                    wanted += i64::from(decrement);
                    ledger.restore(id);
                    answers.insert(id.clone(), Err(error));
                }
            }
        }
        if size == wanted { Ok(()) } else { self.groups.scaling.resize(self.name, wanted).await }
    }

    fn updating(&self, described: &Description) -> Option<ProviderError> {
        let message = format!("Auto Scaling group {} {}", self.name, described.update.blocker()?);
        Some(ProviderError::new(FailureClass::OutOfCapacity, "OSTLER-P825", message))
    }

    fn late(&self, waited: Millis) -> ProviderError {
        let message = format!(
            "Auto Scaling group {} launched no instance within {waited}; see its activity history",
            self.name
        );
        ProviderError::new(FailureClass::OutOfCapacity, "OSTLER-P825", message)
    }

    fn explain(&self, max: i64, launch: &LaunchToken, refusal: &Refusal) -> ProviderError {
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
            Refusal::TimedOut(waited) => self.late(*waited),
            Refusal::Service(error) => error.clone(),
        }
    }
}
