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
    expect![[r#""#]].assert_eq(&text);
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
