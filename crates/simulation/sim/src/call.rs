//! Calls of Ostler to the world outside, and what the world does about them.

use crate::cluster::AnyCluster;
use crate::launch::Launch;
use crate::world::{World, named_all, named_id, split};
use ostler_catalogue::{CAPACITY_TYPE, quota_scope};
use ostler_effective_config::LatestListing;
use ostler_engine::{Caveats, Source};
use ostler_lifecycle::{Act, Effect, Instance};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, EffectOutcome, EndCause, Failure, FailureClass, LaunchToken, Millis,
    NodeKind, Observed, ProviderId, Timestamp, WorkloadId, WorkloadState,
};
use ostler_planner::Plan;
use ostler_provider::fake::{Answer, FakeCloud};
use ostler_provider::{LaunchSpec, Listing, ProviderError, Suspended};
use ostler_store::{Commit, CommitError, Records, StoreError};
use ostler_workload::{DrainAnswer, DrainCause, DrainRequest, WorkloadError};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A call on its way.
#[derive(Debug, Clone)]
pub(crate) enum Call {
    /// To the store.
    Load(WorkloadId),
    /// To the store, with the plan that it writes.
    Commit(Box<Commit>, Arc<Plan>),
    /// To a provider or a workload; the time is that at which the look began, by Ostler's clock.
    Look(Source, Timestamp),
    /// To a provider or a workload; a launch carries its retry state.
    Act(WorkloadId, Effect, Option<Box<Launch>>),
    /// To a provider, with what the engine is told once the launch is cancelled.
    Cancel(Box<Launch>, Box<Acted>),
}

/// What comes back.
#[derive(Debug)]
pub(crate) enum Reply {
    Loaded(WorkloadId, Result<Records, StoreError>),
    Committed(WorkloadId, Result<u64, CommitError>),
    Workload(WorkloadId, Observed<WorkloadState>),
    /// The last field is `None` if the listing has failed.
    Provider(ProviderId, Observed<Vec<CloudInstance>>, Caveats, Option<LatestListing>),
    Acted(Box<Acted>),
}

/// How an effect ended.
#[derive(Debug, Clone)]
pub(crate) struct Acted {
    pub(crate) workload: WorkloadId,
    pub(crate) effect: Effect,
    pub(crate) launch: Option<Box<Launch>>,
    pub(crate) outcome: EffectOutcome,
    /// For a launch: how long the machine may take to be listed.
    pub(crate) appears_in: Millis,
}

impl World {
    /// Carries out a call; the answer leaves at the time that is given with it.
    pub(crate) fn serve(&mut self, call: Call) -> (Timestamp, Reply) {
        let now = self.now;
        match call {
            Call::Load(workload) => {
                let records = self.stores.load(now, &workload);
                (now, Reply::Loaded(workload, records))
            }
            Call::Commit(commit, plan) => (now, self.commit(&commit, &plan)),
            Call::Look(Source::Workload(workload), at) => {
                self.turn();
                let gone = || Failure::new(FailureClass::Permanent, "no such workload");
                let site = self.sites.get_mut(&workload);
                let result = site.map_or_else(|| Err(gone()), |site| site.cluster.observe(now));
                let result = result.map(|state| self.shown_state(&workload, state));
                (now, Reply::Workload(workload, Observed { at, result }))
            }
            Call::Look(Source::Provider(provider), at) => {
                let answer = self.list(&provider);
                let latest = answer.result.as_ref().ok().map(LatestListing::of);
                let mut result = answer.result.map(|listing| listing.instances).map_err(Failure::from);
                let mut caveats =
                    Caveats { may_omit_machines: self.omitting.contains(&provider), strays: Vec::new() };
                if self.straying.get(&provider).is_some_and(|until| now < *until) {
                    caveats.strays = result.as_mut().map(std::mem::take).unwrap_or_default();
                }
                (answer.at, Reply::Provider(provider, Observed { at, result }, caveats, latest))
            }
            Call::Act(workload, effect, launch) => {
                let (at, outcome) = self.act(&workload, &effect);
                let appears_in = self.appears_in(&workload, &effect);
                (at, Reply::Acted(Box::new(Acted { workload, effect, launch, outcome, appears_in })))
            }
            Call::Cancel(launch, acted) => {
                if let Some(cloud) = self.clouds.get_mut(&launch.provider) {
                    cloud.cancel(&launch.open);
                }
                self.look_around();
                (now, Reply::Acted(acted))
            }
        }
    }

    fn commit(&mut self, commit: &Commit, plan: &Plan) -> Reply {
        let (written, result) = self.stores.commit(self.now, commit);
        self.judge_drains(&commit.workload, plan);
        if let Some(site) = self.sites.get_mut(&commit.workload).filter(|_| written) {
            for id in &plan.forgotten {
                site.records.remove(id);
            }
            if let Some(memory) = &plan.memory {
                site.memory = memory.clone();
            }
            let owner = |record: &Instance| Some((record.state().cloud()?.clone(), record.id().clone()));
            site.owners.extend(plan.changed.iter().filter_map(owner));
            site.records.extend(plan.changed.iter().map(|record| (record.id().clone(), record.clone())));
            self.changes += u64::from(!plan.changed.is_empty());
        }
        Reply::Committed(commit.workload.clone(), result)
    }

    fn list(&mut self, provider: &ProviderId) -> Answer<Listing> {
        let now = self.now;
        let unlisted = self.unlisted.get(provider).is_some_and(|until| now < *until);
        match self.clouds.get_mut(provider) {
            Some(cloud) if !unlisted => {
                let mut answer = cloud.list();
                if let Ok(listing) = &mut answer.result {
                    let mut machines = named_all(provider, std::mem::take(&mut listing.instances));
                    machines.retain(|machine| !self.hidden.contains(&machine.pool));
                    self.shown_machines(provider, &mut machines);
                    machines.extend(self.neighbours.get(provider).into_iter().flatten().cloned());
                    listing.instances = machines;
                    listing.suspended = self.suspended_pools(provider);
                }
                answer
            }
            _ => Answer { at: now, result: Err(trouble("the provider does not answer")) },
        }
    }

    /// Ends the suspensions whose time is over, and returns those that the provider still reports.
    fn suspended_pools(&mut self, provider: &ProviderId) -> Suspended {
        let before = self.suspended.len();
        self.suspended.retain(|_, suspension| self.now < suspension.until);
        self.changes += (before - self.suspended.len()) as u64;

        let own = self.suspended.iter().filter(|(_, suspension)| suspension.provider == *provider);
        own.map(|(pool, _)| pool.clone()).collect()
    }

    fn act(&mut self, workload: &WorkloadId, effect: &Effect) -> (Timestamp, EffectOutcome) {
        let now = self.now;
        if let Some(outcome) = self.intercept(workload, effect) {
            return (now, outcome);
        }
        match &effect.act {
            Act::Launch { token, attempt } => {
                let answer = self.launch(workload, effect, token, *attempt);
                let launched = |_| EffectOutcome::Launched { listed_by: now };
                (answer.at, answer.result.map_or_else(failed, launched))
            }
            Act::Install { cloud, .. } => {
                self.turn();
                let is_for_another = self.mistakes.misdirects(workload);
                if let Some(AnyCluster::Ray(ray)) = self.sites.get_mut(workload).map(|site| &mut site.cluster)
                {
                    ray.set_up(now, cloud, is_for_another);
                }
                (now, EffectOutcome::Done)
            }
            Act::Drain { node, cause, deadline } => {
                self.turn();
                let answer = self.sites.get_mut(workload).map(|site| {
                    let request = DrainRequest {
                        cause: DrainCause::of(*cause, &site.setup.policy, &effect.pool, Millis(0)),
                        message: cause.to_string(),
                        deadline: *deadline,
                    };
                    site.cluster.drain(now, node, &request, *cause)
                });
                (now, drained(answer.unwrap_or(Ok(DrainAnswer::Accepted))))
            }
            Act::Undrain { node } => {
                let site = self.sites.get_mut(workload);
                let answer = site.map_or(Ok(()), |site| site.cluster.undrain(now, node));
                (now, drained(answer.map(|()| DrainAnswer::Accepted)))
            }
            Act::Terminate { cloud, cause } => {
                let answer = self.terminate(cloud, *cause);
                (answer.at, answer.result.map_or_else(failed, |()| EffectOutcome::Done))
            }
        }
    }

    fn launch(
        &mut self,
        workload: &WorkloadId,
        effect: &Effect,
        token: &LaunchToken,
        attempt: u32,
    ) -> Answer<CloudId> {
        let now = self.now;
        let site = self.sites.get_mut(workload);
        let pool = site.as_ref().and_then(|site| site.pool(&effect.pool)).cloned();
        let found = site.zip(pool).and_then(|(site, pool)| {
            let cloud = self.clouds.get_mut(&pool.pool.provider)?;
            Some((site, pool, cloud))
        });
        let Some((site, pool, cloud)) = found else {
            // The configuration no longer says how such a machine is made.
            let error = ProviderError::new(FailureClass::Permanent, "sim.pool", "the pool is not configured");
            return Answer { at: now, result: Err(error) };
        };
        *site.asked.entry(pool.id.clone()).or_insert(0) += 1;
        let habits = site.habits.entry(pool.id.clone()).or_default();
        let here = site.machines.iter().filter(|machine| machine.pool == pool.id).count();
        let sold_out = habits.stock.is_some_and(|stock| here >= stock).then_some(FailureClass::OutOfCapacity);
        let key = (workload.clone(), pool.id.clone());
        let refused = self.refusing.get(&key).filter(|(until, _)| now < *until).map(|(_, class)| *class);
        // A refusal promises that no machine will come, so an open launch is never refused.
        let refused = if cloud.is_open(token) { None } else { refused.or(habits.refuse).or(sold_out) };
        let template = refused.map(|class| serde_json::json!({ "refuse": class }));
        let spec = LaunchSpec {
            workload: workload.clone(),
            pool: pool.id.clone(),
            instance: effect.instance.clone(),
            attempt,
            kind: NodeKind::Worker,
            instance_type: pool.instance_type.clone(),
            resources: pool.resources.clone(),
            labels: pool.labels.clone(),
            taints: Default::default(),
            tags: BTreeMap::new(),
            template: template.unwrap_or_default(),
            environment: BTreeMap::new(),
        };
        let before = cloud.launched();
        let mut answer = cloud.launch(&spec, token);
        if let (Some(class), Err(error)) = (refused, &mut answer.result) {
            *error = ProviderError::new(class, "OSTLER-P002", "refused, as the scenario says");
            if let Some(capacity_type) =
                pool.capacity_type.as_deref().filter(|_| class == FailureClass::Quota)
            {
                let label = [(CAPACITY_TYPE.into(), capacity_type.into())].into();
                *error = error.clone().covering(quota_scope(&pool.instance_type, &pool.resources, label));
            }
        }
        if cloud.is_open(token) {
            self.troubled_until = self.troubled_until.max(answer.at);
        }
        self.tally.machines += (cloud.launched() - before) as u64;
        if let (Ok(id), true) = (&answer.result, habits.fleeting > 0) {
            habits.fleeting -= 1;
            cloud.kill(id);
        }
        let provider = pool.pool.provider.clone();
        self.look_around();
        Answer { at: answer.at, result: answer.result.map(|id| named_id(&provider, &id)) }
    }

    fn appears_in(&self, workload: &WorkloadId, effect: &Effect) -> Millis {
        let pool = self.sites.get(workload).and_then(|site| site.pool(&effect.pool));
        let cloud = pool.and_then(|pool| self.clouds.get(&pool.pool.provider));
        cloud.map_or(Millis(0), |cloud| cloud.habits().appears_in)
    }

    fn terminate(&mut self, id: &CloudId, cause: EndCause) -> Answer<()> {
        let found =
            split(id).and_then(|(provider, id)| Some((self.clouds.get_mut(&provider)?, provider, id)));
        let Some((cloud, provider, theirs)) = found else {
            return Answer { at: self.now, result: Ok(()) }; // never was
        };
        let before = running(cloud);
        let answer = cloud.terminate(&theirs);
        let after = running(cloud);
        for ended in before.into_iter().filter(|id| !after.contains(id)) {
            self.ended.insert(named_id(&provider, &ended), cause);
        }
        self.turn();
        answer
    }
}

fn running(cloud: &FakeCloud) -> BTreeSet<CloudId> {
    let machines = cloud.existing().into_iter();
    machines.filter(|machine| machine.phase != CloudPhase::Stopping).map(|machine| machine.id).collect()
}

fn trouble(what: &str) -> ProviderError {
    ProviderError::new(FailureClass::Transient, "sim.away", what)
}

fn failed(error: ProviderError) -> EffectOutcome {
    EffectOutcome::Failed(error.into())
}

fn drained(answer: Result<DrainAnswer, WorkloadError>) -> EffectOutcome {
    match answer {
        Ok(DrainAnswer::Accepted) => EffectOutcome::Done,
        Ok(DrainAnswer::Rejected(message)) => EffectOutcome::DrainRejected(message),
        Err(error) => EffectOutcome::Failed(error.into()),
    }
}
