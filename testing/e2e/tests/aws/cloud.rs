//! Starts the mock of AWS for a test, and connects providers to it.

use ostler_testkit::project;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

const GIVEN: &str = "OSTLER_TEST_CLOUD";

/// Where the stand-in is, and what there is.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Cloud {
    pub(crate) url: String,
    pub(crate) image: String,
    /// In order of their zones.
    pub(crate) subnets: Vec<String>,
    /// Credentials.
    pub(crate) variables: BTreeMap<String, String>,
}

/// The Python that has moto and botocore.
pub(crate) fn python() -> Command {
    let python = ostler_testkit::cache().join("moto/bin/python");
    assert!(python.exists(), "there is no stand-in for AWS: run `make moto-env`");
    Command::new(python)
}

/// Ends with this.
pub(crate) struct Running {
    pub(crate) cloud: Cloud,
    process: Child,
}

impl Running {
    pub(crate) fn start() -> Self {
        let mut process = python()
            .arg(project("testing/e2e/tests/aws/cloud.py"))
            .arg(project("docs/providers/aws.md"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("it starts");
        let mut line = String::new();
        BufReader::new(process.stdout.take().expect("a pipe"))
            .read_line(&mut line)
            .expect("it says where it is");
        Self { cloud: serde_json::from_str(&line).expect("it is JSON"), process }
    }

    /// Runs the calling test once more, where its credentials come from the metadata of an instance.
    pub(crate) fn rerun_test(&self) {
        let mut again = crate::this_test_again();
        for name in self.cloud.variables.keys() {
            again.env_remove(name);
        }
        again.env("AWS_EC2_METADATA_SERVICE_ENDPOINT", &self.cloud.url);
        again.envs(["AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE"].map(|name| (name, "/dev/null")));
        again.env(GIVEN, serde_json::to_string(&self.cloud).expect("it is JSON"));
        assert!(again.status().expect("it starts").success());
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        drop(self.process.stdin.take());
        // A signal at the interpreter's exit says nothing about the requests.
        let has_faults = self.process.wait().is_ok_and(|status| status.code() == Some(1));
        assert!(!has_faults || std::thread::panicking(), "the requests above do not fit botocore's models");
    }
}

impl Cloud {
    /// Instances that run their user data.
    pub(crate) fn machines(&self) -> Vec<String> {
        let answer = self.get("machines");
        serde_json::from_str(&answer).expect("it is JSON")
    }

    /// Announces the end of an instance.
    pub(crate) fn interrupt(&self, instance: &str) {
        self.get(&format!("interrupt/{instance}"));
    }

    /// Makes an Auto Scaling group whose instances run this.
    pub(crate) fn make_group(&self, name: &str, script: &str) {
        ureq::post(format!("{}/group/{name}", self.url)).send(script).expect("it is made");
    }

    /// Takes the scale-in protection from an instance of a group.
    pub(crate) fn expose(&self, group: &str, instance: &str) {
        self.get(&format!("expose/{group}/{instance}"));
    }

    /// While an empty group is stalled, its desired capacity can be set, but it launches nothing.
    pub(crate) fn stall(&self, group: &str, is_stalled: bool) {
        self.get(&format!("{}/{group}", if is_stalled { "stall" } else { "resume" }));
    }

    /// From now on, this type has this spot price, and all others one by their size.
    pub(crate) fn set_spot_price(&self, instance_type: &str, price: f64) {
        self.get(&format!("spot/{instance_type}/{price}"));
    }

    /// Makes many instances of a site `full`.
    pub(crate) fn fill(&self, count: usize) {
        self.get(&format!("fill/{count}"));
    }

    /// From now on, AWS's limits hold. The calls so far, by what they do; `refused`: those that came too often.
    pub(crate) fn limits(&self) -> BTreeMap<String, usize> {
        serde_json::from_str(&self.get("limits")).expect("it is JSON")
    }

    /// From now on, these calls are denied, and no others.
    pub(crate) fn deny(&self, actions: &str) {
        self.get(&format!("deny/{actions}"));
    }

    /// From now on, a search by launch token finds nothing, as in the first seconds after a launch.
    pub(crate) fn lag(&self) {
        self.get("lag");
    }

    /// Asks `eks.py`, which makes and shows the groups of EKS clusters.
    #[allow(dead_code, reason = "the test of the switch from Cluster Autoscaler uses it")]
    pub(crate) fn eks(&self, command: &str) -> serde_json::Value {
        serde_json::from_str(&self.get(&format!("eks/{command}"))).expect("it is JSON")
    }

    fn get(&self, path: &str) -> String {
        let mut answer = ureq::get(format!("{}/{path}", self.url)).call().expect("it answers");
        answer.body_mut().read_to_string().expect("a text")
    }

    /// If the test was started by [`Running::rerun_test`].
    pub(crate) fn given() -> Option<Self> {
        let text = std::env::var(GIVEN).ok()?;
        Some(serde_json::from_str(&text).expect("it is JSON"))
    }
}
