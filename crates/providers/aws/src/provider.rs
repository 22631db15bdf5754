//! Implements the [`Provider`] trait for EC2.
//!
//! A pool either names an Auto Scaling group, which [`Groups`] scales, or gets standalone instances from
//! `RunInstances`. Concurrent launches and terminations of standalone instances are batched.
//!
//! A *site* is one installation of Ostler. It manages the instances that carry its site tag, and the untagged members
//! of its Auto Scaling groups.
//!
//! A *workload* is a cluster that Ostler scales, and an *offering* is one kind of machine that one of its pools can
//! launch. A launch *token* is the idempotency key of a launch, and is stored in a tag of its instance.

use crate::api::{AUTO_SCALING, Api, CallTarget, EC2, THROTTLE_RETRY_WINDOW, TIMEOUT};
use crate::batch::Batch;
use crate::check;
use crate::credentials::CredentialSources;
use crate::events::Events;
use crate::group::Groups;
use crate::instance_types;
use crate::instances::{self, Instance, OwnershipContext, Reservation};
use crate::launch::{self, Launch};
use crate::run_instances::Launcher;
use crate::strays;
use async_trait::async_trait;
use ostler_catalogue::Identity;
use ostler_config::AwsConfig;
use ostler_model::{
    Access, CloudId, CloudInstance, CloudPhase, FailureClass, LaunchToken, Millis, OfferingId, WorkloadId,
};
use ostler_provider::{
    Capabilities, CheckFailure, DryRun, LaunchSpec, Listing, OpenLaunch, Provider, ProviderError, ServedPool,
    now, tags,
};
use parking_lot::Mutex;
use serde::de::IgnoredAny;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// How long a launch keeps trying alternative instances, and how long a call waits for an Auto Scaling group.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(35);
/// The most instances in one `TerminateInstances` call.
const TERMINATION_BATCH_MAX: usize = 100;
/// A collection in [`Cache`] is cleared when it has more entries than this.
const CACHE_ENTRIES_MAX: usize = 100_000;

/// The provider whose machines are EC2 instances.
pub struct AwsProvider {
    config: AwsConfig,
    ec2: Arc<Api>,
    groups: Groups,
    /// The workload and offering of each configured Auto Scaling group, by the group's name.
    group_offerings: Mutex<BTreeMap<String, (WorkloadId, OfferingId)>>,
    /// Pending launches, by [`Launch::batch_key`].
    launch_batches: Mutex<BTreeMap<String, Arc<LaunchBatch>>>,
    /// Pending terminations. Each request is an EC2 instance id.
    terminations: Batch<String, Result<(), ProviderError>>,
    launcher: Launcher,
    events: Events,
    /// The error of each offering whose last price lookup failed. Listings report them as warnings.
    price_errors: Mutex<BTreeMap<(WorkloadId, OfferingId), ProviderError>>,
    /// The instance type, capacity type and zone of each offering's machines at the last listing, for pricing.
    running: Mutex<BTreeMap<(WorkloadId, OfferingId), Vec<Identity>>>,
    cache: Mutex<Cache>,
}

impl fmt::Debug for AwsProvider {
    /// Omits the user data and the launch parameters, which may hold secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let AwsConfig { site, region, .. } = &self.config;
        f.debug_struct("AwsProvider").field("site", site).field("region", region).finish_non_exhaustive()
    }
}

type LaunchBatch = Batch<Launch, Result<CloudId, ProviderError>>;

/// Facts about instances that save a `DescribeInstances` call.
#[derive(Debug, Default)]
struct Cache {
    /// The EC2 ids of this site's instances that are in no Auto Scaling group.
    standalone: BTreeSet<String>,
    /// The results of successful launches.
    launched: BTreeMap<LaunchToken, CloudId>,
}

impl AwsProvider {
    /// Creates the provider without making any API call.
    ///
    /// # Errors
    /// `OSTLER-P823` if the system's certificates cannot be read.
    pub fn open(config: AwsConfig, access: Access) -> Result<Self, ProviderError> {
        let sources = CredentialSources::new(config.profile.as_deref());
        let api = |service| Api::new(service, CallTarget::from_config(&config), &sources, access);
        let ec2 = Arc::new(api(EC2)?);
        Ok(Self {
            launcher: Launcher::new(ec2.clone()),
            events: Events::new(ec2.clone()),
            groups: Groups::new(ec2.clone(), api(AUTO_SCALING)?, api(crate::api::EKS)?, &config.site),
            ec2,
            config,
            group_offerings: Mutex::default(),
            launch_batches: Mutex::default(),
            terminations: Batch::default(),
            price_errors: Mutex::default(),
            running: Mutex::default(),
            cache: Mutex::default(),
        })
    }

    /// The instances of this site that are not terminated, plus the other instances of the Auto Scaling `groups`.
    async fn list_instances(&self, groups: &[&str]) -> Result<Vec<Instance>, ProviderError> {
        let live_states = ["pending", "running", "stopping", "stopped", "shutting-down"];
        let mut instances = self.describe_instances(("instance-state-name", &live_states)).await?;
        if !groups.is_empty() {
            let members = self.groups.members(groups).await?;
            instances
                .extend(members.into_iter().filter(|instance| !instance.belongs_to_site(&self.config.site)));
        }
        Ok(instances)
    }

    /// The instances of this site that match `filter`. EC2 also returns recently terminated ones.
    async fn describe_instances(&self, filter: (&str, &[&str])) -> Result<Vec<Instance>, ProviderError> {
        let site = format!("tag:{}", tags::SITE);
        let filters = [(site.as_str(), &[self.config.site.as_str()][..]), filter];
        let reservations: Vec<Reservation> = self.ec2.describe("DescribeInstances", &filters).await?;
        let instances: Vec<_> =
            reservations.into_iter().flat_map(|reservation| reservation.instances.item).collect();

        let mut cache = self.cache.lock();
        if cache.standalone.len() > CACHE_ENTRIES_MAX {
            cache.standalone.clear();
        }
        let standalone = instances.iter().filter(|instance| instance.group().is_none());
        cache.standalone.extend(standalone.map(|instance| instance.instance_id.clone()));
        Ok(instances)
    }

    /// Finds the instances that already exist for the tokens of `launches`, including terminated ones.
    async fn find_launched(
        &self,
        launches: &[Launch],
    ) -> Result<BTreeMap<LaunchToken, CloudId>, ProviderError> {
        // Instances that were launched in one call share a tag that lists all of their tokens, so match a substring.
        let patterns: Vec<String> = launches.iter().map(|launch| format!("*{}*", launch.token)).collect();
        let patterns: Vec<&str> = patterns.iter().map(String::as_str).collect();
        let mut found = self.describe_instances((&format!("tag:{}", tags::TOKEN), &patterns)).await?;

        // If a token has several instances, prefer one that is not terminated: the last entry wins in the map.
        found.sort_by_key(|instance| instance.phase().is_some());
        Ok(found.iter().filter_map(|instance| Some((instance.token()?, instance.id()))).collect())
    }

    /// Carries out launches that have the same batch key, and returns their results in order.
    async fn launch_batch(&self, launches: Vec<Launch>) -> Vec<Result<CloudId, ProviderError>> {
        // A retried launch may already have its instance.
        let mut launched = match self.find_launched(&launches).await {
            Ok(found) => found,
            Err(error) => return vec![Err(error); launches.len()],
        };
        let outcome = self.launcher.run(&launches, &mut launched).await;

        let instance_ids = launched.values().filter_map(instances::instance_id);
        self.cache.lock().standalone.extend(instance_ids.clone().map(str::to_owned));
        self.events.watch(instance_ids);

        let result_for = |launch: &Launch| match (launched.get(&launch.token), &outcome) {
            (Some(id), _) => Ok(id.clone()),
            (None, Err(error)) => Err(error.clone()),
            (None, Ok(())) => Err(no_instance_error()),
        };
        launches.iter().map(result_for).collect()
    }

    /// Terminates standalone instances, and returns their results in order.
    async fn terminate_batch(&self, ids: Vec<String>) -> Vec<Result<(), ProviderError>> {
        let result = self.terminate_instances(&ids).await;
        if result.is_ok() || ids.len() == 1 {
            return vec![result; ids.len()];
        }

        // One bad id, such as that of an instance that no longer exists, fails the whole call. Retry one by one.
        let mut results = Vec::new();
        for id in ids {
            results.push(self.terminate_instances(&[id]).await);
        }
        results
    }

    /// Calls `TerminateInstances`. With a single id, an unknown instance counts as terminated.
    async fn terminate_instances(&self, ids: &[String]) -> Result<(), ProviderError> {
        let ids = (1..).zip(ids).map(|(n, id)| (format!("InstanceId.{n}"), id.clone())).collect();
        match self.ec2.call::<IgnoredAny>("TerminateInstances", &ids).await? {
            Err(api_error) if api_error.code != "InvalidInstanceID.NotFound" || ids.len() > 1 => {
                Err(api_error.to_provider_error())
            }
            _ => Ok(()),
        }
    }

    /// Records which instance types each offering runs, so that [`offer`](Provider::offer) can report their mean price.
    fn record_instance_types(&self, instances: &[Instance], listing: &Listing) {
        let identities: BTreeMap<CloudId, Identity> =
            instances.iter().map(|instance| (instance.id(), instance.identity())).collect();
        let mut running: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for machine in &listing.instances {
            let types = running.entry((machine.workload.clone(), machine.offering.clone())).or_default();
            if let Some(identity) = identities.get(&machine.id)
                && !identity.instance_type.is_empty()
            {
                types.push(identity.clone());
            }
        }
        *self.running.lock() = running;
    }

    /// Validates a pool's template, and checks its Auto Scaling group if it has one.
    async fn check_pool(&self, pool: &ServedPool) -> Result<(), ProviderError> {
        let token = LaunchToken::from("ostler-check");
        let launch = Launch::new(&self.config.site, &self.config.template, &pool.dry_run_spec(), &token)?;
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
            responds_within: Millis((WAIT_TIMEOUT + THROTTLE_RETRY_WINDOW + TIMEOUT).as_millis() as u64),
            // EC2's API is eventually consistent.
            appears_within: Millis::secs(30),
            gone_within: Millis::secs(600),
            shows_tags: true,
            has_termination_notices: true,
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
                    pool.offering
                );
                return Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P820", message));
            }
            self.groups.allow_unprotected(group, pool.template["allow_unprotected"] == true);
            groups.insert(group.to_owned(), (pool.workload.clone(), pool.offering.clone()));
        }
        *self.group_offerings.lock() = groups;
        self.price_errors.lock().clear();
        Ok(())
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let groups = self.group_offerings.lock().clone();
        let instances = self.list_instances(&groups.keys().map(String::as_str).collect::<Vec<_>>()).await?;
        let (notices, warnings) = self.events.update(&instances).await;

        let adopted = self.groups.adopted();
        let context =
            OwnershipContext { site: &self.config.site, groups: &groups, adopted: &adopted, now: now() };
        let mut listing = instances::listing(&context, &instances, &notices);
        strays::separate(&context, &instances, &mut listing);

        listing.warnings.extend(warnings);
        for ((_, offering), error) in self.price_errors.lock().iter() {
            listing.warnings.push(format!("pool {offering}: cannot find out its price: {error}"));
        }

        self.groups.reconcile_listing(&groups, &instances, &mut listing).await?;
        self.record_instance_types(&instances, &listing);
        Ok(listing)
    }

    async fn list_read_only(&self, pools: &[ServedPool]) -> Option<Vec<CloudInstance>> {
        self.configure(pools).ok()?;
        let groups = self.group_offerings.lock().clone();
        let instances =
            self.list_instances(&groups.keys().map(String::as_str).collect::<Vec<_>>()).await.ok()?;
        let adopted = self.groups.adopted();
        let context =
            OwnershipContext { site: &self.config.site, groups: &groups, adopted: &adopted, now: now() };
        let mut listing = instances::listing(&context, &instances, &BTreeMap::new());
        strays::separate(&context, &instances, &mut listing);
        Some(listing.instances)
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let launch = Launch::new(&self.config.site, &self.config.template, spec, token)?;
        if let Some(id) = self.cache.lock().launched.get(token) {
            return Ok(id.clone());
        }

        let id = match launch.group.clone() {
            // Search by token first, because a terminated instance may no longer be a member of its group.
            Some(group) => match self.find_launched(std::slice::from_ref(&launch)).await?.remove(token) {
                Some(id) => id,
                None => self.groups.launch(&group, launch, WAIT_TIMEOUT).await?,
            },
            None => {
                let max_size = launch.max_batch_size();
                let batch = {
                    let mut batches = self.launch_batches.lock();
                    // Drop the batches that no caller is using.
                    batches.retain(|_, batch| Arc::strong_count(batch) > 1);
                    batches.entry(launch.batch_key()).or_default().clone()
                };
                let result = batch.submit(launch, max_size, |launches| self.launch_batch(launches)).await;
                result.unwrap_or_else(|| Err(interrupted_error()))?
            }
        };

        let mut cache = self.cache.lock();
        if cache.launched.len() > CACHE_ENTRIES_MAX {
            cache.launched.clear();
        }
        cache.launched.insert(token.clone(), id.clone());
        Ok(id)
    }

    async fn cancel(&self, launch: &OpenLaunch) -> Result<(), ProviderError> {
        let groups = self.group_offerings.lock().clone();
        for (group, (workload, offering)) in groups {
            if workload == launch.workload && offering == launch.offering {
                return self.groups.cancel(&group, &launch.token, WAIT_TIMEOUT).await;
            }
        }
        Ok(())
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        let Some(instance) = instances::instance_id(id) else { return Ok(()) };
        self.events.unwatch(instance);

        // Unless the instance is known to be a standalone one of this site, look up its owner and its group.
        if !self.cache.lock().standalone.contains(instance) {
            let found: Vec<Reservation> =
                self.ec2.describe("DescribeInstances", &[("instance-id", &[instance])]).await?;
            let found = found.into_iter().flat_map(|reservation| reservation.instances.item).next();
            let Some(found) =
                found.filter(|instance| !matches!(instance.phase(), None | Some(CloudPhase::Stopping)))
            else {
                return Ok(());
            };

            // An instance without a launch token belongs to Ostler if it is in a configured group.
            let is_adopted = found.token().is_none()
                && found.group().is_some_and(|group| self.group_offerings.lock().contains_key(group));
            if !found.belongs_to_site(&self.config.site) && !is_adopted {
                return Ok(());
            }

            // Go through the group even if the pool no longer names it, or the group would replace the instance.
            if let Some(group) = found.group() {
                return self.groups.terminate(group, &found.id(), WAIT_TIMEOUT).await;
            }
        }

        let result = self
            .terminations
            .submit(instance.to_owned(), TERMINATION_BATCH_MAX, |ids| self.terminate_batch(ids))
            .await;
        result.unwrap_or_else(|| Err(interrupted_error()))
    }

    async fn check(&self, pools: &[ServedPool]) -> Vec<CheckFailure> {
        if let Err(error) = self.list().await {
            return vec![CheckFailure { offering: None, error }];
        }
        let mut failures =
            CheckFailure::from_pool_checks(pools.iter().map(|pool| (pool, self.check_pool(pool)))).await;

        let mut results = vec![self.events.check().await];
        // Only pools without an Auto Scaling group need the permission `ec2:TerminateInstances`.
        if pools.iter().any(|pool| pool.template.get("auto_scaling_group").is_none()) {
            let instance = self.cache.lock().standalone.first().cloned();
            results.push(check::can_terminate(&self.ec2, instance.as_deref()).await);
        }
        for error in results.into_iter().filter_map(Result::err) {
            failures.push(CheckFailure { offering: None, error });
        }
        failures
    }

    async fn check_warnings(&self, pool: &ServedPool) -> Vec<String> {
        match pool.template.get("auto_scaling_group").and_then(Value::as_str) {
            Some(group) => self.groups.check_warnings(group).await,
            None => Vec::new(),
        }
    }

    async fn dry_run(&self, spec: &LaunchSpec) -> Result<DryRun, ProviderError> {
        let token = LaunchToken::from_attempt(&spec.instance, spec.attempt);
        let launch = Launch::new(&self.config.site, &self.config.template, spec, &token)?;
        let template = launch::merge_templates(&self.config.template, spec)?;

        // Only errors matter here, such as an unknown instance type, a missing permission or a bad price file.
        instance_types::minimum_resources(&self.ec2, &template.launch).await?;
        instance_types::hourly_price(&self.ec2, &self.config, &template.launch, &[]).await?;

        // Auto Scaling has no dry runs.
        if launch.group.is_none() {
            self.launcher.dry_run(&launch).await?;
        }
        Ok(DryRun::Passed)
    }

    async fn offer(&self, spec: &LaunchSpec) -> Result<ostler_provider::Offer, ProviderError> {
        let template = launch::merge_templates(&self.config.template, spec)?;
        let size = instance_types::minimum_resources(&self.ec2, &template.launch).await?;

        // The planner needs the size to launch machines for pending work, but can do without the price. So a failed
        // price lookup must not fail the call, and only becomes a warning.
        let key = (spec.workload.clone(), spec.offering.clone());
        let running = self.running.lock().get(&key).cloned().unwrap_or_default();
        let price = instance_types::hourly_price(&self.ec2, &self.config, &template.launch, &running).await;
        let mut price_errors = self.price_errors.lock();
        price_errors.remove(&key);
        if let Err(error) = &price {
            price_errors.insert(key, error.clone());
        }
        Ok(ostler_provider::Offer { price: price.unwrap_or_default(), ..size })
    }

    fn details(&self, id: &CloudId) -> Option<String> {
        let region = &self.config.region;
        let instance = instances::instance_id(id)?;
        let command = format!(
            "aws ec2 get-console-output --latest --output text --region {region} --instance-id {instance}"
        );
        Some(self.events.failure(instance).unwrap_or(command))
    }
}

fn no_instance_error() -> ProviderError {
    let message = "RunInstances: AWS accepted the launch and named no instance";
    ProviderError::new(FailureClass::Transient, "OSTLER-P823", message)
}

fn interrupted_error() -> ProviderError {
    ProviderError::new(FailureClass::Transient, "OSTLER-P823", "the call to AWS was interrupted")
}
