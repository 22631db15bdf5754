//! Ray's own node providers, over the stand-ins in `sdks/` for the libraries of their clouds.

use crate::{launch, spec};
use ostler_model::Millis;
use ostler_provider::{LaunchSpec, Provider};
use ostler_provider_ray::{RayNodesConfig, RayNodesProvider};
use ostler_testkit::ray::environment;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::path::PathBuf;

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

    fn config(&self, site: &str) -> RayNodesConfig {
        let variables = [
            ("PYTHONPATH", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/ssh/sdks")),
            ("PYTHONDONTWRITEBYTECODE", "1"),
            ("ACCOUNT", &self.file().display().to_string()),
        ];
        RayNodesConfig {
            site: site.into(),
            provider: self.provider.clone(),
            cluster_name: "test".into(),
            python: Some(environment("2.60.0").join("bin/python").display().to_string()),
            environment: variables.map(|(name, value)| (name.into(), value.into())).into(),
            login: None,
            state_dir: self.dir.path().join(site),
            timeout: Millis::secs(60),
            appears_within: Millis(0),
            gone_within: Millis::secs(5),
        }
    }

    fn open(&self, site: &str) -> RayNodesProvider {
        RayNodesProvider::open(self.config(site)).expect("a good configuration")
    }

    fn machine(&self, instance: &str) -> LaunchSpec {
        LaunchSpec { template: json!({"node_config": self.node_config}), ..spec(instance) }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_launch_does_not_take_the_head_for_the_new_machine() {
    let account = Account::alibaba();
    account.with(|state| state["failing"]["create"] = json!("OperationDenied.NoStock"));
    let provider = account.open("ours");
    launch(&provider, &account.machine("i")).await.expect_err("there is no stock");
    assert_eq!(provider.list().await.expect("a listing").instances, []);
}
