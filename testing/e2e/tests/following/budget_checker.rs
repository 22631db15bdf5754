//! Watches each drain and each launch by Ostler, and compares it with the budgets and limits.

use super::cluster::api;
use super::manifest::{Limit, Manifest, cores};
use kube::api::DynamicObject;
use kube::runtime::watcher::{Event, watcher};
use kube::{Client, ResourceExt};
use ostler_model::kube::{CONVERTED_FROM, DRAIN_TAINT, INSTANCE_TYPE, OSTLER_POOL_LABEL};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio_stream::StreamExt;

/// So long after an edit, the earlier settings may still apply.
pub(super) const TAKES_EFFECT_WITHIN: Duration = Duration::from_secs(30);

pub(super) struct Watcher {
    pub(super) seen: Arc<Mutex<Seen>>,
    _tasks: JoinSet<()>,
}

#[derive(Default)]
pub(super) struct Seen {
    /// The valid settings that each NodePool has had, and when they were replaced.
    settings: BTreeMap<String, Vec<(Manifest, Option<Instant>)>>,
    /// The NodePools for which `handover` has been started.
    pub(super) offered: BTreeSet<String>,
    /// The NodePool of each node that is being drained.
    draining: BTreeMap<String, String>,
    /// The NodePool and the cores of each claim that Ostler has launched.
    claims: BTreeMap<String, (String, u64)>,
    known_claims: BTreeSet<String>,
    doubts: Vec<Doubt>,
    pub(super) drains: usize,
    pub(super) launches: usize,
    pub(super) faults: Vec<String>,
}

/// A drain that has begun while other nodes of its NodePool had the taint. A drained node keeps that until it is deleted, but
/// no longer uses up the budget, so only nodes that still have pods count.
struct Doubt {
    node: String,
    others: Vec<String>,
    budget: usize,
}

impl Doubt {
    fn fault(&self, pods: &[DynamicObject]) -> Option<String> {
        let has_pods = |node: &&String| pods.iter().any(|pod| pod.data["spec"]["nodeName"] == **node);
        let count = 1 + self.others.iter().filter(has_pods).count();
        (count > self.budget)
            .then(|| format!("{} is drain number {count} under a budget of {}", self.node, self.budget))
    }
}

impl Watcher {
    pub(super) fn start(client: &Client) -> Self {
        let seen = Arc::new(Mutex::new(Seen::default()));
        let follow = |(kind, take): (&str, fn(&mut Seen, &DynamicObject, bool))| {
            let (seen, events) = (seen.clone(), watcher(api(client, kind), Default::default()));
            let pods = api(client, "Pod");
            async move {
                let mut events = std::pin::pin!(events);
                while let Some(event) = events.next().await {
                    match event {
                        Ok(Event::Apply(one) | Event::InitApply(one)) => {
                            take(&mut seen.lock(), &one, one.metadata.deletion_timestamp.is_none());
                        }
                        Ok(Event::Delete(one)) => take(&mut seen.lock(), &one, false),
                        _ => {}
                    }

                    let doubts = std::mem::take(&mut seen.lock().doubts);
                    for doubt in doubts {
                        let pods = pods.list(&Default::default()).await.expect("the pods").items;
                        seen.lock().faults.extend(doubt.fault(&pods));
                    }
                }
            }
        };

        let tasks = [follow(("Node", Seen::node)), follow(("NodeClaim", Seen::claim))].into_iter().collect();
        Self { seen, _tasks: tasks }
    }
}

impl Seen {
    /// Call this before the NodePool changes.
    pub(super) fn edit(&mut self, name: &str, manifest: &Manifest) {
        let history = self.settings.entry(name.to_owned()).or_default();
        if let Some((_, replaced_at)) = history.last_mut() {
            *replaced_at = Some(Instant::now());
        }
        history.push((manifest.clone(), None));
    }

    /// An edit that Ostler has not seen before the NodePool breaks or is deleted is not among its last good settings.
    pub(super) fn freeze(&mut self, name: &str) {
        for (_, replaced_at) in self.settings.entry(name.to_owned()).or_default() {
            replaced_at.take_if(|at| at.elapsed() < TAKES_EFFECT_WITHIN);
        }
    }

    fn in_force(&self, name: &str) -> impl Iterator<Item = &Manifest> {
        let history = self.settings.get(name).into_iter().flatten();
        history
            .filter(|(_, until)| until.is_none_or(|at| at.elapsed() < TAKES_EFFECT_WITHIN))
            .map(|(manifest, _)| manifest)
    }

    pub(super) fn may_keep_all(&self, name: &str) -> bool {
        self.in_force(name).any(|manifest| manifest.budget == 0)
    }

    fn node(&mut self, node: &DynamicObject, exists: bool) {
        let mut taints = node.data["spec"]["taints"].as_array().into_iter().flatten();
        let is_draining = exists && taints.any(|taint| taint["key"] == DRAIN_TAINT);
        let Some(pool) = node.labels().get(CONVERTED_FROM).filter(|_| is_draining) else {
            self.draining.remove(&node.name_any());
            return;
        };
        if self.draining.insert(node.name_any(), pool.clone()).is_some() {
            return;
        }

        self.drains += 1;
        let others = self.draining.iter().filter(|(name, other)| *other == pool && **name != node.name_any());
        let others = others.map(|(name, _)| name.clone()).collect();
        let budget = self.in_force(pool).map(|manifest| manifest.budget).max().unwrap_or_default();
        self.doubts.push(Doubt { node: node.name_any(), others, budget });
    }

    fn claim(&mut self, claim: &DynamicObject, exists: bool) {
        let is_new = self.known_claims.insert(claim.name_any());
        let Some(pool) = claim
            .labels()
            .get(CONVERTED_FROM)
            .filter(|_| exists && claim.labels().contains_key(OSTLER_POOL_LABEL))
        else {
            self.claims.remove(&claim.name_any());
            return;
        };

        let mut requirements = claim.data["spec"]["requirements"].as_array().into_iter().flatten();
        let asked =
            requirements.find(|one| one["key"] == INSTANCE_TYPE).and_then(|one| one["values"][0].as_str());
        let instance_type =
            claim.labels().get(INSTANCE_TYPE).map(String::as_str).or(asked).unwrap_or_default();
        // Ostler learns of an adopted node a moment after the fact, so only its own launches count.
        if !is_new {
            return;
        }
        self.claims.insert(claim.name_any(), (pool.clone(), cores(instance_type)));

        self.launches += 1;
        let sizes: Vec<u64> =
            self.claims.values().filter(|(own, _)| own == pool).map(|(_, cores)| *cores).collect();
        let limits: Vec<Limit> = self.in_force(pool).map(|manifest| manifest.limit).collect();
        let faults = [
            (!self.offered.contains(pool), "was never handed over".to_owned()),
            (
                !limits.iter().any(|limit| limit.allows(&sizes)),
                format!("has the cores {sizes:?} and the limits {limits:?}"),
            ),
            (
                !self.in_force(pool).any(|one| one.types.contains(&instance_type)),
                format!("does not allow {instance_type}"),
            ),
        ];
        for (_, fault) in faults.into_iter().filter(|(applies, _)| *applies) {
            self.faults.push(format!("{} was launched, but NodePool {pool} {fault}", claim.name_any()));
        }
    }
}
