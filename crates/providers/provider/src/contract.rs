//! The [`Provider`] trait, which every source of machines implements, and the types of its arguments and results.
//!
//! A *site* is one installation of Ostler. Several sites can share a cloud account, and each manages only the machines
//! that carry its own site tag.
//!
//! A *workload* is a Ray, Kubernetes or Polars cluster that Ostler scales. Its configuration names *pools* of machines,
//! and an *offering* is one kind of machine that a pool can launch. An *instance record* is Ostler's stored state of
//! one machine, and exists before the machine does. A [`CloudId`] is the provider's own id of a machine.

use crate::error::ProviderError;
use async_trait::async_trait;
use ostler_model::kube::Taint;
use ostler_model::{
    CloudId, CloudInstance, InstanceId, Labels, LaunchToken, Millis, Node, NodeKind, OfferingId, PoolName,
    Price, Resources, WorkloadId,
};
use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

/// A source of machines, such as EC2, Cluster API or a set of SSH hosts.
///
/// All methods can be called at any time and concurrently. A caller that stops waiting drops the future, but the
/// operation may still take effect; [`list`](Self::list) or a retry of the call then shows the result. A provider must
/// be able to resume after a crash without any in-memory state.
#[async_trait]
pub trait Provider: Any + Send + Sync + fmt::Debug {
    /// The provider's features and time limits. They are constant for one object, and need no API call.
    fn capabilities(&self) -> Capabilities;

    /// Sets the pools that use this provider. Called before any other method, and whenever the configuration changes.
    /// Most providers can ignore the call, because [`LaunchSpec`] has all that they need.
    ///
    /// # Errors
    /// A pool's template is invalid. The previous pools stay in effect.
    fn configure(&self, pools: &[ServedPool]) -> Result<(), ProviderError> {
        let _ = pools;
        Ok(())
    }

    /// Lists all existing machines of this site, across workloads and pools.
    ///
    /// The listing must be complete or the call must fail, because a missing machine counts as terminated. Only a
    /// record that cannot be parsed is left out, and is reported in [`Listing::skipped`]. Machines without this site's
    /// [tags](crate::tags) are not listed. A new machine may be missing for [`Capabilities::appears_within`].
    async fn list(&self) -> Result<Listing, ProviderError>;

    /// Launches one machine and returns its id. [`list`](Self::list) shows when the machine is running.
    ///
    /// The call is idempotent: a `token` creates one machine, even if calls are concurrent or either side restarts.
    /// Each successful call returns the same id, even after the machine was terminated, for as long as the provider
    /// remembers the token (usually an hour). Ids are never reused. The machine has its tags from the moment it exists.
    ///
    /// The machine's id may change while it starts. Each listing then has one of the two ids, and a retry returns
    /// either.
    ///
    /// An error means that no machine was created, except after [`FailureClass::Transient`] or a timeout. In those
    /// cases the machine may exist, and the caller retries with the same token. If the service has queued the request,
    /// listings report it in [`open_launches`](Listing::open_launches).
    ///
    /// [`FailureClass::Transient`]: ostler_model::FailureClass::Transient
    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError>;

    /// Cancels one of the [`Listing::open_launches`]. `Ok` means that the launch will no longer create a machine.
    /// A machine that already exists is kept and listed. The caller does not use the token again.
    async fn cancel(&self, launch: &OpenLaunch) -> Result<(), ProviderError> {
        let _ = launch;
        Ok(())
    }

    /// Terminates one machine, gracefully if possible, and in any case within [`Capabilities::gone_within`].
    ///
    /// `Ok` means that the termination was accepted and survives a restart of the provider. [`list`](Self::list) shows
    /// when the machine is gone. The result is also `Ok` for a machine that is already terminated, never existed, or
    /// belongs to another site. A machine of another site is not touched.
    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError>;

    /// Makes a running machine join its workload. Only needed if [`Capabilities::joins_by_itself`] is false.
    ///
    /// `Ok` means that the workload's program has been started. The call is retried after a crash, and must not disturb
    /// a program that already runs for the same [session](crate::variables::SESSION), which in Ray lasts until the head
    /// is started anew. The call may take minutes, and dropping the future aborts it.
    async fn install(&self, id: &CloudId, spec: &LaunchSpec) -> Result<(), ProviderError> {
        let _ = (id, spec);
        Ok(())
    }

    /// Finds what would prevent launches in these pools, such as wrong credentials, a missing permission or a missing
    /// template. Launches nothing. Called by `ostler check --live`.
    async fn check(&self, pools: &[ServedPool]) -> Vec<CheckFailure> {
        let configured = self.configure(pools);
        let listed = self.list().await.map(drop);
        match configured.and(listed) {
            Ok(()) => Vec::new(),
            Err(error) => vec![CheckFailure { offering: None, error }],
        }
    }

    /// Caveats about a pool that passed [`check`](Self::check), such as a permission that cannot be tested.
    /// `ostler check --live` prints them, and still succeeds.
    async fn check_warnings(&self, pool: &ServedPool) -> Vec<String> {
        let _ = pool;
        Vec::new()
    }

    /// Lists the machines of these pools without side effects, so that it is safe while another Ostler manages them.
    /// `None` if that is not possible. `ostler check --live` compares the machines with the nodes of their workload.
    async fn list_read_only(&self, pools: &[ServedPool]) -> Option<Vec<CloudInstance>> {
        let _ = pools;
        None
    }

    /// Tests whether a launch would be accepted, without launching anything. `ostler check --live` calls this for each
    /// pool that passed [`check`](Self::check).
    async fn dry_run(&self, spec: &LaunchSpec) -> Result<DryRun, ProviderError> {
        let _ = spec;
        Ok(DryRun::Passed)
    }

    /// The resources and price of the machine that `spec` would launch, as far as the provider knows them. Called at
    /// startup and every few minutes, to fill in values that the configuration omits.
    async fn offer(&self, spec: &LaunchSpec) -> Result<Offer, ProviderError> {
        let _ = spec;
        Ok(Offer::default())
    }

    /// Where a user finds more about a machine, such as the path of its log file. Must return at once, from cached
    /// data.
    fn details(&self, id: &CloudId) -> Option<String> {
        let _ = id;
        None
    }

    /// What the launch of an instance record is waiting for while it has no machine. Must return at once, from cached
    /// data.
    fn launch_details(&self, instance: &InstanceId) -> Option<String> {
        let _ = instance;
        None
    }

    /// Receives the nodes of a workload after each observation, or `None` if the observation failed. A provider needs
    /// them if another controller can remove its machines and must be told which are busy. Must return at once.
    fn observe_nodes(&self, workload: &WorkloadId, nodes: Option<&Arc<Vec<Node>>>) {
        let _ = (workload, nodes);
    }

    /// The path of a machine's log, if the provider keeps one on this host.
    fn log_file(&self, id: &CloudId) -> Option<PathBuf> {
        let _ = id;
        None
    }
}

/// A provider's features and time limits. In the default value, every feature is off and every limit is zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Capabilities {
    /// Whether machines join their workload without a call of [`Provider::install`].
    pub joins_by_itself: bool,
    /// Whether [`Provider::terminate`] may remove a different machine of the pool than the one that was named.
    pub chooses_victims: bool,
    /// The longest that a call takes. Callers must not use a shorter timeout.
    pub responds_within: Millis,
    /// The longest that a new machine can be missing from listings. After that it counts as lost, and is replaced.
    pub appears_within: Millis,
    /// The longest that a terminated machine stays in listings.
    pub gone_within: Millis,
    /// Whether the service's own tools show the [user's tags](LaunchSpec::tags).
    pub shows_tags: bool,
    /// Whether listings warn before the service reclaims a machine, see [`CloudInstance::notice`].
    pub has_termination_notices: bool,
}

/// The part of a pool's configuration that its provider needs, for one offering of the pool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServedPool {
    /// The workload that the pool belongs to.
    pub workload: WorkloadId,
    /// The offering that `template` describes.
    pub offering: OfferingId,
    /// Provider-specific launch settings, or `null` if there are none.
    pub template: serde_json::Value,
}

impl ServedPool {
    /// A launch specification with this pool's template and placeholders for the rest, for dry runs and price lookups.
    pub fn dry_run_spec(&self) -> LaunchSpec {
        LaunchSpec {
            workload: self.workload.clone(),
            offering: self.offering.clone(),
            instance: "ostler-check".into(),
            attempt: 1,
            kind: NodeKind::Worker,
            instance_type: String::new(),
            resources: Resources::default(),
            labels: Labels::default(),
            taints: Taints::default(),
            tags: BTreeMap::new(),
            template: self.template.clone(),
            environment: BTreeMap::new(),
        }
    }
}

/// An error found by [`Provider::check`] that would prevent launches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckFailure {
    /// The affected offering, or `None` if all pools of the provider are affected.
    pub offering: Option<OfferingId>,
    /// What is wrong, and how to fix it.
    pub error: ProviderError,
}

impl CheckFailure {
    /// Runs one check per pool, in order, and collects the failures.
    pub async fn from_pool_checks<'p, T>(checks: impl Iterator<Item = (&'p ServedPool, T)>) -> Vec<Self>
    where
        T: Future<Output = Result<(), ProviderError>>,
    {
        let mut failures = Vec::new();
        for (pool, check) in checks {
            if let Err(error) = check.await {
                failures.push(Self { offering: Some(pool.offering.clone()), error });
            }
        }
        failures
    }
}

/// The outcome of a [`Provider::dry_run`] that did not fail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DryRun {
    /// Nothing was found that would prevent the launch.
    Passed,
    /// The dry run was skipped because it might have created a machine. Holds the explanation for the user.
    Skipped(String),
}

/// The resources and price of a machine type, according to its provider. Zero means unknown.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Offer {
    /// The number of logical CPUs, as the machine's operating system counts them.
    pub cpus: u32,
    /// The number of GPUs.
    pub gpus: u32,
    /// The GPU model, such as `L4`.
    pub accelerator: Option<String>,
    /// Memory in bytes.
    pub memory: u64,
    /// The price per hour.
    pub price: Price,
}

/// Everything that a provider needs to launch one machine.
#[derive(Clone, PartialEq)]
pub struct LaunchSpec {
    /// The workload that the machine will join.
    pub workload: WorkloadId,
    /// The offering to launch.
    pub offering: OfferingId,
    /// The instance record that the machine is launched for.
    pub instance: InstanceId,
    /// The number of this launch attempt for the instance record, starting at 1.
    pub attempt: u32,
    /// Whether the machine is a head or a worker.
    pub kind: NodeKind,
    /// The workload's name for the machine type (in Ray, the instance type name). Only used in reports.
    pub instance_type: String,
    /// The resources that the machine must offer.
    pub resources: Resources,
    /// Labels that the machine's node must have.
    pub labels: Labels,
    /// Taints that a Kubernetes node must register with.
    pub taints: Taints,
    /// The user's tags, which the machine must carry. Keys that begin with [`tags::PREFIX`](crate::tags::PREFIX) are
    /// rejected.
    pub tags: BTreeMap<String, String>,
    /// Provider-specific launch settings, or `null` if there are none.
    pub template: serde_json::Value,
    /// Environment variables that the machine needs to join, such as `RAY_ADDRESS`. They may hold secrets, so a
    /// provider passes them on but never logs or stores them.
    pub environment: BTreeMap<String, String>,
}

/// The taints of a pool's nodes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Taints {
    /// Taints that a node keeps for its whole life.
    pub permanent: Vec<Taint>,
    /// Taints that a controller in the cluster removes once the node has started.
    pub startup: Vec<Taint>,
}

impl fmt::Debug for LaunchSpec {
    /// Prints only the names of the environment variables, because their values may be secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LaunchSpec")
            .field("workload", &self.workload)
            .field("pool", &self.offering)
            .field("instance", &self.instance)
            .field("attempt", &self.attempt)
            .field("kind", &self.kind)
            .field("resources", &self.resources)
            .field("environment", &self.environment.keys())
            .finish_non_exhaustive()
    }
}

/// A launch that the service has received and may still carry out, but that has no machine yet.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct OpenLaunch {
    /// The workload that the machine will join.
    pub workload: WorkloadId,
    /// The offering that is being launched.
    pub offering: OfferingId,
    /// The idempotency token that was passed to [`Provider::launch`].
    pub token: LaunchToken,
}

impl OpenLaunch {
    /// Identifies the call of [`Provider::launch`] that had these arguments.
    pub fn new(spec: &LaunchSpec, token: &LaunchToken) -> Self {
        Self { workload: spec.workload.clone(), offering: spec.offering.clone(), token: token.clone() }
    }
}

/// The result of [`Provider::list`]: a site's machines, and the provider's current restrictions.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Listing {
    /// The machines, ordered by id.
    pub instances: Vec<CloudInstance>,
    /// Launches that may still become machines, unless they are [cancelled](Provider::cancel).
    pub open_launches: Vec<OpenLaunch>,
    /// Machines with this site's tags in an unexpected place, such as another Auto Scaling group. They belong to
    /// another cluster or to an earlier configuration, so Ostler manages such a machine only if it has an instance
    /// record of the launch.
    pub strays: Vec<CloudInstance>,
    /// One message for each record that has this site's tags but could not be parsed. The rest of the listing is valid.
    pub skipped: Vec<String>,
    /// Warnings for `ostler status`, such as that another controller also changes these machines.
    pub warnings: Vec<String>,
    /// Minimum sizes that the service enforces. Ostler respects them, because [`Provider::terminate`] would fail.
    pub minimums: MinimumSizes,
    /// Pools that another autoscaler currently scales. Ostler launches nothing for them.
    pub suspended: SuspendedPools,
    /// Labels that the provider currently omits from a pool's new nodes. Ostler plans as if their values were empty.
    pub withheld_labels: WithheldLabels,
}

/// The minimum number of machines, by workload and offering.
pub type MinimumSizes = BTreeMap<(WorkloadId, OfferingId), u32>;

/// Labels that new nodes will not get, by workload and pool.
pub type WithheldLabels = BTreeMap<(WorkloadId, PoolName), Labels>;

/// The pools that another autoscaler scales, each with its workload.
pub type SuspendedPools = BTreeSet<(WorkloadId, PoolName)>;
