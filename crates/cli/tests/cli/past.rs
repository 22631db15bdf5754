//! `ostler savings --from`.

use crate::clusters::{Kube, Recorder, configure, json, owned_by, spec};
use crate::world::World;
use expect_test::expect;
use ostler_model::kube::{Taint, TaintEffect};
use ostler_wire::changes::Kind;
use serde_json::json;

const PRICES: &str = "plain 0.2\n";

fn world() -> World {
    let world = World::new();
    std::fs::write(world.path().join("prices.txt"), PRICES).expect("written");
    world
}

fn recorder(world: &World, number: u32) -> Recorder {
    Recorder::new(world, Kind::Kubernetes, number)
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
    let world = world();
    let mut cluster = cluster(6, 1000);
    cluster.node("unknown", "unpriced");
    cluster.pod("other", Some("unknown"), spec("other", 1000));
    recorder(&world, 0).steady(3600, &cluster.state());
    configure(&world, "four.yaml", &pool("price: 0.2, min: 4"));

    world.check("savings --from recorded --prices prices.txt --compare four.yaml", expect![[r#"
        In 1 h, the nodes cost 1.20; with Ostler 0.6001 (50% less)
        Nodes without a price, left out of the comparison: 1
        Pods that ran on nodes that are left out, left out with them: 1
        No node came for waiting work, so a new one is assumed to take 1 min

          SETTINGS   COST    CHANGE    NODE-HOURS  LAUNCHES  EVICTIONS  WAIT (MEAN)  WAIT (95 %)  WAIT (MAX)  UNSERVED
          Actual     1.20    -         6.00        0         0          0.0 s        0.0 s        0.0 s       0
          Ostler     0.6001  50% less  3.00        0         4          0.0 s        0.0 s        0.0 s       0
          four.yaml  0.9001  25% less  4.50        0         2          0.0 s        0.0 s        0.0 s       0

        Recorded from 2026-09-21T14:13:20Z to 2026-09-21T15:13:20Z.
        Prices: your own prices
        Nodes are billed while they exist in the cluster. Spot interruptions and refused launches are not played.
        This uses the types that ran, on AWS also similar ones, and Ostler's defaults. -f uses the pools and settings of a file.
        --- exit 0
    "#]]);
}

#[test]
fn without_prices_core_hours_are_compared() {
    let world = world();
    recorder(&world, 0).steady(120, &cluster(2, 3000).state());
    world.check("savings --from recorded", expect![[r#"
        In 2 min, the nodes had 0.2667 core-hours; with Ostler 0.2667 (the same)
        No node came for waiting work, so a new one is assumed to take 1 min

          SETTINGS  CHANGE    NODE-HOURS  CORE-HOURS  LAUNCHES  EVICTIONS  WAIT (MEAN)  WAIT (95 %)  WAIT (MAX)  UNSERVED
          Actual    -         0.0667      0.2667      0         0          0.0 s        0.0 s        0.0 s       0
          Ostler    the same  0.0667      0.2667      0         0          0.0 s        0.0 s        0.0 s       0

        Recorded from 2026-09-21T14:13:20Z to 2026-09-21T14:15:20Z.
        Nodes are billed while they exist in the cluster. Spot interruptions and refused launches are not played.
        To compare costs, pass --prices, or give each pool a price.
        This uses the types that ran, on AWS also similar ones, and Ostler's defaults. -f uses the pools and settings of a file.
        --- exit 0
    "#]]);
}

#[test]
fn it_says_when_ostler_would_have_cost_more() {
    let world = world();
    recorder(&world, 0).steady(600, &cluster(1, 3000).state());
    configure(&world, "ostler.yaml", &pool("price: 0.2, min: 2"));
    let shown =
        world.shown(&world.command("savings --from recorded -f ostler.yaml").output().expect("it runs"));
    assert!(
        shown.starts_with("In 10 min, the nodes cost 0.0333. Ostler would have cost more: 0.06"),
        "{shown}"
    );
}

#[test]
fn pods_that_ostler_would_not_serve_are_named_beside_the_saving() {
    let world = world();
    let mut recorder = recorder(&world, 0);
    recorder
        .see(0, cluster(1, 3000).state())
        .see(10, cluster(3, 3000).state())
        .see(300, cluster(3, 3000).state());
    recorder.finish();
    configure(&world, "ostler.yaml", &pool("price: 0.2").replace("max: 20", "max: 1"));
    let shown =
        world.shown(&world.command("savings --from recorded -f ostler.yaml").output().expect("it runs"));
    let headline = shown.lines().next().expect("a headline");
    assert!(headline.ends_with("less), but not all work would have run"), "{shown}");
    assert_eq!(shown.lines().nth(1), Some("Pods that would never have got a node: 2, against 0"), "{shown}");
}

#[test]
fn spot_machines_are_not_in_the_headline() {
    let world = world();
    let mut recorder = recorder(&world, 0);
    recorder
        .see(0, cluster(1, 3000).state())
        .see(10, cluster(4, 3000).state())
        .see(600, cluster(4, 3000).state());
    recorder.finish();
    let spot = "spot: {provider: cloud, max: 20, resources: {cpu: 4, memory: 16Gi}, price: 0.05, labels: {karpenter.sh/capacity-type: spot}}";
    configure(&world, "ostler.yaml", &pool("price: 0.2").replace("pools: {", &format!("pools: {{{spot}, ")));

    let result = json(&world, "savings --from recorded -f ostler.yaml");
    let share = |row: usize| {
        result["rows"][row]["cost"].as_f64().unwrap() / result["actual"]["cost"].as_f64().unwrap()
    };
    assert_eq!([&result["rows"][0]["like_machines"], &result["rows"][1]["like_machines"]], [true, false]);
    assert!(share(0) > 0.95 && share(1) < 0.5, "{result}");
}

#[test]
fn an_eviction_by_the_old_autoscaler_adds_no_demand() {
    let world = world();
    let mut cluster = cluster(1, 3000);
    owned_by(&mut cluster.0.pods[0], "StatefulSet");
    let mut recorder = recorder(&world, 0);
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

    let result = json(&world, "savings --from recorded --prices prices.txt");
    let figures = |side: &serde_json::Value| json!([side["evictions"], side["launches"], side["wait_max"]]);
    assert_eq!(
        [figures(&result["actual"]), figures(&result["rows"][0])],
        [json!([1, 1, 0]), json!([0, 0, 0])]
    );
    assert_eq!(result["rows"][0]["node_hours"], 0.1);
}

#[test]
fn a_job_keeps_its_run_time_but_not_its_wait() {
    let world = world();
    let mut cluster = Kube::default();
    cluster.nodes(1, "plain");
    let idle = cluster.state();
    let mut recorder = recorder(&world, 0);
    owned_by(cluster.pod("build", None, spec("build", 3000)), "Job");
    recorder.see(0, cluster.state());
    owned_by(cluster.pod("build", Some("plain-0"), spec("build", 3000)), "Job");
    recorder.see(600, cluster.state()).see(900, idle.clone()).see(1200, idle);
    recorder.finish();

    // The node goes a minute after the Job's five.
    let result = json(&world, "savings --from recorded --prices prices.txt");
    let seconds = result["rows"][0]["node_hours"].as_f64().unwrap() * 3600.0;
    assert!((355.0..370.0).contains(&seconds), "{seconds}");
    assert_eq!([&result["actual"]["wait_max"], &result["rows"][0]["wait_max"]], [600_000, 0]);
}

#[test]
fn gaps_and_damaged_files_cost_only_their_own_time() {
    let world = world();
    let state = cluster(2, 3000).state();
    recorder(&world, 0).steady(120, &state);

    // The second file begins with fewer pods and nodes, and lacks its last bytes.
    let state = cluster(1, 3000).state();
    let mut second = recorder(&world, 1);
    second.see(300, state.clone()).see(360, state);
    let path = second.finish();
    let bytes = std::fs::read(&path).expect("it was written");
    std::fs::write(&path, &bytes[..bytes.len() - 6]).expect("written");

    recorder(&world, 2).steady(60, &cluster(9, 3000).state());
    std::fs::write(world.path().join("recorded/prod-0000000000003.changes"), "").expect("written");
    world.check("savings --from recorded --prices prices.txt", expect![[r#"
        In 3 min, the nodes cost 0.0167. Ostler would have cost more: 0.0200 (20% more)
        Gaps, left out of the comparison: 1, of 3 min in all. 50% of the time is used
        prod-0000000000001.changes is cut off or still being written, and is used as far as it is whole
        prod-0000000000002.changes overlaps the file before it, and is not used
        A file is not used: recorded/prod-0000000000003.changes: the recording cannot be read: unexpected end of file. Was it written by Ostler, and is it complete? [OSTLER-W001]
        No node came for waiting work, so a new one is assumed to take 1 min

          SETTINGS  COST    CHANGE    NODE-HOURS  LAUNCHES  EVICTIONS  WAIT (MEAN)  WAIT (95 %)  WAIT (MAX)  UNSERVED
          Actual    0.0167  -         0.0833      0         0          0.0 s        0.0 s        0.0 s       0
          Ostler    0.0200  20% more  0.1000      0         0          0.0 s        0.0 s        0.0 s       0

        Recorded from 2026-09-21T14:13:20Z to 2026-09-21T14:19:20Z.
        Prices: your own prices
        Nodes are billed while they exist in the cluster. Spot interruptions and refused launches are not played.
        This uses the types that ran, on AWS also similar ones, and Ostler's defaults. -f uses the pools and settings of a file.
        --- exit 0
    "#]]);
}

#[test]
fn wrong_input_is_named() {
    let world = world();
    std::fs::create_dir(world.path().join("empty")).expect("a directory");
    std::fs::write(world.path().join("text.changes"), "this is not a recording").expect("written");
    recorder(&world, 0).steady(10, &Kube::default().state());
    configure(&world, "ray.yaml", "{kind: ray, pools: {p: {provider: cloud, max: 1, resources: {CPU: 1}}}}");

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
        let output = world.command(arguments).env("OSTLER_LOG", "off").output().expect("it runs");
        shown += &format!("$ {arguments}\n{}", world.shown(&output));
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
        No node came for waiting work, so a new one is assumed to take 1 min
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
        There are no nodes to compare.
        No node came for waiting work, so a new one is assumed to take 1 min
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
    let world = world();
    let mut cluster = cluster(1, 3000);
    cluster.0.nodes[0].labels.insert("karpenter.sh/nodepool".into(), "<script>\"&".into());
    recorder(&world, 0).steady(10, &cluster.state());
    json(&world, "savings --from recorded --prices prices.txt --report report.html");

    let html = std::fs::read_to_string(world.path().join("report.html")).expect("it was written");
    assert!(html.contains("&lt;script&gt;&quot;&amp;") && !html.contains("<script"), "{html}");
}
