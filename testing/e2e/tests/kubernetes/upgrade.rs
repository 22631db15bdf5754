//! Rolling upgrades while pods come and go: onto a store of 0.1.0, and from there to records in the cluster.

use super::fixture::World;
use super::invariant_checker::Seen;
use super::objects::{Deployment, Pool};
use super::ostler::Ostler;
use ostler_testkit::project;
use rusqlite::Connection;
use serde_json::{Value, json};
use std::path::Path;

/// The launch hash of [`Pool::of`] by the rules of 0.1.0. With another one, an upgrade would replace every node.
const LAUNCH_HASH: &str = "c0e0052823d727abe7df30cc71126062";
const RUNNING: &str = r#"ostler_pool_machines{workload="prod",pool="general",state="running"}"#;

fn read(store: &Connection, query: &str) -> Vec<Value> {
    let mut query = store.prepare(query).expect("a query");
    let rows = query.query_map([], |row| row.get::<_, String>(0)).expect("rows");
    rows.map(|text| serde_json::from_str(&text.expect("a text")).expect("JSON")).collect()
}

/// The store that 0.1.0 wrote for the tests of `wire`, with the names of the machines that run now in its records.
fn write_as_0_1_0(live: &Path, to: &Path) {
    std::fs::copy(project("crates/support/wire/tests/format_1/store.sqlite"), to).expect("a copy");
    let [live, old] = [live, to].map(|path| Connection::open(path).expect("a store"));
    let mut record =
        read(&old, "SELECT record FROM instance WHERE workload = 'kubernetes' ORDER BY id").remove(0);
    let mut memory = read(&old, "SELECT memory FROM workload WHERE id = 'kubernetes'").remove(0);
    old.execute_batch("DELETE FROM instance; DELETE FROM workload; DELETE FROM journal")
        .expect("it is emptied");
    let rename = |old: &mut Value, live: &Value, fields: &[&str]| {
        for field in fields {
            *old.pointer_mut(field).expect("a field of 0.1.0") =
                live.pointer(field).expect("a field").clone();
        }
    };
    record["launch_hash"] = json!(LAUNCH_HASH);
    for machine in read(&live, "SELECT record FROM instance") {
        rename(&mut record, &machine, &["/id", "/serial", "/pool", "/state/cloud", "/state/node"]);
        let row = (record["id"].as_str(), record.to_string());
        old.execute("INSERT INTO instance VALUES ('prod', ?1, ?2)", row).expect("a record");
    }
    rename(&mut memory, &read(&live, "SELECT memory FROM workload")[0], &["/seed", "/serial", "/session"]);
    old.execute("INSERT INTO workload VALUES ('prod', 1, ?1)", [memory.to_string()]).expect("the memory");
}

/// As a Deployment does it: the old one stops once the new one stands by.
async fn roll(world: &mut World, mut new: Ostler, pods: u32) {
    new.start(&[]);
    new.until_said("standing by").await;
    world.scale("load", pods).await;
    std::mem::replace(&mut world.ostler, new).stop();
    world.ostler.until_metric(RUNNING, 2.0..=2.0).await;
    world.until("the load runs", |seen| seen.running("load") == pods as usize).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_launches_and_removes_nothing() {
    let pools = [Pool::of("general", 5)];
    let settings = json!({"lease": {"name": "ostler"}, "replace_outdated": true});
    let mut world = World::with(&pools, settings.clone()).await;
    let mut config = world.config(&pools, settings);
    world.deploy(Deployment::of("web", 2, "3")).await;
    world.until("two nodes", |seen| seen.running("web") == 2).await;
    world.ostler.until_metric(RUNNING, 2.0..=2.0).await;
    world.deploy(Deployment::of("load", 4, "50m")).await;
    let names = |seen: &Seen| seen.nodes.keys().cloned().collect::<Vec<_>>();
    let before = world.see(names);

    let on_volume = Ostler::new();
    on_volume.configure(config.clone());
    write_as_0_1_0(&world.ostler.store(), &on_volume.store());
    roll(&mut world, on_volume, 20).await;
    assert_eq!(Ostler::journal(&world.ostler.store()), [Value::Null; 0], "not even an adoption");

    let in_cluster = Ostler::new();
    config["store"]["kubernetes"] =
        json!({"kubeconfig": world.lab.kubeconfig(), "namespace": world.namespace});
    in_cluster.configure(config);
    roll(&mut world, in_cluster, 4).await;
    assert_eq!(world.see(|seen| (names(seen), seen.most["general"])), (before, 2));
    world.finish(&[]).await;
}
