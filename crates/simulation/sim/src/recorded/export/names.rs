//! Replaces the names that users have chosen with neutral aliases such as `pool-1` and `app-2`, so that an exported
//! scenario reveals none of them.

use ostler_model::kube::{KubePolicy, Taint};
use ostler_model::{Labels, Policy, PoolRef, Resources, WorkloadPolicy};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The aliases that were given so far. The same name always gets the same alias.
#[derive(Debug, Default)]
pub(super) struct Aliases {
    /// For each kind of name, such as `pool`, the number in the alias of each name.
    given: BTreeMap<&'static str, BTreeMap<String, usize>>,
}

/// Standard resources, whose names are kept.
const STANDARD_RESOURCES: [&str; 10] = [
    "CPU",
    "GPU",
    "TPU",
    "memory",
    "object_store_memory",
    "cpu",
    "pods",
    "nodes",
    "ephemeral-storage",
    "nvidia.com/gpu",
];
/// Domains of standard labels and taints, whose keys are kept. Under other domains, even such as
/// `node-role.kubernetes.io`, users choose the keys.
const STANDARD_DOMAINS: [&str; 8] = [
    "kubernetes.io",
    "app.kubernetes.io",
    "beta.kubernetes.io",
    "failure-domain.beta.kubernetes.io",
    "node.kubernetes.io",
    "node.cloudprovider.kubernetes.io",
    "topology.kubernetes.io",
    "ray.io",
];
/// Label values that are kept, because simulated nodes have them without their pool declaring them.
const IMPLIED_VALUES: [&str; 5] = ["", "linux", "windows", "amd64", "arm64"];

impl Aliases {
    /// The alias of a name: its kind and a number, such as `app-2`.
    pub(super) fn alias(&mut self, kind: &'static str, name: &str) -> String {
        let numbers = self.given.entry(kind).or_default();
        let next = numbers.len() + 1;
        format!("{kind}-{}", numbers.entry(name.to_owned()).or_insert(next))
    }

    pub(super) fn pool(&mut self, id: &PoolRef) -> String {
        self.alias("pool", id.as_str())
    }

    pub(super) fn namespace(&mut self, name: &str) -> String {
        if ["default", "kube-system"].contains(&name) {
            name.to_owned()
        } else {
            self.alias("namespace", name)
        }
    }

    /// The resources under their aliases, without Ray's `node:` resources, which hold addresses.
    pub(super) fn resources(&mut self, resources: &Resources) -> Resources {
        let shown = resources.iter().filter(|(name, _)| !name.starts_with("node:"));
        shown.map(|(name, amount)| (self.resource(name), amount)).collect()
    }

    fn resource(&mut self, name: &str) -> String {
        if STANDARD_RESOURCES.contains(&name) {
            name.to_owned()
        } else if name.contains('/') {
            // An extended resource of Kubernetes must have a domain.
            format!("example.com/{}", self.alias("resource", name))
        } else {
            self.alias("resource", name)
        }
    }

    /// The alias of the key of a label or a taint.
    pub(super) fn key(&mut self, key: &str) -> String {
        let is_standard = key.split_once('/').is_some_and(|(domain, _)| STANDARD_DOMAINS.contains(&domain));
        if is_standard { key.to_owned() } else { self.alias("label", key) }
    }

    /// The alias of the value of a label or a taint.
    pub(super) fn value(&mut self, value: &str) -> String {
        if IMPLIED_VALUES.contains(&value) { value.to_owned() } else { self.alias("value", value) }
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

    /// A node condition, written as `TYPE=STATUS`, with an alias for its type.
    fn condition(&mut self, text: &str) -> Arc<str> {
        let (kind, status) = text.split_once('=').unwrap_or((text, "True"));
        format!("{}={status}", self.alias("condition", kind)).into()
    }

    /// A copy of the policy in which every name of a pool, a resource, a label or a schedule is replaced.
    pub(super) fn policy(&mut self, policy: &Policy) -> Policy {
        let mut policy = policy.clone();
        if let Some(limits) = &mut policy.limits {
            limits.resources = self.resources(&limits.resources);
        }
        for entry in &mut policy.schedule {
            entry.pool = self.pool(&entry.pool).into();
            entry.name = self.alias("schedule", &entry.name);
        }
        let start_timeouts = policy.start_timeouts.iter();
        policy.start_timeouts =
            start_timeouts.map(|(pool, &timeout)| (self.pool(pool).into(), timeout)).collect();
        if let WorkloadPolicy::Ray(ray) = &mut policy.workload {
            ray.reserved = ray.reserved.iter().map(|pool| self.pool(&pool.into()).into()).collect();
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
            for budget in &mut kube.drain_budgets {
                budget.per = budget.per.take().map(|label| Arc::from(self.key(&label)));
                budget.labels = self.labels(&budget.labels);
            }
            let max_share = kube.cost.max_share.iter();
            kube.cost.max_share = max_share.map(|(label, &share)| (self.key(label).into(), share)).collect();
            kube.repair.conditions = kube.repair.conditions.iter().map(|text| self.condition(text)).collect();
            // The pods of a scenario all have the default scheduler.
            kube.schedulers = KubePolicy::default().schedulers;
        }
        policy
    }
}

#[cfg(test)]
mod tests {
    use super::Aliases;

    #[test]
    fn only_keys_of_standard_domains_are_kept() {
        let mut aliases = Aliases::default();
        for key in ["kubernetes.io/arch", "topology.kubernetes.io/zone", "ray.io/accelerator-type"] {
            assert_eq!(aliases.key(key), key);
        }
        for key in ["xray.io/customer", "acme.kubernetes.io/team", "node-role.kubernetes.io/billing", "team"]
        {
            assert!(aliases.key(key).starts_with("label-"), "{key}");
        }
    }
}
