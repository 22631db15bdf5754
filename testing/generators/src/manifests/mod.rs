//! Small random clusters, written as manifests. Karpenter, the simulator and a real control plane can all be given one.

pub(crate) mod apps;

use apps::{Offered, Size};
use ostler_config::scenario::to_flow_yaml;
use ostler_kube_sim::random::Random;
use ostler_model::kube::{INSTANCE_TYPE, ZONE};
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt::Write as _;

const CAPACITY: &str = "karpenter.sh/capacity-type";
/// Karpenter lets a pod select a label of an instance type only if it knows the key.
const FAMILY: &str = "karpenter.kwok.sh/instance-family";
/// The name, GiB for each core, and the price of a core in millionths, like EC2's sixth generation.
const FAMILIES: [(&str, u64, u64); 3] = [("m", 4, 48_000), ("c", 2, 42_500), ("r", 8, 63_000)];
/// No case comes near it.
pub const NODES_MAX: u32 = 10_000;
const CORES: [u64; 8] = [2, 4, 8, 16, 32, 48, 64, 96];

#[derive(Debug, Clone)]
pub struct Case {
    pub offerings: Vec<Offering>,
    /// The offerings of the nodes that exist before the pods do.
    pub nodes: Vec<usize>,
    /// Each item is a workload or a DaemonSet, followed by its volumes.
    pub apps: Vec<Vec<Value>>,
}

#[derive(Debug, Clone, Serialize)]
pub struct Offering {
    pub name: String,
    pub pool: &'static str,
    labels: BTreeMap<&'static str, String>,
    taints: Vec<Value>,
    allocatable: Value,
    pub price: f64,
}

impl Case {
    /// From 1 to 30 apps, three quarters of them with constraints. Four in ten clusters have some nodes already.
    pub fn small(seed: u64) -> Self {
        let random = &mut Random::stream(seed, "manifests");
        let offered = Offered::draw(random);
        let families = *random.pick(&[1, 3, 3]);
        let sizes = *random.pick(&[4, 5, 8]);
        let mut case = Self::new(random, &offered, families, sizes);

        if random.chance(40) {
            let last = case.offerings.len() as u64 - 1;
            case.nodes = (0..random.between(1, 4)).map(|_| random.between(0, last) as usize).collect();
        }
        for number in 0..random.between(1, 30) {
            let replicas = *random.pick(&[1, 1, 2, 2, 3, 3, 3, 4, 5, 6, 9, 12, 20]);
            let rules = *random.pick(&[0, 1, 1, 2]);
            case.add_app(random, &offered, number, replicas, rules);
        }
        case
    }

    /// So many apps of 20 replicas, each with a constraint, and no nodes.
    pub fn large(apps: u64) -> Self {
        let random = &mut Random::stream(0, "manifests");
        let offered = Offered { zones: &["a", "b", "c"], has_spot: true, ..Offered::draw(random) };
        let mut case = Self::new(random, &offered, FAMILIES.len(), CORES.len());
        for number in 0..apps {
            case.add_app(random, &offered, number, 20, 1);
        }
        case
    }

    fn new(random: &mut Random, offered: &Offered, families: usize, sizes: usize) -> Self {
        let mut offerings = Vec::new();
        for &family in &FAMILIES[..families] {
            for zone in offered.zones {
                let spot = offered.has_spot.then(|| ("spot", random.between(35, 45)));
                for capacity in spot.into_iter().chain([("on-demand", 100)]) {
                    offerings.extend(
                        CORES[..sizes].iter().map(|&cores| Offering::new(family, cores, zone, capacity)),
                    );
                }
            }
        }
        if offered.has_taint {
            offerings.extend(offerings.clone().into_iter().map(Offering::for_batch));
        }

        let daemons = (0..random.between(0, 3)).map(|number| vec![apps::daemon_set(random, offered, number)]);
        Self { offerings, nodes: Vec::new(), apps: daemons.collect() }
    }

    fn add_app(&mut self, random: &mut Random, offered: &Offered, number: u64, replicas: u64, rules: u64) {
        let millicores = *random.pick(&[100, 250, 250, 500, 500, 900, 1000, 1500, 2000, 4000]);
        let mebibytes = millicores * random.pick(&[1, 2, 2, 4, 6]);
        self.apps.push(apps::app(random, offered, number, Size { replicas, millicores, mebibytes }, rules));
    }

    /// The same with these offerings only, beside those of its nodes.
    #[must_use]
    pub fn with_only(&self, is_wanted: impl Fn(&String) -> bool) -> Self {
        let stays = |n: &usize| self.nodes.contains(n) || is_wanted(&self.offerings[*n].name);
        let kept: Vec<usize> = (0..self.offerings.len()).filter(stays).collect();
        Self {
            offerings: kept.iter().map(|&n| self.offerings[n].clone()).collect(),
            nodes: self.nodes.iter().filter_map(|node| kept.binary_search(node).ok()).collect(),
            apps: self.apps.clone(),
        }
    }

    /// The setting `pools`. Each node that exists is a pool with a minimum.
    pub fn pools(&self, provider: &str) -> Value {
        let mut offerings = json!({});
        for offering in &self.offerings {
            let pool = &mut offerings[offering.pool];
            pool["provider"] = json!(provider);
            pool["max"] = json!(NODES_MAX);
            pool["offerings"][&offering.name] = offering.settings();
        }

        for (n, &offering) in self.nodes.iter().enumerate() {
            let mut pool = self.offerings[offering].settings();
            pool["provider"] = json!(provider);
            pool["min"] = json!(1);
            pool["max"] = json!(1);
            offerings[format!("node-{n}")] = pool;
        }
        offerings
    }

    /// It ends before any node is consolidated.
    pub fn scenario(&self) -> String {
        let mut text = "end: 10min\nspeed: {poll: 10s}\nproviders: {cloud: {boots: 20s}}\n".to_owned();
        _ = writeln!(
            text,
            "workloads:\n  prod:\n    kind: kubernetes\n    pools: {}",
            to_flow_yaml(&self.pools("cloud"))
        );
        text += "timeline:\n";
        for objects in &self.apps {
            _ = writeln!(
                text,
                "  - {{at: 1min, event: apply, manifests: {}}}",
                to_flow_yaml(&json!(objects))
            );
        }
        text
    }
}

impl Offering {
    /// `percent` is of the price on demand.
    fn new(
        (family, gib, price): (&str, u64, u64),
        cores: u64,
        zone: &str,
        (capacity, percent): (&str, u64),
    ) -> Self {
        let kind = format!("{family}{cores}");
        let labels =
            [(INSTANCE_TYPE, &*kind), (FAMILY, family), (ZONE, zone), (CAPACITY, capacity), ("team", "web")];
        let cpu = format!("{}m", cores * 1000 - 200);
        let memory = format!("{}Mi", cores * gib * 960 - 300);
        Self {
            name: format!("{kind}-{zone}-{capacity}"),
            pool: "web",
            labels: labels.map(|(key, value)| (key, value.to_owned())).into(),
            taints: Vec::new(),
            allocatable: json!({ "cpu": cpu, "memory": memory, "pods": "110" }),
            price: (cores * price * percent / 100) as f64 / 1e6,
        }
    }

    /// A ready Node object.
    pub fn node(&self) -> Value {
        let status =
            json!({ "allocatable": self.allocatable, "conditions": [{ "type": "Ready", "status": "True" }] });
        json!({ "metadata": { "name": self.name, "labels": self.labels }, "spec": { "taints": self.taints }, "status": status })
    }

    fn settings(&self) -> Value {
        let taints = vec!["team=batch:NoSchedule"; self.taints.len()];
        json!({ "labels": self.labels, "taints": taints, "resources": self.allocatable, "price": self.price })
    }

    fn for_batch(mut self) -> Self {
        self.name += "-batch";
        self.pool = "batch";
        self.labels.insert("team", "batch".to_owned());
        self.taints.push(json!({ "key": "team", "value": "batch", "effect": "NoSchedule" }));
        self
    }
}
