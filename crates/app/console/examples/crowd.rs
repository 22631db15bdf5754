//! A load generator for the web console's benchmark (`make bench-page`).
//!
//! It serves a fake Ray cluster of 5,000 machines, of which 100 change each second, and prints the server's address.

use ostler_console::{Counters, ReadModel, Tokens, serve};
use ostler_lifecycle::StateName;
use ostler_model::{Demand, Labels, Millis, Node, NodeStatus, Quantity, Resources, Timestamp, WorkloadId};
use ostler_planner::{InstanceReport, PoolReport, Report};
use ostler_wire::{NodeStatusLine, Status, WorkloadStatus};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

const MACHINES: u64 = 5_000;
/// The time between two changes of a machine's usage, anywhere in the cluster.
const CHANGE_INTERVAL: Duration = Duration::from_millis(10);

/// A read model whose state depends only on the time since the given start.
#[derive(Debug)]
struct LargeCluster(Instant);

impl LargeCluster {
    /// The number of changes since the start.
    fn changes(&self) -> u64 {
        (self.0.elapsed().as_millis() / CHANGE_INTERVAL.as_millis()) as u64
    }

    /// The node of machine `n`. Its CPU usage is pseudo-random, and changes once in every [`MACHINES`] changes.
    fn node(&self, n: u64) -> Node {
        let generation = (self.changes() + n * 7) / MACHINES;
        let used = (n * 2_654_435_761 + generation * 40_503) / 7 % 17;
        let cpu_resources = |cpus: u64| Resources([("CPU".into(), Quantity::units(cpus as i64))].into());
        Node {
            id: format!("node-{n}").as_str().into(),
            cloud: None,
            offering: Some(pool(n).into()),
            head: false,
            status: if used == 0 { NodeStatus::Idle } else { NodeStatus::Running },
            idle: Millis(0),
            total: cpu_resources(16),
            available: cpu_resources(16 - used),
            labels: Labels::new(),
            address: String::new(),
            instance_type: String::new(),
            activity: Vec::new(),
            is_stateful: false,
            bundles: Default::default(),
            only_tasks: None,
            closing: None,
        }
    }
}

const fn pool(n: u64) -> &'static str {
    if n.is_multiple_of(4) { "gpu" } else { "cpu" }
}

/// Whether machine `n` is one of the 2% that have no node yet.
const fn is_booting(n: u64) -> bool {
    n % 50 == 7
}

/// What a plan reports about machine `n`.
fn instance(n: u64) -> InstanceReport {
    InstanceReport {
        instance: format!("i-0000002a-{n}").as_str().into(),
        offering: pool(n).into(),
        state: if is_booting(n) { StateName::Allocated } else { StateName::Running },
        since: Timestamp(1_790_000_000_000),
        cloud: None,
        node: if is_booting(n) { None } else { Some(format!("node-{n}").as_str().into()) },
        launched_for: None,
        kept: None,
        reason: None,
        closed: None,
        removal_wait: None,
        overspend: None,
        removal_at: None,
    }
}

fn pool_report(name: &str, machines: u64) -> PoolReport {
    PoolReport {
        has_slash_in_name: false,
        pool: name.into(),
        resources: Resources::default(),
        min: 0,
        max: MACHINES as u32,
        price: ostler_model::Price(500_000),
        states: [(StateName::Running, machines as u32)].into(),
        backing_off_until: None,
        last_refusal: None,
        reasons: Vec::new(),
    }
}

impl ReadModel for LargeCluster {
    fn status(&self) -> Status {
        let at = Timestamp(1_790_000_000_000 + self.0.elapsed().as_millis() as u64);
        let nodes = (0..MACHINES).filter(|&n| !is_booting(n)).map(|n| self.node(n));
        let report = Report {
            emptying_order: Vec::new(),
            closed_nodes: Vec::new(),
            unneeded_launches: Vec::new(),
            unowned: Vec::new(),
            held: Vec::new(),
            at,
            hold: None,
            overrides: ostler_planner::Overrides::default(),
            warnings: Vec::new(),
            pools: vec![pool_report("cpu", MACHINES * 3 / 4), pool_report("gpu", MACHINES / 4)],
            instances: (0..MACHINES).map(instance).collect(),
            unplaced: Vec::new(),
            faults: Vec::new(),
            target: None,
            pods: None,
            last_launch: None,
            headroom: None,
            would: Vec::new(),
            would_change: Default::default(),
        };
        let workload = WorkloadStatus {
            workload: WorkloadId::from("train"),
            kind: "ray".to_owned(),
            observed_at: Some(at),
            failure: None,
            session: String::new(),
            nodes: nodes
                .map(|node| NodeStatusLine { node, details: None, cordoned: false, preview: None })
                .collect(),
            details: BTreeMap::new(),
            demand: Demand::default(),
            pods: Vec::new(),
            pod_specs: Vec::new(),
            report: Some(report),
        };
        Status { format: Status::FORMAT, at, workloads: vec![workload], ..Status::default() }
    }

    fn counters(&self) -> Counters {
        Counters::default()
    }

    fn readiness(&self) -> Result<(), String> {
        Ok(())
    }

    fn version(&self) -> u64 {
        self.changes()
    }
}

#[tokio::main]
#[allow(clippy::print_stdout, reason = "the benchmark reads it")]
async fn main() -> std::io::Result<()> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    println!("http://{}/", listener.local_addr()?);
    serve(listener, Arc::new(LargeCluster(Instant::now())), Tokens::default(), std::future::pending()).await;
    Ok(())
}
