//! The node providers of Ray.

use super::occupied::{Raylet, node};
use super::{launch, spec};
use async_trait::async_trait;
use ostler_config::{RayNodeProviderConfig, provider_for_test};
use ostler_e2e::Hosts;
use ostler_model::{Access, CloudId, FailureClass, Millis};
use ostler_provider::conformance::Disturbance;
use ostler_provider::{LaunchSpec, Provider, ServedPool, conformance};
use ostler_provider_ray::RayNodesProvider;
use ostler_testkit::project;
use ostler_testkit::ray::{NEWEST, environment, wait_for};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

struct Place {
    dir: tempfile::TempDir,
    template: Value,
}

impl Place {
    fn new(template: Value) -> Self {
        Self { dir: tempfile::tempdir().expect("a directory"), template }
    }

    fn open(&self, site: &str) -> RayNodesProvider {
        self.open_with(site, json!({"type": "external", "module": "nodes.Nodes"}), Millis::secs(60))
    }

    fn open_with(&self, site: &str, provider: Value, timeout: Millis) -> RayNodesProvider {
        RayNodesProvider::open(self.config(site, provider, timeout), true, Access::ReadWrite)
            .expect("a good configuration")
    }

    fn config(&self, site: &str, mut provider: Value, timeout: Millis) -> RayNodeProviderConfig {
        let hosts: Vec<_> = (1..=9).map(|n| format!("10.0.0.{n}")).collect();
        provider["file"] = json!(self.dir.path().join("nodes.json"));
        provider["hosts"] = json!(hosts);
        provider["disable_node_updaters"] = json!(true);
        let config = provider_for_test(json!({
            "type": "ray", "site": site, "provider": provider, "cluster_name": "test",
            "python": environment(NEWEST).join("bin/python"),
            "environment": {"PYTHONPATH": project("testing/e2e/tests/ssh"), "PYTHONDONTWRITEBYTECODE": "1"},
            "state_dir": self.dir.path().join(site), "appears_within": "0s", "gone_within": "5s",
        }));
        RayNodeProviderConfig { timeout, ..config }
    }

    /// Launches a machine with this trouble, twice.
    async fn launch_twice(&self, trouble: &str, timeout: Millis) -> (FailureClass, usize) {
        let spec = LaunchSpec { template: json!({"node_config": {"trouble": trouble}}), ..spec("i") };
        let config = json!({"type": "external", "module": "nodes.Nodes"});
        let provider = self.open_with("ours", config, timeout);
        provider.list().await.expect("it starts");
        let error = launch(&provider, &spec).await.expect_err("it fails the first time");
        launch(&provider, &spec).await.expect("it works the second time");
        (error.class, provider.list().await.expect("a listing").instances.len())
    }
}

#[async_trait]
impl conformance::ProviderFixture for Place {
    async fn connect(&self) -> Arc<dyn Provider> {
        Arc::new(self.open("ours"))
    }
    fn spec(&self) -> LaunchSpec {
        LaunchSpec { template: self.template.clone(), ..spec("i") }
    }
    fn refused_spec(&self) -> Option<LaunchSpec> {
        Some(LaunchSpec { template: json!({"node_config": {"trouble": "full"}}), ..spec("i") })
    }
    async fn create_foreign_machines(&self) -> Vec<CloudId> {
        vec![launch(&self.open("theirs"), &spec("theirs")).await.expect("a good launch")]
    }
    async fn second_site(&self) -> Option<Arc<dyn Provider>> {
        Some(Arc::new(self.open("second")))
    }
    async fn disturb(&self, disturbance: Option<Disturbance>) -> bool {
        let name = disturbance.map(|disturbance| format!("{disturbance:?}")).unwrap_or_default();
        std::fs::write(self.dir.path().join("nodes.json.disturbance"), name).expect("it is written");
        true
    }
    async fn foreign_machines_exist(&self) -> bool {
        self.open("theirs").list().await.expect("a listing").instances.len() == 1
    }
}

#[tokio::test]
async fn workers_of_rays_autoscaler_are_listed_and_can_be_taken_over() {
    let place = Place::new(Value::Null);
    let machine = |host: &str, kind: &str| json!({"host": host, "tags": {"ray-node-type": kind, "ray-user-node-type": "p"}});
    let machines = json!({"head": machine("10.0.0.1", "head"), "old": machine("10.0.0.2", "worker")});
    std::fs::write(place.dir.path().join("nodes.json"), machines.to_string()).expect("it is written");
    let provider = place.open("ours");
    provider
        .configure(&[ServedPool { workload: "w".into(), offering: "p".into(), template: Value::Null }])
        .expect("valid");
    let listed = async || {
        let machines = provider.list().await.expect("a listing").instances;
        machines.into_iter().map(|machine| (machine.id, machine.launched_for)).collect::<Vec<_>>()
    };
    assert_eq!(listed().await, [("old".into(), None)]);
    let take_over = async |head: &str, name: &str| {
        let nodes = [node("head", Some(head), "10.0.0.1")];
        provider.take_over(&nodes, &BTreeSet::new(), || name.into()).await.expect("a listing").len()
    };
    assert_eq!(take_over("in-another-network", "wrong").await, 0, "the name is another head's");
    assert_eq!(take_over("head", "first").await, 1);
    assert_eq!(take_over("head", "second").await, 0);
    assert_eq!(listed().await, [("old".into(), Some(("first".into(), 1)))]);
}

#[tokio::test(flavor = "multi_thread")]
async fn machines_of_an_earlier_ostler_are_taken_over_only_if_they_show_that_they_are_idle() {
    let (place, mut hosts) = (Place::new(Value::Null), Hosts::start(4, ""));
    let open = |state: &str| {
        let mut config =
            place.config("ours", json!({"type": "external", "module": "nodes.Nodes"}), Millis::secs(60));
        config.provider.0["hosts"] = json!(hosts.names());
        config.provider.0["disable_node_updaters"] = json!(false);
        config.login.key_file = Some(hosts.key());
        config.state_dir = place.dir.path().join(state);
        RayNodesProvider::open(config, true, Access::ReadWrite).expect("a good configuration")
    };
    let (old, new) = (open("old"), open("new"));
    let machine =
        |name| LaunchSpec { template: json!({"start_commands": ["echo >>~/starts"]}), ..spec(name) };
    let mut ids = Vec::new();
    for name in ["idle", "busy", "elsewhere", "unreachable"] {
        let id = launch(&old, &machine(name)).await.expect("a machine");
        old.list().await.expect("a listing");
        old.install(&id, &machine(name)).await.expect("it is set up");
        ids.push(id);
    }
    let _busy = Raylet::start(hosts.host(1).home(), "of-another-cluster", &[]);
    // In our network, another machine has the address of this one.
    std::fs::remove_dir_all(hosts.host(2).home().join(".ostler")).expect("it is removed");
    hosts.host(3).halt();

    let taken = new.take_over(&[], &ids.iter().cloned().collect(), || "new".into()).await;
    assert_eq!(taken.expect("a listing"), ids[..1]);
    let listed = new.list().await.expect("a listing").instances;
    let names: Vec<_> = listed.iter().filter_map(|one| Some(one.launched_for.as_ref()?.0.as_str())).collect();
    assert_eq!(names, ["new", "busy", "elsewhere", "unreachable"]);
    new.install(&ids[0], &machine("new")).await.expect("it is set up again");
    assert_eq!(std::fs::read_to_string(hosts.host(0).home().join("starts")).expect("it has run"), "\n\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_provider_keeps_the_contract() {
    let place = Place::new(Value::Null);
    let standard =
        provider_for_test(json!({"type": "ray", "provider": {"type": "aws"}, "state_dir": place.dir.path()}));
    let standard = RayNodesProvider::open(standard, true, Access::ReadWrite).expect("a good configuration");
    conformance::assert_documented("ray", &standard.capabilities());
    conformance::suite(&Place::new(json!({"node_config": {"trouble": "lost"}}))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_provider_may_crash_and_hang() {
    let crashed = Place::new(Value::Null).launch_twice("crash", Millis::secs(60)).await;
    assert_eq!(crashed, (FailureClass::Transient, 1), "the machine of the first call is found");
    let hung = Place::new(Value::Null).launch_twice("hang", Millis::secs(5)).await;
    assert_eq!(hung, (FailureClass::Transient, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_wrong_is_said_in_one_sentence() {
    let place = Place::new(Value::Null);
    let open = |provider| place.open_with("ours", provider, Millis::secs(60));
    let full = LaunchSpec { template: json!({"node_config": {"trouble": "full"}}), ..spec("i") };
    let provider = open(json!({"type": "external", "module": "nodes.Nodes"}));
    let error = launch(&provider, &full).await.expect_err("it refuses");
    let expected = "launch: there are no machines left (InsufficientInstanceCapacity) [OSTLER-P704]";
    assert_eq!((error.class, error.to_string().as_str()), (FailureClass::OutOfCapacity, expected));
    let error =
        open(json!({"type": "external", "module": "typo.Nodes"})).list().await.expect_err("no module");
    assert!(error.to_string().contains("No module named 'typo'"), "{error}");
    let error = open(json!({"type": "aws", "region": "us-west-2"})).list().await.expect_err("no boto3");
    assert!(error.to_string().contains("`pip install boto3`"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plain_exception_is_a_refusal_and_a_gap_in_a_listing_is_no_end() {
    let place = Place::new(Value::Null);
    let provider = place.open("ours");
    let plain = LaunchSpec { template: json!({"node_config": {"trouble": "plain"}}), ..spec("i") };
    let error = launch(&provider, &plain).await.expect_err("it raises");
    assert_eq!(
        (error.class, &*error.message),
        (FailureClass::Permanent, "launch: rack A is full (RuntimeError)")
    );

    launch(&provider, &spec("i")).await.expect("a machine");
    let before = provider.list().await.expect("a listing");
    conformance::ProviderFixture::disturb(&place, Some(Disturbance::EmptyListing)).await;
    assert_eq!(provider.list().await.expect("a listing"), before, "`is_terminated` says that it exists");
}

#[test]
fn no_machine_is_created_after_ostler_has_stopped() {
    let place = Place::new(Value::Null);
    let settings = json!({"type": "external", "module": "nodes.Nodes"});
    let config = RayNodeProviderConfig {
        appears_within: Millis::secs(30),
        ..place.config("ours", settings, Millis::secs(60))
    };
    let machine = LaunchSpec { template: json!({"node_config": {"trouble": "unreachable"}}), ..spec("i") };
    let lock = place.dir.path().join("ours/launches/i.1.call");
    let is_launching = || std::fs::File::open(&lock).is_ok_and(|file| file.try_lock().is_err());
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(async {
        let provider = RayNodesProvider::open(config, true, Access::ReadWrite).expect("a good configuration");
        let error = launch(&provider, &machine).await.expect_err("it raises");
        assert_eq!(error.class, FailureClass::Transient, "{error}");
        // The second call waits for the machine that the first one may have created.
        tokio::spawn(async move { launch(&provider, &machine).await });
    });
    wait_for("the second call", || is_launching().then_some(()));
    drop(runtime);
    wait_for("its end", || (!is_launching()).then_some(()));
    assert_eq!(std::fs::read_to_string(place.dir.path().join("nodes.json")).expect("it was listed"), "{}");
}

/// Ray's own node provider for AWS, against a stand-in for AWS.
#[tokio::test(flavor = "multi_thread")]
#[expect(clippy::print_stdout, reason = "the figures are for people")]
async fn machines_come_from_aws() {
    let cache = environment(NEWEST).parent().expect("a cache").join("moto");
    let python = cache.join("bin/python");
    assert!(python.exists(), "there is no stand-in for AWS: run `make moto-env`");
    let mut aws = Command::new(python)
        .arg(project("testing/e2e/tests/ssh/aws.py"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("it starts");
    let mut line = String::new();
    BufReader::new(aws.stdout.take().expect("a pipe")).read_line(&mut line).expect("it says where it is");
    let there: Value = serde_json::from_str(&line).expect("it is JSON");
    let place = Place::new(Value::Null);
    let python =
        cache.join("lib").read_dir().expect("a folder").flatten().next().expect("one for its Python");
    let libraries = python.path().join("site-packages").display().to_string();
    let url = there["url"].as_str().expect("a text").to_owned();
    let open = |region: &str| {
        let mut config = place.config("ours", json!({"type": "aws", "region": region}), Millis::secs(60));
        let variables = [
            ("PYTHONPATH", &*libraries),
            ("AWS_ENDPOINT_URL", &url),
            ("AWS_ACCESS_KEY_ID", "a"),
            ("AWS_SECRET_ACCESS_KEY", "b"),
        ];
        config.environment.0.extend(variables.map(|(name, value)| (name.to_owned(), value.into())));
        RayNodesProvider::open(config, true, Access::ReadWrite).expect("a good configuration")
    };
    let template = |subnets: &Value| {
        let config = json!({"ImageId": there["image"], "InstanceType": "m5.large", "SubnetIds": subnets});
        json!({"node_config": config})
    };
    let spec = |instance: &str| LaunchSpec { template: template(&there["subnets"]), ..spec(instance) };
    let provider = open("us-west-2");
    provider.dry_run(&spec("one")).await.expect("a launch would work");
    assert_eq!(provider.list().await.expect("a listing").instances, []);
    let (first, second) = (spec("one"), spec("two"));
    let (first, _) = tokio::join!(launch(&provider, &first), launch(&provider, &second));
    let first = first.expect("a machine");
    let machines = provider.list().await.expect("a listing").instances;
    assert_eq!(machines.len(), 2);
    assert!(
        machines.iter().all(|machine| machine.address.parse::<std::net::IpAddr>().is_ok()),
        "{machines:?}"
    );
    provider.terminate(&first).await.expect("it is accepted");
    assert_eq!(open("us-west-2").list().await.expect("a listing").instances.len(), 1);

    // `MACHINES=1000` for more. Ostler has 64 calls in progress at most.
    let count = std::env::var("MACHINES").map_or(20, |count| count.parse().expect("a number"));
    let (provider, calls, began_at) = (Arc::new(provider), Arc::new(Semaphore::new(64)), Instant::now());
    let mut launches = JoinSet::new();
    for n in 0..count {
        let name = format!("many-{n}");
        let (provider, calls, spec) = (provider.clone(), calls.clone(), spec(&name));
        launches.spawn(async move {
            let _turn = calls.acquire().await;
            launch(&*provider, &spec).await.expect("a machine")
        });
    }
    launches.join_all().await;
    let launched_in = began_at.elapsed();
    assert_eq!(provider.list().await.expect("a listing").instances.len(), count + 1);
    println!("{count} launched in {launched_in:?}, listed in {:?}", began_at.elapsed() - launched_in);

    let nowhere = LaunchSpec { template: template(&json!(["subnet-nowhere"])), ..spec("three") };
    let error = launch(&*provider, &nowhere).await.expect_err("there is no such subnet").to_string();
    assert!(error.ends_with("(InvalidSubnetID.NotFound) [OSTLER-P704]"), "{error}");
    drop(aws.stdin.take());
    aws.wait().expect("it ends");
}
