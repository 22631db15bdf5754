//! Hosts on which a worker runs that has no claim, or that is not the claim's.

use super::hosts::{Place, pool, until};
use super::{launch, spec};
use ostler_config::SshConfig;
use ostler_model::{Access, Millis, Node, NodeStatus};
use ostler_provider::{LaunchSpec, Provider};
use ostler_provider_ssh::{RayCluster, SshProvider};
use serde_json::json;
use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::SystemTime;

/// A process with the name and the options of a Ray node. Like one in a container, it shows none of Ostler's variables.
pub(crate) struct Raylet(Child);

impl Raylet {
    pub(crate) fn start(home: &Path, node: &str, variables: &[(&str, &str)]) -> Self {
        let _ = symlink("/bin/sh", home.join("raylet")); // an earlier one may have made it
        let mut command = Command::new(home.join("raylet"));
        command.args(["-c", "read -r never", &format!("--node_id={node}"), "--gcs-address=10.0.0.1:6379"]);
        command.env("OSTLER_HOST_DIR", home).envs(variables.iter().copied()).stdin(Stdio::piped());
        Self(command.spawn().expect("it starts"))
    }

    fn runs(&mut self) -> bool {
        self.0.try_wait().expect("it can be asked").is_none()
    }
}

impl Drop for Raylet {
    fn drop(&mut self) {
        let _ = self.0.kill(); // it may have ended
        let _ = self.0.wait();
    }
}

pub(crate) fn node(id: &str, cloud: Option<&str>, address: &str) -> Node {
    Node {
        id: id.into(),
        head: id == "head",
        status: NodeStatus::Running,
        idle: Millis(0),
        total: Default::default(),
        available: Default::default(),
        labels: Default::default(),
        cloud: cloud.map(Into::into),
        offering: None,
        address: address.into(),
        instance_type: String::new(),
        activity: Vec::new(),
        is_stateful: false,
        bundles: Default::default(),
        only_tasks: None,
        closing: None,
    }
}

fn cluster(nodes: &[Node]) -> RayCluster {
    RayCluster { pools: vec![pool("p", json!({}))], nodes: nodes.to_vec(), ..RayCluster::default() }
}

async fn take_over(provider: &SshProvider, cluster: &RayCluster) -> usize {
    let mut names = (1..).map(|n| format!("old-{n}").as_str().into());
    provider.take_over(cluster, || names.next().expect("there is no last one")).await.expect("valid pools")
}

fn home(place: &Place, n: usize) -> PathBuf {
    place.hosts().host(n).home().to_owned()
}

fn claim_file(home: &Path) -> PathBuf {
    let mut files = fs::read_dir(home).expect("a home").flatten();
    files.find(|file| file.file_name().to_string_lossy().starts_with("ostler-")).expect("a claim").path()
}

#[tokio::test(flavor = "multi_thread")]
async fn hosts_at_work_for_others_are_skipped_and_named() {
    let place = Place::new(3);
    let (provider, names) = (place.open("ours"), place.hosts().names());
    assert_eq!(provider.list().await.expect("a listing").warnings, [""; 0]);
    // Both start after the hosts were seen to be free.
    let _ray = Raylet::start(&home(&place, 0), "0123456789", &[]);
    let mut polars = Command::new("cat");
    polars.env("OSTLER_HOST_DIR", home(&place, 1)).env("OSTLER_LAUNCH_TOKEN", "i-7.1").stdin(Stdio::piped());
    let _polars = Raylet(polars.spawn().expect("it starts"));
    assert!(launch(&provider, &spec("i")).await.expect("a free host").as_str().ends_with(&names[2]));
    launch(&provider, &spec("j")).await.expect_err("all hosts are in use");
    assert_eq!(take_over(&provider, &cluster(&[node("other", None, "10.0.0.9")])).await, 0);

    let warnings = provider.list().await.expect("a listing").warnings;
    let workers = ["Ray node 01234567 of the cluster at 10.0.0.1:6379", "the worker of launch i-7.1"];
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    for ((warning, host), worker) in warnings.iter().zip(&names).zip(workers) {
        assert!(warning.starts_with(&format!("host {host} is not used, because {worker} runs")), "{warning}");
    }
    assert_eq!(place.open("check").unusable_host_warnings(&[]).await, warnings);
    assert_eq!(place.hosts().claimed(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_of_the_cluster_are_taken_over_however_their_hosts_are_written() {
    let place = Place::new(3);
    let provider = place.open("ours");
    let mut raylets = [0, 1].map(|n| Raylet::start(&home(&place, n), &format!("n{n}"), &[]));
    let hidden = place.hosts().names().remove(2);
    let nodes = [
        node("n0", Some("gpu-1"), "10.0.0.2"),
        node("n1", None, "10.0.0.3"),
        node("n2", Some(&hidden), "10.0.0.4"),
    ];
    let all = cluster(&nodes);
    assert_eq!(place.open("check").unusable_host_warnings(std::slice::from_ref(&all)).await, [""; 0]);
    let two = RayCluster { maximums: [("p".into(), 2)].into(), ..all.clone() };
    assert_eq!(take_over(&provider, &two).await, 2, "a third would be above the maximum");
    assert_eq!(take_over(&provider, &all).await, 1);

    // The host of a machine is known even if its id does not name it.
    let config = SshConfig { hosts: Vec::new(), ..place.config("ours") };
    let provider = SshProvider::open(config, Access::ReadWrite).expect("a good configuration");
    let mut listed = provider.list().await.expect("a listing").instances;
    listed.sort_by(|a, b| a.address.cmp(&b.address));
    assert_eq!(listed.len(), 3);
    for (machine, node) in listed.iter().zip(&nodes) {
        assert!(machine.address == node.address && node.cloud.as_ref().is_none_or(|id| *id == machine.id));
    }
    assert!(raylets.iter_mut().all(Raylet::runs));
    for machine in &listed {
        provider.terminate(&machine.id).await.expect("it is accepted");
    }
    until("the hosts are free", || place.hosts().claimed() == 0).await;
    until("the workers are gone", || !raylets.iter_mut().any(Raylet::runs)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_host_of_our_head_is_used_only_by_commands_that_leave_the_head_alone() {
    let place = Place::new(1);
    let (provider, _head) = (place.open("ours"), Raylet::start(&home(&place, 0), "head", &[]));
    launch(&provider, &spec("i")).await.expect_err("it may be the head of another cluster");
    assert_eq!(take_over(&provider, &cluster(&[node("head", None, "10.0.0.1")])).await, 0);
    let stops = LaunchSpec { template: json!({"start_commands": ["ray stop"]}), ..spec("j") };
    launch(&provider, &stops).await.expect_err("that would end the head");
    launch(&provider, &spec("k")).await.expect("it can share the host");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_command_runs_under_a_worker_that_came_after_the_claim() {
    let place = Place::new(1);
    let (provider, home) = (place.open("ours"), home(&place, 0));
    place.hosts().host(0).install("docker", "#!/bin/sh\necho \"$1\" >>~/ran\n");
    let docker = json!({"docker": {"image": "ray:2", "container_name": "ray"}});
    let id = launch(&provider, &LaunchSpec { template: docker, ..spec("i") }).await.expect("a free host");
    let template = json!({
        "setup_commands": ["touch ~/setting-up; until [ -e ~/go ]; do sleep 0.1; done"],
        "start_commands": ["echo start >>~/ran"],
    });
    let spec = LaunchSpec { template, ..spec("i") };
    let intrude = async {
        until("the setup runs", || home.join("setting-up").exists()).await;
        let raylet = Raylet::start(&home, "theirs", &[("RAY_CLOUD_INSTANCE_ID", id.as_str())]);
        fs::write(home.join("go"), "").expect("a file");
        raylet
    };
    let (installed, mut raylet) = tokio::join!(provider.install(&id, &spec), intrude);
    let error = installed.expect_err("the host is at work").message;
    assert!(error.contains("start commands failed: Ray node theirs of the cluster at"), "{error}");
    provider.terminate(&id).await.expect("it is accepted");
    until("the claim is released", || place.hosts().claimed() == 0).await;
    assert!(raylet.runs() && !home.join("ran").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_container_is_stopped_once_the_cluster_has_named_its_node() {
    let place = Place::new(1);
    let (provider, home) = (place.open("ours"), home(&place, 0));
    place.hosts().host(0).install("docker", "#!/bin/sh\necho \"$1\" >>~/ran\n");
    let docker = json!({"docker": {"image": "ray:2", "container_name": "ray"}});
    let id = launch(&provider, &LaunchSpec { template: docker, ..spec("i") }).await.expect("a free host");
    let _raylet = Raylet::start(&home, "n", &[]);
    assert_eq!(take_over(&provider, &cluster(&[node("n", Some(id.as_str()), "10.0.0.2")])).await, 0);
    place.open("ours").terminate(&id).await.expect("it is accepted");
    until("the claim is released", || place.hosts().claimed() == 0).await;
    assert_eq!(fs::read_to_string(home.join("ran")).expect("it was called"), "stop\n");
}

/// All hosts of these tests share one table of processes, and most launches have the same token.
#[tokio::test(flavor = "multi_thread")]
async fn the_end_of_a_machine_reaches_only_its_own_host() {
    let (place, elsewhere) = (Place::new(1), Place::new(1));
    let provider = place.open("ours");
    let id = launch(&provider, &spec("i")).await.expect("a free host");
    let mut ours = Raylet::start(&home(&place, 0), "n", &[]);
    take_over(&provider, &cluster(&[node("n", Some(id.as_str()), "10.0.0.2")])).await;

    let other_home = home(&elsewhere, 0);
    let mut namesakes = [
        Raylet::start(&other_home, "n", &[]),
        Raylet::start(&other_home, "by-token", &[("OSTLER_LAUNCH_TOKEN", "i.1")]),
        Raylet::start(&other_home, "by-id", &[("RAY_CLOUD_INSTANCE_ID", id.as_str())]),
    ];
    provider.terminate(&id).await.expect("it is accepted");
    until("the claim is released", || place.hosts().claimed() == 0).await;

    until("the worker is gone", || !ours.runs()).await;
    assert_eq!(namesakes.each_mut().map(Raylet::runs), [true; 3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_claim_survives_a_cleaner_of_temporary_files() {
    let place = Place::new(1);
    let (provider, home) = (place.open("ours"), home(&place, 0));
    // Nothing of this worker can be seen from the host.
    let spec = LaunchSpec { template: json!({"start_commands": ["true"]}), ..spec("i") };
    let id = launch(&provider, &spec).await.expect("a free host");
    provider.install(&id, &spec).await.expect("it is set up");
    let machines = async || place.open("ours").list().await.expect("a listing").instances;
    let (file, before) = (claim_file(&home), machines().await);

    File::open(&file).and_then(|file| file.set_modified(SystemTime::UNIX_EPOCH)).expect("it gets old");
    machines().await;
    let modified = fs::metadata(&file).and_then(|metadata| metadata.modified()).expect("a time");
    assert!(modified > SystemTime::UNIX_EPOCH, "it is touched");

    fs::remove_file(&file).expect("it is removed");
    assert_eq!((machines().await, file.exists()), (before.clone(), true));

    // A worker that can be seen needs no note of its start.
    fs::remove_dir_all(home.join(".ostler")).expect("it is removed");
    let raylet = Raylet::start(&home, "n", &[("OSTLER_LAUNCH_TOKEN", "i.1")]);
    fs::remove_file(&file).expect("it is removed");
    assert_eq!((machines().await, file.exists()), (before, true));

    // After a restart, the host has neither.
    drop(raylet);
    fs::remove_file(&file).expect("it is removed");
    assert_eq!(machines().await, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_machine_has_the_address_that_its_node_will_report() {
    let place = Place::new(1);
    // The connection arrives at another address than the one that Ostler has dialled.
    fs::write(home(&place, 0).join(".bashrc"), "export SSH_CONNECTION='10.0.0.1 4000 10.0.0.7 22'\n")
        .expect("a .bashrc");
    let provider = place.open("ours");
    launch(&provider, &spec("i")).await.expect("a free host");
    let address = async || provider.list().await.expect("a listing").instances.remove(0).address;
    assert_eq!(address().await, "127.0.0.1", "other workers are probed where Ostler reaches them");
    take_over(&provider, &cluster(&[node("head", None, "10.0.0.1")])).await;
    assert_eq!(address().await, "10.0.0.7");
}
