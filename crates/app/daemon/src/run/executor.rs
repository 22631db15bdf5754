//! Acting: each effect as a task of its own. It always ends in a report.

mod launch;

use crate::clients::connections::Connections;
use crate::clients::kubernetes::Claims;
use crate::clock::now;
use crate::run::installs::Installs;
use crate::run::sources::within;
use ostler_config::Deadlines;
use ostler_engine::Input;
use ostler_lifecycle::{Act, Effect};
use ostler_model::{
    CloudId, ClusterMark, EffectOutcome, EffectReport, EndCause, Failure, FailureClass, InstanceId,
    LaunchToken, Millis, NodeId, Offering, Timeouts, Timestamp, WorkloadId,
};
use ostler_provider::variables::SESSION;
use ostler_workload::{DrainAnswer, DrainCause, DrainRequest};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::{Semaphore, mpsc};

/// Calls to workloads in progress; others wait. Providers have limits of their own.
const AT_ONCE: usize = 64;

/// Runs effects.
#[derive(Debug, Clone)]
pub(crate) struct Executor {
    connections: Arc<Connections>,
    claims: Claims,
    inputs: mpsc::Sender<Input>,
    slots: Arc<Semaphore>,
    installs: Installs,
    unneeded_launches: Arc<Mutex<BTreeMap<WorkloadId, BTreeSet<InstanceId>>>>,
}

impl Executor {
    pub(crate) fn new(connections: Arc<Connections>, claims: Claims, inputs: mpsc::Sender<Input>) -> Self {
        Self {
            connections,
            claims,
            inputs,
            slots: Arc::new(Semaphore::new(AT_ONCE)),
            installs: Installs::new(),
            unneeded_launches: Arc::default(),
        }
    }

    /// Replaces the list of the workload's launches that are to be cancelled.
    pub(crate) fn cancel_launches(&self, workload: &WorkloadId, records: &[InstanceId]) {
        self.unneeded_launches.lock().insert(workload.clone(), records.iter().cloned().collect());
    }

    /// Begins an effect. `idle` is how long the node of a drain has been idle, and `alternatives` would do for a launch too.
    pub(crate) fn run(
        &self,
        workload: WorkloadId,
        effect: Effect,
        idle: Millis,
        alternatives: Vec<Offering>,
    ) {
        let this = self.clone();
        tokio::spawn(async move {
            let of_workload = matches!(effect.act, Act::Drain { .. } | Act::Undrain { .. });
            let _slot = if of_workload { this.slots.acquire().await.ok() } else { None };
            let outcome = this.act(&workload, &effect, idle, &alternatives).await;
            tracing::debug!(%workload, instance = %effect.instance, act = ?effect.act, ?outcome, "effect ended");
            let report = EffectReport { instance: effect.instance, epoch: effect.epoch, at: now(), outcome };
            // Nobody listens any more when the daemon stops; the effect is run again after the next start.
            let _ = this.inputs.send(Input::EffectEnded { workload, report }).await;
        });
    }

    async fn act(
        &self,
        workload: &WorkloadId,
        effect: &Effect,
        idle: Millis,
        alternatives: &[Offering],
    ) -> EffectOutcome {
        if !self.claims.hold() {
            return failed("another Ostler may lead now [OSTLER-D014]");
        }
        let Some(deadlines) = self.connections.config().map(|config| config.deadlines) else {
            return failed("there is no configuration [OSTLER-D004]");
        };
        let result = match &effect.act {
            Act::Launch { token, attempt } => {
                self.launch(workload, effect, token, *attempt, alternatives).await
            }
            Act::Install { cloud, attempt } => {
                self.install(workload, effect, cloud, *attempt).await.map(|()| EffectOutcome::Done)
            }
            Act::Drain { node, cause, deadline } => {
                match self.drain_request(workload, effect, *cause, *deadline, idle) {
                    Some(request) => self.drain(workload, node, &request, &deadlines).await,
                    None => Ok(failed(NOT_CONFIGURED)),
                }
            }
            Act::Undrain { node } => {
                self.undrain(workload, node, &deadlines).await.map(|()| EffectOutcome::Done)
            }
            Act::Terminate { cloud, .. } => {
                self.installs.stop(workload, &effect.instance);
                self.terminate(workload, effect, cloud).await.map(|()| EffectOutcome::Done)
            }
        };
        result.unwrap_or_else(EffectOutcome::Failed)
    }

    async fn launch(
        &self,
        workload: &WorkloadId,
        effect: &Effect,
        token: &LaunchToken,
        attempt: u32,
        alternatives: &[Offering],
    ) -> Result<EffectOutcome, Failure> {
        let context = self.connections.launch_context(workload, &effect.pool);
        let found =
            context.and_then(|one| Some((self.connections.provider(&one.pool.offering.pool.provider)?, one)));
        let Some((provider, context)) = found else {
            return Err(not_configured(effect));
        };

        let mut spec = context.spec(effect.instance.clone(), attempt);
        if let Some(config) = self.connections.config()
            && let Some(ostler_config::ProviderConfig::NodeClaims(_)) =
                config.providers.get(&context.pool.offering.pool.provider)
        {
            ostler_provider_nodeclaims::allow_alternatives(&mut spec, alternatives);
        }

        let limit = self.timeouts(workload).map_or(Millis(0), |timeouts| timeouts.request);
        let current = || {
            let may_act = self.claims.hold() && !self.connections.is_shutting_down();
            self.connections.provider(&context.pool.offering.pool.provider).filter(|_| may_act)
        };
        let is_unneeded =
            || self.unneeded_launches.lock().get(workload).is_some_and(|all| all.contains(&effect.instance));
        let open = ostler_provider::OpenLaunch::of(&spec, token);
        tokio::select! {
            decided = launch::until_decided(current, &spec, token, limit) => decided?,
            provider = launch::until_cancellable(current, &open, is_unneeded) => {
                return provider.cancel(&open).await.map(|()| EffectOutcome::LaunchCancelled);
            }
        }
        Ok(EffectOutcome::Launched { listed_by: now() + provider.capabilities().appears_within })
    }

    fn timeouts(&self, workload: &WorkloadId) -> Option<Timeouts> {
        let config = self.connections.config()?;
        let known = config.workloads.iter().find(|known| known.id == *workload)?;
        Some(known.policy.timeouts.clone())
    }

    async fn install(
        &self,
        workload: &WorkloadId,
        effect: &Effect,
        cloud: &CloudId,
        attempt: u32,
    ) -> Result<(), Failure> {
        let Some(context) = self.connections.launch_context(workload, &effect.pool) else {
            return Err(not_configured(effect));
        };
        let limit = self.timeouts(workload).map_or(Millis(0), |timeouts| timeouts.install);
        let mut spec = context.spec(effect.instance.clone(), attempt);
        if let Some(session) = self.connections.workload(workload).and_then(|one| one.workload.session()) {
            spec.environment.insert(SESSION.to_owned(), ClusterMark::of(&session).to_string());
        }
        self.installs.run(context.provider, cloud.clone(), spec, limit).await
    }

    fn drain_request(
        &self,
        workload: &WorkloadId,
        effect: &Effect,
        cause: EndCause,
        deadline: Option<Timestamp>,
        idle: Millis,
    ) -> Option<DrainRequest> {
        let config = self.connections.config()?;
        let policy = &config.workloads.iter().find(|known| known.id == *workload)?.policy;
        let message = match cause {
            _ if cause.is_idle() => format!("Termination of node that's idle for {idle}."),
            EndCause::Reclaimed => "The provider will take the machine away.".to_owned(),
            other => format!("Ostler removes the node: {other}."),
        };
        Some(DrainRequest { cause: DrainCause::of(cause, policy, &effect.pool, idle), message, deadline })
    }

    async fn drain(
        &self,
        workload: &WorkloadId,
        node: &NodeId,
        request: &DrainRequest,
        deadlines: &Deadlines,
    ) -> Result<EffectOutcome, Failure> {
        let Some(connected) = self.connections.workload(workload) else { return Ok(failed(NOT_CONFIGURED)) };
        let answer = within(deadlines.drain, connected.workload.drain(node, request)).await?;
        Ok(match answer {
            DrainAnswer::Accepted => EffectOutcome::Done,
            DrainAnswer::Rejected(message) => EffectOutcome::DrainRejected(message),
        })
    }

    async fn undrain(
        &self,
        workload: &WorkloadId,
        node: &NodeId,
        deadlines: &Deadlines,
    ) -> Result<(), Failure> {
        match self.connections.workload(workload) {
            Some(connected) => within(deadlines.drain, connected.workload.undrain(node)).await,
            // Nobody is left who could hold on to a drain.
            None => Ok(()),
        }
    }

    async fn terminate(
        &self,
        workload: &WorkloadId,
        effect: &Effect,
        cloud: &CloudId,
    ) -> Result<(), Failure> {
        for provider in self.connections.providers_of(workload, &effect.pool) {
            provider.terminate(cloud).await?;
        }
        Ok(())
    }
}

const NOT_CONFIGURED: &str = "the workload is no longer configured [OSTLER-D006]";

fn not_configured(effect: &Effect) -> Failure {
    let message = format!("pool {} is no longer configured [OSTLER-D006]", effect.pool);
    Failure::new(FailureClass::Permanent, message)
}

fn failed(message: &str) -> EffectOutcome {
    EffectOutcome::Failed(Failure::new(FailureClass::Permanent, message.to_owned()))
}
