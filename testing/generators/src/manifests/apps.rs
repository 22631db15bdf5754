//! Random workloads with the constraints that Helm charts have.

use super::{CAPACITY, FAMILY};
use ostler_kube_sim::random::Random;
use ostler_model::kube::{HOSTNAME, ZONE};
use serde_json::{Value, json};

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";

/// What the pools have, so that most pods can run somewhere.
#[derive(Debug, Clone)]
pub(crate) struct Offered {
    /// The key of the label, which is `ZONE` on a real cloud.
    pub(crate) zone: &'static str,
    pub(crate) zones: &'static [&'static str],
    /// The labels of which a pod may select one.
    pub(crate) labels: Vec<(&'static str, &'static str)>,
    pub(crate) has_spot: bool,
    /// A pool has the label and the taint `team=batch`.
    pub(crate) has_taint: bool,
}

impl Offered {
    pub(super) fn draw(random: &mut Random) -> Self {
        let zones = &["a", "b", "c"][..*random.pick(&[1, 2, 3, 3, 3])];
        let last = zones[zones.len() - 1];
        let labels = vec![(ZONE, zones[0]), (ZONE, last), (FAMILY, "m"), (CAPACITY, "on-demand")];
        Self { zone: ZONE, zones, labels, has_spot: random.chance(50), has_taint: random.chance(30) }
    }
}

/// The size of an app.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Size {
    pub(crate) replicas: u64,
    pub(crate) millicores: u64,
    pub(crate) mebibytes: u64,
}

/// The workload `app-N`, followed by its volumes. It may refer to an app with a lower number.
pub(crate) fn app(random: &mut Random, offered: &Offered, number: u64, size: Size, rules: u64) -> Vec<Value> {
    let name = format!("app-{number}");
    let mut app = workload("Deployment", &name, size);
    app["spec"]["replicas"] = json!(size.replicas);

    let pod = &mut app["spec"]["template"]["spec"];
    for _ in 0..rules {
        constrain(pod, random, offered, number);
    }
    if offered.has_taint && random.chance(20) {
        pod["tolerations"] = json!([{ "key": "team", "operator": "Exists" }]);
        pod["nodeSelector"]["team"] = json!("batch");
    }
    if size.replicas > 5 || !random.chance(12) {
        return vec![app];
    }

    app["kind"] = json!("StatefulSet");
    app["spec"]["podManagementPolicy"] = json!("Parallel");
    app["spec"]["volumeClaimTemplates"] = json!([{ "metadata": { "name": "data" }, "spec": claim_spec() }]);
    let zones = offered.zones.iter().cycle().skip(random.between(0, 2) as usize);
    let volumes = (0..size.replicas)
        .zip(zones)
        .flat_map(|(n, zone)| volume(&format!("data-{name}-{n}"), offered.zone, zone));
    std::iter::once(app).chain(volumes).collect()
}

/// Turns the spreads and affinities of a workload into preferences.
pub(crate) fn soften(workload: &mut Value) {
    let pod = &mut workload["spec"]["template"]["spec"];
    for rule in pod.get_mut("topologySpreadConstraints").and_then(Value::as_array_mut).into_iter().flatten() {
        rule["whenUnsatisfiable"] = json!("ScheduleAnyway");
        rule["minDomains"] = Value::Null;
    }

    for (_, affinity) in pod.get_mut("affinity").and_then(Value::as_object_mut).into_iter().flatten() {
        let terms = affinity[REQUIRED].as_array().into_iter().flatten();
        let weighted: Value = terms.map(|term| json!({ "weight": 1, "podAffinityTerm": term })).collect();
        *affinity = json!({ "preferredDuringSchedulingIgnoredDuringExecution": weighted });
    }
}

pub(super) fn daemon_set(random: &mut Random, offered: &Offered, number: u64) -> Value {
    let size =
        Size { replicas: 0, millicores: random.between(1, 5) * 50, mebibytes: random.between(1, 4) * 128 };
    let mut set = workload("DaemonSet", &format!("daemon-{number}"), size);

    let pod = &mut set["spec"]["template"]["spec"];
    pod["priorityClassName"] = json!("system-node-critical");
    if random.chance(70) {
        pod["tolerations"] = json!([{ "operator": "Exists" }]);
    }
    if random.chance(20) {
        select(pod, random, offered);
    }
    set
}

fn workload(kind: &str, name: &str, size: Size) -> Value {
    let requests =
        json!({ "cpu": format!("{}m", size.millicores), "memory": format!("{}Mi", size.mebibytes) });
    let pod =
        json!({ "containers": [{ "name": "main", "image": "none", "resources": { "requests": requests } }] });
    let labels = json!({ "app": name });
    json!({
        "apiVersion": "apps/v1",
        "kind": kind,
        "metadata": { "name": name, "namespace": "default" },
        "spec": { "selector": { "matchLabels": labels }, "template": { "metadata": { "labels": labels }, "spec": pod } },
    })
}

fn constrain(pod: &mut Value, random: &mut Random, offered: &Offered, own: u64) {
    let other = random.between(0, own.saturating_sub(1));
    let near = *random.pick(&[HOSTNAME, offered.zone]);
    match random.between(0, 19) {
        0..=4 => spread(pod, random, term(own, offered.zone), offered.zones.len()),
        5..=6 => spread(pod, random, term(own, HOSTNAME), 2),
        7 => spread(pod, random, term(own, CAPACITY), 1 + usize::from(offered.has_spot)),
        8..=11 => push(&mut pod["affinity"]["podAntiAffinity"][REQUIRED], term(own, HOSTNAME)),
        12 => push(&mut pod["affinity"]["podAntiAffinity"][REQUIRED], term(own, offered.zone)),
        13 => push(&mut pod["affinity"]["podAntiAffinity"][REQUIRED], term(other, HOSTNAME)),
        14..=15 => {
            let app = *random.pick(&[other, other, own]);
            pod["affinity"]["podAffinity"][REQUIRED] = json!([term(app, near)]);
        }
        16 => {
            let port = 8000 + random.between(0, own);
            pod["containers"][0]["ports"] =
                json!([{ "containerPort": port, "hostPort": port, "protocol": "TCP" }]);
        }
        _ => select(pod, random, offered),
    }
}

fn select(pod: &mut Value, random: &mut Random, offered: &Offered) {
    let (key, value) = *random.pick(&offered.labels);
    pod["nodeSelector"][key] = json!(value);
}

fn spread(pod: &mut Value, random: &mut Random, mut rule: Value, domains: usize) {
    // The API server allows one rule for each key.
    let rules = &mut pod["topologySpreadConstraints"];
    if rules.as_array().into_iter().flatten().any(|known| known["topologyKey"] == rule["topologyKey"]) {
        return;
    }

    rule["maxSkew"] = json!(random.pick(&[1, 1, 1, 2]));
    rule["whenUnsatisfiable"] = json!("DoNotSchedule");
    if random.chance(20) {
        rule["minDomains"] = json!(domains);
    }
    push(rules, rule);
}

fn term(app: u64, topology: &str) -> Value {
    json!({ "topologyKey": topology, "labelSelector": { "matchLabels": { "app": format!("app-{app}") } } })
}

fn push(list: &mut Value, item: Value) {
    match list.as_array_mut() {
        Some(items) => items.push(item),
        None => *list = json!([item]),
    }
}

fn claim_spec() -> Value {
    json!({ "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": "1Gi" } } })
}

/// A claim, and the volume in one zone that it is bound to.
fn volume(name: &str, key: &str, zone: &str) -> [Value; 2] {
    let mut claim = json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": { "name": name, "namespace": "default", "annotations": { "pv.kubernetes.io/bind-completed": "yes" } },
        "spec": claim_spec(),
    });
    claim["spec"]["volumeName"] = json!(name);

    let in_zone = json!({ "matchExpressions": [{ "key": key, "operator": "In", "values": [zone] }] });
    let spec = json!({
        "accessModes": ["ReadWriteOnce"],
        "capacity": { "storage": "1Gi" },
        "csi": { "driver": "disk.example.com", "volumeHandle": name },
        "nodeAffinity": { "required": { "nodeSelectorTerms": [in_zone] } },
    });
    [
        json!({ "apiVersion": "v1", "kind": "PersistentVolume", "metadata": { "name": name }, "spec": spec }),
        claim,
    ]
}
