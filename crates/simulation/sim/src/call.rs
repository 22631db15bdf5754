//! The calls that Ostler makes to the store, the providers and the clusters, and how the simulated environment serves
//! them.
//!
//! An *effect* is an action that Ostler takes for one machine: a launch, an installation, a drain or a termination. A
//! launch is *open* while the provider has received it and may still carry it out, but no machine exists yet. An
//! *offering* is one kind of machine of a pool, and `cloud` in an effect is the provider's id of the machine.

use crate::cluster::AnyCluster;
use crate::environment::{Environment, qualified_id, qualify_machines, split_qualified_id};
use crate::launch::Launch;
use ostler_catalogue::{CAPACITY_TYPE, quota_scope};
use ostler_effective_config::LatestListing;
use ostler_engine::{ListingCaveats, Source};
use ostler_lifecycle::{Effect, EffectKind};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, EffectOutcome, Failure, FailureClass, LaunchToken, Millis, NodeKind,
    Observed, Offering, ProviderId, RemovalCause, Timestamp, WorkloadId, WorkloadState,
};
use ostler_planner::Plan;
use ostler_provider::fake::{FakeCloud, Response};
use ostler_provider::{LaunchSpec, Listing, ProviderError, SuspendedPools};
use ostler_store::{Commit, CommitError, Records, StoreError};
use ostler_workload::{DrainCause, DrainRequest, DrainResponse, WorkloadError};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A request from Ostler to the environment.
#[derive(Debug, Clone)]
pub(crate) enum Call {
    /// Reads Ostler's stored state for a workload (one scaled cluster): a record of each machine, and the planner
    /// state.
    Load(WorkloadId),
    /// Writes a plan to the store. The plan is passed along so that the commit need not be decoded.
    Commit(Box<Commit>, Arc<Plan>),
    /// Lists a provider's machines or observes a cluster. The time is the start of the call on Ostler's clock.
    Observe(Source, Timestamp),
    /// Runs an effect on a provider or a cluster. A launch carries its retry state.
    RunEffect(WorkloadId, Effect, Option<Box<Launch>>),
    /// Cancels an open launch. The boxed result is what the reply passes on to Ostler's engine afterwards.
    Cancel(Box<Launch>, Box<EffectResult>),
}

/// The response to a [`Call`].
#[derive(Debug)]
pub(crate) enum Reply {
    Loaded(WorkloadId, Result<Records, StoreError>),
    /// On success, holds the new version of the workload's records.
    Committed(WorkloadId, Result<u64, CommitError>),
    Observed(WorkloadId, Observed<WorkloadState>),
    Listed {
        provider: ProviderId,
        machines: Observed<Vec<CloudInstance>>,
        /// Reasons not to take `machines` as the complete truth.
        caveats: ListingCaveats,
        /// What the listing says besides machines: the provider's restrictions, such as minimum sizes, and its open
        /// launches. `None` if the listing failed.
        latest: Option<LatestListing>,
    },
    EffectEnded(Box<EffectResult>),
}

/// An effect together with the outcome of its call.
#[derive(Debug, Clone)]
pub(crate) struct EffectResult {
    pub(crate) workload: WorkloadId,
    pub(crate) effect: Effect,
    /// The retry state, if the effect is a launch.
    pub(crate) launch: Option<Box<Launch>>,
    pub(crate) outcome: EffectOutcome,
    /// For a launch: how long the machine may take to be listed.
    pub(crate) appears_in: Millis,
}

impl Environment {
    /// Serves a call. Returns the time at which the reply is sent, which is in the future for a slow provider, and
    /// the reply.
    pub(crate) fn serve(&mut self, call: Call) -> (Timestamp, Reply) {
        let now = self.now;
        match call {
            Call::Load(workload) => {
                let records = self.store.load(now, &workload);
                (now, Reply::Loaded(workload, records))
            }
            Call::Commit(commit, plan) => (now, self.commit(&commit, &plan)),
            Call::Observe(Source::Workload(workload), at) => {
                self.step_clusters();
                let result = match self.workloads.get_mut(&workload) {
                    Some(workload_env) => workload_env.cluster.observe(now),
                    None => Err(Failure::new(FailureClass::Permanent, "no such workload")),
                };
                let result = result.map(|state| self.distort_observation(&workload, state));
                (now, Reply::Observed(workload, Observed { at, result }))
            }
            Call::Observe(Source::Provider(provider), at) => {
                let response = self.list_machines(&provider);
                let latest = response.result.as_ref().ok().map(LatestListing::from_listing);
                let mut result = response.result.map(|listing| listing.instances).map_err(Failure::from);

                let may_omit_machines = self.providers_omitting_machines.contains(&provider);
                let mut caveats = ListingCaveats { may_omit_machines, strays: Vec::new() };
                // During a `strays` fault, every machine is reported as being outside of the configured groups.
                if self.strays_until.get(&provider).is_some_and(|until| now < *until) {
                    caveats.strays = result.as_mut().map(std::mem::take).unwrap_or_default();
                }
                (response.at, Reply::Listed { provider, machines: Observed { at, result }, caveats, latest })
            }
            Call::RunEffect(workload, effect, launch) => {
                let (replied_at, outcome) = self.run_effect(&workload, &effect);
                let appears_in = self.listing_delay(&workload, &effect);
                let result = EffectResult { workload, effect, launch, outcome, appears_in };
                (replied_at, Reply::EffectEnded(Box::new(result)))
            }
            Call::Cancel(launch, result) => {
                if let Some(cloud) = self.clouds.get_mut(&launch.provider) {
                    cloud.cancel(&launch.open);
                }
                self.refresh_machines();
                (now, Reply::EffectEnded(result))
            }
        }
    }

    fn commit(&mut self, commit: &Commit, plan: &Plan) -> Reply {
        let outcome = self.store.commit(self.now, commit);
        self.detect_futile_drains(&commit.workload, plan);

        // Update the decoded copy of the store, which the simulator's invariant checks read.
        if outcome.is_written
            && let Some(workload_env) = self.workloads.get_mut(&commit.workload)
        {
            for id in &plan.forgotten {
                workload_env.records.remove(id);
            }
            if let Some(memory) = &plan.memory {
                workload_env.memory = memory.clone();
            }
            for record in &plan.changed {
                if let Some(machine) = record.state().cloud_id() {
                    workload_env.owners.insert(machine.clone(), record.id().clone());
                }
                workload_env.records.insert(record.id().clone(), record.clone());
            }
            self.changes += u64::from(!plan.changed.is_empty());
        }
        Reply::Committed(commit.workload.clone(), outcome.response)
    }

    fn list_machines(&mut self, provider: &ProviderId) -> Response<Listing> {
        let now = self.now;
        let has_outage = self.outage_until.get(provider).is_some_and(|until| now < *until);
        let mut response = match self.clouds.get_mut(provider) {
            Some(cloud) if !has_outage => cloud.list(),
            _ => return Response { at: now, result: Err(transient_error("the provider does not answer")) },
        };

        if let Ok(listing) = &mut response.result {
            let mut machines = qualify_machines(provider, std::mem::take(&mut listing.instances));
            machines.retain(|machine| !self.hidden_offerings.contains(&machine.offering));
            self.distort_listing(provider, &mut machines);
            // Add the machines of another Ostler installation that shares the cloud account.
            machines.extend(self.neighbours.get(provider).into_iter().flatten().cloned());
            listing.instances = machines;
            listing.suspended = self.suspended_pools(provider);
        }
        response
    }

    /// Returns the provider's suspended pools, which are those that it reports as run by another autoscaler. First ends
    /// the suspensions whose time is over.
    fn suspended_pools(&mut self, provider: &ProviderId) -> SuspendedPools {
        let before = self.suspended.len();
        self.suspended.retain(|_, suspension| self.now < suspension.until);
        self.changes += (before - self.suspended.len()) as u64;

        let suspensions = self.suspended.iter().filter(|(_, suspension)| suspension.provider == *provider);
        suspensions.map(|(pool, _)| pool.clone()).collect()
    }

    /// Runs an effect, and returns the time of the reply and the outcome.
    fn run_effect(&mut self, workload: &WorkloadId, effect: &Effect) -> (Timestamp, EffectOutcome) {
        let now = self.now;
        // A simulated operator mistake, such as the wrong cloud account, may decide the outcome instead.
        if let Some(outcome) = self.intercept(workload, effect) {
            return (now, outcome);
        }
        match &effect.kind {
            EffectKind::Launch { token, attempt } => {
                let response = self.launch(workload, effect, token, *attempt);
                let outcome = match response.result {
                    Ok(_) => EffectOutcome::Launched { listed_by: now },
                    Err(error) => failed_outcome(error),
                };
                (response.at, outcome)
            }
            EffectKind::Install { cloud, .. } => {
                self.step_clusters();
                let is_wrong_cluster = self.mistakes.uses_wrong_cluster(workload);
                if let Some(AnyCluster::Ray(ray)) =
                    self.workloads.get_mut(workload).map(|workload_env| &mut workload_env.cluster)
                {
                    ray.install(now, cloud, is_wrong_cluster);
                }
                (now, EffectOutcome::Done)
            }
            EffectKind::Drain { node, cause, deadline } => {
                self.step_clusters();
                let Some(workload_env) = self.workloads.get_mut(workload) else {
                    return (now, EffectOutcome::Done);
                };
                let request = DrainRequest {
                    cause: DrainCause::from_removal_cause(
                        *cause,
                        &workload_env.setup.policy,
                        &effect.offering,
                        Millis(0),
                    ),
                    message: cause.to_string(),
                    deadline: *deadline,
                };
                (now, drain_outcome(workload_env.cluster.drain(now, node, &request, *cause)))
            }
            EffectKind::Undrain { node } => {
                let workload_env = self.workloads.get_mut(workload);
                let response =
                    workload_env.map_or(Ok(()), |workload_env| workload_env.cluster.undrain(now, node));
                (now, drain_outcome(response.map(|()| DrainResponse::Accepted)))
            }
            EffectKind::Terminate { cloud, cause } => {
                let response = self.terminate(cloud, *cause);
                (response.at, response.result.map_or_else(failed_outcome, |()| EffectOutcome::Done))
            }
        }
    }

    /// Launches a machine, unless the scenario makes the provider refuse. Returns the machine's qualified id.
    fn launch(
        &mut self,
        workload: &WorkloadId,
        effect: &Effect,
        token: &LaunchToken,
        attempt: u32,
    ) -> Response<CloudId> {
        let now = self.now;
        let (workload_env, offering, cloud) = if let Some(workload_env) = self.workloads.get_mut(workload)
            && let Some(offering) = workload_env.offering(&effect.offering).cloned()
            && let Some(cloud) = self.clouds.get_mut(&offering.pool.provider)
        {
            (workload_env, offering, cloud)
        } else {
            // The offering was removed from the configuration while the call was in flight.
            let error = ProviderError::new(FailureClass::Permanent, "sim.pool", "the pool is not configured");
            return Response { at: now, result: Err(error) };
        };
        *workload_env.launch_calls.entry(offering.id.clone()).or_insert(0) += 1;

        let behaviour = workload_env.behaviours.entry(offering.id.clone()).or_default();
        let machine_count =
            workload_env.machines.iter().filter(|machine| machine.offering == offering.id).count();
        let refusal = if cloud.is_open(token) {
            // A refusal guarantees that no machine will be created, so an open launch is never refused.
            None
        } else if let Some(&(until, class)) =
            self.refused_launches.get(&(workload.clone(), offering.id.clone()))
            && now < until
        {
            Some(class)
        } else if behaviour.refuse.is_some() {
            behaviour.refuse
        } else if behaviour.stock.is_some_and(|stock| machine_count >= stock) {
            Some(FailureClass::OutOfCapacity)
        } else {
            None
        };

        // The fake cloud refuses a launch whose template has a `refuse` key.
        let template = refusal.map(|class| serde_json::json!({ "refuse": class }));
        let spec = LaunchSpec {
            workload: workload.clone(),
            offering: offering.id.clone(),
            instance: effect.instance.clone(),
            attempt,
            kind: NodeKind::Worker,
            instance_type: offering.instance_type.clone(),
            resources: offering.resources.clone(),
            labels: offering.labels.clone(),
            taints: Default::default(),
            tags: BTreeMap::new(),
            template: template.unwrap_or_default(),
            environment: BTreeMap::new(),
        };
        let launched_before = cloud.launched_count();
        let mut response = cloud.launch(&spec, token);
        if let Some(class) = refusal
            && let Err(error) = &mut response.result
        {
            *error = refusal_error(class, &offering);
        }

        // A launch that stays open counts as a fault until the provider replies.
        if cloud.is_open(token) {
            self.faults_until = self.faults_until.max(response.at);
        }
        self.totals.machines += (cloud.launched_count() - launched_before) as u64;

        // The scenario may make the first machines of an offering vanish before they are listed.
        if let Ok(id) = &response.result
            && behaviour.vanishing_count > 0
        {
            behaviour.vanishing_count -= 1;
            cloud.kill(id);
        }

        self.refresh_machines();
        Response {
            at: response.at,
            result: response.result.map(|id| qualified_id(&offering.pool.provider, &id)),
        }
    }

    /// How long a new machine of the effect's offering takes to appear in listings.
    fn listing_delay(&self, workload: &WorkloadId, effect: &Effect) -> Millis {
        let offering =
            self.workloads.get(workload).and_then(|workload_env| workload_env.offering(&effect.offering));
        let cloud = offering.and_then(|offering| self.clouds.get(&offering.pool.provider));
        cloud.map_or(Millis(0), |cloud| cloud.latencies().appears_in)
    }

    /// Terminates a machine, and records the cause. Succeeds without effect if no cloud matches the id.
    fn terminate(&mut self, id: &CloudId, cause: RemovalCause) -> Response<()> {
        let no_op = Response { at: self.now, result: Ok(()) };
        let Some((provider, local_id)) = split_qualified_id(id) else { return no_op };
        let Some(cloud) = self.clouds.get_mut(&provider) else { return no_op };

        // With an injected fault, the response does not show whether the machine was terminated.
        let before = live_machine_ids(cloud);
        let response = cloud.terminate(&local_id);
        let after = live_machine_ids(cloud);
        for terminated in before.difference(&after) {
            self.terminated.insert(qualified_id(&provider, terminated), cause);
        }

        self.step_clusters();
        response
    }
}

fn live_machine_ids(cloud: &FakeCloud) -> BTreeSet<CloudId> {
    let machines = cloud.existing().into_iter();
    machines.filter(|machine| machine.phase != CloudPhase::Stopping).map(|machine| machine.id).collect()
}

/// The error for a refused launch. A quota error also names the scope of the quota, if the offering has a capacity
/// type.
fn refusal_error(class: FailureClass, offering: &Offering) -> ProviderError {
    let error = ProviderError::new(class, "OSTLER-P002", "refused, as the scenario says");
    if class == FailureClass::Quota
        && let Some(capacity_type) = offering.capacity_type.as_deref()
    {
        let labels = [(CAPACITY_TYPE.into(), capacity_type.into())].into();
        return error.with_scope(quota_scope(&offering.instance_type, &offering.resources, labels));
    }
    error
}

fn transient_error(message: &str) -> ProviderError {
    ProviderError::new(FailureClass::Transient, "sim.away", message)
}

fn failed_outcome(error: ProviderError) -> EffectOutcome {
    EffectOutcome::Failed(error.into())
}

fn drain_outcome(response: Result<DrainResponse, WorkloadError>) -> EffectOutcome {
    match response {
        Ok(DrainResponse::Accepted) => EffectOutcome::Done,
        Ok(DrainResponse::Rejected(message)) => EffectOutcome::DrainRejected(message),
        Err(error) => EffectOutcome::Failed(error.into()),
    }
}
