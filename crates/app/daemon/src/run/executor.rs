//! Carries out the effects of committed plans: launches, installations, drains, their cancellation, and terminations.
//!
//! Each effect runs in a task of its own, which calls the provider or the workload. Whether the call succeeds or fails,
//! the task sends the outcome to the engine as [`Input::EffectEnded`].
//!
//! An effect concerns one *instance record*, Ostler's stored state of a machine. The record's *offering* is the kind of
//! machine, which determines the provider.

mod launch;

use crate::clients::connections::Connections;
use crate::clients::kubernetes::HeldLeases;
use crate::clients::provider_client::ProviderClient;
use crate::clock::now;
use crate::run::installs::Installs;
use crate::timeouts::with_timeout;
use ostler_config::Deadlines;
use ostler_engine::Input;
use ostler_lifecycle::{Effect, EffectKind};
use ostler_model::{
    CloudId, ClusterMark, EffectOutcome, EffectReport, Failure, FailureClass, InstanceId, LaunchToken,
    Millis, NodeId, Offering, ProviderId, RemovalCause, Timeouts, Timestamp, WorkloadId,
};
use ostler_provider::variables::SESSION;
use ostler_workload::{DrainCause, DrainRequest, DrainResponse};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::{Semaphore, mpsc};

/// The most drain and undrain calls that run at once, over all workloads. Each provider has a limit of its own.
const CONCURRENT_DRAIN_CALLS_MAX: usize = 64;

/// The failure of a drain whose workload was removed from the configuration after the plan was made.
const WORKLOAD_NOT_CONFIGURED: &str = "the workload is no longer configured [OSTLER-D006]";

/// Runs effects in background tasks. Each task has a clone, and all clones share their state.
#[derive(Debug, Clone)]
pub(crate) struct Executor {
    connections: Arc<Connections>,
    leases: HeldLeases,
    /// The main loop's input queue, which receives the outcomes.
    inputs: mpsc::Sender<Input>,
    /// Enforces [`CONCURRENT_DRAIN_CALLS_MAX`].
    drain_permits: Arc<Semaphore>,
    installs: Installs,
    /// The instance records whose launch the latest plan of each workload no longer needs.
    unneeded_launches: Arc<Mutex<BTreeMap<WorkloadId, BTreeSet<InstanceId>>>>,
}

impl Executor {
    pub(crate) fn new(
        connections: Arc<Connections>,
        leases: HeldLeases,
        inputs: mpsc::Sender<Input>,
    ) -> Self {
        Self {
            connections,
            leases,
            inputs,
            drain_permits: Arc::new(Semaphore::new(CONCURRENT_DRAIN_CALLS_MAX)),
            installs: Installs::new(),
            unneeded_launches: Arc::default(),
        }
    }

    /// Replaces the set of the workload's launches that should be cancelled. The task of each launch polls that set.
    pub(crate) fn set_unneeded_launches(&self, workload: &WorkloadId, records: &[InstanceId]) {
        self.unneeded_launches.lock().insert(workload.clone(), records.iter().cloned().collect());
    }

    /// Starts an effect in the background.
    ///
    /// For a drain, `idle` is how long the node has been idle. For a launch, `alternatives` are other spot offerings
    /// that the provider may launch instead.
    pub(crate) fn spawn_effect(
        &self,
        workload: WorkloadId,
        effect: Effect,
        idle: Millis,
        alternatives: Vec<Offering>,
    ) {
        let executor = self.clone();
        tokio::spawn(async move {
            let calls_workload = matches!(effect.kind, EffectKind::Drain { .. } | EffectKind::Undrain { .. });
            let _permit = if calls_workload { executor.drain_permits.acquire().await.ok() } else { None };
            let outcome = executor.execute(&workload, &effect, idle, &alternatives).await;
            tracing::debug!(%workload, instance = %effect.instance, act = ?effect.kind, ?outcome, "effect ended");

            // The epoch lets the engine ignore the outcome if the record has changed state since. Sending fails if the
            // daemon is stopping, and the effect then runs again after the next start.
            let report = EffectReport { instance: effect.instance, epoch: effect.epoch, at: now(), outcome };
            let _ = executor.inputs.send(Input::EffectEnded { workload, report }).await;
        });
    }

    /// Makes the calls for one effect, unless this process may have lost its leadership.
    async fn execute(
        &self,
        workload: &WorkloadId,
        effect: &Effect,
        idle: Millis,
        alternatives: &[Offering],
    ) -> EffectOutcome {
        if !self.leases.are_valid() {
            return permanent_failure("another Ostler may lead now [OSTLER-D014]");
        }
        let Some(deadlines) = self.connections.config().map(|config| config.deadlines) else {
            return permanent_failure("there is no configuration [OSTLER-D004]");
        };

        let result = match &effect.kind {
            EffectKind::Launch { token, attempt } => {
                self.launch(workload, effect, token, *attempt, alternatives).await
            }
            EffectKind::Install { cloud: machine, attempt } => {
                self.install(workload, effect, machine, *attempt).await.map(|()| EffectOutcome::Done)
            }
            EffectKind::Drain { node, cause, deadline } => {
                match self.drain_request(workload, effect, *cause, *deadline, idle) {
                    Some(request) => self.drain(workload, node, &request, &deadlines).await,
                    None => Ok(permanent_failure(WORKLOAD_NOT_CONFIGURED)),
                }
            }
            EffectKind::Undrain { node } => {
                self.undrain(workload, node, &deadlines).await.map(|()| EffectOutcome::Done)
            }
            EffectKind::Terminate { cloud: machine, .. } => {
                self.installs.stop(workload, &effect.instance);
                self.terminate(workload, effect, machine).await.map(|()| EffectOutcome::Done)
            }
        };
        result.unwrap_or_else(EffectOutcome::Failed)
    }

    /// Launches a machine, with retries. Cancels the launch if a later plan no longer needs it.
    async fn launch(
        &self,
        workload: &WorkloadId,
        effect: &Effect,
        token: &LaunchToken,
        attempt: u32,
        alternatives: &[Offering],
    ) -> Result<EffectOutcome, Failure> {
        let Some(context) = self.connections.launch_context(workload, &effect.offering) else {
            return Err(pool_not_configured(effect));
        };
        let provider_id = &context.config.offering.pool.provider;
        let Some(provider) = self.connections.provider(provider_id) else {
            return Err(pool_not_configured(effect));
        };

        // Only a NodeClaim of Karpenter can name several offerings for one machine.
        let mut spec = context.launch_spec(effect.instance.clone(), attempt);
        if let Some(config) = self.connections.config()
            && let Some(ostler_config::ProviderConfig::NodeClaims(_)) = config.providers.get(provider_id)
        {
            ostler_provider_nodeclaims::allow_alternatives(&mut spec, alternatives);
        }

        // A launch can take minutes, so look up the provider and the latest plan's verdict again before each call.
        let timeout = self.timeouts(workload).map_or(Millis(0), |timeouts| timeouts.request);
        let current_provider = || self.provider_for_launch(provider_id);
        let is_unneeded = || self.is_launch_unneeded(workload, &effect.instance);
        let open_launch = ostler_provider::OpenLaunch::new(&spec, token);
        tokio::select! {
            result = launch::launch_with_retries(current_provider, &spec, token, timeout) => result?,
            provider = launch::wait_until_cancellable(current_provider, &open_launch, is_unneeded) => {
                return provider.cancel(&open_launch).await.map(|()| EffectOutcome::LaunchCancelled);
            }
        }
        Ok(EffectOutcome::Launched { listed_by: now() + provider.capabilities().appears_within })
    }

    /// The current client of a provider. `None` if the provider is no longer configured, if this process may have lost
    /// its leadership, or if `ostler down` is removing all machines.
    fn provider_for_launch(&self, id: &ProviderId) -> Option<Arc<ProviderClient>> {
        if !self.leases.are_valid() || self.connections.is_shutting_down() {
            return None;
        }
        self.connections.provider(id)
    }

    fn is_launch_unneeded(&self, workload: &WorkloadId, instance: &InstanceId) -> bool {
        self.unneeded_launches.lock().get(workload).is_some_and(|unneeded| unneeded.contains(instance))
    }

    /// The timeouts of a workload, or `None` if the workload is no longer configured.
    fn timeouts(&self, workload: &WorkloadId) -> Option<Timeouts> {
        let config = self.connections.config()?;
        let configured = config.workloads.iter().find(|configured| configured.id == *workload)?;
        Some(configured.policy.timeouts.clone())
    }

    /// Sets up a launched machine so that it joins the workload's cluster.
    async fn install(
        &self,
        workload: &WorkloadId,
        effect: &Effect,
        machine: &CloudId,
        attempt: u32,
    ) -> Result<(), Failure> {
        let Some(context) = self.connections.launch_context(workload, &effect.offering) else {
            return Err(pool_not_configured(effect));
        };
        let timeout = self.timeouts(workload).map_or(Millis(0), |timeouts| timeouts.install);

        // Tell the setup which run of the cluster the machine is to join, as a hash of Ray's session name.
        let mut spec = context.launch_spec(effect.instance.clone(), attempt);
        if let Some(session) =
            self.connections.workload(workload).and_then(|client| client.workload.session())
        {
            spec.environment.insert(SESSION.to_owned(), ClusterMark::from_identity(&session).to_string());
        }
        self.installs.run(context.provider, machine.clone(), spec, timeout).await
    }

    /// Builds the request for a drain. `None` if the workload is no longer configured.
    fn drain_request(
        &self,
        workload: &WorkloadId,
        effect: &Effect,
        cause: RemovalCause,
        deadline: Option<Timestamp>,
        idle: Millis,
    ) -> Option<DrainRequest> {
        let config = self.connections.config()?;
        let policy = &config.workloads.iter().find(|configured| configured.id == *workload)?.policy;
        let message = match cause {
            _ if cause.is_idle() => format!("Termination of node that's idle for {idle}."),
            RemovalCause::Reclaimed => "The provider will take the machine away.".to_owned(),
            other => format!("Ostler removes the node: {other}."),
        };
        Some(DrainRequest {
            cause: DrainCause::from_removal_cause(cause, policy, &effect.offering, idle),
            message,
            deadline,
        })
    }

    /// Asks the workload to drain a node. The workload may reject the request, for example if the node is busy again.
    async fn drain(
        &self,
        workload: &WorkloadId,
        node: &NodeId,
        request: &DrainRequest,
        deadlines: &Deadlines,
    ) -> Result<EffectOutcome, Failure> {
        let Some(client) = self.connections.workload(workload) else {
            return Ok(permanent_failure(WORKLOAD_NOT_CONFIGURED));
        };
        let response = with_timeout(deadlines.drain, client.workload.drain(node, request)).await?;
        Ok(match response {
            DrainResponse::Accepted => EffectOutcome::Done,
            DrainResponse::Rejected(message) => EffectOutcome::DrainRejected(message),
        })
    }

    /// Cancels the drain of a node.
    async fn undrain(
        &self,
        workload: &WorkloadId,
        node: &NodeId,
        deadlines: &Deadlines,
    ) -> Result<(), Failure> {
        match self.connections.workload(workload) {
            Some(client) => with_timeout(deadlines.drain, client.workload.undrain(node)).await,
            // Without the workload's client, nothing continues the drain.
            None => Ok(()),
        }
    }

    /// Terminates a machine. If its offering is no longer configured, every writable provider is asked to do so.
    async fn terminate(
        &self,
        workload: &WorkloadId,
        effect: &Effect,
        machine: &CloudId,
    ) -> Result<(), Failure> {
        for provider in self.connections.providers_for(workload, &effect.offering) {
            provider.terminate(machine).await?;
        }
        Ok(())
    }
}

/// The failure of an effect whose offering was removed from the configuration after the plan was made.
fn pool_not_configured(effect: &Effect) -> Failure {
    let message = format!("pool {} is no longer configured [OSTLER-D006]", effect.offering);
    Failure::new(FailureClass::Permanent, message)
}

/// The outcome of an effect that has failed permanently.
fn permanent_failure(message: &str) -> EffectOutcome {
    EffectOutcome::Failed(Failure::new(FailureClass::Permanent, message.to_owned()))
}
