//! Times commits to the store in ConfigMaps, on a real API server: `store_load [MACHINES [COMMITS]]`.

#![allow(clippy::print_stdout, reason = "its output is its result")]

use ostler_e2e::{Random, seeded};
use ostler_kube_client::Connection;
use ostler_model::{InstanceId, Millis, Timestamp};
use ostler_store::{Commit, JournalEntry, Store, Subject};
use ostler_store_kubernetes::KubernetesStore;
use ostler_testkit::kube::Lab;
use serde_json::json;
use std::time::Instant;

const JOURNAL_ENTRIES: u32 = 5_000;
const DAY_MS: u64 = 86_400_000;

#[tokio::main]
async fn main() {
    let argument = |n: usize, default: u64| {
        std::env::args().nth(n).map_or(default, |text| text.parse().expect("a number"))
    };
    let (machines, commits) = (argument(1, 10_000), argument(2, 1_000));
    let lab = Lab::start().await;
    let connection = Connection::read_write(lab.kubeconfig());
    let open = || KubernetesStore::open(&connection, "default", "load", JOURNAL_ENTRIES).expect("it opens");
    let (mut store, mut random, mut version) = (open(), seeded(), 0);
    let term = store.acquire("load", Timestamp(0), Millis(0)).expect("it is free");
    let mut commit = |serials: std::ops::Range<u64>| {
        let (upserts, journal) = serials.map(|n| machine(n % machines, &mut random)).unzip();
        let (workload, deletes) = ("prod".into(), Vec::new());
        let commit =
            Commit { workload, expected_version: version, term, upserts, deletes, memory: None, journal };
        let begun = Instant::now();
        version = store.commit(&commit).expect("it leads");
        begun.elapsed().as_secs_f64() * 1e3
    };
    println!("{machines} machines, written at once in {:.0} ms", commit(0..machines));
    println!("machines per commit  commits/s  machines/s  median ms  p99 ms  longest ms");
    for size in [1, 100] {
        let mut times: Vec<f64> = (0..commits).map(|n| commit(n * size..(n + 1) * size)).collect();
        times.sort_by(f64::total_cmp);
        let rate = 1e3 * commits as f64 / times.iter().sum::<f64>();
        let [median, p99, longest] = [50, 99, 100].map(|percent| times[(times.len() - 1) * percent / 100]);
        println!(
            "{size:>19}  {rate:>9.0}  {:>10.0}  {median:>9.1}  {p99:>6.1}  {longest:>10.1}",
            rate * size as f64
        );
    }
    let begun = Instant::now();
    let found = open().load(&"prod".into()).expect("it loads");
    assert_eq!(found.instances.len() as u64, machines);
    println!("read by a new leader in {} ms", begun.elapsed().as_millis());
}

/// A running machine and the journal's entry about it. Ids and times are random, since the store compresses them.
fn machine(serial: u64, random: &mut Random) -> ((InstanceId, String), JournalEntry) {
    let (id, node) = (format!("i-bb8c68f9-{serial}"), format!("general-{:016x}", random.below(u64::MAX)));
    let mut at = 1_800_000_000_000 + random.below(DAY_MS);
    let history = ["queued", "requested", "allocated", "running"].map(|state| {
        at += random.below(60_000);
        json!({"state": state, "at": at})
    });
    let cloud = format!("aws:///eu-west-1a/i-{:017x}", random.below(u64::MAX));
    let record = json!({
        "format": 1, "id": id, "serial": serial, "pool": "general", "kind": "worker",
        "launch_hash": "c2fb9aa6d0ca05249ffbc3d106310548", "launched_for": "demand", "attempt": 1, "epoch": 3,
        "state": {"name": "running", "cloud": cloud, "node": node}, "since": at, "history": history,
    });
    let entry = JournalEntry {
        at: Timestamp(at),
        subject: Subject { kind: "instance".into(), id: id.clone() },
        code: "node_joined".into(),
        message: "general: node joined the cluster".into(),
        data: json!({"instance": id, "pool": "general", "reason": {"reason": "node_joined"}}).to_string(),
    };
    ((id.into(), record.to_string()), entry)
}
