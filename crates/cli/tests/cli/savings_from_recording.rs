//! `ostler savings --from`.

use crate::harness::TestEnv;
use crate::recorded_clusters::{Kube, Recorder, configure, json, owned_by, spec};
use expect_test::expect;
use ostler_model::kube::{Taint, TaintEffect};
use ostler_wire::changes::Kind;
use serde_json::json;

const PRICES: &str = "plain 0.2\n";

fn test_env() -> TestEnv {
    let test_env = TestEnv::new();
    std::fs::write(test_env.path().join("prices.txt"), PRICES).expect("written");
    test_env
}

fn recorder(test_env: &TestEnv, number: u32) -> Recorder {
    Recorder::new(test_env, Kind::Kubernetes, number)
}

/// Each node has one pod of so many thousandths of a core.
fn cluster(nodes: usize, millicores: i64) -> Kube {
    let mut cluster = Kube::default();
    for node in cluster.nodes(nodes, "plain") {
        cluster.pod(&format!("web-{node}"), Some(&node), spec("web", millicores));
    }
    cluster
}

fn pool(settings: &str) -> String {
    format!(
        "{{kind: kubernetes, pools: {{plain: {{provider: cloud, max: 20, resources: {{cpu: 4, memory: 16Gi}}, {settings}}}}}}}"
    )
}

#[test]
fn an_hour_side_by_side_with_another_file() {
    let test_env = test_env();
    let mut cluster = cluster(6, 1000);
    cluster.node("unknown", "unpriced");
    cluster.pod("other", Some("unknown"), spec("other", 1000));
    recorder(&test_env, 0).steady(3600, &cluster.state());
    configure(&test_env, "four.yaml", &pool("price: 0.2, min: 4"));

    test_env.check("savings --from recorded --prices prices.txt --compare four.yaml", expect![[r#"
        In 1 h, the nodes cost 1.20; with Ostler 0.6033 (50% less)
        Nodes without a price, left out of the comparison: 1
        Pods that ran on nodes that are left out, left out with them: 1
        No node was launched for waiting work, so a new one is assumed to take 1 min

          SETTINGS   COST    CHANGE    NODE-HOURS  LAUNCHES  EVICTIONS  WAIT (MEAN)  WAIT (95 %)  WAIT (MAX)  UNSERVED
          Actual     1.20    -         6.00        0         0          0.0 s        0.0 s        0.0 s       0
          Ostler     0.6033  50% less  3.02        0         4          0.0 s        0.0 s        0.0 s       0
          four.yaml  0.9015  25% less  4.51        0         2          0.0 s        0.0 s        0.0 s       0

        The saving of 0.5967 comes from tighter packing (0.5989), less 0.0022 that Ostler spends elsewhere.
        Tied up by the wait before a removal: up to 0.2250. To free it, lower `scale_down.unneeded` or `scale_down.empty`.

        Recorded from 21 September 2026, 14:13 to 21 September 2026, 15:13 (UTC).
        Prices: your own prices
        Machines are billed from their launch. Spot interruptions and refused launches are not simulated.
        Unserved work waited for longer than two boots, and never got a node.
        The first line uses Ostler's defaults, the types that ran, and the smallest recorded size of each node group. Your own configuration (`ostler savings -f ostler.yaml`) may give another result.
        Savings Plans and Reserved Instances are not known, so their machines count at these prices too.
        In the first line, a pod runs on spot, Arm or burstable machines only if it did.
        Ostler's figures are from a simulation. For its error in live tests, see docs/benchmarks.md.
        --- exit 0
    "#]]);
}

#[test]
fn without_prices_core_hours_are_compared() {
    let test_env = test_env();
    recorder(&test_env, 0).steady(120, &cluster(2, 3000).state());
    test_env.check("savings --from recorded", expect![[r#"
        In 2 min, the nodes had 0.2667 core-hours; with Ostler 0.2667 (the same)
        No node was launched for waiting work, so a new one is assumed to take 1 min

          SETTINGS  CHANGE    NODE-HOURS  CORE-HOURS  LAUNCHES  EVICTIONS  WAIT (MEAN)  WAIT (95 %)  WAIT (MAX)  UNSERVED
          Actual    -         0.0667      0.2667      0         0          0.0 s        0.0 s        0.0 s       0
          Ostler    the same  0.0667      0.2667      0         0          0.0 s        0.0 s        0.0 s       0

        Recorded from 21 September 2026, 14:13 to 21 September 2026, 14:15 (UTC).
        Machines are billed from their launch. Spot interruptions and refused launches are not simulated.
        Unserved work waited for longer than two boots, and never got a node.
        To compare costs, pass --prices, or give each pool a price.
        The first line uses Ostler's defaults, the types that ran, and the smallest recorded size of each node group. Your own configuration (`ostler savings -f ostler.yaml`) may give another result.
        Ostler's figures are from a simulation. For its error in live tests, see docs/benchmarks.md.
        --- exit 0
    "#]]);
}

#[test]
fn it_says_when_ostler_would_have_cost_more() {
    let test_env = test_env();
    recorder(&test_env, 0).steady(600, &cluster(1, 3000).state());
    configure(&test_env, "ostler.yaml", &pool("price: 0.2, min: 2"));
    let shown = shown(&test_env, "savings --from recorded -f ostler.yaml");
    assert!(
        shown.starts_with("In 10 min, the nodes cost 0.0333. Ostler would have cost more: 0.06"),
        "{shown}"
    );
}

#[test]
fn pods_that_ostler_would_not_serve_are_named_beside_the_saving() {
    let test_env = test_env();
    let mut recorder = recorder(&test_env, 0);
    recorder
        .see(0, cluster(1, 3000).state())
        .see(10, cluster(3, 3000).state())
        .see(300, cluster(3, 3000).state());
    recorder.finish();
    configure(&test_env, "ostler.yaml", &pool("price: 0.2").replace("max: 20", "max: 1"));
    let shown = shown(&test_env, "savings --from recorded -f ostler.yaml");
    let headline = shown.lines().next().expect("a headline");
    assert!(
        headline.ends_with(", but not all work would have run (34% of the requested CPU)")
            && !shown.contains("% less"),
        "{shown}"
    );
    assert!(shown.contains("ReplicaSet default/web would have waited: plain"), "{shown}");
    assert_eq!(shown.lines().nth(1), Some("Pods that would never have got a node: 2, against 0"), "{shown}");
}

#[test]
fn spot_machines_are_not_in_the_headline() {
    let test_env = test_env();
    let mut recorder = recorder(&test_env, 0);
    recorder
        .see(0, cluster(1, 3000).state())
        .see(10, cluster(4, 3000).state())
        .see(600, cluster(4, 3000).state());
    recorder.finish();
    let spot = "spot: {provider: cloud, max: 20, resources: {cpu: 4, memory: 16Gi}, price: 0.05, labels: {karpenter.sh/capacity-type: spot}}";
    configure(
        &test_env,
        "ostler.yaml",
        &pool("price: 0.2").replace("pools: {", &format!("pools: {{{spot}, ")),
    );

    let result = json(&test_env, "savings --from recorded -f ostler.yaml");
    let share = |row: usize| {
        result["rows"][row]["cost"].as_f64().unwrap() / result["actual"]["cost"].as_f64().unwrap()
    };
    assert_eq!([&result["rows"][0]["like_machines"], &result["rows"][1]["like_machines"]], [true, false]);
    assert!(share(0) > 0.95 && share(1) < 0.5, "{result}");
}

#[test]
fn an_eviction_by_the_old_autoscaler_adds_no_demand() {
    let test_env = test_env();
    let mut cluster = cluster(1, 3000);
    owned_by(&mut cluster.0.pods[0], "StatefulSet");
    let mut recorder = recorder(&test_env, 0);
    recorder.see(0, cluster.state());

    let taint =
        Taint { key: "karpenter.sh/disrupted".into(), value: "".into(), effect: TaintEffect::NoSchedule };
    cluster.0.nodes[0].taints.push(taint);
    cluster.node("new", "plain");
    cluster.0.pods[0].terminating = true;
    recorder.see(60, cluster.state());

    // A StatefulSet makes its pod again only when the old one is gone.
    cluster.0.pods.clear();
    recorder.see(180, cluster.state());
    cluster.0.nodes.remove(0);
    owned_by(cluster.pod("successor", Some("new"), spec("web", 3000)), "StatefulSet");
    recorder.see(182, cluster.state()).see(360, cluster.state());
    recorder.finish();

    let result = json(&test_env, "savings --from recorded --prices prices.txt");
    let figures = |side: &serde_json::Value| json!([side["evictions"], side["launches"], side["wait_max"]]);
    assert_eq!(
        [figures(&result["actual"]), figures(&result["rows"][0])],
        [json!([1, 1, 0]), json!([0, 0, 0])]
    );
    assert_eq!(result["rows"][0]["node_hours"], 0.1);
}

#[test]
fn a_job_keeps_its_run_time_but_not_its_wait() {
    let test_env = test_env();
    let mut cluster = Kube::default();
    cluster.nodes(1, "plain");
    let idle = cluster.state();
    let mut recorder = recorder(&test_env, 0);
    owned_by(cluster.pod("build", None, spec("build", 3000)), "Job");
    recorder.see(0, cluster.state());
    owned_by(cluster.pod("build", Some("plain-0"), spec("build", 3000)), "Job");
    recorder.see(600, cluster.state()).see(900, idle.clone()).see(1200, idle);
    recorder.finish();

    // The drain begins a minute after the Job's five, and waits 12 seconds for the scheduler and load balancers.
    let result = json(&test_env, "savings --from recorded --prices prices.txt");
    let seconds = result["rows"][0]["node_hours"].as_f64().unwrap() * 3600.0;
    assert!((367.0..382.0).contains(&seconds), "{seconds}");
    assert_eq!([&result["actual"]["wait_max"], &result["rows"][0]["wait_max"]], [600_000, 0]);
}

#[test]
fn gaps_and_damaged_files_cost_only_their_own_time() {
    let test_env = test_env();
    let state = cluster(2, 3000).state();
    recorder(&test_env, 0).steady(120, &state);

    // The second file begins with fewer pods and nodes, and lacks its last bytes.
    let state = cluster(1, 3000).state();
    let mut second = recorder(&test_env, 1);
    second.see(300, state.clone()).see(360, state);
    let path = second.finish();
    let bytes = std::fs::read(&path).expect("it was written");
    std::fs::write(&path, &bytes[..bytes.len() - 6]).expect("written");

    recorder(&test_env, 2).steady(60, &cluster(9, 3000).state());
    std::fs::write(test_env.path().join("recorded/prod-0000000000003.changes"), "").expect("written");
    test_env.check("savings --from recorded --prices prices.txt", expect![[r#"
        In 3 min, the nodes cost 0.0167. Ostler would have cost more: 0.0200 (20% more)
        Gaps, left out of the comparison: 1, of 3 min in all. 50% of the time is used
        prod-0000000000001.changes is cut off or still being written, and is used as far as it is whole
        prod-0000000000002.changes overlaps the file before it, and is not used
        A file is not used: recorded/prod-0000000000003.changes: the recording cannot be read: unexpected end of file. Was it written by Ostler, and is it complete? [OSTLER-W001]
        No node was launched for waiting work, so a new one is assumed to take 1 min

          SETTINGS  COST    CHANGE    NODE-HOURS  LAUNCHES  EVICTIONS  WAIT (MEAN)  WAIT (95 %)  WAIT (MAX)  UNSERVED
          Actual    0.0167  -         0.0833      0         0          0.0 s        0.0 s        0.0 s       0
          Ostler    0.0200  20% more  0.1000      0         0          0.0 s        0.0 s        0.0 s       0

        Tied up by the wait before a removal: up to 0.0033. To free it, lower `scale_down.unneeded` or `scale_down.empty`.

        Recorded from 21 September 2026, 14:13 to 21 September 2026, 14:19 (UTC).
        Prices: your own prices
        Machines are billed from their launch. Spot interruptions and refused launches are not simulated.
        Unserved work waited for longer than two boots, and never got a node.
        The first line uses Ostler's defaults, the types that ran, and the smallest recorded size of each node group. Your own configuration (`ostler savings -f ostler.yaml`) may give another result.
        Savings Plans and Reserved Instances are not known, so their machines count at these prices too.
        In the first line, a pod runs on spot, Arm or burstable machines only if it did.
        Ostler's figures are from a simulation. For its error in live tests, see docs/benchmarks.md.
        --- exit 0
    "#]]);
}

#[test]
fn wrong_input_is_named() {
    let test_env = test_env();
    std::fs::create_dir(test_env.path().join("empty")).expect("a directory");
    std::fs::write(test_env.path().join("text.changes"), "this is not a recording").expect("written");
    recorder(&test_env, 0).steady(10, &Kube::default().state());
    configure(
        &test_env,
        "ray.yaml",
        "{kind: ray, pools: {p: {provider: cloud, max: 1, resources: {CPU: 1}}}}",
    );

    let mut shown = String::new();
    for arguments in [
        "savings --from empty",
        "savings --from missing",
        "savings --from text.changes",
        "savings --from recorded",
        "savings --from recorded --workload other",
        "savings --from recorded -f ray.yaml",
        "savings --from recorded --report missing/report.html",
        "record out --interval 1min",
        "record out --address 127.0.0.1:1",
    ] {
        let output = test_env.command(arguments).env("OSTLER_LOG", "off").output().expect("it runs");
        shown += &format!("$ {arguments}\n{}", test_env.shown(&output));
    }
    expect![[r#"
        $ savings --from empty
        --- stderr
        error: no recordings in empty: `ostler run --record DIR` creates them, and `ostler record DIR` for savings [OSTLER-U008]
        --- exit 3
        $ savings --from missing
        --- stderr
        error: cannot read missing: No such file or directory (os error 2). Check the path and its permissions [OSTLER-U001]
        error: no recordings in missing: `ostler run --record DIR` creates them, and `ostler record DIR` for savings [OSTLER-U008]
        --- exit 3
        $ savings --from text.changes
        --- stderr
        warning: A file is not used: text.changes: the recording cannot be read: invalid gzip header. Was it written by Ostler, and is it complete? [OSTLER-W001]
        error: no recordings in text.changes: `ostler run --record DIR` creates them, and `ostler record DIR` for savings [OSTLER-U008]
        --- exit 3
        $ savings --from recorded
        There are no nodes to compare.
        No node was launched for waiting work, so a new one is assumed to take 1 min
        --- exit 1
        $ savings --from recorded --workload other
        --- stderr
        error: --workload must name one of the recorded workloads: prod [OSTLER-U000]
        --- exit 2
        $ savings --from recorded -f ray.yaml
        --- stderr
        error: ray.yaml must have one workload of kind `kubernetes`, or one with the recorded name `prod` [OSTLER-U000]
        --- exit 2
        $ savings --from recorded --report missing/report.html
        --- stderr
        error: cannot write missing/report.html: No such file or directory (os error 2) [OSTLER-U009]
        --- exit 3
        $ record out --interval 1min
        --- stderr
        error: invalid value '1min' for '--interval <DURATION>': it must be from 100ms to 30s

        For more information, try '--help'. [OSTLER-U000]
        --- exit 2
        $ record out --address 127.0.0.1:1
        --- stderr
        error: cannot read the cluster: Ray's GCS at 127.0.0.1:1 cannot be reached (GetClusterId: Connection refused (os error 111)) [ray.unreachable]
        --- exit 3
    "#]].assert_eq(&shown);
}

#[test]
fn names_stay_text_in_the_report() {
    let test_env = test_env();
    let mut cluster = cluster(1, 3000);
    cluster.0.nodes[0].labels.insert("karpenter.sh/nodepool".into(), "<script>\"&".into());
    recorder(&test_env, 0).steady(10, &cluster.state());
    json(&test_env, "savings --from recorded --prices prices.txt --report report.html");

    let html = std::fs::read_to_string(test_env.path().join("report.html")).expect("it was written");
    assert!(html.contains("&lt;script&gt;&quot;&amp;") && !html.contains("<script"), "{html}");
}

fn shown(test_env: &TestEnv, arguments: &str) -> String {
    test_env.shown(&test_env.command(arguments).output().expect("it runs"))
}

#[test]
fn a_node_group_keeps_its_size_and_waiting_pods_wait() {
    let test_env = test_env();
    let mut cluster = cluster(3, 1000);
    for node in &mut cluster.0.nodes {
        node.labels.retain(|key, _| &**key != "karpenter.sh/nodepool");
    }
    cluster.pod("queued", None, spec("queued", 4000));
    recorder(&test_env, 0).steady(1800, &cluster.state());

    test_env.check("savings --from recorded --prices prices.txt", expect![[r#"
        In 30 min, the nodes cost 0.3000; with Ostler 0.3000 (the same)
        Also without minimum sizes: 0.2017 (33% less)
        Also with nodes for the work that waited: 0.3017, but more work would have run (132% of the requested memory)
        Pods that waited for longer than a launch takes, and wait on both sides: 1
        No node was launched for waiting work, so a new one is assumed to take 1 min

          SETTINGS  COST    CHANGE    NODE-HOURS  LAUNCHES  EVICTIONS  WAIT (MEAN)  WAIT (95 %)  WAIT (MAX)  UNSERVED
          Actual    0.3000  -         1.50        0         0          30 min       30 min       30 min      1
          Ostler    0.3000  the same  1.50        0         0          30 min       30 min       30 min      1

        Tied up by minimum sizes: up to 0.0983. To free it, lower the pool's `min`.

        Recorded from 21 September 2026, 14:13 to 21 September 2026, 14:43 (UTC).
        Prices: your own prices
        Machines are billed from their launch. Spot interruptions and refused launches are not simulated.
        Unserved work waited for longer than two boots, and never got a node.
        The first line uses Ostler's defaults, the types that ran, and the smallest recorded size of each node group. Your own configuration (`ostler savings -f ostler.yaml`) may give another result.
        Savings Plans and Reserved Instances are not known, so their machines count at these prices too.
        In the first line, a pod runs on spot, Arm or burstable machines only if it did.
        Ostler's figures are from a simulation. For its error in live tests, see docs/benchmarks.md.
        --- exit 0
    "#]]);
}

#[test]
fn an_overlap_counts_once() {
    let test_env = test_env();
    recorder(&test_env, 0).steady(60, &cluster(2, 3000).state());
    let mut second = recorder(&test_env, 1);
    second
        .see(30, cluster(5, 3000).state())
        .see(40, cluster(2, 3000).state())
        .see(180, cluster(2, 3000).state());
    second.finish();

    let result = json(&test_env, "savings --from recorded");
    let figures =
        ["/recorded", "/gaps", "/actual/node_hours", "/actual/launches"].map(|at| result.pointer(at));
    assert_eq!(json!(figures), json!([180_000, [], 0.1, 0]));
}

#[test]
fn two_clusters_are_refused_by_name() {
    let test_env = test_env();
    recorder(&test_env, 0).steady(60, &cluster(2, 3000).state());
    Recorder::of_cluster(&test_env, Kind::Kubernetes, 1, "staging").steady(90, &cluster(1, 3000).state());

    test_env.check("savings --from recorded", expect![[r#"
        --- stderr
        error: recorded/prod-0000000000001.changes is of the cluster `staging` (uid-of-staging), but the files before it are of another cluster, `prod` (uid-of-prod). Give each its own directory [OSTLER-U030]
        --- exit 3
    "#]]);
}

#[test]
fn prices_the_report_and_the_recording_pass_through_pipes() {
    let test_env = test_env();
    let recording = recorder(&test_env, 0).steady(10, &cluster(1, 3000).state());
    let prices = test_env.path().join("prices.csv");
    std::fs::write(&prices, "Type,Price (EUR),Note\nplain,0.2,\"two\nlines\"\n").expect("written");

    let mut savings = test_env.command("savings --from recorded --name shop --prices - --report -");
    let output = savings.stdin(std::fs::File::open(prices).expect("a file")).output().expect("it runs");
    let page = String::from_utf8_lossy(&output.stdout);
    assert!(page.starts_with("<!doctype") && page.ends_with("</html>\n"), "{}", test_env.shown(&output));
    for text in ["shop · a simulation", "0.0006 EUR", "21 September 2026", "defaults", "error in live tests"]
    {
        assert!(page.contains(text), "{text}: {page}");
    }

    let archive = test_env.command("record recorded --export").output().expect("it runs").stdout;
    tar::Archive::new(&archive[..]).unpack(test_env.path()).expect("an archive");
    let copy = test_env.path().join("recording").join(recording.file_name().expect("a name"));
    assert_eq!(std::fs::read(copy).expect("a copy"), std::fs::read(recording).expect("a file"));
}

/// `ostler record` wrote these beside a real Ray. In the newer one, the only worker has an actor without resources.
#[test]
fn a_ray_node_with_an_actor_is_not_saved() {
    let test_env = test_env();
    let samples = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../support/wire/tests");
    for (sample, copy) in [("format_2/ray.changes", "old.changes"), ("format_3/ray.changes", "new.changes")] {
        std::fs::copy(samples.join(sample), test_env.path().join(copy)).expect("copied");
    }
    let pools = "{w: {provider: cloud, max: 1, resources: {CPU: 1}}}";
    configure(
        &test_env,
        "ostler.yaml",
        &format!("{{kind: ray, policy: {{idle_timeout: 5s}}, pools: {pools}}}"),
    );

    let text = shown(&test_env, "savings --from new.changes -f ostler.yaml");
    assert!(text.contains("(the same)") && !text.contains("cannot show"), "{text}");
    assert!(shown(&test_env, "savings --from old.changes").contains("cannot show which nodes hold actors"));
}
