//! Hosts of one's own.

use super::{launch, spec};
use async_trait::async_trait;
use ostler_config::{SshConfig, provider_for_test};
use ostler_e2e::Hosts;
use ostler_model::{Access, CloudId, CloudPhase, FailureClass, Millis};
use ostler_provider::conformance::Disturbance;
use ostler_provider::{LaunchSpec, Provider, ServedPool, conformance};
use ostler_provider_ssh::SshProvider;
use serde_json::json;
use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub(crate) struct Place {
    hosts: Mutex<Hosts>,
    dir: tempfile::TempDir,
    /// The newest provider of the suite.
    connected: Mutex<Option<SshProvider>>,
}

impl Place {
    pub(crate) fn new(count: usize) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        Self { hosts: Mutex::new(Hosts::start(count, "")), dir, connected: Mutex::default() }
    }

    pub(crate) fn hosts(&self) -> std::sync::MutexGuard<'_, Hosts> {
        self.hosts.lock().expect("nobody failed")
    }

    pub(crate) fn open(&self, site: &str) -> SshProvider {
        SshProvider::open(self.config(site), Access::ReadWrite).expect("a good configuration")
    }

    pub(crate) fn config(&self, site: &str) -> SshConfig {
        let state_dir = self.dir.path().join(site);
        let hosts = self.hosts();
        provider_for_test(json!({
            "type": "ssh", "site": site, "hosts": hosts.names(), "key_file": hosts.key(), "stop_grace": "1s",
            "state_dir": state_dir,
        }))
    }
}

#[async_trait]
impl conformance::ProviderFixture for Place {
    async fn connect(&self) -> Arc<dyn Provider> {
        let provider = self.open("ours");
        *self.connected.lock().expect("nobody failed") = Some(provider.clone());
        Arc::new(provider)
    }
    fn spec(&self) -> LaunchSpec {
        spec("i")
    }
    fn refused_spec(&self) -> Option<LaunchSpec> {
        Some(LaunchSpec { template: json!({"hosts": ["unknown"]}), ..spec("i") })
    }
    async fn create_foreign_machines(&self) -> Vec<CloudId> {
        vec![launch(&self.open("theirs"), &spec("theirs")).await.expect("a free host")]
    }
    async fn second_site(&self) -> Option<Arc<dyn Provider>> {
        Some(Arc::new(self.open("second")))
    }
    async fn disturb(&self, disturbance: Option<Disturbance>) -> bool {
        let mut hosts = self.hosts();
        let (keys, key) = (hosts.key().with_file_name("authorized_keys"), hosts.key().with_extension("pub"));
        let is_denied = disturbance == Some(Disturbance::DeniedTermination);
        fs::write(keys, if is_denied { Vec::new() } else { fs::read(key).expect("a key") })
            .expect("it is written");
        for n in 0..hosts.names().len() {
            let banner = if disturbance == Some(Disturbance::Noise) { "echo Welcome" } else { "" };
            fs::write(hosts.host(n).home().join(".bashrc"), banner).expect("a .bashrc");
            if is_denied {
                // This ends the shared connection.
                hosts.host(n).boot();
            }
        }
        disturbance != Some(Disturbance::EmptyListing)
    }
    async fn foreign_machines_exist(&self) -> bool {
        self.open("theirs").list().await.expect("a listing").instances.len() == 1
    }
    /// Another pool needs the host.
    async fn announce_termination(&self, id: &CloudId) {
        let provider = self.connected.lock().expect("nobody failed").clone().expect("it is connected");
        let host = id.as_str().split_once('@').expect("TOKEN@HOST").1;
        let pool = pool("urgent", json!({"hosts": [host], "priority": 1}));
        launch(&provider, &pool.dry_run_spec()).await.expect_err("the host is in use");
    }
}

pub(crate) fn pool(name: &str, template: serde_json::Value) -> ServedPool {
    ServedPool { workload: "w".into(), offering: name.into(), template }
}

#[tokio::test(flavor = "multi_thread")]
async fn hosts_keep_the_contract() {
    let standard = SshConfig { stop_grace: Millis::secs(10), ..Place::new(0).config("ours") };
    let standard = SshProvider::open(standard, Access::ReadWrite).expect("a good configuration");
    conformance::assert_documented("ssh", &standard.capabilities());
    conformance::suite(&Place::new(9)).await;
}

/// The host of a pool with a lower priority is given up, and nobody else gets it in between.
#[tokio::test(flavor = "multi_thread")]
async fn hosts_go_to_the_pool_with_the_highest_priority() {
    let place = Place::new(1);
    let provider = place.open("ours");
    let (batch, urgent) = (pool("batch", json!({})), pool("urgent", json!({"priority": 1})));
    provider.configure(&[batch.clone(), urgent.clone()]).expect("good pools");
    let start = async |pool: &ServedPool, instance: &str| {
        launch(&provider, &LaunchSpec { instance: instance.into(), ..pool.dry_run_spec() }).await
    };
    let first = start(&batch, "first").await.expect("a free host");
    start(&batch, "second").await.expect_err("the host is in use");
    let notice = async || provider.list().await.expect("a listing").instances.remove(0).notice;
    assert_eq!(notice().await, None, "pools of the same priority do not take hosts from each other");
    let error = start(&urgent, "third").await.expect_err("the host is in use").message;
    assert!(error.starts_with("the only host is in use; 127.0.0.1:"), "{error}");
    let reason = notice().await.expect("the machine must end").reason;
    assert_eq!(reason, "pool urgent of workload w needs the host and has priority");

    provider.terminate(&first).await.expect("it is accepted");
    until("the host is free", || place.hosts().claimed() == 0).await;
    provider.list().await.expect("a listing");
    start(&batch, "fourth").await.expect_err("the host is kept for the other pool");
    start(&urgent, "fifth").await.expect("the host is free");
    assert_eq!(notice().await, None);
}

/// Programs that a machine leaves in the background end with it; those of others stay.
#[tokio::test(flavor = "multi_thread")]
async fn a_host_is_set_up_used_and_given_back() {
    let place = Place::new(1);
    let home = place.hosts().host(0).home().to_owned();
    let source = place.dir.path().join("source");
    fs::create_dir(&source).expect("a directory");
    fs::write(source.join("copied"), &spec("i").environment["SECRET"]).expect("a file");
    let template = json!({
        "file_mounts": {"~/models/new": source},
        "initialization_commands": ["echo first >~/steps"],
        "setup_commands": ["echo second >>~/steps; test \"$SECRET\" = \"$(cat ~/models/new/copied)\""],
        "start_commands": ["echo start >>~/steps", "nohup sleep 600 >/dev/null 2>&1 & echo $! >~/pid"],
    });
    let spec = LaunchSpec { template, ..spec("i") };
    let provider = place.open("ours");
    let id = launch(&provider, &spec).await.expect("a free host");
    provider.install(&id, &spec).await.expect("it is set up");
    let steps = || fs::read_to_string(home.join("steps")).expect("it was written");
    assert_eq!(steps(), "first\nsecond\nstart\n");
    let pid = fs::read_to_string(home.join("pid")).expect("it was written");
    let runs = || Path::new(&format!("/proc/{}", pid.trim())).exists();
    assert!(runs(), "a worker outlives the connection that has started it");

    // After a crash, nothing is done to a worker that runs.
    place.open("ours").install(&id, &spec).await.expect("it is done");
    assert_eq!(steps(), "first\nsecond\nstart\n");
    let log = provider.details(&id).expect("it has a log");
    let log = fs::read_to_string(log.rsplit(' ').next().expect("a path")).expect("it can be read");
    assert!(log.contains("==> setup command 1 of 1") && !log.contains("secret"), "{log}");

    let refused = launch(&place.open("theirs"), &super::spec("j")).await.expect_err("the host is in use");
    assert_eq!(
        (refused.class, refused.message.as_str()),
        (FailureClass::OutOfCapacity, "the only host is in use")
    );

    provider.terminate(&id).await.expect("it is accepted");
    until("the host is free", || place.hosts().claimed() == 0).await;
    until("the worker is gone", || !runs()).await;
}

/// Stands in for Docker: the container is the host itself.
const DOCKER: &str = r#"#!/bin/sh
echo "$*" >>~/docker.log
case "$1 $*" in
inspect*Running*) if [ -e ~/container ]; then echo true; fi ;;
inspect*Env*) echo HOME=/home/ray ;;
run*) touch ~/container ;;
stop*) rm ~/container ;;
exec*)
    shift
    while :; do
        case $1 in
        -it) shift ;;
        -e) shift 2 ;;
        *) break ;;
        esac
    done
    shift
    IN_CONTAINER=yes exec "$@"
    ;;
esac
"#;

#[tokio::test(flavor = "multi_thread")]
async fn commands_run_in_a_container() {
    let place = Place::new(1);
    place.hosts().host(0).install("docker", DOCKER);
    let home = place.hosts().host(0).home().to_owned();
    fs::write(home.join(".bashrc"), "export PATH=~/bin:$PATH\n").expect("a .bashrc");
    let source = place.dir.path().join("model.bin");
    fs::write(&source, "weights").expect("a file");
    let template = json!({
        "docker": {"image": "ray:2", "container_name": "ray", "run_options": ["--ulimit nofile=65536"]},
        "file_mounts": {"~/model.bin": source},
        "initialization_commands": ["echo host $IN_CONTAINER >~/steps"],
        "setup_commands": ["echo setup $IN_CONTAINER $SECRET >>~/steps", "docker info"],
        "start_commands": ["echo start $IN_CONTAINER >>~/steps"],
    });
    let spec = LaunchSpec { template, workload: "ostler-test".into(), ..spec("i") };
    let provider = place.open("ours");
    let id = launch(&provider, &spec).await.expect("a free host");
    provider.install(&id, &spec).await.expect("it is set up");
    let steps = fs::read_to_string(home.join("steps")).expect("it was written");
    assert_eq!(steps, "host\nsetup yes it's a \"secret\"\nstart yes\n");
    let log = || fs::read_to_string(home.join("docker.log")).expect("it was called");
    let run =
        log().lines().find(|line| line.starts_with("run ")).expect("a container was started").to_owned();
    assert!(
        run.contains("-v /tmp/ray_tmp_mount/ostler-test/~/model.bin:/home/ray/model.bin --shm-size="),
        "{run}"
    );
    fs::remove_dir_all("/tmp/ray_tmp_mount/ostler-test").expect("where Ray puts such files");
    assert!(run.ends_with(" --ulimit nofile=65536 --net=host ray:2 bash"), "{run}");
    assert!(!log().contains("secret"), "variables are passed by name: {}", log());
    provider.terminate(&id).await.expect("it is accepted");
    until("the container has ended", || !home.join("container").exists()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_setup_that_fails_says_why() {
    let place = Place::new(1);
    let template =
        json!({"setup_commands": ["echo 'no such package: rya'; exit 3"], "start_commands": ["true"]});
    let spec = LaunchSpec { template, ..spec("i") };
    let provider = place.open("ours");
    let id = launch(&provider, &spec).await.expect("a free host");
    let error = provider.install(&id, &spec).await.expect_err("it fails").to_string();
    let expected = "setup command 1 of 1 (echo 'no such package: rya'; exit 3) failed: no such package: rya (exit code 3); log: ";
    assert!(error.contains(expected), "{error}");
    let files = place.hosts().host(0).home().join(".ostler");
    let secrets = || {
        fs::read_dir(&files)
            .expect("it is there")
            .flatten()
            .any(|file| file.path().extension().is_some_and(|end| end == "env"))
    };
    assert!(secrets(), "its commands needed variables");
    provider.terminate(&id).await.expect("it is accepted");
    until("the variables are gone", || !secrets()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_and_changed_hosts_are_named_and_others_go_on() {
    let place = Place::new(3);
    let provider = place.open("ours");
    let lost = launch(&provider, &spec("lost")).await.expect("a free host");
    place.hosts().host(0).halt();
    // Its machine is still ours, and the next one goes to another host.
    let next = launch(&provider, &spec("next")).await.expect("a free host");
    let phases: Vec<_> =
        provider.list().await.expect("a listing").instances.into_iter().map(|m| m.phase).collect();
    assert_eq!(phases, [CloudPhase::Running; 2]);
    provider.terminate(&lost).await.expect("it is accepted");
    let listed: Vec<_> =
        provider.list().await.expect("a listing").instances.into_iter().map(|m| m.id).collect();
    assert_eq!(listed, [next], "nobody waits for a host that is gone");

    // A host that comes back hears of it, also from the next Ostler.
    place.hosts().host(0).boot();
    place.open("ours").list().await.expect("a listing");
    until("the old machine has ended", || place.hosts().claimed() == 1).await;

    place.hosts().host(2).reinstall();
    place.hosts().host(2).boot();
    let provider = place.open("ours");
    provider.list().await.expect("one bad host does not matter");
    launch(&provider, &spec("third")).await.expect("the first host is free again");
    let error = launch(&provider, &spec("fourth")).await.expect_err("there is no good host left").to_string();
    assert!(error.contains("2 hosts are in use, and 1 cannot be used: [127.0.0.1]:"), "{error}");
    assert!(
        error.contains("its host key has changed. If the host was reinstalled, run `ssh-keygen -f "),
        "{error}"
    );
}

/// Otherwise its worker would go on for ever.
#[tokio::test(flavor = "multi_thread")]
async fn a_host_that_leaves_the_configuration_keeps_its_machine_to_the_end() {
    let place = Place::new(1);
    let id = launch(&place.open("ours"), &spec("i")).await.expect("a free host");
    let config = SshConfig { hosts: Vec::new(), ..place.config("ours") };
    let provider = SshProvider::open(config, Access::ReadWrite).expect("a good configuration");
    let listed = provider.list().await.expect("a listing").instances;
    assert!(listed.len() == 1 && listed[0].id == id, "{listed:?}");
    provider.terminate(&id).await.expect("it is accepted");
    until("the host is free", || place.hosts().claimed() == 0).await;
    let refused = launch(&provider, &spec("j")).await.expect_err("it gets no other machine");
    assert_eq!(refused.message, "there are no hosts");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_host_that_leaves_a_longer_list_keeps_its_machine_too() {
    let place = Place::new(2);
    let id = launch(&place.open("ours"), &spec("i")).await.expect("the first host");
    let mut config = place.config("ours");
    config.hosts.remove(0);

    let provider = SshProvider::open(config, Access::ReadWrite).expect("a good configuration");
    let listed = provider.list().await.expect("a listing").instances;
    assert!(listed.len() == 1 && listed[0].id == id, "{listed:?}");
}

/// `echo` in `~/.bashrc` is common, and bash reads that file for commands over SSH too.
#[tokio::test(flavor = "multi_thread")]
async fn a_shell_may_print_at_login() {
    let place = Place::new(1);
    let home = place.hosts().host(0).home().to_owned();
    fs::write(home.join(".bashrc"), "printf 'agent started\\n\\377{'; trap 'echo bye' EXIT\n")
        .expect("a .bashrc");
    let source = place.dir.path().join("model");
    fs::write(&source, "weights").expect("a file");
    let template = json!({"file_mounts": {"~/model": source}, "start_commands": ["cp ~/model ~/ran"]});
    let spec = LaunchSpec { template, ..spec("i") };
    let id = launch(&place.open("ours"), &spec).await.expect("a free host");
    let provider = place.open("ours");
    assert_eq!(provider.list().await.expect("a listing").instances.len(), 1);
    provider.install(&id, &spec).await.expect("it is set up");
    assert_eq!(fs::read_to_string(home.join("ran")).expect("it was started"), "weights");
}

/// Ray's examples add the user to the group `docker`, which only a new login has.
#[tokio::test(flavor = "multi_thread")]
async fn each_initialization_command_is_followed_by_a_new_login() {
    let place = Place::new(1);
    let note = "echo $SSH_CONNECTION >>~/logins";
    let template =
        json!({"initialization_commands": [note, note], "setup_commands": [note], "start_commands": [note]});
    let (provider, spec) = (place.open("ours"), LaunchSpec { template, ..spec("i") });
    let id = launch(&provider, &spec).await.expect("a free host");
    provider.install(&id, &spec).await.expect("it is set up");
    let logins = fs::read_to_string(place.hosts().host(0).home().join("logins")).expect("it was written");
    let logins: Vec<_> = logins.lines().collect();
    assert!(logins[0] != logins[1] && logins[1] != logins[2] && logins[2] == logins[3], "{logins:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_finds_what_a_machine_would_lack() {
    let place = Place::new(2);
    let provider = place.open("ours");
    assert_eq!(provider.check(&[pool("p", json!({}))]).await, []);
    place.hosts().host(1).install("mktemp", "#!/bin/sh\necho 'mktemp: Read-only file system' >&2; exit 1\n");
    let problems = provider.check(&[pool("p", json!({"file_mounts": {"~/a": "/no/such/file"}}))]).await;
    let [host, pool] = &problems[..] else { panic!("{problems:?}") };
    assert!(host.error.message.contains("Read-only file system"), "{host:?}");
    assert_eq!(pool.error.message, "pool p: `file_mounts`: /no/such/file does not exist on this host");
    assert_eq!(place.hosts().claimed(), 0);
}

pub(crate) async fn until(what: &str, mut done: impl FnMut() -> bool) {
    for _ in 0..600 {
        if done() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("waited 30 s until {what}");
}
