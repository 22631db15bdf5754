//! Ray's own node providers, over the stand-ins in `sdks/` for the libraries of their clouds.

use super::hosts::until;
use super::{launch, spec};
use async_trait::async_trait;
use ostler_config::{RayNodeProviderConfig, provider_for_test};
use ostler_e2e::Hosts;
use ostler_model::{Access, CloudId, CloudPhase, FailureClass, Millis};
use ostler_provider::conformance::Disturbance;
use ostler_provider::{DryRun, LaunchSpec, Provider, conformance, tags};
use ostler_provider_ray::RayNodesProvider;
use ostler_testkit::project;
use ostler_testkit::ray::{NEWEST, environment};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::task::JoinSet;

/// An account in a cloud, with the head of a cluster in it. `sdks/account.py` describes its file.
struct Account {
    dir: tempfile::TempDir,
    provider: Value,
    node_config: Value,
}

impl Account {
    fn new(provider: Value, node_config: Value) -> Self {
        let account = Self { dir: tempfile::tempdir().expect("a directory"), provider, node_config };
        let tags = json!({"ray-cluster-name": "test", "ray-node-type": "head"});
        let head = json!({"tags": tags, "address": "10.0.0.1", "running": true});
        let state =
            json!({"machines": {"head": head}, "parts": [], "calls": 0, "failing": {}, "held": false});
        fs::write(account.file(), state.to_string()).expect("it is written");
        account
    }

    fn alibaba() -> Self {
        let provider = json!({
            "type": "aliyun", "access_key": "a", "access_key_secret": "b", "region": "cn-hangzhou",
            "v_switch_id": "vsw-1", "security_group_id": "sg-1", "key_name": "ray",
        });
        Self::new(provider, json!({"InstanceType": "ecs.n4.large", "ImageId": "ubuntu"}))
    }

    fn azure() -> Self {
        let provider = json!({
            "type": "azure", "subscription_id": "s", "resource_group": "g", "location": "westus2", "unique_id": "abcd",
            "msi": "m", "nsg": "n", "subnet": "s",
        });
        Self::new(provider, json!({"azure_arm_parameters": {"vmSize": "Standard_D2s_v3"}}))
    }

    fn google() -> Self {
        let provider =
            json!({"type": "gcp", "project_id": "p", "availability_zone": "us-west1-a", "_has_tpus": true});
        Self::new(provider, json!({"machineType": "n2-standard-2"}))
    }

    fn vsphere() -> Self {
        Self::new(json!({"type": "vsphere", "vsphere_config": {"namespace": "n"}}), json!({}))
    }

    /// The number of machines beside the head.
    fn workers(&self) -> usize {
        self.with(|state| state["machines"].as_object().expect("machines by id").len() - 1)
    }

    /// Adds machines of the site `ours`. The last one is still starting.
    fn fill(&self, count: usize) {
        self.with(|state| {
            for n in 0..count {
                let mut tags =
                    tags::write("ours", &spec(&format!("i-{n}")), &format!("t-{n}").as_str().into())
                        .expect("good tags");
                tags.insert("ray-cluster-name".into(), "test".into());
                state["machines"][format!("m{n}")] =
                    json!({"tags": tags, "address": "10.0.1.1", "running": n + 1 < count});
            }
        });
    }

    /// Makes requests of one kind fail with this code, or succeed again.
    fn fail(&self, kind: &str, code: Option<&str>) {
        self.with(|state| state["failing"] = code.map_or(json!({}), |code| json!({kind: code})));
    }

    fn hold_operations(&self, held: bool) {
        self.with(|state| state["held"] = json!(held));
    }

    fn file(&self) -> PathBuf {
        self.dir.path().join("account.json")
    }

    fn with<T>(&self, change: impl FnOnce(&mut Value) -> T) -> T {
        let file = File::open(self.file()).expect("it exists");
        file.lock().expect("it is locked");
        let mut state = serde_json::from_reader(std::io::BufReader::new(&file)).expect("it is JSON");
        let result = change(&mut state);
        fs::write(self.file(), state.to_string()).expect("it is written");
        result
    }

    fn config(&self, site: &str) -> RayNodeProviderConfig {
        let mut provider = self.provider.clone();
        provider["disable_node_updaters"] = json!(true);
        provider_for_test(json!({
            "type": "ray", "site": site, "provider": provider, "cluster_name": "test",
            "python": environment(NEWEST).join("bin/python"),
            "environment": {
                "PYTHONPATH": project("testing/e2e/tests/ssh/sdks"), "PYTHONDONTWRITEBYTECODE": "1", "ACCOUNT": self.file(),
            },
            "state_dir": self.dir.path().join(site), "timeout": "60s", "appears_within": "0s", "gone_within": "5s",
        }))
    }

    fn open(&self, site: &str) -> RayNodesProvider {
        RayNodesProvider::open(self.config(site), true, Access::ReadWrite).expect("a good configuration")
    }

    fn machine(&self, instance: &str) -> LaunchSpec {
        LaunchSpec { template: json!({"node_config": self.node_config}), ..spec(instance) }
    }
}

#[async_trait]
impl conformance::ProviderFixture for Account {
    async fn connect(&self) -> Arc<dyn Provider> {
        Arc::new(self.open("ours"))
    }
    fn spec(&self) -> LaunchSpec {
        self.machine("i")
    }
    fn refused_spec(&self) -> Option<LaunchSpec> {
        Some(spec("i"))
    }
    async fn create_foreign_machines(&self) -> Vec<CloudId> {
        vec![launch(&self.open("theirs"), &self.machine("theirs")).await.expect("a good launch")]
    }
    async fn second_site(&self) -> Option<Arc<dyn Provider>> {
        Some(Arc::new(self.open("second")))
    }
    async fn disturb(&self, disturbance: Option<Disturbance>) -> bool {
        match disturbance {
            // Ray's node providers hide some errors behind an empty list.
            Some(Disturbance::EmptyListing) => self.fail("list", Some("InternalError")),
            Some(Disturbance::DeniedTermination) => self.fail("delete", Some("Forbidden")),
            Some(Disturbance::Noise) => return false,
            None => self.fail("", None),
        }
        true
    }
    async fn foreign_machines_exist(&self) -> bool {
        self.open("theirs").list().await.expect("a listing").instances.len() == 1
    }
}

async fn listed(provider: &RayNodesProvider) -> Vec<CloudId> {
    provider.list().await.expect("a listing").instances.into_iter().map(|machine| machine.id).collect()
}

/// `full` and `denied` are the cloud's codes for a lack of capacity and of a permission.
async fn keeps_the_contract(account: Account, full: &str, denied: &str) {
    conformance::suite(&account).await;
    let (provider, machine) = (account.open("ours"), account.machine("one"));
    let before = account.workers();
    assert_eq!(provider.dry_run(&machine).await, Ok(DryRun::Passed));
    assert_eq!(account.workers(), before, "a dry run creates nothing");
    account.fail("create", Some(denied));
    assert_eq!(provider.dry_run(&machine).await.expect_err("it is not allowed").class, FailureClass::Denied);
    account.fail("create", Some(full));
    let error = launch(&provider, &machine).await.expect_err("there is no capacity");
    assert!(error.class == FailureClass::OutOfCapacity && error.message.contains(full), "{error:?}");
    assert_eq!(listed(&provider).await, [], "neither the head nor another machine is taken for the new one");

    account.fail("list", Some(denied));
    provider.list().await.expect_err("a failed listing is not an empty one");
    account.fail("delete", Some(denied));
    let id = launch(&provider, &machine).await.expect("a machine");
    assert_eq!(provider.terminate(&id).await.expect_err("it is not allowed").class, FailureClass::Denied);
    account.fail("delete", None);
    provider.terminate(&id).await.expect("it is allowed again");
    until("the machine is gone", || account.workers() == before).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn alibaba_cloud_keeps_the_contract() {
    keeps_the_contract(Account::alibaba(), "OperationDenied.NoStock", "Forbidden.RAM").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn azure_keeps_the_contract() {
    keeps_the_contract(Account::azure(), "SkuNotAvailable", "AuthorizationFailed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn google_cloud_keeps_the_contract() {
    keeps_the_contract(Account::google(), "ZONE_RESOURCE_POOL_EXHAUSTED", "PERMISSION_DENIED").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_launch_does_not_take_the_head_for_the_new_machine() {
    let account = Account::alibaba();
    account.fail("create", Some("OperationDenied.NoStock"));
    let provider = account.open("ours");
    launch(&provider, &account.machine("i")).await.expect_err("there is no stock");
    assert_eq!(listed(&provider).await, []);
}

#[tokio::test(flavor = "multi_thread")]
#[expect(clippy::print_stdout, reason = "the figures are for people")]
async fn a_listing_is_complete_and_takes_few_calls() {
    for (account, count) in [(Account::alibaba(), 200), (Account::azure(), 200), (Account::google(), 600)] {
        account.fill(count);
        let provider = account.open("ours");
        let calls = || account.with(|state| std::mem::replace(&mut state["calls"], json!(0)).as_u64());
        let machines = provider.list().await.expect("a listing").instances;
        let starting = machines.iter().filter(|machine| machine.phase == CloudPhase::Pending).count();
        assert_eq!((machines.len(), starting), (count, 1), "{}", account.provider);
        let first = calls().expect("a number");
        provider.list().await.expect("a listing");
        let second = calls().expect("a number");
        println!("{}: {count} machines, {first} calls, then {second}", account.provider["type"]);
        assert!(first <= 5 * count as u64 && second <= first, "{first} calls, then {second}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_operations_hold_up_neither_each_other_nor_the_listing() {
    for account in [Account::google(), Account::azure()] {
        let provider = account.open("ours");
        account.hold_operations(true);
        let mut launches = JoinSet::new();
        for n in 0..21 {
            let (provider, machine) = (provider.clone(), account.machine(&format!("i-{n}")));
            launches.spawn(async move { launch(&provider, &machine).await.expect("a machine") });
        }
        until("all launches have reached the cloud", || account.workers() == 21).await;
        assert_eq!(listed(&provider).await.len(), 21);
        account.hold_operations(false);
        assert_eq!(launches.join_all().await.into_iter().collect::<BTreeSet<_>>().len(), 21);
        if account.provider["type"] == "azure" {
            let machines =
                account.with(|state| state["machines"].as_object().expect("machines by id").clone());
            let in_zone = |zone| machines.values().filter(|machine| machine["zone"] == zone).count();
            assert_eq!(["1", "2", "3"].map(in_zone), [7; 3], "machines are spread over the zones");
            let catalogues = account.with(|state| state["catalogues"].clone());
            assert_eq!(catalogues, json!(["location eq 'westus2'"]), "one download serves all launches");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_ostler_sees_what_the_last_one_was_still_creating() {
    let account = Account::google();
    account.hold_operations(true);
    let (old, machine) = (account.open("ours"), account.machine("i"));
    let launching = tokio::spawn(async move { launch(&old, &machine).await });
    until("the launch has reached the cloud", || account.workers() == 1).await;
    let new = RayNodeProviderConfig { timeout: Millis::secs(2), ..account.config("ours") };
    let new = RayNodesProvider::open(new, true, Access::ReadWrite).expect("a good configuration");
    let error = new.list().await.expect_err("the listing may be incomplete");
    assert!(error.message.contains("launch has not finished yet"), "{error}");
    account.hold_operations(false);
    let id = launching.await.expect("it does not panic").expect("a machine");
    assert_eq!(listed(&new).await, [id]);
}

#[tokio::test(flavor = "multi_thread")]
async fn azure_deletes_the_disk_card_and_address_of_a_machine() {
    let account = Account::azure();
    let provider = account.open("ours");
    let id = launch(&provider, &account.machine("i")).await.expect("a machine");
    account.hold_operations(true);
    provider.terminate(&id).await.expect("it is accepted");
    until("the VM is gone", || account.workers() == 0).await;
    assert_eq!(listed(&provider).await, [id], "it is listed until its parts are gone too");
    // Ostler stops in the middle of it.
    drop(provider);
    listed(&account.open("ours")).await;
    account.hold_operations(false);
    until("the parts are gone", || account.with(|state| state["parts"] == json!([]))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_vm_that_azure_cannot_allocate_is_a_refusal_and_is_deleted() {
    let account = Account::azure();
    let provider = account.open("ours");
    let is_empty = || account.workers() == 0 && account.with(|state| state["parts"] == json!([]));
    for (name, power) in [("without-power", None), ("deallocated", Some("deallocated"))] {
        account.with(|state| state["allocation"] = json!({"code": "AllocationFailed", "power": power}));
        account.hold_operations(true);
        let meanwhile = async {
            until("the VM exists", || account.workers() == 1).await;
            assert_eq!(listed(&provider).await, [], "it is no machine before its launch has an answer");
            account.hold_operations(false);
        };
        let machine = account.machine(name);
        let error = tokio::join!(launch(&provider, &machine), meanwhile).0.expect_err("there is no capacity");
        assert!(
            error.class == FailureClass::OutOfCapacity && error.message.contains("AllocationFailed"),
            "{error:?}"
        );
        assert_eq!(listed(&provider).await, []);
        until("the VM and its parts are gone", is_empty).await;
    }

    // A VM that runs is kept, whatever its deployment says.
    account.with(|state| state["allocation"] = json!({"code": "OSProvisioningTimedOut", "power": "running"}));
    let id = launch(&provider, &account.machine("slow")).await.expect("a machine");
    assert_eq!(listed(&provider).await, std::slice::from_ref(&id));

    // One whose failure no launch has seen is listed, so that Ostler terminates it.
    let failure = json!({"code": "AllocationFailed", "power": "deallocated"});
    account.with(|state| state["machines"][id.as_str()]["failure"] = failure);
    let machines = account.open("ours").list().await.expect("a listing").instances;
    assert_eq!(machines.iter().map(|machine| machine.phase).collect::<Vec<_>>(), [CloudPhase::Pending]);
}

#[tokio::test(flavor = "multi_thread")]
async fn vsphere_machines_are_known_after_an_error_and_a_restart() {
    let account = Account::vsphere();
    let provider = account.open("ours");
    let id = launch(&provider, &account.machine("i")).await.expect("a machine");
    account.fail("list", Some("500"));
    provider.list().await.expect_err("a failed listing is not an empty one");
    account.fail("list", None);
    let restarted = account.open("ours");
    assert_eq!(listed(&restarted).await, std::slice::from_ref(&id));
    restarted.terminate(&id).await.expect("it is accepted");
    assert_eq!(account.workers(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_host_of_a_tpu_slice_joins() {
    let (account, mut hosts) = (Account::google(), Hosts::start(2, ""));
    account.with(|state| state["slice_hosts"] = json!(hosts.names()));
    let mut config = account.config("ours");
    config.provider.0["disable_node_updaters"] = json!(false);
    config.login.key_file = Some(hosts.key());
    let provider = RayNodesProvider::open(config, true, Access::ReadWrite).expect("a good configuration");
    let template = json!({
        "node_config": {"acceleratorType": "v4-16"},
        "start_commands": ["echo $RAY_CLOUD_INSTANCE_ID $RAY_OVERRIDE_RESOURCES >~/joined"],
    });
    let resources =
        [("TPU", "4"), ("TPU-v4-16-head", "1")].map(|(name, n)| (name, n.parse().expect("an amount")));
    let slice = LaunchSpec { template, resources: resources.into_iter().collect(), ..spec("i") };
    let id = launch(&provider, &slice).await.expect("a slice");
    assert_eq!(listed(&provider).await, std::slice::from_ref(&id));
    provider.install(&id, &slice).await.expect("it is set up");
    let joined =
        [0, 1].map(|n| fs::read_to_string(hosts.host(n).home().join("joined")).expect("it was written"));
    assert_eq!(
        joined,
        [r#"{"TPU":4,"TPU-v4-16-head":1}"#, r#"{"TPU":4}"#].map(|has| format!("{id} {has}\n"))
    );
}

/// A Python whose Ray has the version `VERSION`, and deploys on Azure through the attribute `CLIENT`.
const OTHER_RAY: &str = "
import copy, os, runpy, sys
import ray
from ray.autoscaler._private._azure.node_provider import AzureNodeProvider as Azure

ray.__version__, client = os.environ['VERSION'], os.environ['CLIENT']
init, create = Azure.__init__, Azure._create_node

def with_client(self, *arguments):
    init(self, *arguments)
    setattr(self, client, vars(self).pop('deployments_client'))

def through_client(self, *arguments):
    self = copy.copy(self)
    self.deployments_client = getattr(self, client)
    create(self, *arguments)

Azure.__init__, Azure._create_node = with_client, through_client
sys.path.insert(0, os.path.dirname(sys.argv[1]))
runpy.run_path(sys.argv[1])
";

#[tokio::test]
async fn a_dry_run_that_is_not_known_to_be_dry_is_skipped() {
    let cases = [
        (Account::azure(), "2.60.0", "resource_client", None),
        (Account::azure(), "2.61.0", "deployments_client", None),
        (Account::azure(), "2.61.1", "another_client", Some("calls `another_client.deployments")),
        (Account::azure(), "9.0.0", "resource_client", Some("this is Ray 9.0.0")),
        (Account::alibaba(), "9.0.0", "resource_client", Some("this is Ray 9.0.0")),
    ];
    for (account, version, client, skipped_because) in cases {
        let mut config = account.config("ours");
        let python = account.dir.path().join("python");
        fs::write(&python, format!("#!{}{OTHER_RAY}", config.python.expect("a Python")))
            .expect("it is written");
        fs::set_permissions(&python, fs::Permissions::from_mode(0o755)).expect("it is ours");
        config.python = Some(python.display().to_string());
        config.environment.0.extend([("VERSION".into(), version.into()), ("CLIENT".into(), client.into())]);
        let (provider, machine) = (
            RayNodesProvider::open(config, true, Access::ReadOnly).expect("it opens"),
            account.machine("one"),
        );

        match (provider.dry_run(&machine).await, skipped_because) {
            (Ok(DryRun::Passed), None) => {}
            (Ok(DryRun::Skipped(why)), Some(expected)) if why.contains(expected) => {}
            (answer, _) => panic!("Ray {version} with {client}: {answer:?}"),
        }
        assert_eq!(launch(&provider, &machine).await.expect_err("it only reads").code, "OSTLER-P004");
        assert_eq!(account.workers(), 0, "Ray {version} with {client}");
    }
}
