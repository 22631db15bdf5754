//! What every provider promises.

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

/// Where machines come from.
///
/// All methods can be called at any time and by several callers at once. A caller that stops waiting drops the future. What the
/// call has begun may still happen: [`list`](Self::list) shows it, and so does the same call when it is repeated. After a crash, a
/// provider needs nothing that was only in memory.
#[async_trait]
pub trait Provider: Any + Send + Sync + fmt::Debug {
    /// What it can do, and how long that takes. Always the same for one object. Makes no calls.
    fn capabilities(&self) -> Capabilities;

    /// All pools that use this provider. Called before everything else, and again whenever the configuration changes. Most providers
    /// can ignore it, because [`launch`](Self::launch) says what they need.
    ///
    /// # Errors
    /// A pool's template is invalid. The previous pools stay in force.
    fn configure(&self, pools: &[ServedPool]) -> Result<(), ProviderError> {
        let _ = pools;
        Ok(())
    }

    /// All machines of this site that exist, of all workloads and pools.
    ///
    /// The listing is complete, or the call fails: a machine that is missing counts as gone. Only a record that cannot be understood is
    /// left out, and named in [`Listing::skipped`]. Machines without the [tags](crate::tags) of this site are not listed. A new machine
    /// may be missing for [`Capabilities::appears_within`].
    async fn list(&self) -> Result<Listing, ProviderError>;

    /// Launches one machine and returns its id. [`list`](Self::list) shows when it runs.
    ///
    /// A `token` creates one machine, however often the call is repeated: at the same time, or after a restart of either side. Each
    /// successful call returns the same id, also when the machine has ended, for as long as the provider remembers it (usually an
    /// hour). Ids are never used again. The machine has its tags from the first moment.
    ///
    /// The machine may get another id while it starts. Then each listing has one of the two, and a repeated launch returns either.
    ///
    /// An error means that no machine was created, with one exception: after [`FailureClass::Transient`], or without an answer in time,
    /// it may exist, and the caller repeats the call with the same token.
    /// If the service keeps the request and may carry it out later, listings have it among their
    /// [`open_launches`](Listing::open_launches).
    ///
    /// [`FailureClass::Transient`]: ostler_model::FailureClass::Transient
    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError>;

    /// Withdraws one of the [`Listing::open_launches`]. `Ok` means that no machine will come of it any more.
    /// A machine that has come already stays, and is listed. The caller does not use the token again.
    async fn cancel(&self, launch: &OpenLaunch) -> Result<(), ProviderError> {
        let _ = launch;
        Ok(())
    }

    /// Terminates one machine, gracefully if possible, and in any case within [`Capabilities::gone_within`].
    ///
    /// `Ok` means that the termination was accepted, and that a restart of the provider does not stop it. [`list`](Self::list) shows when
    /// the machine is gone. A machine that has ended or never existed is `Ok` as well, and so is one of another site, which is left alone.
    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError>;

    /// Makes a running machine join its workload, for providers whose machines do not do that [by themselves](Capabilities::joins_by_itself).
    ///
    /// `Ok` means that the workload's program has been started. The call is repeated after a crash, and must not disturb a program that
    /// already runs for the same [session](crate::variables::SESSION). It may take minutes. Dropping the future stops it.
    async fn install(&self, id: &CloudId, spec: &LaunchSpec) -> Result<(), ProviderError> {
        let _ = (id, spec);
        Ok(())
    }

    /// Looks for what would keep machines of these pools from being launched, without launching any: a wrong credential, a
    /// missing permission, a template that does not exist. `ostler check --live` asks this.
    async fn check(&self, pools: &[ServedPool]) -> Vec<Problem> {
        let configured = self.configure(pools);
        let listed = self.list().await.map(drop);
        configured.and(listed).err().map(|error| Problem { pool: None, error }).into_iter().collect()
    }

    /// What a person should know before relying on a pool in which [`check`](Self::check) has found nothing, such as a permission that
    /// cannot be tried. `ostler check --live` prints it, and still succeeds.
    async fn check_warnings(&self, pool: &ServedPool) -> Vec<String> {
        let _ = pool;
        Vec::new()
    }

    /// The machines of these pools, if they can be listed without any change while another Ostler manages them.
    /// `ostler check --live` compares them with the nodes of their workload.
    async fn peek(&self, pools: &[ServedPool]) -> Option<Vec<CloudInstance>> {
        let _ = pools;
        None
    }

    /// Asks whether such a launch would be accepted, without launching anything. `ostler check --live` asks this for each pool in which
    /// [`check`](Self::check) has found nothing.
    async fn dry_run(&self, spec: &LaunchSpec) -> Result<DryRun, ProviderError> {
        let _ = spec;
        Ok(DryRun::Passed)
    }

    /// What the machine of such a launch has and costs, as far as the provider knows. This is asked at the start and every few minutes, and
    /// stands in for what the configuration leaves out.
    async fn offer(&self, spec: &LaunchSpec) -> Result<Offer, ProviderError> {
        let _ = spec;
        Ok(Offer::default())
    }

    /// Where a person finds more about a machine, e.g. its log file; `None` if there is nothing to say.
    /// Answers at once, from what is known.
    fn details(&self, id: &CloudId) -> Option<String> {
        let _ = id;
        None
    }

    /// What the launch of this record waits for while it has no machine. Answers at once, from what is known.
    fn launch_details(&self, instance: &InstanceId) -> Option<String> {
        let _ = instance;
        None
    }

    /// Tells the nodes of a workload after each observation; `None`: it has failed. For providers whose machines somebody else may
    /// remove, and that must say which of them are at work. Answers at once.
    fn nodes(&self, workload: &WorkloadId, nodes: Option<&Arc<Vec<Node>>>) {
        let _ = (workload, nodes);
    }

    /// The log of a machine, if the provider keeps one on this host.
    fn log_file(&self, id: &CloudId) -> Option<PathBuf> {
        let _ = id;
        None
    }
}

/// What a provider can do. `..Capabilities::default()` stands for what it cannot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Capabilities {
    /// Its machines join the workload by themselves; otherwise [`Provider::install`] makes them.
    pub joins_by_itself: bool,
    /// It decides itself which machine ends: `terminate` ends *some* machine of the pool, not always the one named.
    pub chooses_victims: bool,
    /// Each call answers within this time. A shorter deadline would give up too early.
    pub answers_within: Millis,
    /// A new machine is listed within this time. If a later listing does not show it, it counts as gone, and another one is launched.
    pub appears_within: Millis,
    /// A terminated machine has left the listing within this time.
    pub gone_within: Millis,
    /// The provider's own tools show the [user's tags](LaunchSpec::tags).
    pub shows_tags: bool,
    /// Its listing says when it is about to take a machine away, see [`CloudInstance::notice`].
    pub announces_ends: bool,
}

/// A pool, as far as the provider of its machines is concerned.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServedPool {
    /// Whose pool it is.
    pub workload: WorkloadId,
    /// Its name.
    pub pool: OfferingId,
    /// How machines of it are made, in the provider's own words; `null` if there is nothing to say.
    pub template: serde_json::Value,
}

impl ServedPool {
    /// A launch in this pool, as far as its template says what it is: to try out what would be created.
    pub fn trial(&self) -> LaunchSpec {
        LaunchSpec {
            workload: self.workload.clone(),
            pool: self.pool.clone(),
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

/// Something that keeps machines from being launched.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The pool that it concerns; `None` if it concerns all pools of the provider.
    pub pool: Option<OfferingId>,
    /// What is wrong, and what to do.
    pub error: ProviderError,
}

impl Problem {
    /// Those that a trial of each pool runs into.
    pub async fn of_pools<'p, T>(trials: impl Iterator<Item = (&'p ServedPool, T)>) -> Vec<Self>
    where
        T: Future<Output = Result<(), ProviderError>>,
    {
        let mut problems = Vec::new();
        for (pool, trial) in trials {
            problems.extend(trial.await.err().map(|error| Self { pool: Some(pool.pool.clone()), error }));
        }
        problems
    }
}

/// How a dry run ended that was not refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DryRun {
    /// Nothing speaks against the launch.
    Passed,
    /// It was left out, because it might have created a machine. The text says why.
    Skipped(String),
}

/// A machine as its provider sells it. Zero: not known.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Offer {
    /// Processors, as the machine's operating system counts them.
    pub cpus: u32,
    /// GPUs.
    pub gpus: u32,
    /// The model of the GPUs, such as `L4`.
    pub accelerator: Option<String>,
    /// Memory in bytes.
    pub memory: u64,
    /// Price for an hour.
    pub price: Price,
}

/// What machine is wanted, for whom.
#[derive(Clone, PartialEq)]
pub struct LaunchSpec {
    /// Whose machine it will be.
    pub workload: WorkloadId,
    /// The pool that it counts for.
    pub pool: OfferingId,
    /// The record that asks for it.
    pub instance: InstanceId,
    /// Which attempt of that record this is, from 1.
    pub attempt: u32,
    /// Head or worker.
    pub kind: NodeKind,
    /// The workload's name of the machine type (Ray: instance type name), for reports.
    pub instance_type: String,
    /// What the machine must offer.
    pub resources: Resources,
    /// Labels that the workload's node must have.
    pub labels: Labels,
    /// Taints that a Kubernetes node must register with.
    pub taints: Taints,
    /// The user's tags, which every machine must carry. Those that begin with [`tags::PREFIX`](crate::tags::PREFIX) are
    /// refused.
    pub tags: BTreeMap<String, String>,
    /// How this provider makes machines of this pool, in its own words; `null` if there is nothing to say.
    pub template: serde_json::Value,
    /// What programs on the machine must know to join (e.g. `RAY_ADDRESS`). May hold secrets: a provider passes
    /// them on, and never logs or stores them.
    pub environment: BTreeMap<String, String>,
}

/// The taints of a pool's nodes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Taints {
    /// Those that stay.
    pub permanent: Vec<Taint>,
    /// Those that something in the cluster removes once the node has started.
    pub startup: Vec<Taint>,
}

impl fmt::Debug for LaunchSpec {
    /// Whose machine it is, and the names alone of the environment: its values may be secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LaunchSpec")
            .field("workload", &self.workload)
            .field("pool", &self.pool)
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
    /// Whose machine it will be.
    pub workload: WorkloadId,
    /// The pool that it counts for.
    pub pool: OfferingId,
    /// The token of the launch.
    pub token: LaunchToken,
}

impl OpenLaunch {
    /// The launch that was made with these arguments.
    pub fn of(spec: &LaunchSpec, token: &LaunchToken) -> Self {
        Self { workload: spec.workload.clone(), pool: spec.pool.clone(), token: token.clone() }
    }
}

/// What exists.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Listing {
    /// The machines, by id.
    pub instances: Vec<CloudInstance>,
    /// Launches that may still become machines, unless they are [cancelled](Provider::cancel).
    pub open_launches: Vec<OpenLaunch>,
    /// Machines with the tags of this site that are not where the configuration puts them, such as in another Auto Scaling group.
    /// They belong to another cluster or to an earlier configuration, so only those that the store has launched count.
    pub strays: Vec<CloudInstance>,
    /// Records that carry our tags and could not be understood, each with the reason; the others stand.
    pub skipped: Vec<String>,
    /// What a person should know, such as that something else changes these machines too. `ostler status` shows it.
    pub warnings: Vec<String>,
    /// Pools that the provider itself keeps at a minimum. Ostler does not go below it either, because [`Provider::terminate`] would fail.
    pub minimums: Minimums,
    /// Pools that another autoscaler runs at present. Ostler launches nothing for them.
    pub suspended: Suspended,
    /// Labels that the provider leaves off a pool's new nodes at present. Ostler plans as if their values were empty.
    pub withheld_labels: WithheldLabels,
}

/// The fewest machines that pools can have.
pub type Minimums = BTreeMap<(WorkloadId, OfferingId), u32>;

/// Labels by the workload and the name of their pool.
pub type WithheldLabels = BTreeMap<(WorkloadId, PoolName), Labels>;

/// Pools by their workload and name.
pub type Suspended = BTreeSet<(WorkloadId, PoolName)>;
