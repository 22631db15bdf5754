//! Polars clusters that are made from one file, and differ only in where their machines come from.

use super::cloud::Cloud;
use crate::kubernetes::ostler::Ostler;
use ostler_testkit::kube::wait_until;
use ostler_testkit::ports::free_address;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(90);
const SCRIPT: &str = "#!/bin/sh\nexec sleep 600\n";

struct Cluster<'a> {
    cloud: &'a Cloud,
    ostler: Ostler,
    address: String,
}

impl<'a> Cluster<'a> {
    fn start(cloud: &'a Cloud, template: &Value) -> Self {
        let mut cluster = Self { cloud, ostler: Ostler::new(), address: free_address().to_string() };
        cluster.configure(template);
        cluster.ostler.start(&[]);
        cluster
    }

    /// The site is not the default, so the planner asks for no proof of ownership.
    fn configure(&self, template: &Value) {
        let pool = json!({"provider": "aws", "max": 4, "template": template});
        self.ostler.configure(json!({
            "workloads": {"w": {"kind": "polars", "rest": {"listen": self.address}, "pools": {"p": pool}}},
            "providers": {"aws": {
                "type": "aws", "site": "copied", "region": "us-west-2", "endpoint": self.cloud.url, "image": self.cloud.image,
            }},
        }));
    }

    /// Returns the instances of the whole account, once this cluster has `workers` and the account `total`.
    async fn scale(&self, workers: usize, total: usize) -> BTreeSet<String> {
        let url = format!("http://{}", self.address);
        wait_until("the request to be accepted", PATIENCE, async || {
            let request = ureq::post(format!("{url}/scale_to")).header("content-type", "application/json");
            request.send(json!({"amount": workers}).to_string()).map(drop).map_err(|error| error.to_string())
        })
        .await;
        wait_until("the workers", PATIENCE, async || {
            let answer = ureq::get(format!("{url}/scale_config")).call();
            let text =
                answer.and_then(|mut it| it.body_mut().read_to_string()).map_err(|it| it.to_string())?;
            let state: Value = serde_json::from_str(&text).expect("it is JSON");
            let machines = self.cloud.machines();
            let is_so = state["available"] == workers && machines.len() == total;
            if is_so { Ok(()) } else { Err(format!("{text} {machines:?}\n{}", self.ostler.last_words())) }
        })
        .await;
        self.cloud.machines().into_iter().collect()
    }
}

pub(crate) async fn clusters_with_the_same_tags_end_only_their_own(cloud: &Cloud) {
    let group = |name: &str| {
        cloud.make_group(name, SCRIPT);
        json!({"auto_scaling_group": name})
    };
    let mut grouped = Cluster::start(cloud, &group("prod"));
    grouped.scale(1, 1).await;
    let mut plain = Cluster::start(cloud, &json!({"instance_types": ["m5.large"], "user_data": SCRIPT}));
    let others = plain.scale(1, 2).await;
    let staging = Cluster::start(cloud, &group("staging"));
    staging.scale(1, 3).await;
    assert_eq!(staging.scale(0, 2).await, others);
    let status = staging.ostler.says("status -v");
    assert!(status.contains("group prod, which no pool names"), "{status}");

    let mut check = Command::new(ostler_e2e::ostler_binary());
    let checked =
        check.args(["check", "--live"]).arg(staging.ostler.path("ostler.yaml")).output().expect("it runs");
    let said = String::from_utf8_lossy(&checked.stdout);
    assert!(checked.status.success() && said.contains("warning: provider aws, pool p: "), "{checked:?}");

    // What a store has launched stays its own when the pool gets another group, or its first.
    for (cluster, name, left) in [(&mut grouped, "next", 1), (&mut plain, "first", 0)] {
        cluster.ostler.stop();
        cluster.configure(&group(name));
        cluster.ostler.start(&[]);
        cluster.scale(0, left).await;
    }
}
