//! The commands of the on-call page, before and after a failover.

use super::release::{Release, Said};
use crate::kubernetes::fixture::PATIENCE;
use crate::kubernetes::invariant_checker::{Seen, is_marked, node_of};
use crate::kubernetes::objects::Deployment;
use kube::ResourceExt;
use ostler_testkit::kube::wait_until;
use ostler_testkit::project;
use serde_json::Value;
use std::path::Path;
use std::time::Duration;

/// The lines of the page's shell blocks that run this program, without its name.
fn commands(program: &str) -> Vec<String> {
    let page = std::fs::read_to_string(project("docs/guides/on-call.md")).expect("the page");
    let blocks = page.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
    blocks.flat_map(str::lines).filter_map(|line| line.strip_prefix(program)).map(str::to_owned).collect()
}

fn pod_and_node(seen: &Seen, app: &str) -> (String, String) {
    let pod = seen.app(app)[0];
    (pod.name_any(), node_of(pod).unwrap_or_default().to_owned())
}

/// The cost and the evictions of all days.
fn totals(release: &Release, user: &Path) -> (u64, u64) {
    let said = release.ostler(user, "status --json -n ostler");
    let status: Value = serde_json::from_str(&said.text).expect("JSON");
    let sum =
        |name| status["days"].as_array().expect("days").iter().filter_map(|day| day[name].as_u64()).sum();
    (sum("cost"), sum("evictions"))
}

/// The node of `web`, once Ostler counts it as running. Pods run there a few seconds earlier, while Kubernetes has not yet
/// removed the taint `not-ready`.
async fn running_node(release: &Release, user: &Path) -> String {
    let (_, node) = release.world.see(|seen| pod_and_node(seen, "web"));
    let is_running = async || {
        let said = release.ostler(user, &format!("explain node/{node} -n ostler"));
        if said.text.contains("running for") { Ok(()) } else { Err(said.text) }
    };
    wait_until("the node is running", PATIENCE, is_running).await;
    node
}

async fn run_page(release: &mut Release, user: &Path, (evicted, its_node): &(String, String)) {
    let (pending, _) = release.world.see(|seen| pod_and_node(seen, "huge"));
    let node = running_node(release, user).await;

    for line in commands("ostler ") {
        let names =
            [("EVICTED_POD", &**evicted), ("PENDING_POD", &pending), ("NODE", &node), ("POOL", "general")];
        let command =
            names.iter().fold(line.clone(), |line, (placeholder, name)| line.replace(placeholder, name));
        let said = release.ostler(user, &command);

        let changed = format!("(Ostler {}/ostler in cluster lab", release.world.namespace);
        let expected: &[&str] = match line.split(' ').collect::<Vec<_>>()[..2] {
            ["status", _] => &["Workload prod", "EVICTIONS"],
            ["explain", "pod/EVICTED_POD"] => {
                &["evicted by Ostler", its_node, "removed_underused", "ReplicaSet/", "360 per hour"]
            }
            ["journal", _] => &["evicted", evicted, its_node],
            ["explain", "pod/PENDING_POD"] => &["pending", "not enough cpu"],
            ["explain", "node/NODE"] => &["running for"],
            ["explain", "pool:POOL"] => &["node pool general"],
            _ => &[&changed],
        };
        for text in expected {
            said.has(0, text);
        }
    }

    let is_replaced =
        |seen: &Seen| !seen.nodes.contains_key(&node) && seen.running("web") + seen.running("api") == 2;
    release.world.until("the drained node is replaced", is_replaced).await;
}

/// Leaves two nodes whose pods would fit on one, while disruption is paused.
async fn waste_a_node(release: &mut Release, user: &Path) {
    release.ostler(user, "pause --only-disruption -n ostler").has(0, "disruption of workload prod paused");
    let world = &mut release.world;
    for (app, cpu) in [("web", "1"), ("big", "2500m"), ("api", "1")] {
        world.deploy(Deployment::of(app, 1, cpu)).await;
        world.until("the pod runs", |seen| seen.running(app) == 1).await;
    }
    world.deploy(Deployment::of("huge", 1, "100")).await;
    world.scale("big", 0).await;

    let is_untouched = |seen: &Seen| seen.nodes.len() == 2 && !seen.nodes.values().any(is_marked);
    world.throughout(Duration::from_secs(6), "no node is drained", is_untouched).await;
}

/// What the standby answers with the token for reading.
fn ask_standby(release: &Release, user: &Path, pod: &str, command: &str) -> Said {
    let standby = &release.replicas[pod];
    let options = format!("--api http://{} --token-file {}", standby.api, standby.path("token").display());
    release.ostler(user, &format!("{command} {options}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn the_commands_work_before_and_after_a_failover() {
    let mut release = Release::install().await;
    let namespace = release.world.namespace.clone();
    for line in commands("kubectl -n ostler ") {
        release.kubectl(&line.replace("--group=", &format!("--serviceaccount={namespace}:")));
    }
    let (user, developer) = (release.user("on-call").await, release.user("developers").await);

    waste_a_node(&mut release, &user).await;
    let before = release.world.see(|seen| ["web", "api"].map(|app| pod_and_node(seen, app)));
    release.ostler(&user, "resume -n ostler").has(0, "resumed");
    let is_done = |seen: &Seen| seen.nodes.len() == 1 && seen.running("web") + seen.running("api") == 2;
    release.world.until("a node is removed", is_done).await;
    let is_gone = |(_, node): &(String, String)| release.world.see(|seen| !seen.nodes.contains_key(node));
    let evicted = before.into_iter().find(is_gone).expect("an evicted pod");

    let has_event = async || {
        let events = release.world.events("Evicted").await.join("\n");
        if events.contains(&evicted.0) && events.contains(&evicted.1) { Ok(()) } else { Err(events) }
    };
    wait_until("the pod's event", PATIENCE, has_event).await;
    assert!(release.replicas[&release.pod(true)].log().contains(&evicted.0));
    run_page(&mut release, &user, &evicted).await;

    let standby = release.pod(false);
    let node = running_node(&release, &user).await;
    ask_standby(&release, &user, &standby, &format!("explain {node}")).has(0, "running for");
    let found = release.replicas[&standby].get(&format!("/api/v1/journal?text={}", evicted.0));
    assert!(found.expect("the console's search").contains("evicted pod"));

    release.ostler(&user, "pause --only-disruption -n ostler").has(0, "paused");
    let (cost, evictions) = totals(&release, &user);
    assert!(cost > 0 && evictions == 3, "{cost} {evictions}");
    let dead = release.kill_leader();
    ask_standby(&release, &user, &standby, &format!("explain {node}")).has(3, "Standing by");

    // This command begins while nobody leads.
    release.ostler(&developer, "status -n ostler").has(0, "paused");
    let after = totals(&release, &user);
    assert!(after.0 > cost && after.1 == evictions, "{after:?} after {cost} and {evictions}");
    release.replace(&dead).await;
    run_page(&mut release, &user, &evicted).await;

    release.ostler(&developer, &format!("explain node {} -n ostler", evicted.1)).has(0, &evicted.0);
    release
        .ostler(&developer, &format!("journal --subject node/{} -n ostler", evicted.1))
        .has(0, "draining node");
    release.ostler(&developer, "explain pod/never-there -n ostler").has(1, "not in the last 1 day");
    let Release { world, replicas, .. } = release;
    world.finish(&["huge"]).await;
    drop(replicas);
}
