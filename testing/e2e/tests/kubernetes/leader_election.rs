//! Two Ostlers for one cluster: one is the leader, and a former leader writes nothing more.

use super::faults::about_to_drain;
use super::fixture::{PATIENCE, World};
use super::invariant_checker::{Seen, is_marked, node_of};
use super::objects::{Deployment, Pool};
use super::ostler::Ostler;
use ostler_kube_client::Connection;
use ostler_model::{NodeId, Timestamp};
use ostler_store::Store;
use ostler_store_kubernetes::KubernetesStore;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// Said by the one that leads.
const LEADS: &str = "this Ostler holds the Lease";

/// Shorter than the usual Lease, but long enough for a busy API server to answer a renewal.
fn lease() -> Value {
    json!({"lease": {"name": "lead", "duration": "10s"}})
}

/// Where two Ostlers keep their records.
#[derive(PartialEq)]
enum Records {
    /// In the cluster, for both.
    Shared,
    /// Each in its own file, as if they were strangers.
    Apart,
}

/// A world whose own Ostler waits for one that leads.
async fn two(pools: &[Pool], knobs: &Value, records: Records) -> (World, Ostler) {
    let mut world = World::without_ostler(pools).await;
    let mut first = Ostler::new();
    let mut config = world.config(pools, lease());
    for (key, value) in knobs.as_object().into_iter().flatten() {
        config["workloads"]["prod"][key] = value.clone();
    }
    if records == Records::Shared {
        config["store"]["kubernetes"] =
            json!({"kubeconfig": world.lab.kubeconfig(), "namespace": world.namespace});
    }
    first.configure(config.clone());
    world.ostler.configure(config);
    first.start(&[]);
    first.until_said(LEADS).await;
    world.start();
    world.ostler.until_said("standing by").await;
    let status = world.ostler.says("status");
    assert!(status.contains("Standing by: ") && status.contains(" leads"), "{status}");
    (world, first)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_second_takes_over_from_one_that_was_killed() {
    let (mut world, mut first) = two(&[Pool::of("general", 5)], &json!({}), Records::Shared).await;
    about_to_drain(&mut world, "1s").await;
    world.until("a node is marked", |seen| seen.nodes.values().any(is_marked)).await;
    assert!(!world.ostler.log().contains(LEADS), "{}", world.ostler.last_words());
    first.kill();
    world.say("the first is dead");
    world.until("the second goes on", |seen| seen.nodes.len() == 1 && seen.running("web") == 2).await;
    assert_eq!(world.see(|seen| seen.most["general"]), 2, "nothing was doubled");
    world.finish(&[]).await;
}

/// A kubelet sends SIGTERM when the liveness probe fails. The second must not have to wait for the Lease to expire.
#[tokio::test(flavor = "multi_thread")]
async fn the_second_takes_over_from_one_that_is_stopped_while_its_plan_hangs() {
    let pools = [Pool::of("general", 5)];
    let mut world = World::without_ostler(&pools).await;
    let mut config = world.config(&pools, json!({"lease": {"name": "lead", "duration": "10m"}}));
    config["store"]["kubernetes"] =
        json!({"kubeconfig": world.lab.kubeconfig(), "namespace": world.namespace});
    let mut first = Ostler::new();
    first.configure(config.clone());
    world.ostler.configure(config);

    // The planning thread writes each recording to this path first, and nobody reads from the pipe.
    let plans = first.path("plans");
    std::fs::create_dir(&plans).expect("a directory");
    let made = std::process::Command::new("mkfifo").arg(plans.join(".prod.part")).status();
    assert!(made.expect("mkfifo runs").success());
    first.start(&["--record", &plans.display().to_string()]);
    first.until_said(LEADS).await;
    world.start();
    world.ostler.until_said("standing by").await;
    world.deploy(Deployment::of("web", 1, "3")).await;

    // The standby forwards the request to the leader.
    world.until_ostler_says("status", "Workload prod is not being scaled: its plan has been running").await;
    assert!(world.ostler.get("/healthz").is_ok());
    first.stop();
    world.until("the second launches a node", |seen| seen.running("web") == 1).await;
    world.finish(&[]).await;
}

/// The first sleeps from the moment at which it has seen a pod that needs a node, over the end of its term. The two
/// have stores of their own, as on two hosts: nothing but the Lease stands between them.
#[tokio::test(flavor = "multi_thread")]
async fn one_that_slept_over_its_term_does_nothing_more() {
    // Long enough for the first to be put to sleep before it decides. A batch may already be about to end when the pod comes.
    let delay = json!({"new_pod_delay": "4s"});
    let (mut world, mut first) = two(&[Pool::of("general", 5)], &delay, Records::Apart).await;
    world.deploy(Deployment::of("web", 1, "3")).await;
    world.until("the first brings a node", |seen| seen.running("web") == 1).await;
    // The pod can run before Ostler has seen its node join.
    let has_joined = || Ostler::journal(&first.store()).iter().any(|entry| entry["code"] == "node_joined");
    world.until("and records it", |_| has_joined()).await;
    let decided = Ostler::journal(&first.store()).len();
    world.deploy(Deployment::of("more", 1, "3")).await;
    world.until("a pod waits", |seen| seen.app("more").len() == 1).await;
    first.signal("STOP");
    world.say("the first sleeps");
    world.until("the second brings a node", |seen| seen.running("more") == 1).await;
    world.scale("more", 2).await;
    world.until("and one more", |seen| seen.running("more") == 2).await;
    first.signal("CONT");
    world.say("the first wakes up");
    let deadline = Instant::now() + Duration::from_secs(30);
    while !first.has_ended() {
        assert!(Instant::now() < deadline, "it goes on:\n{}", first.last_words());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let log = first.log();
    let says_why = log.contains("another Ostler is the leader now")
        || log.contains("the Lease could not be renewed in time");
    assert!(says_why, "{}", first.last_words());
    let journal = Ostler::journal(&first.store());
    assert_eq!(journal.len(), decided, "it committed after its term: {:#?}", journal.last());
    world.throughout(Duration::from_secs(2), "three nodes, no more", |seen| seen.most["general"] == 3).await;
    world.finish(&[]).await;
}

/// The timer of a node, as the store in the cluster has it.
fn unneeded_since(world: &World, node: &NodeId) -> Option<Timestamp> {
    let connection = Connection::read_write(world.lab.kubeconfig());
    let store = KubernetesStore::open(&connection, &world.namespace, "ostler", 1000).expect("it opens");
    let text = store.load(&"prod".into()).expect("it can be read").memory?;
    ostler_wire::memory_from_text(&text).expect("a memory").kube.nodes.get(node).unneeded?.running_since()
}

/// What the leader knew is not lost with it: how long a node has been unneeded, and that a pool is refused.
#[tokio::test(flavor = "multi_thread")]
async fn timers_and_refusals_survive_the_leader() {
    let refused = Pool::of("refused", 2)
        .with("price", json!(0.01))
        .with("template", json!({"refuse": "out_of_capacity"}));
    let knobs = json!({
        "launch_backoff": "10min",
        "scale_down": {"unneeded": "20s", "delay_after_add": "1s", "consolidate": false},
    });
    let (mut world, mut first) = two(&[refused, Pool::of("good", 4)], &knobs, Records::Shared).await;
    world.deploy(Deployment::of("web", 2, "3")).await;
    world
        .until("the pods run elsewhere", |seen| seen.running("web") == 2 && seen.pool("good").len() == 2)
        .await;
    let refusals = |world: &World| {
        let journal = Ostler::journal_in_cluster(world.lab.kubeconfig(), &world.namespace);
        journal.iter().filter(|entry| entry["code"] == "launch_refused").count()
    };
    let refused = refusals(&world);
    assert!(refused > 0, "{}", world.report());
    world.scale("web", 1).await;
    world.until("a node is unneeded", |seen| seen.app("web").len() == 1).await;
    let is_empty = |seen: &Seen, node: &str| seen.app("web").iter().all(|pod| node_of(pod) != Some(node));
    let node = world.see(|seen| seen.nodes.keys().find(|node| is_empty(seen, node)).cloned());
    let node = NodeId::from(node.expect("an empty node").as_str());
    let deadline = Instant::now() + PATIENCE;
    while unneeded_since(&world, &node).is_none() {
        assert!(Instant::now() < deadline, "its timer is not stored\n{}", world.report());
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    first.kill();
    world.say("the first is dead");
    let since = unneeded_since(&world, &node);
    world.ostler.until_said(LEADS).await;
    // A timer that began anew would be in the store for 20 s.
    let deadline = Instant::now() + PATIENCE;
    while world.see(|seen| seen.pool("good").len()) > 1 {
        let now = unneeded_since(&world, &node);
        assert!(now.is_none() || now == since, "its time began anew: {now:?} after {since:?}");
        assert!(Instant::now() < deadline, "the unneeded node stays\n{}", world.report());
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
    world.scale("web", 2).await;
    world.until("the second pod runs again", |seen| seen.running("web") == 2).await;
    assert_eq!(refusals(&world), refused, "the refusal was forgotten\n{}", world.report());
    world.finish(&[]).await;
}

/// `kill -9` of whoever leads, now while nodes come and now while they are drained. `OSTLER_KILLS=30` does it thirty times,
/// with the usual length of the Lease.
#[tokio::test(flavor = "multi_thread")]
async fn leaders_are_killed_in_the_middle_of_everything() {
    let by_hand: Option<u64> = std::env::var("OSTLER_KILLS").ok().and_then(|kills| kills.parse().ok());
    let knobs = if by_hand.is_some() { json!({"lease": {"name": "lead"}}) } else { json!({}) };
    let (mut world, mut other) = two(&[Pool::of("general", 8)], &knobs, Records::Shared).await;
    world.deploy(Deployment::of("web", 1, "3")).await;
    // Only the long run, which needs a quiet machine, has a limit on speed.
    let within = if by_hand.is_some() { Duration::from_secs(15) } else { PATIENCE };
    // `other` leads at first, and then they take turns. On a busy machine it may lose its Lease before it is killed, so
    // the terms of the next one are counted before that starts.
    let mut heard = 0;
    for kill in 0..by_hand.unwrap_or(4) {
        let pods = if kill % 2 == 0 { 6 } else { 1 };
        world.scale("web", pods).await;
        if kill % 2 == 0 {
            world.until("nodes come", |seen| seen.nodes.len() > 1).await;
        } else {
            world.until("a node is drained", |seen| seen.nodes.values().any(is_marked)).await;
        }
        // At another moment each time.
        tokio::time::sleep(Duration::from_millis(kill * 370 % 1500)).await;
        other.kill();
        let died = Instant::now();
        while world.ostler.times_said(LEADS) == heard {
            assert!(died.elapsed() < within, "nobody leads\n{}", world.report());
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        world.say(&format!("kill {kill}: the next one leads after {:?}", died.elapsed()));
        heard = other.times_said(LEADS);
        other.start(&[]);
        world
            .until("as many nodes as pods", |seen| {
                seen.running("web") == pods as usize && seen.pool("general").len() == pods as usize
            })
            .await;
        assert!(world.see(|seen| seen.most["general"]) <= 6, "a node was doubled\n{}", world.report());
        std::mem::swap(&mut world.ostler, &mut other);
    }
    world.finish(&[]).await;
}
