//! The table of nodes in `status`, for clusters in which nearly every node has an offering of its own.

use crate::harness::TestEnv;
use crate::terminal::Fixed;
use expect_test::expect;
use serde_json::{Value, json};
use std::sync::Arc;
use unicode_width::UnicodeWidthStr;

const NOW: u64 = 1_796_083_179_737;

/// A Kubernetes cluster with one pool. The second node is unneeded, the third has no price, and the last is booting.
fn cluster(node_count: u64) -> Value {
    let mut status: Value = serde_json::from_str(include_str!("../data/kubernetes.json")).expect("JSON");
    let workload = &mut status["workloads"][0];
    let row = |name: &str, price: u64, states: Value| json!({"pool": name, "resources": {}, "min": 0, "max": 1000, "price": price, "states": states});
    let mut pools = vec![row("general", 0, json!({}))];
    let mut nodes = Vec::new();
    let mut instances = Vec::new();

    for n in 1..=node_count {
        let instance_type = format!("m{}i.{}xlarge", 5 + n % 3, 1 + n);
        let zone = format!("ap-northeast-1{}", ["a", "c"][n as usize % 2]);
        let offering =
            format!("general/{instance_type}-{}-{zone}", if n % 4 == 0 { "on-demand" } else { "spot" });
        let name = format!("ip-10-0-1-{n}.ap-northeast-1.compute.internal");
        let price = if n == 3 { 0 } else { 48_000 * n };
        let mut record = json!({"instance": format!("i-c96dbfe0-{n}"), "pool": offering, "state": "allocated", "since": NOW - 9000});
        if n < node_count {
            record["state"] = json!("running");
            record["node"] = json!(name);
            record["reason"] = json!({"reason": "node_kept", "why": {"used": {"percent": 75}}});
            let mut node = workload["nodes"][1].clone();
            node["id"] = json!(name);
            node["pool"] = json!(offering);
            nodes.push(node);
        }
        if n == 2 {
            record["reason"]["why"] = json!("not_long_enough");
            record["goes_at"] = json!(NOW + 660_000);
        }
        pools.push(row(&offering, price, json!({record["state"].as_str().expect("text"): 1})));
        instances.push(record);
    }
    workload["nodes"] = json!(nodes);
    workload["report"]["pools"] = json!(pools);
    workload["report"]["instances"] = json!(instances);
    status
}

fn serving(status: Value) -> TestEnv {
    TestEnv::serving_model(Arc::new(Fixed(serde_json::from_value(status).expect("a status"))), None)
}

fn run(test_env: &TestEnv, command: &str) -> String {
    test_env.shown(&test_env.command(command).output().expect("it runs"))
}

fn width(text: &str) -> usize {
    text.lines().map(UnicodeWidthStr::width).max().unwrap_or(0)
}

#[test]
fn fourteen_nodes_get_a_row_each() {
    let text = run(&serving(cluster(14)), "status");
    assert!(width(&text) <= 120, "{text}");
    expect![[r#"
        Ostler 0.1.0, running for 6 s

        Workload demo (kubernetes), observed 0.2 s ago, planned 0.2 s ago
          14 nodes, CPU 75%, memory 13%, 4.8960 per hour plus 1 node of unknown price, 6 pending pods

          DEMAND           COUNT  STATE
          pending pods     4      has capacity
          default/gated-0  1      ignored; scheduling gates: example.com/quota
          default/spare-0  1      ignored; its priority -20 is below `expendable_below: -10`

          NODE POOL  MIN  MAX   NODES
          general    0    1000  1 allocated, 13 running

          NODE           TYPE          ZONE             CAPACITY   USED  PRICE    STATUS
          ip-10-0-1-1    m6i.2xlarge   ap-northeast-1c  spot       75%   0.0480   75% utilized, which reaches the threshold, an…
          ip-10-0-1-2    m7i.3xlarge   ap-northeast-1a  spot       75%   0.0960   unneeded; removed in 11 min at the earliest
          ip-10-0-1-3    m5i.4xlarge   ap-northeast-1c  spot       75%   unknown  75% utilized, which reaches the threshold, an…
          ip-10-0-1-4    m6i.5xlarge   ap-northeast-1a  on-demand  75%   0.1920   75% utilized, which reaches the threshold, an…
          ip-10-0-1-5    m7i.6xlarge   ap-northeast-1c  spot       75%   0.2400   75% utilized, which reaches the threshold, an…
          ip-10-0-1-6    m5i.7xlarge   ap-northeast-1a  spot       75%   0.2880   75% utilized, which reaches the threshold, an…
          ip-10-0-1-7    m6i.8xlarge   ap-northeast-1c  spot       75%   0.3360   75% utilized, which reaches the threshold, an…
          ip-10-0-1-8    m7i.9xlarge   ap-northeast-1a  on-demand  75%   0.3840   75% utilized, which reaches the threshold, an…
          ip-10-0-1-9    m5i.10xlarge  ap-northeast-1c  spot       75%   0.4320   75% utilized, which reaches the threshold, an…
          ip-10-0-1-10   m6i.11xlarge  ap-northeast-1a  spot       75%   0.4800   75% utilized, which reaches the threshold, an…
          ip-10-0-1-11   m7i.12xlarge  ap-northeast-1c  spot       75%   0.5280   75% utilized, which reaches the threshold, an…
          ip-10-0-1-12   m5i.13xlarge  ap-northeast-1a  on-demand  75%   0.5760   75% utilized, which reaches the threshold, an…
          ip-10-0-1-13   m6i.14xlarge  ap-northeast-1c  spot       75%   0.6240   75% utilized, which reaches the threshold, an…
          i-c96dbfe0-14  m7i.15xlarge  ap-northeast-1a  spot       -     0.6720   allocated for 9 s

        PROVIDER  MACHINES  LISTED
        sim       2         1 s ago
        --- exit 0
    "#]].assert_eq(&text);
}

#[test]
fn five_hundred_nodes_fit_a_screen() {
    let test_env = serving(cluster(500));
    let text = run(&test_env, "status");
    assert!(width(&text) <= 120 && text.lines().count() <= 30, "{text}");
    for shown in
        ["500 nodes, ", "i-c96dbfe0-500", "at the earliest", "490 more; `ostler status -v` lists all"]
    {
        assert!(text.contains(shown), "{shown}: {text}");
    }
    assert_eq!(run(&test_env, "status -v").matches("and consolidation is off").count(), 498);
}

/// `ip-10-0-1-1` is also the beginning of four other names.
#[test]
fn a_name_from_the_table_explains_only_its_node() {
    let text = run(&serving(cluster(14)), "explain ip-10-0-1-1");
    assert!(text.starts_with("node i-c96dbfe0-1 of demo") && text.matches(" of demo").count() == 1, "{text}");
}

#[test]
fn names_that_differ_only_in_their_domain_stay_whole() {
    let twin = "ip-10-0-1-1.another-region.with-a-rather-long-name.compute.internal";
    let status = cluster(14).to_string().replace("ip-10-0-1-5.ap-northeast-1.compute.internal", twin);
    let text = run(&serving(serde_json::from_str(&status).expect("JSON")), "status");
    assert!(text.contains(twin) && text.contains("ip-10-0-1-1.ap-northeast-1.compute.internal"), "{text}");
    assert!(width(&text) <= 120, "{text}");
}

#[test]
fn before_the_first_plan_nothing_is_said_about_nodes() {
    let mut status = cluster(14);
    status["workloads"][0]["report"] = Value::Null;
    let test_env = serving(status);
    for command in ["status", "explain ip-10-0-1-1"] {
        let text = run(&test_env, command);
        assert!(text.contains("does not know yet") && !text.contains("not managed"), "{text}");
    }
}
