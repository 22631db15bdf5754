//! A case at the moment when an autoscaler sees it: the scheduler has placed what fits, and the rest is pending.

use super::peer::Answer;
use ostler_generators::manifests::{Case, NODES_MAX, Offering};
use ostler_kube_sim::{ClosedNodes, nodes, schedule};
use ostler_model::kube::{Cluster, DaemonSetTemplate, KubePolicy, Owner, Pod, PodSpec};
use ostler_model::{Pool, PoolKind, Price, SpecIx, Timestamp};
use ostler_scaling::fleet::Stage;
use ostler_scaling::kubernetes::decide;
use ostler_scaling::kubernetes::types::{Machine, OfferingOption, ScalingInput};
use ostler_workload_kubernetes::map;
use ostler_workload_kubernetes::map::manifests::{Manifests, Workload, pod_manifest};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

const NOW: Timestamp = Timestamp(1_000_000);

pub(super) struct Seen<'c> {
    case: &'c Case,
    cluster: Cluster,
    policy: KubePolicy,
    /// In the order of the case's offerings.
    pools: Vec<OfferingOption>,
    machines: Vec<Machine>,
}

impl<'c> Seen<'c> {
    pub(super) fn of(case: &'c Case) -> Result<Self, String> {
        let policy = KubePolicy::default();
        let offerings = case.offerings.iter().map(option).collect::<Result<_, _>>()?;
        let mut seen =
            Self { case, cluster: Cluster::default(), policy, pools: offerings, machines: Vec::new() };

        let mut manifests = Manifests::default();
        for object in case.apps.iter().flatten() {
            manifests.apply(object.clone())?;
        }
        let demand = manifests.demand()?;
        for ((_, name), spec) in demand.daemon_sets {
            seen.cluster
                .daemon_sets
                .push(DaemonSetTemplate { name, spec: SpecIx::from(seen.cluster.specs.len()) });
            seen.cluster.specs.push(spec);
        }
        for workload in &demand.workloads {
            seen.add_pods(workload);
        }

        for (n, &offering) in case.nodes.iter().enumerate() {
            let name = format!("node-{n}");
            seen.cluster.nodes.push(nodes::with_name(seen.pools[offering].template.clone(), &name));
            seen.machines.push(Machine::new(
                name.into(),
                Some(offering.into()),
                Stage::Running,
                Some(n),
                seen.pools[offering].price,
            ));
            nodes::start(&mut seen.cluster, &seen.policy, &[n], NOW);
        }
        schedule(&mut seen.cluster, &seen.policy, &ClosedNodes::new());
        Ok(seen)
    }

    fn add_pods(&mut self, workload: &Workload) {
        let app = &workload.key.1;
        let owner = workload
            .owner
            .map(|kind| Arc::new(Owner { kind: kind.into(), name: app.clone(), uid: app.clone() }));
        for ordinal in 0..workload.replicas {
            if let Some(own) = workload.specs.get(ordinal) {
                self.cluster.specs.push(PodSpec::clone(own));
            }

            let name: Arc<str> = format!("{app}-{ordinal}").into();
            self.cluster.pods.push(Pod {
                uid: name.clone(),
                name,
                spec: SpecIx::from(self.cluster.specs.len() - 1),
                node: None,
                nominated: None,
                created_at: NOW,
                terminating: false,
                ignore_reason: None,
                owner: owner.clone(),
                eviction: workload.pod.eviction.clone(),
            });
        }
    }

    /// As `karpenter-oracle` reads it.
    pub(super) fn question(&self) -> Result<Value, String> {
        let nodes: BTreeMap<&str, _> = self.cluster.pods.iter().map(|pod| (&*pod.name, &pod.node)).collect();
        let mut objects = Vec::new();
        for object in self.case.apps.iter().flatten() {
            let Some(replicas) = object["spec"]["replicas"].as_u64() else {
                objects.push(object.clone());
                continue;
            };
            for ordinal in 0..replicas as usize {
                let mut pod = pod_manifest(object, ordinal)?;
                pod["spec"]["nodeName"] = json!(nodes[pod["metadata"]["name"].as_str().unwrap_or_default()]);
                objects.push(pod);
            }
        }

        let offerings = self.case.nodes.iter().map(|&offering| &self.case.offerings[offering].name);
        let nodes: BTreeMap<&str, _> =
            self.machines.iter().map(|machine| &*machine.name).zip(offerings).collect();
        Ok(json!({ "offerings": self.case.offerings, "nodes": nodes, "objects": objects }))
    }

    /// Only one pod can run of an app that must both join and avoid its own kind. Karpenter sometimes plans more.
    pub(super) fn impossible_pods(&self) -> impl Iterator<Item = String> {
        let is_contradictory = |pod: &&Pod| {
            let spec = &self.cluster.specs[pod.spec];
            spec.affinity.iter().any(|term| spec.anti_affinity.contains(term))
        };
        let further = self.cluster.pods.iter().filter(|pod| pod.is_pending() && !pod.name.ends_with("-0"));
        further.filter(is_contradictory).map(|pod| pod.name.to_string())
    }

    pub(super) fn leave_out(&mut self, pods: &BTreeSet<String>) {
        self.cluster.pods.retain(|pod| !pods.contains(&*pod.name));
    }

    /// One plan, with the default settings.
    pub(super) fn ask_ostler(&self) -> Answer {
        let problem =
            ScalingInput::new(NOW, &self.cluster, &self.policy, self.pools.clone(), self.machines.clone());
        let began = Instant::now();
        let decision = decide(&problem);
        let seconds = began.elapsed().as_secs_f64();

        let offerings = decision
            .launches
            .iter()
            .flat_map(|launch| std::iter::repeat_n(launch.offering, launch.count as usize));
        let placed: BTreeSet<usize> = decision.placed.iter().map(|&(pod, _)| pod).collect();
        let pending =
            self.cluster.pods.iter().enumerate().filter(|(n, pod)| pod.is_pending() && !placed.contains(n));
        Answer {
            bought: offerings.map(|offering| self.case.offerings[offering].name.clone()).collect(),
            pending: pending.map(|(_, pod)| pod.name.to_string()).collect(),
            seconds,
        }
    }

    pub(super) fn price(&self, answer: &Answer) -> f64 {
        let offering = |name: &String| self.case.offerings.iter().find(|one| one.name == *name);
        answer.bought.iter().filter_map(offering).map(|one| one.price).sum()
    }
}

fn option(offering: &Offering) -> Result<OfferingOption, String> {
    Ok(OfferingOption {
        id: format!("{}/{}", offering.pool, offering.name).into(),
        template: map::parse_node(offering.node())?.node,
        price: Price((offering.price * 1e6).round() as u64),
        min: 0,
        max: NODES_MAX,
        pool: Pool { kind: PoolKind::Listed, max: Some(NODES_MAX), ..Pool::from_name(offering.pool) }.into(),
        unavailable: false,
        recently_failed: false,
        is_refused: false,
        is_too_small: false,
        removed_from_config: false,
    })
}
