//! The entries of `situations.yaml`, and the Kubernetes objects that they stand for.

use crate::following::merge;
use crate::machines::nodeclaims::KUBELETS;
use ostler_model::kube::{CAPACITY_TYPE, HOSTNAME, INSTANCE_TYPE};
use ostler_provider_kwok::SITE_LABEL;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The label of the nodes and pods of one run of a situation. Its value is also the name of the NodePool.
pub(super) const RUN_LABEL: &str = "example.com/run";
/// What the names of all instance types of Karpenter's simulated cloud end in.
pub(super) const TYPE_SUFFIX: &str = "-amd64-linux";

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Situation {
    pub(super) name: String,
    /// The fields of a NodePool's `spec` that this is about.
    pub(super) fields: Vec<String>,
    /// A merge patch for the `spec` of the usual NodePool.
    node_pool: Value,
    types: Option<Vec<String>>,
    /// The `minValues` of the requirement on the types.
    min_types: Option<u32>,
    capacity_type: Option<String>,
    budgets: Value,
    /// The `spec` of a NodeOverlay for this NodePool.
    overlay: Value,
    /// Whether the pods can also use a second NodePool with the usual settings.
    pub(super) has_cheaper_node_pool: bool,
    /// Whether Ostler waits as long as it does by default, instead of seconds.
    pub(super) has_default_waits: bool,
    /// The apps for which Karpenter launches nodes at the start, by name. kube-scheduler does not follow Karpenter's
    /// plan, so these pods must fit their nodes in only one way.
    pub(super) apps: BTreeMap<String, App>,
    /// What happens once those run.
    pub(super) before_switch: Step,
    /// What happens after one of the two runs was handed over to Ostler.
    pub(super) then: Step,
    both: Option<Outcome>,
    karpenter: Option<Outcome>,
    ostler: Option<Outcome>,
    /// The id of the difference that Ostler shows for this NodePool.
    pub(super) difference: Option<String>,
    /// Why the difference is only listed here.
    pub(super) not_run: Option<String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Step {
    /// A merge patch for the `spec` of the NodePool.
    pub(super) node_pool: Value,
    pub(super) budgets: Value,
    /// A merge patch for each node.
    pub(super) node: Value,
    /// A condition that becomes true on each node.
    pub(super) condition: Option<String>,
    /// New apps, and new numbers of replicas for the others.
    pub(super) apps: BTreeMap<String, App>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct App {
    /// `Job` or `Pod`, instead of `Deployment`.
    kind: Option<String>,
    pub(super) replicas: usize,
    cpu: Option<f64>,
    memory: Option<String>,
    spreads_over_hosts: bool,
    /// A merge patch for the pod.
    pod: Value,
}

/// When a situation takes its step after the switch. Karpenter acts on all NodePools together, so some situations
/// would otherwise affect each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Turn {
    /// When Karpenter replaces a node, it also launches nodes for all pending pods, and waits for those. So all new
    /// pods get their nodes first.
    NewPods,
    Others,
    /// Even without `SpotToSpotConsolidation`, Karpenter replaces a spot node if the same command removes an on-demand
    /// node. So spot nodes become underused only once no other node is left to remove.
    Spot,
}

/// What a user sees in the end. An expectation leaves out what does not matter.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Outcome {
    pub(super) running: Option<usize>,
    pub(super) pending: Option<usize>,
    /// How many nodes from before the switch are left.
    pub(super) kept: Option<usize>,
    /// The types of the other nodes, sorted.
    pub(super) new: Option<Vec<String>>,
    /// Whether any node has been removed.
    pub(super) has_removed: Option<bool>,
}

impl Outcome {
    pub(super) fn meets(&self, expected: &Self) -> bool {
        fn agrees<T: PartialEq>(seen: &Option<T>, expected: &Option<T>) -> bool {
            expected.is_none() || seen == expected
        }
        agrees(&self.running, &expected.running)
            && agrees(&self.pending, &expected.pending)
            && agrees(&self.kept, &expected.kept)
            && agrees(&self.new, &expected.new)
            && agrees(&self.has_removed, &expected.has_removed)
    }
}

impl Situation {
    pub(super) fn all() -> Vec<Self> {
        let hour = k8s_openapi::jiff::Timestamp::now().as_second() / 3600 % 24;
        let table = include_str!("situations.yaml").replace("CURRENT_HOUR", &hour.to_string());
        serde_saphyr::from_str(&table).expect("a valid table")
    }

    pub(super) fn expected(&self, is_ostlers: bool) -> &Outcome {
        let own = if is_ostlers { &self.ostler } else { &self.karpenter };
        own.as_ref().or(self.both.as_ref()).unwrap_or_else(|| panic!("{} expects nothing", self.name))
    }

    /// The apps that run at the time of the switch, by name.
    pub(super) fn apps_at_switch(&self) -> BTreeMap<&String, &App> {
        self.apps.iter().chain(&self.before_switch.apps).collect()
    }

    pub(super) fn turn(&self) -> Turn {
        let apps_at_switch = self.apps_at_switch();
        let replicas_before = |name| apps_at_switch.get(name).map_or(0, |app| app.replicas);
        if self.then.apps.iter().any(|(name, app)| app.replicas > replicas_before(name)) {
            Turn::NewPods
        } else if self.capacity_type.as_deref() == Some("spot") {
            Turn::Spot
        } else {
            Turn::Others
        }
    }

    pub(super) fn is_static(&self) -> bool {
        !self.node_pool["replicas"].is_null()
    }

    /// The NodePool for the pods of a run.
    pub(super) fn node_pool(&self, run: &str) -> Value {
        let types = self.types.clone().unwrap_or_else(|| vec!["c-4x".to_owned()]);
        let types: Vec<String> = types.iter().map(|name| format!("{name}{TYPE_SUFFIX}")).collect();
        let mut on_types = json!({"key": INSTANCE_TYPE, "operator": "In", "values": types});
        if let Some(count) = self.min_types {
            on_types["minValues"] = count.into();
        }
        let capacity_type = self.capacity_type.as_deref().unwrap_or("on-demand");

        let mut spec = json!({
            "disruption": {"consolidateAfter": "5s", "budgets": [{"nodes": "100%"}]},
            "template": {"metadata": {"labels": {SITE_LABEL: KUBELETS, RUN_LABEL: run}}, "spec": {
                "nodeClassRef": {"group": "karpenter.kwok.sh", "kind": "KWOKNodeClass", "name": "default"},
                "requirements": [on_types, {"key": CAPACITY_TYPE, "operator": "In", "values": [capacity_type]}],
            }},
        });
        if !self.node_pool.is_null() {
            merge(&mut spec, &self.node_pool);
        }
        if !self.budgets.is_null() {
            spec["disruption"]["budgets"] = self.budgets.clone();
        }
        json!({"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "spec": spec})
    }

    pub(super) fn overlay(&self, run: &str) -> Option<Value> {
        let mut spec = self.overlay.clone();
        let requirements = spec.get_mut("requirements")?.as_array_mut()?;
        requirements.push(json!({"key": RUN_LABEL, "operator": "In", "values": [run]}));
        Some(json!({"apiVersion": "karpenter.sh/v1alpha1", "kind": "NodeOverlay", "spec": spec}))
    }
}

impl App {
    pub(super) fn object(&self, run: &str, name: &str) -> Value {
        let labels = json!({RUN_LABEL: run, "app": name});
        let requests = json!({"cpu": self.cpu.unwrap_or(3.0).to_string(), "memory": self.memory.as_deref().unwrap_or("100Mi")});
        let mut pod = json!({"metadata": {"labels": labels}, "spec": {
            "nodeSelector": {RUN_LABEL: run},
            "containers": [{"name": "c", "image": "none", "resources": {"requests": requests}}],
            "terminationGracePeriodSeconds": 1,
        }});
        if self.spreads_over_hosts {
            pod["spec"]["topologySpreadConstraints"] = json!([{
                "maxSkew": 1, "topologyKey": HOSTNAME, "whenUnsatisfiable": "DoNotSchedule",
                "labelSelector": {"matchLabels": labels},
            }]);
        }
        if !self.pod.is_null() {
            merge(&mut pod, &self.pod);
        }

        match self.kind.as_deref() {
            Some("Pod") => {
                merge(&mut pod, &json!({"apiVersion": "v1", "kind": "Pod"}));
                pod
            }
            Some("Job") => {
                pod["spec"]["restartPolicy"] = "Never".into();
                json!({"apiVersion": "batch/v1", "kind": "Job", "spec": {"template": pod}})
            }
            _ => {
                let spec =
                    json!({"replicas": self.replicas, "selector": {"matchLabels": labels}, "template": pod});
                json!({"apiVersion": "apps/v1", "kind": "Deployment", "spec": spec})
            }
        }
    }
}
