//! The size of a recorded week of 100 nodes and 3,000 pods, with 10,000 new pods a day, and what it takes to play it.
//!
//!   cargo run --release --example week -- OSTLER-BINARY [HOURS [DIRECTORY]]        (`make bench-week`)
//!
//! Half of the new pods are Jobs, and the others are replicas of 200 services. The nodes are of five groups in
//! three zones, and one is replaced each hour. The
//! recording is generated, and written as `ostler record` writes it. It stays if a directory is given.
//!
//! Exit code 1: at the full size, it has missed a goal.
#![allow(clippy::print_stdout, reason = "its purpose")]

use ostler_e2e::load_average;
use ostler_kube_sim::random::Random;
use ostler_model::kube::{
    ARCH, DaemonSetTemplate, DisruptionBudget, HOSTNAME, INSTANCE_TYPE, KubeNode, LabelSelector, OS, Owner,
    PODS, Pod, PodSpec, TopologySpread, ZONE,
};
use ostler_model::{Millis, NodeId, Quantity, Resources, SpecIx, Timestamp};
use ostler_testkit::goals::judge;
use ostler_wire::changes::{Frame, Header, Kind, Writer};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::time::{Duration, Instant};

const WEEK_HOURS: f64 = 168.0;
const DAY: u64 = 24 * 3600;
const START: Timestamp = Timestamp(1_766_361_600_000);
const NODES: usize = 100;
const SERVICES: usize = 200;
const REPLICAS: f64 = 2850.0;
const NEW_PODS_A_DAY: u64 = 10_000;
/// The specs are those of the services, then these of Jobs, and then that of the DaemonSet.
const JOB_MILLICORES: [i64; 3] = [500, 1000, 2000];
const DAEMON_SPEC: SpecIx = SpecIx((SERVICES + JOB_MILLICORES.len()) as u32);

const GOAL_DISK_MB: f64 = 100.0;
const GOAL_SECONDS: f64 = 300.0;
const GOAL_MEMORY_MB: f64 = 1000.0;
/// How much longer an hour of the whole recording may take than one of its first part.
const GOAL_GROWTH: f64 = 1.25;

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let binary = arguments.next().expect("the path of `ostler`");
    let hours = arguments.next().map_or(WEEK_HOURS, |text| text.parse().expect("a number of hours"));
    let temporary = tempfile::tempdir().expect("a directory");
    let dir = arguments.next().map_or_else(|| temporary.path().to_owned(), PathBuf::from);

    println!("load average {}", load_average());
    let whole = measure(&binary, &dir.join("whole"), hours);
    if hours < WEEK_HOURS {
        return ExitCode::SUCCESS;
    }

    // Two days are played in steps of the same length as a week.
    let part = measure(&binary, &dir.join("part"), 48.0);
    let growth = (whole.seconds / hours) / (part.seconds / 48.0);
    println!("an hour of the week takes {growth:.2} times as long as one of its first two days");
    judge(&[
        ("the size in MB", whole.disk_mb, GOAL_DISK_MB),
        ("the time in seconds", whole.seconds, GOAL_SECONDS),
        ("the memory in MB", whole.memory_mb, GOAL_MEMORY_MB),
        ("the growth", growth, GOAL_GROWTH),
    ])
}

struct Measured {
    disk_mb: f64,
    seconds: f64,
    memory_mb: f64,
}

fn measure(binary: &str, dir: &Path, hours: f64) -> Measured {
    fs::create_dir_all(dir).expect("a directory");
    let file = dir.join("cluster-1766361600000.changes");
    let length = Millis::secs((hours * 3600.0) as u64);
    let pods = record(&file, length);
    let disk_mb = fs::metadata(&file).expect("it was written").len() as f64 / 1e6;

    let result = dir.join("result");
    let begun = Instant::now();
    let mut command = Command::new(binary);
    command
        .args(["savings", "--format", "json", "--from"])
        .arg(dir)
        .stdout(File::create(&result).expect("a file"));
    let mut child = command.spawn().expect("it starts");
    let mut memory_mb: f64 = 0.0;
    let status = loop {
        memory_mb = memory_mb.max(peak_megabytes(child.id()));
        match child.try_wait().expect("it is our child") {
            Some(status) => break status,
            None => std::thread::sleep(Duration::from_millis(50)),
        }
    };
    let seconds = begun.elapsed().as_secs_f64();
    assert!(status.success(), "`ostler savings` ended with {status}");

    let result: serde_json::Value = serde_json::from_slice(&fs::read(result).expect("a file")).expect("JSON");
    let ostler = &result["rows"][0];
    assert_eq!(result["recorded"], length.0, "all of it is played");
    assert!(ostler["unserved"] == 0, "every pod gets a node: {ostler}");
    let cost = |side: &serde_json::Value| side["cost"].as_f64().expect("a cost");
    println!(
        "{hours} h, {pods} pods: {disk_mb:.1} MB on disk, played in {seconds:.0} s and {memory_mb:.0} MB; cost {:.0}, with Ostler {:.0}",
        cost(&result["actual"]),
        cost(ostler)
    );
    Measured { disk_mb, seconds, memory_mb }
}

/// A process that has ended no longer says.
fn peak_megabytes(pid: u32) -> f64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let kibibytes =
        status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.split_whitespace().next()?.parse().ok());
    kibibytes.map_or(0.0, |kibibytes: f64| kibibytes * 1024.0 / 1e6)
}

/// Returns the number of pods.
fn record(path: &Path, length: Millis) -> u64 {
    let header = Header::new("cluster".into(), Kind::Kubernetes, None);
    let mut writer = Writer::new(File::create(path).expect("a file"), &header).expect("it is written");
    let mut cluster = Generated::new();
    for second in 0..=length.0 / 1000 {
        cluster.advance(second);
        let frame = cluster.frames.remove(&second).unwrap_or_default();
        writer.write(&Frame { at: START + Millis::secs(second), ..frame }).expect("it is written");
    }
    writer.finish().expect("it is written");
    cluster.pods_made
}

/// A cluster with a fixed number of nodes, whose pods go to the emptiest.
struct Generated {
    random: Random,
    now: u64,
    /// What will have changed by each second.
    frames: BTreeMap<u64, Frame>,
    specs: Vec<PodSpec>,
    /// With the cores that are requested on each.
    nodes: Vec<(KubeNode, Quantity)>,
    daemon_pods: BTreeMap<NodeId, Arc<str>>,
    services: Vec<Vec<Pod>>,
    /// By their end.
    jobs: BTreeMap<(u64, Arc<str>), Pod>,
    pods_made: u64,
}

impl Generated {
    fn new() -> Self {
        let mut random = Random::stream(1, "week");
        let mut specs: Vec<PodSpec> =
            (0..SERVICES).map(|service| service_spec(service, &mut random)).collect();
        specs.extend(JOB_MILLICORES.into_iter().chain([100]).map(|millicores| spec(millicores, 2)));

        let mut first = Frame { is_whole: true, specs: specs.clone(), ..Frame::default() };
        first.daemons = Some(vec![DaemonSetTemplate { name: "default/agent".into(), spec: DAEMON_SPEC }]);
        for (service, spec) in specs[..SERVICES].iter().enumerate() {
            let name = format!("service-{service}");
            let budget = DisruptionBudget {
                always_allows_unhealthy: false,
                namespace: spec.namespace.clone(),
                name: name.as_str().into(),
                selector: selector(spec),
                allowed: 2,
            };
            first.budgets.set.push((format!("default/{name}"), budget));
        }

        let mut cluster = Self {
            random,
            now: 0,
            frames: [(0, first)].into(),
            specs,
            nodes: Vec::new(),
            daemon_pods: BTreeMap::new(),
            services: vec![Vec::new(); SERVICES],
            jobs: BTreeMap::new(),
            pods_made: 0,
        };
        (0..NODES).for_each(|number| cluster.add_node(number));
        (0..REPLICAS as usize).for_each(|replica| cluster.add_replica(replica % SERVICES));
        cluster
    }

    fn advance(&mut self, second: u64) {
        self.now = second;
        while let Some(job) = self.jobs.first_entry().filter(|job| job.key().0 <= second) {
            let pod = job.remove();
            self.end_pod(pod, 0);
        }
        if second % 3600 == 1800 {
            self.replace_node(NODES + (second / 3600) as usize);
        }

        let number = second * NEW_PODS_A_DAY / DAY;
        if number == second.saturating_sub(1) * NEW_PODS_A_DAY / DAY {
            return;
        }
        if number.is_multiple_of(2) { self.add_job(number) } else { self.scale_services() }
    }

    fn frame(&mut self, after: u64) -> &mut Frame {
        self.frames.entry(self.now + after).or_default()
    }

    fn add_node(&mut self, number: usize) {
        let name = format!("ip-10-0-{}-{}.ec2.internal", number / 200, number % 200);
        let zone = format!("us-east-1{}", ["a", "b", "c"][number % 3]);
        let labels = [
            (HOSTNAME, &*name),
            (ZONE, &zone),
            (INSTANCE_TYPE, "m6i.4xlarge"),
            ("eks.amazonaws.com/nodegroup", ["a", "b", "c", "d", "e"][number % 5]),
            (ARCH, "amd64"),
            (OS, "linux"),
        ];
        let created_at = START + Millis::secs(self.now);
        let node = KubeNode {
            id: NodeId::new(name.as_str()),
            labels: labels.into_iter().map(|(key, value)| (key.into(), value.into())).collect(),
            taints: Vec::new(),
            unschedulable: false,
            allocatable: resources(15_890, 57 << 10, 234),
            attach_limits: BTreeMap::new(),
            features: Default::default(),
            ready: true,
            ready_since: created_at,
            created_at,
            draining: false,
            protection_reason: None,
        };

        let agent = Pod { node: Some(node.id.clone()), ..self.pod(DAEMON_SPEC, "DaemonSet", "agent") };
        self.daemon_pods.insert(node.id.clone(), agent.uid.clone());
        self.frame(0).pods.set.push((agent.uid.clone(), agent));
        self.frame(0).nodes.set.push((node.id.clone(), node.clone()));
        self.nodes.push((node, Quantity::ZERO));
    }

    /// The oldest node is cordoned, and goes once its replicas have been evicted.
    fn replace_node(&mut self, number: usize) {
        let (old, _) = self.nodes.remove(0);
        self.add_node(number);
        for service in 0..SERVICES {
            let evicted: Vec<Pod> =
                self.services[service].extract_if(.., |pod| pod.node.as_ref() == Some(&old.id)).collect();
            for pod in evicted {
                self.end_pod(pod, 5);
                self.add_replica(service);
            }
        }

        // Its Jobs may finish.
        let jobs = self.jobs.iter().filter(|(_, pod)| pod.node.as_ref() == Some(&old.id));
        let gone_in = jobs.map(|((end, _), _)| end - self.now).max().unwrap_or(0) + 30;
        let agent = self.daemon_pods.remove(&old.id);
        self.frame(gone_in).pods.gone.extend(agent);
        self.frame(gone_in).nodes.gone.push(old.id.clone());
        self.frame(0).nodes.set.push((old.id.clone(), KubeNode { unschedulable: true, ..old }));
    }

    fn add_job(&mut self, number: u64) {
        let spec = SERVICES as u64 + self.random.between(0, JOB_MILLICORES.len() as u64 - 1);
        let pod = self.start_pod(SpecIx(spec as u32), "Job", &format!("job-{number}"));
        self.jobs.insert((self.now + self.random.between(120, 1800), pod.uid.clone()), pod);
    }

    /// One service grows, and others shrink until all replicas together follow the time of day.
    fn scale_services(&mut self) {
        let growing = self.random.between(0, SERVICES as u64 - 1);
        self.add_replica(growing as usize);

        let wave = (self.now as f64 / DAY as f64 * std::f64::consts::TAU).sin();
        while self.services.iter().map(Vec::len).sum::<usize>() as f64 > REPLICAS * (1.0 + 0.1 * wave) {
            let shrinking = self.random.between(0, SERVICES as u64 - 1) as usize;
            if self.services[shrinking].len() > 2 {
                let pod = self.services[shrinking].remove(0);
                self.end_pod(pod, 5);
            }
        }
    }

    fn add_replica(&mut self, service: usize) {
        let pod =
            self.start_pod(SpecIx(service as u32), "ReplicaSet", &format!("service-{service}-5d8f7b6c9d"));
        self.services[service].push(pod);
    }

    fn pod(&mut self, spec: SpecIx, kind: &str, owner: &str) -> Pod {
        self.pods_made += 1;
        let mut owners_id = Random::stream(1, owner);
        let mut pod = Pod {
            name: format!("{owner}-{:05x}", self.random.between(0, 0xfffff)).into(),
            uid: uid(&mut self.random),
            spec,
            node: None,
            nominated: None,
            created_at: START + Millis::secs(self.now),
            terminating: false,
            ignore_reason: None,
            owner: Some(Arc::new(Owner { kind: kind.into(), name: owner.into(), uid: uid(&mut owners_id) })),
            eviction: Default::default(),
        };
        pod.eviction.grace = Millis::secs(30);
        pod.eviction.runs_once = kind == "Job";
        pod
    }

    /// It is pending for a second, unless it is one of the first.
    fn start_pod(&mut self, spec: SpecIx, kind: &str, owner: &str) -> Pod {
        let mut pod = self.pod(spec, kind, owner);
        let waits = u64::from(self.now > 0);
        if waits > 0 {
            self.frame(0).pods.set.push((pod.uid.clone(), pod.clone()));
        }

        let (node, requested) =
            self.nodes.iter_mut().min_by_key(|(_, requested)| *requested).expect("there are nodes");
        *requested += self.specs[spec].requests.cpus();
        pod.node = Some(node.id.clone());
        self.frame(waits).pods.set.push((pod.uid.clone(), pod.clone()));
        pod
    }

    fn end_pod(&mut self, pod: Pod, stops_in: u64) {
        if let Some((_, requested)) =
            self.nodes.iter_mut().find(|(node, _)| pod.node.as_ref() == Some(&node.id))
        {
            *requested -= self.specs[pod.spec].requests.cpus();
        }
        self.frame(stops_in).pods.gone.push(pod.uid.clone());
        if stops_in > 0 {
            self.frame(0).pods.set.push((pod.uid.clone(), Pod { terminating: true, ..pod }));
        }
    }
}

fn uid(random: &mut Random) -> Arc<str> {
    format!("{:016x}{:016x}", random.next(), random.next()).into()
}

fn resources(millicores: i64, mebibytes: i64, pods: i64) -> Resources {
    let cpu = Quantity::ten_thousandths(i128::from(millicores) * 10);
    [("cpu", cpu), ("memory", Quantity::units(mebibytes << 20)), (PODS, Quantity::units(pods))]
        .into_iter()
        .collect()
}

fn spec(millicores: i64, gibibytes_a_core: i64) -> PodSpec {
    PodSpec {
        namespace: "default".into(),
        requests: resources(millicores, millicores * gibibytes_a_core, 1),
        scheduler: "default-scheduler".into(),
        ..PodSpec::default()
    }
}

/// One service in five is spread over the zones.
fn service_spec(service: usize, random: &mut Random) -> PodSpec {
    let mut spec = spec(*random.pick(&[100, 150, 250, 300, 500, 1000]), *random.pick(&[1, 2, 3, 4, 6]));
    spec.labels.insert("app".into(), format!("service-{service}").into());
    if service.is_multiple_of(5) {
        let selector = selector(&spec);
        spec.spread.push(TopologySpread {
            topology: ZONE.into(),
            max_skew: 1,
            min_domains: 0,
            selector,
            honor_affinity: true,
            honor_taints: false,
        });
    }
    spec
}

fn selector(spec: &PodSpec) -> Option<LabelSelector> {
    Some(LabelSelector { labels: spec.labels.clone(), ..LabelSelector::default() })
}
