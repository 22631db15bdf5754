//! How a workload is scaled: every setting with its unit and default.

use crate::backoff::Backoff;
use crate::calendar::Window;
use crate::headroom::{AutoHeadroom, PoolHeadroom};
use crate::id::OfferingId;
use crate::id::{PoolName, PoolRef};
use crate::kube::KubePolicy;
use crate::offering::Offering;
use crate::ownership::Ownership;
use crate::time::{Millis, Timestamp};
use crate::totals::Totals;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// The settings of one workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// What kind of workload it is, with the settings that only this kind has.
    #[serde(flatten)]
    pub workload: WorkloadPolicy,
    /// Workers that exist at most over all pools; `None` is no limit.
    pub max_workers: Option<u32>,
    /// What all workers may have and cost together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<Totals>,
    /// The largest percentage of a pool's cores in one spot market; `None` is a third.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_spot_share: Option<u32>,
    /// Higher minimums at certain hours.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub schedule: Vec<ScheduledMin>,
    /// `headroom: auto`. Not for Polars.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto_headroom: Option<AutoHeadroom>,
    /// Launches of one pool in one pass: `ceil(speed × running)`, at least one; in hundredths (100 is Ray's 1.0).
    /// It is [`Self::NO_SPEED_LIMIT`] unless the user has set it.
    pub upscaling_speed_percent: u32,
    /// Instances in `Requested` at most, over all pools.
    pub max_concurrent_launches: u32,
    /// Remove machines whose launch configuration is no longer the pool's.
    pub replace_outdated: bool,
    /// After a pool timed out on us, its availability recovers from none to full over this time.
    pub availability_recovery: Millis,
    /// A pool that refused a launch is not asked again for this long, doubled with each refusal in a row.
    pub launch_backoff: Millis,
    /// The longest that `launch_backoff` grows to.
    pub launch_backoff_max: Millis,
    /// The user has set neither of these two, so a shortage is probed more often while work waits for it.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub probes_shortages: bool,
    /// How long the work on a busy node has to leave when the node must go for a limit or a new configuration.
    pub drain_grace: Millis,
    /// Ostler sets machines up after they are created (Ray: node updaters); otherwise they join by themselves.
    pub install: bool,
    /// Pools whose machines join by themselves even so.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub joining_pools: BTreeSet<OfferingId>,
    /// Which of its machines need proof that they belong to it.
    #[serde(default, skip_serializing_if = "Ownership::is_empty")]
    pub ownership: Ownership,
    /// When a record that does not move on is helped along.
    pub timeouts: Timeouts,
    /// Pools with another limit than [`Timeouts::allocate`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub start_timeouts: BTreeMap<PoolRef, Millis>,
    /// Set by `ostler down`: launch nothing, and end every machine that Ostler launched. Work on them has until then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shutdown: Option<Timestamp>,
}

/// The minimum of a pool at certain hours.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduledMin {
    /// The pool, or one of its offerings.
    pub pool: PoolRef,
    /// What the configuration calls it.
    pub name: String,
    /// Workers at least.
    pub min: u32,
    /// When it applies.
    pub window: Window,
}

/// When an idle cluster is stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdleStop {
    /// For how long it must have been idle.
    pub after: Millis,
    /// The warning comes this much earlier.
    pub warning: Millis,
}

/// The kinds of workload, each with its own settings. What a workload is, is decided here and nowhere else.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum WorkloadPolicy {
    /// Nodes for tasks, actors and placement groups.
    Ray(RayPolicy),
    /// As many workers as the scheduler requests (`docs/internals/adr/0006-targets.md`).
    Polars(PolarsPolicy),
    /// A node for every pod, by the filters of kube-scheduler (`docs/guides/kubernetes.md`).
    Kubernetes(Box<KubePolicy>),
}

/// The settings that only Ray clusters have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RayPolicy {
    /// How options are compared.
    pub scoring: Scoring,
    /// The pool of the head, if it has one: nothing is launched or removed before a head runs.
    pub head_pool: Option<OfferingId>,
    /// A node that has been idle for longer is removed; `None` is never.
    pub idle_timeout: Option<Millis>,
    /// An instance on its way that nothing has needed for longer is withdrawn. With `None`, only queued launches are.
    pub pending_idle_timeout: Option<Millis>,
    /// Nobody has set that timeout, so a machine that nothing has needed for most of its boot goes as soon as it has joined.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub gives_up_unneeded: bool,
    /// Drain busy nodes whose tasks fit elsewhere.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub consolidate: bool,
    /// Take machines with GPUs last for demand that asks for none.
    pub conserve_gpu: bool,
    /// A free node that does not take a pending task for this long no longer counts as capacity.
    #[serde(default = "default_not_taken_after")]
    pub not_taken_after: Millis,
    /// Pools that launch machines only for work that asks for their accelerators or custom resources.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub reserved: BTreeSet<PoolName>,
    /// Offerings whose machines come in slices of several hosts, and how many hosts each slice has.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub hosts_per_slice: BTreeMap<OfferingId, u32>,
    /// `None`: the cluster is never stopped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idle_stop: Option<IdleStop>,
    /// Headroom of pools.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub headroom: Vec<PoolHeadroom>,
    /// Only report what would be done.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub shadow: bool,
}

const fn default_not_taken_after() -> Millis {
    Millis::secs(300)
}

/// The settings that only Polars clusters have.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct PolarsPolicy {
    /// Pools whose provider decides itself which machine ends: they do not shrink while any worker is protected.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub blind_pools: BTreeSet<OfferingId>,
    /// Only report what would be done.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub shadow: bool,
}

/// How options are compared when Ray's demand is placed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Scoring {
    /// Ray's documented scoring, with its oddities repaired (`docs/internals/ray-differences.md`).
    #[default]
    Ray,
    /// Every decision as Ray 2.60.0 makes it.
    RayExact,
}

/// How long a record may stay in a state; strictly longer is overdue. Defaults are Ray 2.60.0's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timeouts {
    /// Requested: asked again, or given up after `request_retries`.
    pub request: Millis,
    /// Times that a launch is asked again.
    pub request_retries: u32,
    /// Allocated: the workload's node never came.
    pub allocate: Millis,
    /// Installing.
    pub install: Millis,
    /// DrainRequested: the node goes back to work.
    pub drain_request: Millis,
    /// Terminating: asked again.
    pub terminate: Millis,
    /// A node that the workload no longer lists is given up after this long, so that a restarted control plane
    /// has time to hear of its nodes again. Ray waits for nothing.
    pub node_missing: Millis,
    /// States without a timeout of their own: a warning only.
    pub warn: Millis,
}

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            request: Millis::secs(600),
            request_retries: 3,
            allocate: Millis::secs(3600),
            install: Millis::secs(1800),
            drain_request: Millis::secs(300),
            terminate: Millis::secs(300),
            node_missing: Millis::secs(10),
            warn: Millis::secs(90),
        }
    }
}

impl Policy {
    /// Only `ray-exact` then has a limit, which is Ray's default.
    pub const NO_SPEED_LIMIT: u32 = u32::MAX;

    /// The settings of a Ray cluster, if this is one.
    pub const fn ray(&self) -> Option<&RayPolicy> {
        if let WorkloadPolicy::Ray(ray) = &self.workload { Some(ray) } else { None }
    }

    /// The settings of a Polars cluster, if this is one.
    pub const fn polars(&self) -> Option<&PolarsPolicy> {
        if let WorkloadPolicy::Polars(polars) = &self.workload { Some(polars) } else { None }
    }

    /// The settings of a Kubernetes cluster, if this is one.
    pub fn kubernetes(&self) -> Option<&KubePolicy> {
        if let WorkloadPolicy::Kubernetes(kube) = &self.workload { Some(kube) } else { None }
    }

    /// The pool of the head, if the workload has one.
    pub fn head_pool(&self) -> Option<&OfferingId> {
        self.ray()?.head_pool.as_ref()
    }

    /// The room that single pools keep free.
    pub fn pool_headroom(&self) -> &[PoolHeadroom] {
        match &self.workload {
            WorkloadPolicy::Ray(ray) => &ray.headroom,
            WorkloadPolicy::Kubernetes(kube) => &kube.headroom,
            WorkloadPolicy::Polars(_) => &[],
        }
    }

    /// How long a machine of this offering may take to start. The offering need not be configured any more.
    pub fn start_timeout(&self, offering: &OfferingId) -> Millis {
        let own = self.start_timeouts.get(offering.as_str());
        *own.or_else(|| self.start_timeouts.get(offering.presumed_pool())).unwrap_or(&self.timeouts.allocate)
    }

    /// The highest minimum that is scheduled now for the offering or its pool.
    pub fn scheduled(&self, offering: &Offering, now: Timestamp) -> Option<&ScheduledMin> {
        self.schedule
            .iter()
            .filter(|one| one.pool.selects(offering) && one.window.contains(now))
            .max_by_key(|one| one.min)
    }

    /// The minimum of the offering at this time. For one from the catalogue, it is that of its whole pool.
    pub fn min_at(&self, offering: &Offering, now: Timestamp) -> u32 {
        let max = offering.pool.max.filter(|_| offering.is_from_catalogue()).unwrap_or(offering.max);
        let scheduled = self.scheduled(offering, now).map_or(0, |one| one.min.min(max));
        scheduled.max(offering.min).max(offering.pool.min)
    }

    /// The offerings and their pools with the minimums of this time, as a snapshot has them.
    pub fn offerings_at(&self, offerings: &[Offering], now: Timestamp) -> Vec<Offering> {
        let mut offerings = offerings.to_vec();
        for offering in &mut offerings {
            let min = self.min_at(offering, now);
            if !offering.is_from_catalogue() {
                offering.min = min;
            } else if offering.pool.min != min {
                offering.pool_mut().min = min;
            }
        }
        offerings
    }

    /// How long a pool rests after failed launches.
    pub const fn launch_retries(&self) -> Backoff {
        Backoff { first: self.launch_backoff, most: self.launch_backoff_max }
    }

    /// Does Ostler set up the machines of this pool, which do not join by themselves?
    pub fn sets_up(&self, pool: &OfferingId) -> bool {
        self.install && !self.joining_pools.contains(pool)
    }

    /// Is every decision to be Ray's own?
    pub fn is_ray_exact(&self) -> bool {
        self.ray().is_some_and(|ray| ray.scoring == Scoring::RayExact)
    }

    /// Whether this is a Ray cluster whose busy nodes may be drained to save money.
    pub fn consolidates_tasks(&self) -> bool {
        self.ray().is_some_and(|ray| ray.consolidate && ray.scoring == Scoring::Ray)
    }

    /// Is nothing to be done, only said what would be?
    pub fn is_shadow(&self) -> bool {
        match &self.workload {
            WorkloadPolicy::Ray(ray) => ray.shadow,
            WorkloadPolicy::Polars(polars) => polars.shadow,
            WorkloadPolicy::Kubernetes(kube) => kube.shadow,
        }
    }

    /// Turns shadow mode on.
    pub fn make_shadow(&mut self) {
        match &mut self.workload {
            WorkloadPolicy::Ray(ray) => ray.shadow = true,
            WorkloadPolicy::Polars(polars) => polars.shadow = true,
            WorkloadPolicy::Kubernetes(kube) => kube.shadow = true,
        }
    }

    /// Is everything to end, and has work had its time?
    pub fn shutdown_is_due(&self, now: Timestamp) -> bool {
        self.shutdown.is_some_and(|deadline| now >= deadline)
    }
}

impl Default for RayPolicy {
    fn default() -> Self {
        Self {
            scoring: Scoring::default(),
            head_pool: None,
            idle_timeout: Some(Millis::secs(300)),
            pending_idle_timeout: None,
            gives_up_unneeded: true,
            consolidate: false,
            conserve_gpu: true,
            reserved: BTreeSet::new(),
            hosts_per_slice: BTreeMap::new(),
            idle_stop: None,
            headroom: Vec::new(),
            not_taken_after: default_not_taken_after(),
            shadow: false,
        }
    }
}

impl Default for Policy {
    fn default() -> Self {
        Self::from(RayPolicy::default())
    }
}

impl From<RayPolicy> for Policy {
    /// A Ray cluster that is at its defaults otherwise.
    fn from(ray: RayPolicy) -> Self {
        Self {
            workload: WorkloadPolicy::Ray(ray),
            max_workers: None,
            limits: None,
            schedule: Vec::new(),
            max_spot_share: None,
            auto_headroom: None,
            upscaling_speed_percent: 100,
            max_concurrent_launches: 10,
            replace_outdated: false,
            availability_recovery: Millis::secs(600),
            launch_backoff: Millis::secs(30),
            launch_backoff_max: Millis::secs(600),
            probes_shortages: true,
            drain_grace: Millis::secs(600),
            install: false,
            joining_pools: BTreeSet::new(),
            ownership: Ownership::default(),
            timeouts: Timeouts::default(),
            start_timeouts: BTreeMap::new(),
            shutdown: None,
        }
    }
}
