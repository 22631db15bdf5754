//! Names as they are, or others in their place, so that a scenario can be shown to anybody.

use ostler_model::kube::{KubePolicy, Taint};
use ostler_model::{Labels, Policy, PoolId, Resources, WorkloadPolicy};
use std::collections::BTreeMap;
use std::sync::Arc;

/// What names become.
#[derive(Debug, Default)]
pub struct Names {
    hidden: bool,
    given: BTreeMap<(&'static str, String), String>,
}

/// Resources that everybody has.
const USUAL: [&str; 9] = [
    "CPU",
    "GPU",
    "TPU",
    "memory",
    "object_store_memory",
    "cpu",
    "pods",
    "ephemeral-storage",
    "nvidia.com/gpu",
];
/// Domains of labels that everybody has.
const WELL_KNOWN: [&str; 2] = ["kubernetes.io/", "ray.io/"];

impl Names {
    /// Names stay as they are.
    pub fn kept() -> Self {
        Self::default()
    }

    /// Names that somebody has chosen are replaced: `pool-1`, `app-2`.
    pub fn hidden() -> Self {
        Self { hidden: true, ..Self::default() }
    }

    /// A name of something.
    pub(super) fn of(&mut self, what: &'static str, name: &str) -> String {
        if self.hidden { self.numbered(what, name) } else { name.replace('/', "-") }
    }

    /// A number in place of a name, in any case.
    pub(super) fn numbered(&mut self, what: &'static str, name: &str) -> String {
        let number = self.given.keys().filter(|(known, _)| *known == what).count() + 1;
        self.given.entry((what, name.to_owned())).or_insert_with(|| format!("{what}-{number}")).clone()
    }

    pub(super) fn pool(&mut self, id: &PoolId) -> String {
        // The simulator has a pool of this name for the head of a Ray cluster.
        if id.as_str() == "head" { "head-type".to_owned() } else { self.of("pool", id.as_str()) }
    }

    pub(super) fn resources(&mut self, resources: &Resources) -> Resources {
        let shown = resources.iter().filter(|(name, _)| !name.starts_with("node:"));
        shown.map(|(name, amount)| (self.resource(name), amount)).collect()
    }

    fn resource(&mut self, name: &str) -> String {
        match (self.hidden && !USUAL.contains(&name), name.contains('/')) {
            (true, true) => format!("example.com/{}", self.of("resource", name)),
            (true, false) => self.of("resource", name),
            _ => name.to_owned(),
        }
    }

    pub(super) fn key(&mut self, key: &str) -> String {
        let known = !self.hidden || WELL_KNOWN.iter().any(|domain| key.contains(domain));
        if known { key.to_owned() } else { self.of("label", key) }
    }

    pub(super) fn value(&mut self, value: &str) -> String {
        if self.hidden && !value.is_empty() { self.of("value", value) } else { value.to_owned() }
    }

    pub(super) fn labels(&mut self, labels: &Labels) -> Labels {
        labels.iter().map(|(key, value)| (self.key(key).into(), self.value(value).into())).collect()
    }

    pub(super) fn taint(&mut self, taint: &Taint) -> Taint {
        Taint {
            key: self.key(&taint.key).into(),
            value: self.value(&taint.value).into(),
            effect: taint.effect,
        }
    }

    /// The names in a policy.
    pub(super) fn policy(&mut self, policy: &Policy) -> Policy {
        let mut policy = policy.clone();
        if let Some(limits) = &mut policy.limits {
            limits.resources = self.resources(&limits.resources);
        }
        let headroom: &mut [_] = match &mut policy.workload {
            WorkloadPolicy::Ray(ray) => &mut ray.headroom,
            WorkloadPolicy::Kubernetes(kube) => &mut kube.headroom,
            WorkloadPolicy::Polars(_) => &mut [],
        };
        for headroom in headroom {
            headroom.pool = self.pool(&headroom.pool).into();
            headroom.shape = self.resources(&headroom.shape);
        }
        if let WorkloadPolicy::Kubernetes(kube) = &mut policy.workload {
            for (pool, mut rules) in std::mem::take(&mut kube.pools) {
                rules.rollout_taints =
                    rules.rollout_taints.iter().map(|key| Arc::from(self.key(key))).collect();
                kube.pools.insert(self.pool(&pool).into(), rules);
            }
            for budget in &mut kube.budgets {
                budget.per = budget.per.take().map(|label| Arc::from(self.key(&label)));
                budget.labels = self.labels(&budget.labels);
            }
            // Pods of a scenario are of the usual scheduler, and of no priority.
            kube.schedulers = KubePolicy::default().schedulers;
            kube.shadow = false;
        }
        policy
    }
}
