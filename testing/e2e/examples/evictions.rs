//! Times the search for an eviction: `evictions [NODES [EVICTIONS_A_DAY]]`.
//!
//! A real API server gets an archive with a month of generated disruptions. Ostler then runs the simulated nodes, each with ten
//! pods, and `ostler explain` and `ostler journal` are asked for pods of last night and of the first day.

#![allow(clippy::print_stdout, reason = "its output is its result")]

use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{Api, ListParams, PostParams};
use ostler_e2e::{Random, ostler_binary, seeded};
use ostler_kube_client::{Connection, now};
use ostler_model::{Millis, Price, RemovalCause, Timestamp};
use ostler_store::Pages;
use ostler_store_kubernetes::ClusterPages;
use ostler_testkit::kube::{Lab, wait_until};
use ostler_testkit::ports::free_address;
use ostler_wire::archive::{Archive, PAGE_BYTES_MAX, PAGES, RETENTION};
use ostler_wire::{DisruptedNode, DisruptedPod, Disruption, NodeOutcome, Replacement};
use serde_json::json;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

const DAY_MS: u64 = 86_400_000;
const PODS_PER_NODE: u64 = 10;
const APPS: u64 = 500;
const RUNS: usize = 5;
const PATIENCE: Duration = Duration::from_secs(900);

#[tokio::main]
async fn main() {
    let argument =
        |n, default: u64| std::env::args().nth(n).map_or(default, |text| text.parse().expect("a number"));
    let (nodes, evictions) = (argument(1, 1_000), argument(2, 2_000));
    let lab = Lab::start().await;
    let pods = fill_archive(&lab, evictions);

    let (folder, address) = (tempfile::tempdir().expect("a folder"), free_address());
    let (file, kubeconfig) = (folder.path().join("ostler.yaml"), lab.kubeconfig());
    let pool = json!({"provider": "sim", "min": nodes, "max": nodes, "price": 0.2, "resources": {"cpu": 4, "memory": "16Gi"}});
    let config = json!({
        "workloads": {"prod": {"kind": "kubernetes", "kubeconfig": kubeconfig, "namespace": "default", "pools": {"general": pool}}},
        "providers": {"sim": {"type": "kwok", "kubeconfig": kubeconfig}},
        "store": {"path": folder.path().join("ostler.db"), "kubernetes": {"kubeconfig": kubeconfig, "namespace": "default"}},
        "api": {"listen": address},
    });
    std::fs::write(&file, config.to_string()).expect("a file");
    let mut run = tokio::process::Command::new(ostler_binary());
    let _ostler = run
        .args(["run", "-f"])
        .arg(file)
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .expect("it starts");
    fill_nodes(&lab, nodes).await;

    let ask = |words: &str| {
        let mut command = Command::new(ostler_binary());
        command
            .env_clear()
            .env("HOME", folder.path())
            .args(words.split(' '))
            .arg(format!("--api=http://{address}"));
        String::from_utf8_lossy(&command.output().expect("it runs").stdout).into_owned()
    };
    let runs = format!("{nodes} running");
    wait_until("all nodes run", PATIENCE, async || {
        Some(ask("status")).filter(|text| !text.contains(&runs)).map_or(Ok(()), Err)
    })
    .await;

    println!("{nodes} nodes, {} pods. Seconds of {RUNS} runs:", nodes * PODS_PER_NODE);
    for (when, pod) in ["last night", "29 days ago"].iter().zip(pods) {
        for command in ["explain", "journal --subject"] {
            let mut seconds = [0.0; RUNS].map(|_| {
                let begun = Instant::now();
                let answer = ask(&format!("{command} pod/{pod}"));
                assert!(answer.contains("evicted") && answer.contains(&pod), "{command} {pod}: {answer}");
                begun.elapsed().as_secs_f64()
            });
            seconds.sort_by(f64::total_cmp);
            println!(
                "{command:<18} {when:<12} median {:.2}  longest {:.2}",
                seconds[RUNS / 2],
                seconds[RUNS - 1]
            );
        }
    }
}

/// Returns the names of pods that were evicted eight hours and 29 days ago.
fn fill_archive(lab: &Lab, evictions_a_day: u64) -> [String; 2] {
    let connection = Connection::read_write(lab.kubeconfig());
    let mut pages = ClusterPages::open(&connection, "default", "ostler").expect("a connection");
    let (mut random, end) = (seeded(), now());
    let (mut archive, mut sizes) = (Archive::new(end - RETENTION), [0; PAGES]);
    let mut write = |number: usize, content: &[u8]| {
        assert!(content.len() <= PAGE_BYTES_MAX);
        sizes[number] = content.len();
        pages.write(number, content).expect("it is written");
    };

    let mut wanted = [Millis::secs(8 * 3600), Millis(29 * DAY_MS)].map(|age| (end - age, String::new()));
    for at in ((end - RETENTION).0..end.0).step_by((DAY_MS * PODS_PER_NODE / evictions_a_day) as usize) {
        let one = disruption(Timestamp(at), &mut random);
        for (_, name) in wanted.iter_mut().filter(|(until, _)| at <= until.0) {
            name.clone_from(&one.nodes[0].pods[0].name);
        }
        archive.head.recent.push(one);
        archive.seal(false).into_iter().for_each(|(number, content)| write(number, &content));
    }
    write(0, &archive.packed_head());

    let (days, bytes) = (end.since(archive.complete_since(end)).0 / DAY_MS, sizes.iter().sum::<usize>());
    let room = PAGES * PAGE_BYTES_MAX / 1024;
    println!(
        "{evictions_a_day} evictions a day: the archive has {days} days in {} of {room} KiB",
        bytes / 1024
    );
    wanted.map(|(_, name)| name)
}

/// The replacement of a node on EKS. Names and times are random, since the archive compresses them.
fn disruption(at: Timestamp, random: &mut Random) -> Disruption {
    let node_name = |random: &mut Random| {
        format!(
            "ip-10-{}-{}-{}.eu-west-1.compute.internal",
            random.below(16),
            random.below(256),
            random.below(256)
        )
        .into()
    };
    let offering = |random: &mut Random| {
        format!("general/m{}i.{}xlarge-spot-eu-west-1a", 5 + random.below(3), 2 << random.below(3)).into()
    };
    let instance = |random: &mut Random| format!("i-bb8c68f9-{}", random.below(100_000)).into();
    let pod = |random: &mut Random| {
        let app = random.below(APPS);
        // Each app is deployed once a day.
        let set = format!("service-{app}-{:010x}", Random::new(app + APPS * (at.0 / DAY_MS)).below(1 << 40));
        DisruptedPod {
            name: format!("team-{}/{set}-{:06x}", app % 40, random.below(1 << 24)),
            owner: Some(format!("ReplicaSet/{set}")),
            evicted_at: Some(at + Millis(random.below(60_000))),
            left_at: None,
        }
    };

    let node = DisruptedNode {
        name: node_name(random),
        instance: instance(random),
        offering: offering(random),
        outcome: NodeOutcome::Removed,
        drained_at: Some(at),
        notice: None,
        pods: (0..PODS_PER_NODE).map(|_| pod(random)).collect(),
    };
    Disruption {
        workload: "prod".into(),
        began_at: at,
        reason: RemovalCause::Consolidated,
        nodes: vec![node],
        replacements: vec![Replacement {
            instance: instance(random),
            offering: offering(random),
            node: Some(node_name(random)),
        }],
        saving: Some(Price(random.below(200_000))),
    }
}

async fn fill_nodes(lab: &Lab, count: u64) {
    let client = lab.client().await;
    let (nodes, pods) = (Api::<Node>::all(client.clone()), Api::<Pod>::namespaced(client, "default"));
    let list = async || nodes.list_metadata(&ListParams::default()).await.expect("a list").items;
    let are_there = async || {
        Some(list().await.len()).filter(|&n| (n as u64) < count).map_or(Ok(()), |n| Err(n.to_string()))
    };
    wait_until("the nodes are there", PATIENCE, are_there).await;

    let container =
        json!({"name": "main", "image": "example/none", "resources": {"requests": {"cpu": "350m"}}});
    for node in list().await {
        let spec = json!({"nodeName": node.metadata.name, "containers": [container]});
        let pod: Pod = serde_json::from_value(json!({"metadata": {"generateName": "web-"}, "spec": spec}))
            .expect("a pod");
        for _ in 0..PODS_PER_NODE {
            pods.create(&PostParams::default(), &pod).await.expect("it is created");
        }
    }
}
