//! The scaling settings of a workload, with their defaults. The `config` crate builds them from the user's files, and
//! the planner reads them.
//!
//! A *workload* is one Ray, Kubernetes or Polars cluster, and an *offering* is one kind of machine that a pool can
//! launch. An *instance* is Ostler's record of one machine, with states such as `Requested` and `Allocated`. *Headroom*
//! is spare capacity that is kept free.

use crate::backoff::Backoff;
use crate::calendar::Window;
use crate::headroom::{AutoHeadroom, PoolHeadroom};
use crate::id::OfferingId;
use crate::id::{PoolName, PoolRef};
use crate::kube::KubePolicy;
use crate::offering::Offering;
use crate::ownership::Ownership;
use crate::time::{Millis, Timestamp};
use crate::totals::WorkloadLimits;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// The settings of one workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// The kind of workload, with the settings that are specific to it.
    #[serde(flatten)]
    pub workload: WorkloadPolicy,
    /// The maximum number of workers across all pools. `None` means unlimited.
    pub max_workers: Option<u32>,
    /// Limits on the total resources and cost of all workers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<WorkloadLimits>,
    /// The largest percentage of a pool's cores that may be in one spot market (an instance type in a zone). `None`
    /// means a third.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_spot_share: Option<u32>,
    /// Higher minimums at certain hours.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub schedule: Vec<ScheduledMin>,
    /// Set for `headroom: auto`, which Polars does not support.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto_headroom: Option<AutoHeadroom>,
    /// Limits the launches of one pool in one pass to `ceil(speed × running)`, but at least one. 100 corresponds to
    /// Ray's `upscaling_speed: 1.0`. A configuration without that setting has [`Self::NO_SPEED_LIMIT`] here.
    pub upscaling_speed_percent: u32,
    /// The maximum number of instances in the state `Requested`, across all pools.
    pub max_concurrent_launches: u32,
    /// Whether to remove machines whose launch configuration differs from their pool's current one.
    pub replace_outdated: bool,
    /// After a launch times out, the pool's availability score recovers from zero to full over this time. Ray's
    /// scheduler prefers node types with a higher score.
    pub availability_recovery: Millis,
    /// How long a pool is skipped after a refused launch. The delay doubles with each consecutive refusal.
    pub launch_backoff: Millis,
    /// The upper limit of the doubled `launch_backoff`.
    pub launch_backoff_max: Millis,
    /// Whether a pool that is out of capacity is retried more often while work is waiting for it. This is set unless
    /// the user has configured `launch_backoff` or `launch_backoff_max`.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub probes_shortages: bool,
    /// How long the work on a busy node has to finish or move, when the node is removed for a limit or a new
    /// configuration.
    pub drain_grace: Millis,
    /// Whether Ostler sets machines up after creating them, like Ray's node updaters. Otherwise they join by
    /// themselves.
    pub install: bool,
    /// Offerings whose machines join by themselves even if `install` is set.
    #[serde(rename = "joining_pools", default, skip_serializing_if = "BTreeSet::is_empty")]
    pub self_joining_offerings: BTreeSet<OfferingId>,
    /// Which machines need proof that they belong to this workload.
    #[serde(default, skip_serializing_if = "Ownership::is_empty")]
    pub ownership: Ownership,
    /// How long an instance may stay in each state.
    pub timeouts: Timeouts,
    /// Overrides of [`Timeouts::allocate`] for single pools or offerings.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub start_timeouts: BTreeMap<PoolRef, Millis>,
    /// Set by `ostler down`, which launches nothing and terminates every machine that Ostler launched. The value is the
    /// deadline for running work.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shutdown: Option<Timestamp>,
}

/// The minimum of a pool at certain hours.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduledMin {
    /// The pool, or one of its offerings.
    pub pool: PoolRef,
    /// The name of the schedule entry in the configuration.
    pub name: String,
    /// The minimum number of workers during `window`.
    pub min: u32,
    pub window: Window,
}

/// The settings for stopping a whole cluster that is idle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdleStop {
    /// How long the cluster must have been idle.
    pub after: Millis,
    /// How long before the stop a warning is reported.
    pub warning: Millis,
}

/// The kind of a workload, with the settings that are specific to it. No other field records the kind.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum WorkloadPolicy {
    /// Scales nodes for tasks, actors and placement groups.
    Ray(RayPolicy),
    /// Runs as many workers as the scheduler requests (`docs/internals/adr/0006-targets.md`).
    Polars(PolarsPolicy),
    /// Scales nodes for pods, by simulating the filters of kube-scheduler (`docs/guides/kubernetes.md`).
    Kubernetes(Box<KubePolicy>),
}

/// The settings that only Ray clusters have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RayPolicy {
    pub scoring: Scoring,
    /// The offering of the head node. If this is set, nothing is launched or removed until a head is running.
    pub head_pool: Option<OfferingId>,
    /// A node that has been idle for longer is removed. `None` means never.
    pub idle_timeout: Option<Millis>,
    /// A starting instance that no demand has needed for longer is cancelled. With `None`, only queued launches are.
    pub pending_idle_timeout: Option<Millis>,
    /// Whether a machine that was not needed for most of its boot time is removed as soon as it joins. This is set
    /// unless the user has configured `pending_idle_timeout`.
    #[serde(rename = "gives_up_unneeded", default, skip_serializing_if = "core::ops::Not::not")]
    pub removes_unneeded_on_join: bool,
    /// Whether to close the nodes whose load fits elsewhere, so that they become idle.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub consolidate: bool,
    /// Whether machines with GPUs are the last choice for demand that requests no GPU.
    pub conserve_gpu: bool,
    /// If Ray does not schedule a pending task on a free node for this long, the node no longer counts as capacity.
    #[serde(default = "default_not_taken_after")]
    pub not_taken_after: Millis,
    /// Pools that launch machines only for work that requests their accelerators or custom resources.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub reserved: BTreeSet<PoolName>,
    /// Offerings whose machines come in slices of several hosts, and how many hosts each slice has.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub hosts_per_slice: BTreeMap<OfferingId, u32>,
    /// When the whole cluster is stopped for being idle. `None` means never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idle_stop: Option<IdleStop>,
    /// The fixed headroom of single pools.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub headroom: Vec<PoolHeadroom>,
    /// Shadow mode: report decisions without acting on them.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub shadow: bool,
}

const fn default_not_taken_after() -> Millis {
    Millis::secs(300)
}

/// The settings that only Polars clusters have.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct PolarsPolicy {
    /// Offerings whose provider cannot terminate a particular machine, but picks one itself. They are not scaled down
    /// while the scheduler wants to keep any worker.
    #[serde(rename = "blind_pools", default, skip_serializing_if = "BTreeSet::is_empty")]
    pub untargetable_offerings: BTreeSet<OfferingId>,
    /// Shadow mode: report decisions without acting on them.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub shadow: bool,
}

/// The algorithm that chooses between node types for Ray's demand.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Scoring {
    /// Ray's documented scoring, with its known quirks fixed (`docs/internals/ray-differences.md`).
    #[default]
    Ray,
    /// Makes every decision exactly as Ray 2.60.0 does.
    RayExact,
}

/// How long an instance may stay in a state. A timeout expires once it is strictly exceeded. The defaults are those of
/// Ray 2.60.0.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timeouts {
    /// The timeout of `Requested`, after which the launch is retried.
    pub request: Millis,
    /// How often a launch that timed out is retried before it counts as failed.
    pub request_retries: u32,
    /// The timeout of `Allocated`: how long the machine's node may take to join.
    pub allocate: Millis,
    /// The timeout of `Installing`.
    pub install: Millis,
    /// The timeout of `DrainRequested`, after which the node returns to service.
    pub drain_request: Millis,
    /// The timeout of `Terminating`, after which the termination is retried.
    pub terminate: Millis,
    /// How long a node may be missing from the workload before it counts as lost, so that nodes can register again with
    /// a restarted control plane. Ray's own autoscaler does not wait.
    pub node_missing: Millis,
    /// How long an instance may stay in any other state before a warning is reported.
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
    /// The value of `upscaling_speed_percent` if the user has not set it. `ray-exact` then uses Ray's default speed,
    /// and all other policies have no limit.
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

    /// The offering of the Ray head, if one is configured.
    pub fn head_pool(&self) -> Option<&OfferingId> {
        self.ray()?.head_pool.as_ref()
    }

    /// The fixed headroom of single pools.
    pub fn pool_headroom(&self) -> &[PoolHeadroom] {
        match &self.workload {
            WorkloadPolicy::Ray(ray) => &ray.headroom,
            WorkloadPolicy::Kubernetes(kube) => &kube.headroom,
            WorkloadPolicy::Polars(_) => &[],
        }
    }

    /// How long a machine of this offering may take to start. The offering need not be configured any more.
    pub fn start_timeout(&self, offering: &OfferingId) -> Millis {
        let configured = self.start_timeouts.get(offering.as_str());
        *configured
            .or_else(|| self.start_timeouts.get(offering.presumed_pool()))
            .unwrap_or(&self.timeouts.allocate)
    }

    /// The highest minimum that is scheduled now for the offering or its pool.
    pub fn scheduled_min(&self, offering: &Offering, now: Timestamp) -> Option<&ScheduledMin> {
        self.schedule
            .iter()
            .filter(|entry| entry.pool.selects(offering) && entry.window.contains(now))
            .max_by_key(|entry| entry.min)
    }

    /// The offering's minimum at `now`: the highest of its own minimum, its pool's minimum, and the scheduled minimum.
    /// A scheduled minimum is capped at the maximum. For an offering that was selected from the instance type catalogue
    /// by its pool's `requirements`, the result applies to the whole pool, and the cap is the pool's maximum.
    pub fn min_at(&self, offering: &Offering, now: Timestamp) -> u32 {
        let max = match offering.pool.max {
            Some(pool_max) if offering.is_from_catalogue() => pool_max,
            _ => offering.max,
        };
        let scheduled = self.scheduled_min(offering, now).map_or(0, |entry| entry.min.min(max));
        scheduled.max(offering.min).max(offering.pool.min)
    }

    /// Copies the offerings for a snapshot, with the minimums that apply at `now`.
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

    /// The backoff of a pool after failed launches.
    pub const fn launch_retry_backoff(&self) -> Backoff {
        Backoff { initial: self.launch_backoff, max: self.launch_backoff_max }
    }

    /// Whether Ostler has to set up the machines of an offering, because they do not join by themselves.
    pub fn installs_machines(&self, offering: &OfferingId) -> bool {
        self.install && !self.self_joining_offerings.contains(offering)
    }

    /// Whether every decision must match that of Ray's own autoscaler.
    pub fn is_ray_exact(&self) -> bool {
        self.ray().is_some_and(|ray| ray.scoring == Scoring::RayExact)
    }

    /// Whether this is a Ray cluster whose underused nodes are closed to save money.
    pub fn consolidates_tasks(&self) -> bool {
        self.ray().is_some_and(|ray| ray.consolidate && ray.scoring == Scoring::Ray)
    }

    /// Whether the workload is in shadow mode, where decisions are reported but not carried out.
    pub fn is_shadow(&self) -> bool {
        match &self.workload {
            WorkloadPolicy::Ray(ray) => ray.shadow,
            WorkloadPolicy::Polars(polars) => polars.shadow,
            WorkloadPolicy::Kubernetes(kube) => kube.shadow,
        }
    }

    pub fn enable_shadow_mode(&mut self) {
        match &mut self.workload {
            WorkloadPolicy::Ray(ray) => ray.shadow = true,
            WorkloadPolicy::Polars(polars) => polars.shadow = true,
            WorkloadPolicy::Kubernetes(kube) => kube.shadow = true,
        }
    }

    /// Whether `ostler down` is running and its deadline for running work has passed.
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
            removes_unneeded_on_join: true,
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
    /// Creates the policy of a Ray cluster, with defaults for all general settings.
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
            self_joining_offerings: BTreeSet::new(),
            ownership: Ownership::default(),
            timeouts: Timeouts::default(),
            start_timeouts: BTreeMap::new(),
            shutdown: None,
        }
    }
}
