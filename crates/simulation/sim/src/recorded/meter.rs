//! The simulated side of a comparison: counts its nodes, its work, and what kept Ostler from doing better.

use super::boots::{between, hours};
use super::outcome::{Lease, Outcome, Service, rate};
use super::trial::Trial;
use crate::cluster::{AnyCluster, Progress};
use crate::kube::VirtualKube;
use crate::world::Site;
use ostler_model::kube::EvictionBlocker;
use ostler_model::{CloudId, Millis, OfferingId, Timestamp};
use ostler_planner::{DemandKey, InstanceReport, Reason, Report, Vocabulary};
use ostler_savings::Usage;
use ostler_scaling::kubernetes::problem::Keep;
use ostler_scaling::ray::problem::Keep as RayKeep;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// So many controllers with waiting pods are named.
const NAMED_MAX: usize = 3;
pub(super) const MINIMUMS: &str = "minimum sizes";

/// The cost of the unused part of the nodes that stay for one reason.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct TiedUp {
    pub by: &'static str,
    /// What would free it.
    pub remedy: &'static str,
    /// A cost, or without prices core-hours.
    pub amount: f64,
}

#[derive(Debug)]
pub(super) struct Meter<'t> {
    trial: &'t Trial<'t>,
    origin: Timestamp,
    offerings: BTreeMap<&'t OfferingId, usize>,
    /// The nodes that exist. Their ends are not known yet.
    pub(super) open: BTreeMap<CloudId, Lease>,
    pub(super) closed: Vec<Lease>,
    pub(super) service: Service,
    tied_up: BTreeMap<[&'static str; 2], f64>,
    /// Why the pods of each controller waited.
    waiting: BTreeMap<String, String>,
}

impl<'t> Meter<'t> {
    pub(super) fn new(trial: &'t Trial<'t>, origin: Timestamp, copied: Service) -> Self {
        let offerings = trial.fleet.offerings.iter().enumerate();
        Self {
            trial,
            origin,
            offerings: offerings.map(|(place, offering)| (&offering.id, place)).collect(),
            open: BTreeMap::new(),
            closed: trial.held_leases(),
            service: copied,
            tied_up: BTreeMap::new(),
            waiting: BTreeMap::new(),
        }
    }

    /// Counts the step that has just ended.
    pub(super) fn measure(&mut self, site: &Site, report: Option<&Report>, since: Timestamp, now: Timestamp) {
        let step = now.since(since);
        self.follow_machines(site, between(Millis(step.0 / 2), now.since(self.origin)));

        let loads = self.measure_work(site, since, now);
        for (_, lease) in self.open.iter_mut().filter(|(machine, _)| !loads.contains_key(machine)) {
            lease.idle.0 += step.0;
        }

        let Some(report) = report else { return };
        self.measure_ties(report, &loads, step);
        if let Some(cluster) = site.cluster.kube() {
            self.explain_waits(cluster, report, now);
        }
    }

    pub(super) fn finish(mut self, site: &Site, now: Timestamp) -> Outcome {
        let end = now.since(self.origin);
        self.closed.extend(self.open.into_values().map(|lease| Lease { to: end, ..lease }));

        let mut service = self.service;
        for request in site.cluster.served(now) {
            service.add_wait(request.waited, request.progress != Progress::Waiting);
        }
        match &site.cluster {
            AnyCluster::Kube(cluster) => {
                service.evictions += cluster.evictions;
                service.in_vain.extend(&cluster.abandoned);
            }
            AnyCluster::Ray(cluster) => service.usage += cluster.usage(now),
            AnyCluster::Polars(_) => {}
        }

        let mut outcome = Outcome::new(self.trial, &self.closed, service);
        outcome
            .waiting
            .extend(self.waiting.iter().map(|(owner, why)| format!("{owner} would have waited: {why}")));
        outcome.tied_up.extend(self.tied_up.into_iter().map(|([by, remedy], amount)| TiedUp {
            by,
            remedy,
            amount,
        }));
        outcome.tied_up.sort_by(|a, b| b.amount.total_cmp(&a.amount));
        outcome
    }

    fn follow_machines(&mut self, site: &Site, ended_at: Millis) {
        let existing: BTreeSet<&CloudId> = site.machines.iter().map(|machine| &machine.id).collect();
        for (_, lease) in self.open.extract_if(.., |id, _| !existing.contains(id)) {
            self.closed.push(Lease { to: ended_at, ..lease });
        }

        for machine in site.machines.iter() {
            let Some(&offering) = self.offerings.get(&machine.pool) else { continue };
            let from = machine.created_at.unwrap_or(self.origin).since(self.origin);
            self.open
                .entry(machine.id.clone())
                .or_insert(Lease { is_launched: true, ..Lease::new(offering, from..from) });
        }
    }

    /// Returns the machines that have work, each with the requests of its pods.
    fn measure_work<'s>(
        &mut self,
        site: &'s Site,
        since: Timestamp,
        now: Timestamp,
    ) -> BTreeMap<&'s CloudId, Usage> {
        let mut loads: BTreeMap<&CloudId, Usage> = BTreeMap::new();
        match &site.cluster {
            AnyCluster::Kube(cluster) => {
                for (machine, requests, started_at) in cluster.running_pods() {
                    *loads.entry(machine).or_default() += requests;
                    self.service.usage += requests.times(hours(now.since(since.max(started_at))));
                }
            }
            AnyCluster::Ray(cluster) => {
                let busy = cluster.nodes().filter(|node| node.running > 0);
                loads.extend(busy.filter_map(|node| Some((node.cloud.as_ref()?, Usage::default()))));
            }
            AnyCluster::Polars(_) => {}
        }
        loads
    }

    fn measure_ties(&mut self, report: &Report, loads: &BTreeMap<&CloudId, Usage>, step: Millis) {
        let fleet = &self.trial.fleet;
        for record in &report.instances {
            let Some((tie, machine)) = tie(record).zip(record.cloud.as_ref()) else { continue };
            let Some(lease) = self.open.get(machine) else { continue };

            let size = Usage::of(&fleet.offerings[lease.offering].resources);
            let used = loads.get(machine).map_or(0.0, |load| load.share_of(size));
            // A node that is mostly in use would stay anyway.
            if used < 0.5 {
                *self.tied_up.entry(tie).or_default() +=
                    (1.0 - used) * rate(fleet, lease.offering) * hours(step);
            }
        }
    }

    fn explain_waits(&mut self, cluster: &VirtualKube, report: &Report, now: Timestamp) {
        let ignored = report.pods.as_ref().map_or(&[][..], |pods| &pods.ignored);
        if report.unplaced.is_empty() && ignored.is_empty() {
            return;
        }

        for (pod, owner, spec) in cluster.waiting_since(now - self.trial.history.timing.patience()) {
            if self.waiting.len() >= NAMED_MAX {
                return;
            }
            if self.waiting.contains_key(&owner) {
                continue;
            }

            let unplaced = report.unplaced.iter().find(|one| one.key == DemandKey::of_pods(spec));
            let unfit = unplaced.map(|one| Vocabulary::Kubernetes.unfits(&one.why).join("; "));
            let why = unfit.or_else(|| Some(ignored.iter().find(|(name, _)| name.ends_with(pod))?.1.clone()));
            self.waiting.extend(why.map(|why| (owner, why)));
        }
    }
}

/// What keeps the node, and what a user can do about it.
fn tie(record: &InstanceReport) -> Option<[&'static str; 2]> {
    let keep = match (record.kept, &record.reason) {
        (_, Some(Reason::NodeKept { why })) => why,
        (Some(RayKeep::Min), _) => &Keep::Min,
        (Some(RayKeep::Headroom), _) => &Keep::Headroom,
        (Some(RayKeep::NotIdleLongEnough), _) => return Some(["the idle timeout", "lower `idle_timeout`"]),
        (Some(RayKeep::NeededByFloor), _) => {
            return Some(["`request_resources`", "withdraw the request sooner"]);
        }
        _ => return None,
    };

    Some(match keep {
        Keep::Min => [MINIMUMS, "lower the pool's `min`"],
        Keep::Headroom => ["headroom", "lower `headroom`"],
        Keep::Off => ["disabled scale-down", "set `scale_down.enabled`"],
        Keep::NotLongEnough => {
            ["the wait before a removal", "lower `scale_down.unneeded` or `scale_down.empty`"]
        }
        Keep::DrainBudget => ["drain budgets", "raise `scale_down.budgets`"],
        Keep::Spread { .. } => ["topology spread constraints", "raise their `maxSkew`"],
        Keep::Blocked { by, .. } => blocked_by(*by),
        _ => return None,
    })
}

const fn blocked_by(blocker: EvictionBlocker) -> [&'static str; 2] {
    match blocker {
        EvictionBlocker::LocalStorage => [
            "pods with local storage",
            "allow their eviction with `scale_down.empty_dir` or `scale_down.local_storage`",
        ],
        EvictionBlocker::Uncontrolled => ["pods without a controller", "annotate them as `safe-to-evict`"],
        EvictionBlocker::MustComplete => {
            ["running Jobs", "annotate those that may restart as `safe-to-evict`"]
        }
        EvictionBlocker::Budget | EvictionBlocker::Budgets => {
            ["PodDisruptionBudgets", "give each pod one budget, with a `maxUnavailable` of at least 1"]
        }
        _ => ["pods that must not be evicted", "review annotations such as `do-not-disrupt`"],
    }
}
