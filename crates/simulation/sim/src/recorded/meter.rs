//! The simulated side of a comparison between a recording of a real cluster and its replay under Ostler. Measures the
//! simulated nodes and their work at each time step, and finds what kept Ostler from removing unused capacity.

use super::case::ReplayCase;
use super::outcome::{BilledSpan, Outcome, WorkStats, hourly_rate};
use super::timing::{hours, saturating_sub};
use crate::cluster::{AnyCluster, Progress};
use crate::environment::WorkloadEnv;
use crate::kube::SimKube;
use ostler_model::kube::EvictionBlocker;
use ostler_model::{CloudId, Millis, OfferingId, Timestamp};
use ostler_planner::{DemandKey, InstanceReport, Reason, Report, Vocabulary};
use ostler_savings::Usage;
use ostler_scaling::kubernetes::types::KeepReason;
use ostler_scaling::ray::types::KeepReason as RayKeepReason;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// The most controllers with waiting pods that the report names.
const WAITING_CONTROLLERS_MAX: usize = 3;
/// The cause that is reported for nodes that a pool's minimum keeps.
pub(super) const MINIMUMS: &str = "minimum sizes";

/// The cost of the unused part of the nodes that were kept for one reason.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct UnusedCapacity {
    /// What kept the nodes.
    pub by: &'static str,
    /// What the user could change to let Ostler remove them.
    pub remedy: &'static str,
    /// A cost, or core-hours if no prices are known.
    pub amount: f64,
}

/// What keeps a node, and what a user can do about it, in the words of the report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Obstacle {
    cause: &'static str,
    remedy: &'static str,
}

impl Obstacle {
    const fn new(cause: &'static str, remedy: &'static str) -> Self {
        Self { cause, remedy }
    }
}

/// Accumulates the measurements of one replayed workload.
#[derive(Debug)]
pub(super) struct Meter<'t> {
    case: &'t ReplayCase<'t>,
    /// The simulated time at which the replay began.
    origin: Timestamp,
    /// The index of each offering (kind of machine) in the case's `fleet`.
    offerings: BTreeMap<&'t OfferingId, usize>,
    /// The billing periods of the machines that exist. Their ends are not known yet.
    pub(super) open_spans: BTreeMap<CloudId, BilledSpan>,
    /// The billing periods that have ended, and those that are copied from the recording, as for nodes that no
    /// autoscaler could have removed.
    pub(super) closed_spans: Vec<BilledSpan>,
    pub(super) stats: WorkStats,
    /// The cost of the unused capacity that each obstacle has kept.
    unused_cost: BTreeMap<Obstacle, f64>,
    /// Why the pods of each controller waited for long.
    waiting: BTreeMap<String, String>,
}

impl<'t> Meter<'t> {
    /// `copied` has the work and the waits that are taken from the recording as they were.
    pub(super) fn new(case: &'t ReplayCase<'t>, origin: Timestamp, copied: WorkStats) -> Self {
        let offerings = case.fleet.offerings.iter().enumerate();
        Self {
            case,
            origin,
            offerings: offerings.map(|(index, offering)| (&offering.id, index)).collect(),
            open_spans: BTreeMap::new(),
            closed_spans: case.held_spans(),
            stats: copied,
            unused_cost: BTreeMap::new(),
            waiting: BTreeMap::new(),
        }
    }

    /// Measures the step from `since` to `now`. `report` is that of Ostler's latest plan.
    pub(super) fn measure(
        &mut self,
        workload_env: &WorkloadEnv,
        report: Option<&Report>,
        since: Timestamp,
        now: Timestamp,
    ) {
        // A machine that has disappeared is assumed to have ended in the middle of the step.
        let step = now.since(since);
        let mid_step = saturating_sub(now.since(self.origin), Millis(step.0 / 2));
        self.track_machines(workload_env, mid_step);

        let loads = self.measure_work(workload_env, since, now);
        for (_, billed) in self.open_spans.iter_mut().filter(|(machine, _)| !loads.contains_key(machine)) {
            billed.idle.0 += step.0;
        }

        let Some(report) = report else { return };
        self.measure_unused_capacity(report, &loads, step);
        if let Some(cluster) = workload_env.cluster.kube() {
            self.explain_waits(cluster, report, now);
        }
    }

    /// Ends the measurement at `now`, and bills the simulated side.
    pub(super) fn finish(mut self, workload_env: &WorkloadEnv, now: Timestamp) -> Outcome {
        let end = now.since(self.origin);
        self.closed_spans
            .extend(self.open_spans.into_values().map(|billed| BilledSpan { to: end, ..billed }));

        let mut stats = self.stats;
        for request in workload_env.cluster.request_stats(now) {
            stats.add_wait(request.waited, request.progress != Progress::Waiting);
        }
        match &workload_env.cluster {
            AnyCluster::Kube(cluster) => {
                stats.evictions += cluster.evictions;
                stats.unserved_waits.extend(&cluster.abandoned_waits);
            }
            AnyCluster::Ray(cluster) => stats.usage += cluster.usage(now),
            AnyCluster::Polars(_) => {}
        }

        let mut outcome = Outcome::new(self.case, &self.closed_spans, stats);
        outcome
            .waiting
            .extend(self.waiting.iter().map(|(owner, why)| format!("{owner} would have waited: {why}")));
        for (Obstacle { cause, remedy }, amount) in self.unused_cost {
            outcome.tied_up.push(UnusedCapacity { by: cause, remedy, amount });
        }
        outcome.tied_up.sort_by(|a, b| b.amount.total_cmp(&a.amount));
        outcome
    }

    /// Opens a span for each new machine, and closes those of the machines that are gone at `ended_at`.
    fn track_machines(&mut self, workload_env: &WorkloadEnv, ended_at: Millis) {
        let existing: BTreeSet<&CloudId> = workload_env.machines.iter().map(|machine| &machine.id).collect();
        for (_, billed) in self.open_spans.extract_if(.., |id, _| !existing.contains(id)) {
            self.closed_spans.push(BilledSpan { to: ended_at, ..billed });
        }

        for machine in workload_env.machines.iter() {
            let Some(&offering) = self.offerings.get(&machine.offering) else { continue };
            let from = machine.created_at.unwrap_or(self.origin).since(self.origin);
            self.open_spans
                .entry(machine.id.clone())
                .or_insert(BilledSpan { is_launched: true, ..BilledSpan::new(offering, from..from) });
        }
    }

    /// Adds the resource-hours of the pods that ran in the step. Returns the machines that have work, each with the
    /// requests of its pods. A busy Ray node has an entry without requests, and a Polars worker has none.
    fn measure_work<'s>(
        &mut self,
        workload_env: &'s WorkloadEnv,
        since: Timestamp,
        now: Timestamp,
    ) -> BTreeMap<&'s CloudId, Usage> {
        let mut loads: BTreeMap<&CloudId, Usage> = BTreeMap::new();
        match &workload_env.cluster {
            AnyCluster::Kube(cluster) => {
                for pod in cluster.running_pods() {
                    *loads.entry(pod.machine).or_default() += pod.requests;
                    self.stats.usage += pod.requests.times(hours(now.since(since.max(pod.available_at))));
                }
            }
            AnyCluster::Ray(cluster) => {
                let busy = cluster.nodes().filter(|node| node.running > 0);
                loads.extend(busy.filter_map(|node| Some((node.machine.as_ref()?, Usage::default()))));
            }
            AnyCluster::Polars(_) => {}
        }
        loads
    }

    /// Attributes the cost of each kept node's unused part to the obstacle that keeps the node, if less than half of
    /// the node is used. For example, a node that is 25 % used at 4 per hour adds 3 per hour.
    fn measure_unused_capacity(&mut self, report: &Report, loads: &BTreeMap<&CloudId, Usage>, step: Millis) {
        let fleet = &self.case.fleet;
        for record in &report.instances {
            let Some(obstacle) = find_obstacle(record) else { continue };
            let Some(machine) = &record.cloud else { continue };
            let Some(billed) = self.open_spans.get(machine) else { continue };

            let size = Usage::from_resources(&fleet.offerings[billed.offering].resources);
            let used = loads.get(machine).map_or(0.0, |load| load.share_of(size));
            // A node that is mostly in use would be kept anyway.
            if used < 0.5 {
                *self.unused_cost.entry(obstacle).or_default() +=
                    (1.0 - used) * hourly_rate(fleet, billed.offering) * hours(step);
            }
        }
    }

    /// Notes the planner's reason for pods that have waited for longer than a launch takes, once for each controller.
    fn explain_waits(&mut self, cluster: &SimKube, report: &Report, now: Timestamp) {
        let ignored = report.pods.as_ref().map_or(&[][..], |pods| &pods.ignored);
        if report.unplaced.is_empty() && ignored.is_empty() {
            return;
        }

        for (pod, owner, spec) in
            cluster.pods_pending_since(now - self.case.history.timing.longest_launch_wait())
        {
            if self.waiting.len() >= WAITING_CONTROLLERS_MAX {
                return;
            }
            if self.waiting.contains_key(&owner) {
                continue;
            }

            if let Some(unplaced) =
                report.unplaced.iter().find(|demand| demand.key == DemandKey::from_pod_spec(spec))
            {
                self.waiting.insert(owner, Vocabulary::Kubernetes.describe_unfits(&unplaced.why).join("; "));
            } else if let Some((_, reason)) = ignored.iter().find(|(name, _)| name.ends_with(pod)) {
                self.waiting.insert(owner, reason.clone());
            }
        }
    }
}

/// The setting or pod that keeps a node, according to its entry in a plan's report. Ray gives its reason in `kept`, and
/// Kubernetes in `reason`. `None` if the node is not kept, or if no user could change the reason.
fn find_obstacle(record: &InstanceReport) -> Option<Obstacle> {
    let reason = match (record.kept, &record.reason) {
        (_, Some(Reason::NodeKept { why })) => why,
        (Some(RayKeepReason::Min), _) => &KeepReason::AtMinimum,
        (Some(RayKeepReason::Headroom), _) => &KeepReason::Headroom,
        (Some(RayKeepReason::NotIdleLongEnough), _) => {
            return Some(Obstacle::new("the idle timeout", "lower `idle_timeout`"));
        }
        (Some(RayKeepReason::NeededByExplicitRequest), _) => {
            return Some(Obstacle::new("`request_resources`", "withdraw the request sooner"));
        }
        _ => return None,
    };

    Some(match reason {
        KeepReason::AtMinimum => Obstacle::new(MINIMUMS, "lower the pool's `min`"),
        KeepReason::Headroom => Obstacle::new("headroom", "lower `headroom`"),
        KeepReason::ScaleDownDisabled => Obstacle::new("disabled scale-down", "set `scale_down.enabled`"),
        KeepReason::AwaitsUnneededTime => {
            Obstacle::new("the wait before a removal", "lower `scale_down.unneeded` or `scale_down.empty`")
        }
        KeepReason::DrainBudgetExhausted => Obstacle::new("drain budgets", "raise `scale_down.budgets`"),
        KeepReason::AppAtLimit { .. } => {
            Obstacle::new("apps that must keep three quarters ready", "give them a PodDisruptionBudget")
        }
        KeepReason::WouldCollapseSpread { .. } => {
            Obstacle::new("topology spread constraints", "raise their `maxSkew`")
        }
        KeepReason::UnevictablePod { by, .. } => eviction_obstacle(*by),
        _ => return None,
    })
}

/// The obstacle for a node with a pod that may not be evicted.
const fn eviction_obstacle(blocker: EvictionBlocker) -> Obstacle {
    match blocker {
        EvictionBlocker::LocalStorage => Obstacle::new(
            "pods with local storage",
            "allow their eviction with `scale_down.empty_dir` or `scale_down.local_storage`",
        ),
        EvictionBlocker::NoController => {
            Obstacle::new("pods without a controller", "annotate them as `safe-to-evict`")
        }
        EvictionBlocker::MustComplete => {
            Obstacle::new("running Jobs", "annotate those that may restart as `safe-to-evict`")
        }
        EvictionBlocker::PdbExhausted | EvictionBlocker::MultiplePdbs => Obstacle::new(
            "PodDisruptionBudgets",
            "give each pod one budget, with a `maxUnavailable` of at least 1",
        ),
        _ => Obstacle::new("pods that must not be evicted", "review annotations such as `do-not-disrupt`"),
    }
}
