//! Measures the resources that are taken on existing nodes but that a simulated new node would not account for.
//!
//! The simulation adds one pod of each DaemonSet to a new node, with the requests of the DaemonSet's template. Real
//! nodes also run static pods, and DaemonSet pods may request more than their template. [`super::learn`] subtracts both
//! from the allocatable that it expects of the next node.

use alloc::collections::BTreeMap;
use ostler_model::kube::{Cluster, Pod, PodSpec};
use ostler_model::{NodeId, Quantity, Resources, SpecIx};

/// For each node, what its static pods and DaemonSet pods request beyond the DaemonSets' templates.
pub(super) struct Overhead(BTreeMap<NodeId, Resources>);

impl Overhead {
    pub(super) fn new(cluster: &Cluster) -> Self {
        let templates: BTreeMap<&str, SpecIx> =
            cluster.daemon_sets.iter().map(|daemon_set| (&*daemon_set.name, daemon_set.spec)).collect();

        // Most nodes run the same pods, so cache the excess by the pod's spec and its template.
        let mut excess_cache: BTreeMap<(SpecIx, Option<SpecIx>), Resources> = BTreeMap::new();
        let mut by_node: BTreeMap<NodeId, Resources> = BTreeMap::new();
        // A pod that is only annotated as a DaemonSet pod, such as the helper of a volume, is not on every new node.
        for pod in
            cluster.pods.iter().filter(|pod| pod.is_daemon_or_mirror() && !pod.eviction.counts_as_daemon)
        {
            let (Some(node), Some(spec)) = (&pod.node, cluster.spec(pod.spec)) else {
                continue;
            };
            let template = daemon_set_template(&templates, pod, spec);
            if template == Some(pod.spec) {
                continue;
            }
            let excess = excess_cache.entry((pod.spec, template)).or_insert_with(|| {
                excess_requests(spec, template.and_then(|template| cluster.spec(template)))
            });
            by_node.entry(node.clone()).or_default().add(excess);
        }

        // Devices that are in use without any pod requesting them have been subtracted from the node's allocatable.
        // They will be free on a new node, so count them as negative overhead.
        for (node, devices) in &cluster.withheld_devices {
            let negated = devices.iter().map(|(name, count)| (name.clone(), Quantity::ZERO - count));
            by_node.entry(node.clone()).or_default().add(&negated.collect());
        }
        Self(by_node)
    }

    pub(super) fn on_node(&self, node: &NodeId) -> Resources {
        self.0.get(node).cloned().unwrap_or_default()
    }
}

/// The pod template of the pod's DaemonSet. `None` for a static pod, or if the DaemonSet is unknown.
fn daemon_set_template(templates: &BTreeMap<&str, SpecIx>, pod: &Pod, spec: &PodSpec) -> Option<SpecIx> {
    let owner = pod.owner.as_ref().filter(|owner| &*owner.kind == "DaemonSet")?;
    let name = alloc::format!("{}/{}", spec.namespace, owner.name);
    templates.get(name.as_str()).or_else(|| templates.get(&*owner.name)).copied()
}

/// What `spec` requests beyond its template. Without a template, all of its requests count.
fn excess_requests(spec: &PodSpec, template: Option<&PodSpec>) -> Resources {
    spec.requests
        .iter()
        .map(|(name, requested)| {
            let expected = template.map_or(Quantity::ZERO, |template| template.requests.get(name));
            (name.clone(), requested.saturating_sub(expected))
        })
        .filter(|(_, excess)| !excess.is_zero())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::sync::Arc;
    use ostler_model::kube::{DaemonSetTemplate, Eviction, Owner};

    #[test]
    fn overhead_is_static_pods_plus_requests_beyond_the_template() {
        let spec = |tenths: i128| PodSpec {
            requests: [("cpu", Quantity::ten_thousandths(tenths * 1000))].into_iter().collect(),
            ..PodSpec::default()
        };
        let pod = |kind: &str, spec: u32| Pod {
            name: kind.into(),
            uid: kind.into(),
            spec: SpecIx(spec),
            node: Some("n".into()),
            nominated: None,
            created_at: ostler_model::Timestamp(0),
            terminating: false,
            ignore_reason: None,
            owner: Some(Arc::new(Owner { kind: kind.into(), name: "agent".into(), uid: "u".into() })),
            eviction: Eviction::default(),
        };
        let cluster = Cluster {
            specs: alloc::vec![spec(1), spec(3)],
            pods: alloc::vec![pod("DaemonSet", 1), pod("Node", 0), pod("ReplicaSet", 1)],
            daemon_sets: alloc::vec![DaemonSetTemplate { name: "agent".into(), spec: SpecIx(0) }],
            ..Cluster::default()
        };
        // The DaemonSet pod requests 0.3 CPUs instead of 0.1, and the static pod adds 0.1.
        let cpu = Overhead::new(&cluster).on_node(&"n".into()).get("cpu");
        assert_eq!(cpu, Quantity::ten_thousandths(3000));
    }
}
