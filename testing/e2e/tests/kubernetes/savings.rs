//! `ostler savings` and a shadow promise what Ostler then saves.

use super::fixture::World;
use super::objects::{Deployment, Pool};
use super::ostler::Ostler;
use serde_json::{Value, json};
use std::process::Command;

#[tokio::test(flavor = "multi_thread")]
async fn the_estimate_comes_true() {
    let pools = [Pool::of("general", 6).with("price", json!(0.5))];
    let mut world = World::with(&pools, json!({"scale_down": {"enabled": false}})).await;
    let mut shadow = Ostler::new();
    shadow.configure(world.config(&pools, json!({})));
    world.deploy(Deployment::of("ballast", 6, "3")).await;
    world.until("six nodes", |seen| seen.running("ballast") == 6).await;
    world.deploy(Deployment::of("web", 6, "900m")).await;
    world.until("one more pod on each", |seen| seen.running("web") == 6).await;
    world.scale("ballast", 0).await;
    world.until("the ballast is gone", |seen| seen.pods.len() == 6 && seen.running("web") == 6).await;

    let savings = |arguments: &[&str]| {
        let mut command = Command::new(ostler_e2e::ostler_binary());
        command
            .arg("savings")
            .args(arguments)
            .current_dir(shadow.path(""))
            .env("KUBECONFIG", world.lab.kubeconfig());
        let output = command.output().expect("ostler can be started");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    let plain: Value = serde_json::from_str(&savings(&["--json"])).expect("JSON");
    let figures = ["/now/nodes", "/ostler/nodes", "/moved_pods", "/ostler/price", "/settled"]
        .map(|at| plain.pointer(at));
    assert_eq!(json!(figures), json!([6, 2, 4, null, true]), "{plain:#}");
    let (text, summary) = (
        savings(&["-f", "ostler.yaml"]),
        "Now 3.00 per hour for 6 nodes; with Ostler 1.00 for 2 nodes (67% less)",
    );
    for line in [summary, "  general  6 → 2", "Nodes that would be removed: 4", "Pods that would move: 4"] {
        assert!(text.contains(line), "{line}:\n{text}");
    }

    shadow.start(&["--shadow"]);
    shadow.until_metric(r#"ostler_shadow_price_per_hour{workload="prod",nodes="ostler"}"#, 1.0..=1.0).await;
    let status = shadow.says("status");
    assert!(status.contains(summary), "{status}");
    shadow.kill();

    world.ostler.configure(world.config(&pools, json!({})));
    world.until("two nodes are left", |seen| seen.nodes.len() == 2 && seen.running("web") == 6).await;
    world.finish(&[]).await;
}
