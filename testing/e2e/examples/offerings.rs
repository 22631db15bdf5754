//! What Ostler costs with every EC2 type in three zones, as spot and on-demand, when 1,000 pods of 50 apps are pending.
//!
//!   cargo run --release --example offerings -- OSTLER-BINARY [APPS] [COST.SEARCH]        (`make bench-offerings`)
//!
//! Exit code 1: at the full size, it has missed a goal.
#![allow(clippy::print_stdout, reason = "its purpose")]

use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ListParams};
use ostler_e2e::{Spans, load_average, megabytes};
use ostler_testkit::goals::judge;
use ostler_testkit::kube::{Lab, wait_until};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::process::ExitCode;
use std::time::Duration;
use tokio::process::Command;

const APPS: usize = 50;
const REPLICAS: usize = 20;
const GOAL_MS: f64 = 200.0;
const GOAL_MB: f64 = 200.0;

#[tokio::main(flavor = "multi_thread", worker_threads = 1)]
async fn main() -> ExitCode {
    let binary = std::env::args().nth(1).expect("the path of `ostler`");
    let apps = std::env::args().nth(2).map_or(APPS, |apps| apps.parse().expect("a number of apps"));
    let search = std::env::args().nth(3);

    let lab = Lab::start().await;
    let pods: Api<Pod> = Api::namespaced(lab.client().await, "default");
    for number in 0..apps * REPLICAS {
        pods.create(&Default::default(), &pod(number)).await.expect("a pod");
    }
    until(&pods, "the scheduler has tried them", |pod| {
        pod.status.as_ref().is_some_and(|one| one.conditions.is_some())
    })
    .await;

    let (file, log) = (lab.directory().join("ostler.yaml"), lab.directory().join("ostler.log"));
    let mut configuration = configuration(&lab);
    if let Some(search) = search {
        configuration["workloads"]["prod"]["cost"] = json!({"search": search});
    }
    fs::write(&file, configuration.to_string()).expect("a file");
    let mut command = Command::new(binary);
    command.args(["run", "--log-format", "json", "-f"]).arg(file).kill_on_drop(true);
    command.env("OSTLER_LOG", "info,ostler_daemon::run::planning=debug,ostler_daemon::run::main_loop=debug");
    let ostler = command.stderr(File::create(&log).expect("a log")).spawn().expect("`ostler` starts");
    until(&pods, "they have nodes", |pod| pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some()))
        .await;

    let log = fs::read_to_string(log).expect("the log");
    let (until_launch, _) = log.split_once("Adding ").expect("nodes were launched");
    let [snapshots, plans] =
        ["took a snapshot", "planned"].map(|message| Spans::of_log(until_launch.lines(), message).longest());
    let all = Spans::of_log(log.lines(), "planned");
    let memory = megabytes(ostler.id().expect("it runs"), "VmHWM");
    println!("{} pods of {apps} apps; load average {:.1}", apps * REPLICAS, load_average());
    println!(
        "purchase    {snapshots:.0} ms to narrow, {plans:.0} ms to plan   (goal: {GOAL_MS} ms together)"
    );
    println!("all plans   longest {:.0} ms, median {:.0} ms", all.longest(), all.median());
    println!("memory      highest {memory:.0} MB   (goal: {GOAL_MB} MB)");

    if apps != APPS {
        return ExitCode::SUCCESS;
    }
    judge(&[("the purchase in ms", snapshots + plans, GOAL_MS), ("the memory in MB", memory, GOAL_MB)])
}

async fn until(pods: &Api<Pod>, what: &str, holds: fn(&Pod) -> bool) {
    wait_until(what, Duration::from_secs(600), async || {
        // Listing all pods takes time from what is measured.
        tokio::time::sleep(Duration::from_secs(5)).await;
        let listed = pods.list(&ListParams::default()).await.map_err(|error| error.to_string())?;
        listed.iter().all(holds).then_some(()).ok_or_else(|| "not all of them".to_owned())
    })
    .await;
}

/// Each app has a size of its own, and every tenth selects a family.
fn pod(number: usize) -> Pod {
    let app = number / REPLICAS;
    let millicores = 100 + 50 * app;
    let requests =
        json!({"cpu": format!("{millicores}m"), "memory": format!("{}Mi", millicores << (app % 4))});
    let family = ["m7i", "r6a", "c7g"][app % 3];
    let selector = app.is_multiple_of(10).then(|| json!({"karpenter.k8s.aws/instance-family": family}));

    let pod = json!({
        "metadata": {"name": format!("pod-{number}"), "labels": {"app": format!("app-{app}")}},
        "spec": {"nodeSelector": selector, "containers": [{"name": "c", "image": "none", "resources": {"requests": requests}}]},
    });
    serde_json::from_value(pod).expect("a pod")
}

fn configuration(lab: &Lab) -> Value {
    let capacity =
        |values: &[&str]| json!({"key": "karpenter.sh/capacity-type", "operator": "In", "values": values});
    let zones = json!({"key": "topology.kubernetes.io/zone", "operator": "In", "values": ["a", "b", "c"]});
    let pool =
        json!({"provider": "cloud", "max": 1000, "requirements": [zones, capacity(&["spot", "on-demand"])]});
    json!({
        "workloads": {"prod": {"kind": "kubernetes", "kubeconfig": lab.kubeconfig(), "pools": {"all": pool}}},
        "providers": {"cloud": {
            "type": "kwok", "kubeconfig": lab.kubeconfig(),
            "discounts": [{"percent": 60, "requirements": [capacity(&["spot"])]}],
        }},
        "store": {"path": lab.directory().join("ostler.db")},
        "api": {"listen": "127.0.0.1:0"},
    })
}
