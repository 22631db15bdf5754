//! The provider contract on top of EC2.

use crate::api::{AUTO_SCALING, Api, EC2, Location, THROTTLED, TIMEOUT};
use crate::batch::Batch;
use crate::check;
use crate::events::Events;
use crate::group::Groups;
use crate::launch::{self, Launch};
use crate::login::Sources;
use crate::map::{self, Instance, Ours, Reservation};
use crate::market;
use crate::runs::Runs;
use crate::strays;
use async_trait::async_trait;
use ostler_catalogue::Identity;
use ostler_config::AwsConfig;
use ostler_model::{
    Access, CloudId, CloudInstance, CloudPhase, FailureClass, LaunchToken, Millis, OfferingId, WorkloadId,
};
use ostler_provider::{
    Capabilities, DryRun, LaunchSpec, Listing, OpenLaunch, Problem, Provider, ProviderError, ServedPool, now,
    tags,
};
use parking_lot::Mutex;
use serde::de::IgnoredAny;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// For this long, a launch goes on to the next instance that would do.
pub(crate) const PATIENCE: Duration = Duration::from_secs(35);
/// Instances that one call terminates.
const ENDS_MAX: usize = 100;
/// Instances and launches that are remembered.
const KNOWN_MAX: usize = 100_000;

/// Machines that are EC2 instances.
pub struct AwsProvider {
    config: AwsConfig,
    ec2: Arc<Api>,
    groups: Groups,
    /// Auto Scaling groups, and for which pool each of them is.
    pools: Mutex<BTreeMap<String, (WorkloadId, OfferingId)>>,
    /// By kind.
    launches: Mutex<BTreeMap<String, Arc<Launches>>>,
    ends: Batch<String, Result<(), ProviderError>>,
    runs: Runs,
    events: Events,
    /// Why the price of a pool is not known.
    unpriced: Mutex<BTreeMap<(WorkloadId, OfferingId), ProviderError>>,
    /// What the machines of each pool were at the last listing.
    running: Mutex<BTreeMap<(WorkloadId, OfferingId), Vec<Identity>>>,
    known: Mutex<Known>,
}

impl fmt::Debug for AwsProvider {
    /// Without the user data and the parameters, which may hold secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let AwsConfig { site, region, .. } = &self.config;
        f.debug_struct("AwsProvider").field("site", site).field("region", region).finish_non_exhaustive()
    }
}

type Launches = Batch<Launch, Result<CloudId, ProviderError>>;

/// What needs no look.
#[derive(Debug, Default)]
struct Known {
    /// Instances with our tags that are in no Auto Scaling group.
    alone: BTreeSet<String>,
    launched: BTreeMap<LaunchToken, CloudId>,
}

impl AwsProvider {
    /// Nothing is requested yet.
    ///
    /// # Errors
    /// `OSTLER-P823` if the system's certificates cannot be read.
    pub fn open(config: AwsConfig, access: Access) -> Result<Self, ProviderError> {
        let sources = Sources::new(config.profile.as_deref());
        let api = |service| Api::new(service, Location::of(&config), &sources, access);
        let ec2 = Arc::new(api(EC2)?);
        Ok(Self {
            runs: Runs::new(ec2.clone()),
            events: Events::new(ec2.clone()),
            groups: Groups::new(ec2.clone(), api(AUTO_SCALING)?, api(crate::api::EKS)?, &config.site),
            ec2,
            config,
            pools: Mutex::default(),
            launches: Mutex::default(),
            ends: Batch::default(),
            unpriced: Mutex::default(),
            running: Mutex::default(),
            known: Mutex::default(),
        })
    }

    /// The instances of this site, and the members of these groups, that have not ended.
    async fn alive(&self, groups: &[&str]) -> Result<Vec<Instance>, ProviderError> {
        let alive = ["pending", "running", "stopping", "stopped", "shutting-down"];
        let mut instances = self.instances(("instance-state-name", &alive)).await?;
        if !groups.is_empty() {
            let members = self.groups.members(groups).await?;
            instances.extend(members.into_iter().filter(|one| !one.is_of(&self.config.site)));
        }
        Ok(instances)
    }

    /// Instances of this site that one more filter accepts, those that have ended recently, too.
    async fn instances(&self, filter: (&str, &[&str])) -> Result<Vec<Instance>, ProviderError> {
        let site = format!("tag:{}", tags::SITE);
        let filters = [(site.as_str(), &[self.config.site.as_str()][..]), filter];
        let reservations: Vec<Reservation> = self.ec2.all("DescribeInstances", &filters).await?;
        let instances: Vec<_> = reservations.into_iter().flat_map(|all| all.instances.item).collect();
        let mut known = self.known.lock();
        if known.alone.len() > KNOWN_MAX {
            known.alone.clear();
        }
        let alone = instances.iter().filter(|instance| instance.group().is_none());
        known.alone.extend(alone.map(|instance| instance.instance_id.clone()));
        Ok(instances)
    }

    /// The instances that were launched for these tokens, even if they have ended.
    async fn launched(&self, launches: &[Launch]) -> Result<BTreeMap<LaunchToken, CloudId>, ProviderError> {
        // The tag of instances that were launched together lists all of their tokens.
        let patterns: Vec<String> = launches.iter().map(|launch| format!("*{}*", launch.token)).collect();
        let patterns: Vec<&str> = patterns.iter().map(String::as_str).collect();
        let mut found = self.instances((&format!("tag:{}", tags::TOKEN), &patterns)).await?;
        // If there are several for a token, one that exists counts.
        found.sort_by_key(|instance| instance.phase().is_some());
        Ok(found.iter().filter_map(|instance| Some((instance.token()?, instance.id()))).collect())
    }

    /// Launches of one kind, and what came of each.
    async fn run_all(&self, launches: Vec<Launch>) -> Vec<Result<CloudId, ProviderError>> {
        let mut made = match self.launched(&launches).await {
            Ok(found) => found,
            Err(error) => return vec![Err(error); launches.len()],
        };
        let outcome = self.runs.run(&launches, &mut made).await;
        let new = made.values().filter_map(map::instance_id);
        self.known.lock().alone.extend(new.clone().map(str::to_owned));
        self.events.watch(new);
        let answer = |launch: &Launch| match (made.get(&launch.token), &outcome) {
            (Some(id), _) => Ok(id.clone()),
            (None, Err(error)) => Err(error.clone()),
            (None, Ok(())) => Err(no_instance()),
        };
        launches.iter().map(answer).collect()
    }

    /// Terminates instances, and says what came of each.
    async fn end_all(&self, ids: Vec<String>) -> Vec<Result<(), ProviderError>> {
        let ended = self.end(&ids).await;
        if ended.is_ok() || ids.len() == 1 {
            return vec![ended; ids.len()];
        }
        // AWS terminates all of them or none, and one may be unknown by now.
        let mut answers = Vec::new();
        for id in ids {
            answers.push(self.end(&[id]).await);
        }
        answers
    }

    async fn end(&self, ids: &[String]) -> Result<(), ProviderError> {
        let ids = (1..).zip(ids).map(|(n, id)| (format!("InstanceId.{n}"), id.clone())).collect();
        match self.ec2.call::<IgnoredAny>("TerminateInstances", &ids).await? {
            Err(refusal) if refusal.code != "InvalidInstanceID.NotFound" || ids.len() > 1 => {
                Err(refusal.error())
            }
            _ => Ok(()),
        }
    }

    fn remember_types(&self, instances: &[Instance], listing: &Listing) {
        let identities: BTreeMap<CloudId, Identity> =
            instances.iter().map(|one| (one.id(), one.identity())).collect();
        let mut running: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for machine in &listing.instances {
            let identity = identities.get(&machine.id).filter(|identity| !identity.instance_type.is_empty());
            running
                .entry((machine.workload.clone(), machine.pool.clone()))
                .or_default()
                .extend(identity.cloned());
        }
        *self.running.lock() = running;
    }

    /// Checks a pool's template, and its Auto Scaling group.
    async fn try_out(&self, pool: &ServedPool) -> Result<(), ProviderError> {
        let token = LaunchToken::from("ostler-check");
        let launch = Launch::new(&self.config.site, &self.config.template, &pool.trial(), &token)?;
        if let Some(group) = &launch.group {
            self.groups.allow_unprotected(group, pool.template["allow_unprotected"] == true);
            return self.groups.check(group).await;
        }
        Ok(())
    }
}

#[async_trait]
impl Provider for AwsProvider {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            joins_by_itself: true,
            answers_within: Millis((PATIENCE + THROTTLED + TIMEOUT).as_millis() as u64),
            // EC2's lists are eventually consistent.
            appears_within: Millis::secs(30),
            gone_within: Millis::secs(600),
            shows_tags: true,
            announces_ends: true,
            ..Capabilities::default()
        }
    }

    fn configure(&self, pools: &[ServedPool]) -> Result<(), ProviderError> {
        let mut groups = BTreeMap::new();
        for pool in pools {
            let Some(group) = pool.template.get("auto_scaling_group").and_then(Value::as_str) else {
                continue;
            };
            if groups.contains_key(group) {
                let message = format!(
                    "pool {}: another pool uses Auto Scaling group {group}; each needs its own",
                    pool.pool
                );
                return Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P820", message));
            }
            self.groups.allow_unprotected(group, pool.template["allow_unprotected"] == true);
            groups.insert(group.to_owned(), (pool.workload.clone(), pool.pool.clone()));
        }
        *self.pools.lock() = groups;
        self.unpriced.lock().clear();
        Ok(())
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let groups = self.pools.lock().clone();
        let instances = self.alive(&groups.keys().map(String::as_str).collect::<Vec<_>>()).await?;
        let (notices, warnings) = self.events.update(&instances).await;
        let adopted = self.groups.adopted();
        let ours = Ours { site: &self.config.site, groups: &groups, adopted: &adopted, now: now() };
        let mut listing = map::listing(&ours, &instances, &notices);
        strays::separate(&ours, &instances, &mut listing);
        listing.warnings.extend(warnings);
        let unpriced = |((_, pool), error): (&(_, OfferingId), &ProviderError)| {
            format!("pool {pool}: cannot find out its price: {error}")
        };
        listing.warnings.extend(self.unpriced.lock().iter().map(unpriced));
        self.groups.correct(&groups, &instances, &mut listing).await?;
        self.remember_types(&instances, &listing);
        Ok(listing)
    }

    async fn peek(&self, pools: &[ServedPool]) -> Option<Vec<CloudInstance>> {
        self.configure(pools).ok()?;
        let groups = self.pools.lock().clone();
        let instances = self.alive(&groups.keys().map(String::as_str).collect::<Vec<_>>()).await.ok()?;
        let adopted = self.groups.adopted();
        let ours = Ours { site: &self.config.site, groups: &groups, adopted: &adopted, now: now() };
        let mut listing = map::listing(&ours, &instances, &BTreeMap::new());
        strays::separate(&ours, &instances, &mut listing);
        Some(listing.instances)
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let launch = Launch::new(&self.config.site, &self.config.template, spec, token)?;
        if let Some(id) = self.known.lock().launched.get(token) {
            return Ok(id.clone());
        }
        let id = match launch.group.clone() {
            // An instance that has ended may have left its group.
            Some(group) => match self.launched(std::slice::from_ref(&launch)).await?.remove(token) {
                Some(id) => id,
                None => self.groups.launch(&group, launch, PATIENCE).await?,
            },
            None => {
                let most = launch.most();
                let batch = {
                    let mut launches = self.launches.lock();
                    launches.retain(|_, batch| Arc::strong_count(batch) > 1);
                    launches.entry(launch.kind()).or_default().clone()
                };
                let made = batch.ask(launch, most, |launches| self.run_all(launches)).await;
                made.unwrap_or_else(|| Err(interrupted()))?
            }
        };
        let mut known = self.known.lock();
        if known.launched.len() > KNOWN_MAX {
            known.launched.clear();
        }
        known.launched.insert(token.clone(), id.clone());
        Ok(id)
    }

    async fn cancel(&self, launch: &OpenLaunch) -> Result<(), ProviderError> {
        let groups = self.pools.lock().clone();
        for (group, (workload, pool)) in groups {
            if workload == launch.workload && pool == launch.pool {
                return self.groups.cancel(&group, &launch.token, PATIENCE).await;
            }
        }
        Ok(())
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        let Some(instance) = map::instance_id(id) else { return Ok(()) };
        self.events.forget(instance);
        if !self.known.lock().alone.contains(instance) {
            let found: Vec<Reservation> =
                self.ec2.all("DescribeInstances", &[("instance-id", &[instance])]).await?;
            let found = found.into_iter().flat_map(|all| all.instances.item).next();
            let Some(found) = found.filter(|one| !matches!(one.phase(), None | Some(CloudPhase::Stopping)))
            else {
                return Ok(());
            };
            let is_adopted = found.token().is_none()
                && found.group().is_some_and(|group| self.pools.lock().contains_key(group));
            if !found.is_of(&self.config.site) && !is_adopted {
                return Ok(());
            }
            // This may be a former group of the pool. If EC2 terminated the instance, the group would replace it.
            if let Some(group) = found.group() {
                return self.groups.terminate(group, &found.id(), PATIENCE).await;
            }
        }
        let ended = self.ends.ask(instance.to_owned(), ENDS_MAX, |ids| self.end_all(ids)).await;
        ended.unwrap_or_else(|| Err(interrupted()))
    }

    async fn check(&self, pools: &[ServedPool]) -> Vec<Problem> {
        if let Err(error) = self.list().await {
            return vec![Problem { pool: None, error }];
        }
        let mut problems = Problem::of_pools(pools.iter().map(|pool| (pool, self.try_out(pool)))).await;
        let mut errors = vec![self.events.check().await];
        if pools.iter().any(|pool| pool.template.get("auto_scaling_group").is_none()) {
            let instance = self.known.lock().alone.first().cloned();
            errors.push(check::termination(&self.ec2, instance.as_deref()).await);
        }
        problems.extend(
            errors.into_iter().filter_map(|result| Some(Problem { pool: None, error: result.err()? })),
        );
        problems
    }

    async fn check_warnings(&self, pool: &ServedPool) -> Vec<String> {
        match pool.template.get("auto_scaling_group").and_then(Value::as_str) {
            Some(group) => self.groups.check_warnings(group).await,
            None => Vec::new(),
        }
    }

    async fn dry_run(&self, spec: &LaunchSpec) -> Result<DryRun, ProviderError> {
        let token = LaunchToken::of(&spec.instance, spec.attempt);
        let launch = Launch::new(&self.config.site, &self.config.template, spec, &token)?;
        let template = launch::template(&self.config.template, spec)?;
        market::size(&self.ec2, &template.launch).await?;
        market::cost(&self.ec2, &self.config, &template.launch, &[]).await?;
        if launch.group.is_none() {
            self.runs.dry_run(&launch).await?;
        }
        Ok(DryRun::Passed)
    }

    async fn offer(&self, spec: &LaunchSpec) -> Result<ostler_provider::Offer, ProviderError> {
        let template = launch::template(&self.config.template, spec)?;
        let size = market::size(&self.ec2, &template.launch).await?;
        // Work needs the size to get machines at all, so that does not depend on the price.
        let pool = (spec.workload.clone(), spec.pool.clone());
        let running = self.running.lock().get(&pool).cloned().unwrap_or_default();
        let cost = market::cost(&self.ec2, &self.config, &template.launch, &running).await;
        let mut unpriced = self.unpriced.lock();
        unpriced.remove(&pool);
        unpriced.extend(cost.clone().err().map(|error| (pool, error)));
        Ok(ostler_provider::Offer { price: cost.unwrap_or_default(), ..size })
    }

    fn details(&self, id: &CloudId) -> Option<String> {
        let (region, instance) = (&self.config.region, map::instance_id(id)?);
        let command = format!(
            "aws ec2 get-console-output --latest --output text --region {region} --instance-id {instance}"
        );
        Some(self.events.failure(instance).unwrap_or(command))
    }
}

fn no_instance() -> ProviderError {
    let message = "RunInstances: AWS accepted the launch and named no instance";
    ProviderError::new(FailureClass::Transient, "OSTLER-P823", message)
}

fn interrupted() -> ProviderError {
    ProviderError::new(FailureClass::Transient, "OSTLER-P823", "the call to AWS was interrupted")
}
