//! What static pods and DaemonSet pods request on existing nodes beyond what placement expects on a new one.

use alloc::collections::BTreeMap;
use ostler_model::kube::{Cluster, Pod, PodSpec};
use ostler_model::{NodeId, Quantity, Resources, SpecIx};

/// By node.
pub(super) struct Overhead(BTreeMap<NodeId, Resources>);

impl Overhead {
    pub(super) fn of(cluster: &Cluster) -> Self {
        let templates: BTreeMap<&str, SpecIx> =
            cluster.daemons.iter().map(|daemon| (&*daemon.name, daemon.spec)).collect();
        let mut known: BTreeMap<(SpecIx, Option<SpecIx>), Resources> = BTreeMap::new();
        let mut all: BTreeMap<NodeId, Resources> = BTreeMap::new();
        for pod in cluster.pods.iter().filter(|pod| pod.is_of_node()) {
            let (Some(node), Some(spec)) = (&pod.node, cluster.spec(pod.spec)) else {
                continue;
            };
            let template = template(&templates, pod, spec);
            if template == Some(pod.spec) {
                continue;
            }
            let more = known.entry((pod.spec, template)).or_insert_with(|| {
                let expected = template.and_then(|template| cluster.spec(template));
                beyond(spec, expected)
            });
            all.entry(node.clone()).or_default().add(more);
        }

        // A new node offers these devices too, so they count as a negative overhead.
        for (node, devices) in &cluster.withheld_devices {
            let negated = devices.iter().map(|(name, count)| (name.clone(), Quantity::ZERO - count));
            all.entry(node.clone()).or_default().add(&negated.collect());
        }
        Self(all)
    }

    pub(super) fn on(&self, node: &NodeId) -> Resources {
        self.0.get(node).cloned().unwrap_or_default()
    }
}

/// The spec of the DaemonSet's pods; none for a static pod.
fn template(templates: &BTreeMap<&str, SpecIx>, pod: &Pod, spec: &PodSpec) -> Option<SpecIx> {
    let owner = pod.owner.as_ref().filter(|owner| &*owner.kind == "DaemonSet")?;
    let name = alloc::format!("{}/{}", spec.namespace, owner.name);
    templates.get(name.as_str()).or_else(|| templates.get(&*owner.name)).copied()
}

fn beyond(spec: &PodSpec, expected: Option<&PodSpec>) -> Resources {
    let more = spec.requests.iter().map(|(name, asked)| {
        let expected = expected.map_or(Quantity::ZERO, |expected| expected.requests.get(name));
        (name.clone(), asked.saturating_sub(expected))
    });
    more.filter(|(_, more)| !more.is_zero()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::sync::Arc;
    use ostler_model::kube::{Daemon, Eviction, Owner};

    #[test]
    fn what_pods_of_a_node_take_beyond_their_template() {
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
            ignored: None,
            owner: Some(Arc::new(Owner { kind: kind.into(), name: "agent".into(), uid: "u".into() })),
            eviction: Eviction::default(),
        };
        let cluster = Cluster {
            specs: alloc::vec![spec(1), spec(3)],
            pods: alloc::vec![pod("DaemonSet", 1), pod("Node", 0), pod("ReplicaSet", 1)],
            daemons: alloc::vec![Daemon { name: "agent".into(), spec: SpecIx(0) }],
            ..Cluster::default()
        };
        // 0.3 instead of 0.1, and a static pod.
        let cpu = Overhead::of(&cluster).on(&"n".into()).get("cpu");
        assert_eq!(cpu, Quantity::ten_thousandths(3000));
    }
}
