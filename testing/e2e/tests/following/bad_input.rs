//! What must not happen to nodes. Each test ends with a change that Ostler acts on, to show that it has had its chance.

use super::budget_checker::{TAKES_EFFECT_WITHIN, Watcher};
use super::cluster::{FOLLOW, World};
use super::manifest::{LARGE, LIMITS, Limit, Manifest, VERSION};
use super::mock::Mock;
use kube::ResourceExt;
use ostler_model::kube::INSTANCE_TYPE;
use serde_json::json;
use std::time::Instant;

pub(super) const WEB: &str = "web";
/// Its NodePool is never touched.
const PROBE: &str = "probe";

pub(super) struct Scene {
    pub(super) mock: Mock,
    pub(super) world: World,
    /// The nodes of the app `web`, once it runs.
    nodes: Vec<String>,
}

fn stopped() -> Manifest {
    Manifest { is_stopped: true, ..Manifest::default() }
}

impl Scene {
    async fn empty() -> Self {
        let mock = Mock::start().await;
        let world = World::new(&mock.kubeconfig(), &mock.kubeconfig()).await;
        for name in [WEB, PROBE] {
            world.apply(name, stopped().patch()).await;
        }
        world
            .until("Karpenter has hashed the NodePools", async || {
                world.list("NodePool", "").await.iter().all(|one| one.annotations().len() > 2)
            })
            .await;
        Self { mock, world, nodes: Vec::new() }
    }

    pub(super) async fn new() -> Self {
        let mut scene = Self::empty().await;
        scene.mock.upgrade_crd();
        scene.start().await;
        scene
    }

    async fn start(&mut self) {
        self.world.restart().await;
        self.grow_to(3).await;
    }

    pub(super) async fn grow_to(&mut self, replicas: usize) {
        self.world.scale(WEB, replicas).await;
        self.world.until("the pods run", async || self.world.placed(WEB).await.len() == replicas).await;
        self.nodes = self.world.placed(WEB).await;
    }

    pub(super) async fn until_status_has(&self, text: &str) {
        self.world
            .until(&format!("status says `{text}`"), async || self.world.status().await.contains(text))
            .await;
    }

    /// Ostler launches and removes a node of another pool, and leaves those of `web` as they are.
    pub(super) async fn nodes_stay(&self) {
        for replicas in [1, 0] {
            self.world.scale(PROBE, replicas).await;
            self.world
                .until("another pool scales", async || self.world.claims(PROBE).await.len() == replicas)
                .await;
        }

        let now = (self.world.placed(WEB).await, self.world.claims(WEB).await.len());
        assert_eq!(now, (self.nodes.clone(), self.nodes.len()), "{}", self.world.report().await);
    }

    /// Without the last good settings.
    async fn restart_with_amnesia(&mut self) {
        self.world.stop().await;
        self.world.write("store.nodepools.json", "{");
        self.world.restart().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edit_takes_effect_in_time_and_renews_the_nodes_within_the_budget() {
    let scene = Scene::new().await;
    let (world, watcher) = (&scene.world, Watcher::start(&scene.world.client));
    watcher.seen.lock().edit(WEB, &stopped());

    let began = Instant::now();
    world.apply(WEB, Manifest { version: 2, ..stopped() }.patch()).await;
    let versions = async || {
        world.claims(WEB).await.iter().map(|claim| claim.labels()[VERSION].clone()).collect::<Vec<_>>()
    };
    world.until("a node has the new label", async || versions().await.contains(&"2".to_owned())).await;
    assert!(began.elapsed() < TAKES_EFFECT_WITHIN);
    world.until("all nodes have it", async || versions().await == ["2"; 3]).await;

    world.apply(WEB, Manifest { version: 2, types: &[LARGE], ..stopped() }.patch()).await;
    let are_large = async || {
        world
            .claims(WEB)
            .await
            .iter()
            .all(|claim| claim.labels().get(INSTANCE_TYPE).is_some_and(|own| own == LARGE))
    };
    world.until("all nodes meet the new requirements", are_large).await;

    let seen = watcher.seen.lock();
    assert!(
        seen.drains >= 6 && !seen.faults.iter().any(|fault| fault.contains("drain number")),
        "{:?}",
        seen.faults
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_of_the_crd_replaces_no_node_and_does_not_stop_scale_down() {
    let mut scene = Scene::empty().await;
    scene.start().await;
    scene.mock.upgrade_crd();

    // A restart makes sure that Ostler has read the NodePools again.
    scene.nodes_stay().await;
    scene.world.restart().await;
    scene.nodes_stay().await;
    assert!(!scene.world.status().await.contains("OSTLER-P627"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lowered_limit_only_stops_launches() {
    let scene = Scene::new().await;
    for (limit, named) in [(Limit::Nodes(1), "nodes"), (Limit::Cores(2), "cpu")] {
        scene.world.apply(WEB, Manifest { limit, ..stopped() }.patch()).await;
        scene
            .world
            .until("Ostler has read it", async || {
                scene
                    .world
                    .read("store.nodepools.json")
                    .contains(&format!("\"{named}\":{}}}", if named == "cpu" { 2 } else { 1 }))
            })
            .await;
        scene.nodes_stay().await;

        scene.world.scale(WEB, 4).await;
        scene
            .until_status_has(&format!(
                "the limit on {named} in the annotation `ostler.dev/limits` of NodePool web"
            ))
            .await;
    }
    scene.nodes_stay().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_budget_of_zero_for_drift_keeps_nodes_that_no_longer_meet_the_requirements() {
    let mut scene = Scene::new().await;
    let mut patch = Manifest { types: &[LARGE], ..stopped() }.patch();
    patch["metadata"]["annotations"]["ostler.dev/budgets"] =
        json!([{"nodes": "0", "reasons": ["Drifted"]}]).to_string().into();
    patch["spec"]["disruption"]["consolidationPolicy"] = "WhenEmpty".into();
    scene.world.apply(WEB, patch).await;
    scene.nodes_stay().await;

    scene.world.restart().await;
    scene.nodes_stay().await;
    scene.grow_to(4).await;
    assert_eq!(scene.world.list("Node", &format!("{INSTANCE_TYPE}={LARGE}")).await.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_node_pool_keeps_its_last_good_settings_also_after_a_restart() {
    let mut scene = Scene::new().await;
    let damages = [
        (Manifest { types: &["no-such-type"], ..stopped() }.patch(), "no-such-type"),
        (Manifest { class: "missing", ..stopped() }.patch(), "KWOKNodeClass missing does not exist"),
        (
            json!({"kind": "NodePool", "metadata": {"annotations": {LIMITS: null}}}),
            "without saving its limits",
        ),
    ];

    for (replicas, (damage, cause)) in (4..).zip(damages) {
        scene.world.apply(WEB, stopped().patch()).await;
        scene.world.apply(WEB, damage).await;
        scene.until_status_has(cause).await;

        scene.world.restart().await;
        scene.until_status_has("NodePool web keeps its last good settings").await;
        scene.nodes_stay().await;
        scene.grow_to(replicas).await;
    }

    scene.restart_with_amnesia().await;
    scene.until_status_has("NodePool web gets no node from Ostler").await;
    scene.nodes_stay().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_node_pool_launches_nothing_and_keeps_its_busy_nodes() {
    let mut scene = Scene::new().await;
    scene.world.configure(&format!("{FOLLOW}, pools: {{web: {{min: 3, scale_down: {{unneeded: 1s}}}}}}"));
    scene.world.delete("NodePool", WEB).await;
    scene.until_status_has("NodePool web was deleted").await;
    scene.world.scale(WEB, 5).await;
    scene.nodes_stay().await;

    scene.restart_with_amnesia().await;
    scene.until_status_has("It still has 3 nodes").await;
    scene.nodes_stay().await;

    scene.world.scale(WEB, 0).await;
    scene.world.until("its empty nodes are removed", async || scene.world.claims(WEB).await.is_empty()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_or_failed_list_removes_no_pool() {
    let mut scene = Scene::new().await;
    for (status, said) in [
        (200, "has no NodePool"),
        (500, "keep their last good settings"),
        (403, "keep their last good settings"),
    ] {
        scene.mock.answer_node_pools_with(Some(status));
        scene.until_status_has(said).await;
        scene.world.restart().await;
        scene.until_status_has(said).await;
        assert!(scene.world.read("store.nodepools.json").contains(r#""probe":"#));

        scene.mock.answer_node_pools_with(None);
        scene.nodes_stay().await;
    }
    assert!(!scene.world.read("ostler.log").contains("no longer configured"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_node_pool_stays_with_karpenter_until_it_is_handed_over() {
    let scene = Scene::new().await;
    let world = &scene.world;
    world.configure(&format!("{FOLLOW}, pools: {{batch: {{min: 3}}}}"));
    world.apply("batch", Manifest::default().patch()).await;
    world.scale("batch", 2).await;
    world.until("Karpenter launches its nodes", async || world.placed("batch").await.len() == 2).await;
    scene.nodes_stay().await;
    assert!(world.claims("batch").await.is_empty() && !world.status().await.contains("OSTLER-P627"));

    world.hand_over("batch").await;
    world.until("the file's minimum applies", async || world.claims("batch").await.len() == 3).await;
}

/// The NodePool has changed since it was converted, so its nodes have drifted and its launch hashes differ.
#[tokio::test(flavor = "multi_thread")]
async fn turning_it_on_for_a_converted_file_outdates_no_node() {
    let mut scene = Scene::empty().await;
    let init = scene
        .world
        .command("init --from-karpenter --instance-types types.txt")
        .output()
        .await
        .expect("it runs");
    let converted = String::from_utf8_lossy(&init.stdout)
        .replace("kind: kubernetes\n", "kind: kubernetes\n    node_settle: 2s\n    replace_outdated: true\n");
    scene.world.write("ostler.yaml", &converted);
    scene.start().await;

    let edited = Manifest { version: 2, types: &[LARGE], ..stopped() };
    let mut patch = edited.patch();
    patch["spec"]["disruption"]["consolidationPolicy"] = "WhenEmpty".into();
    scene.world.apply(WEB, patch).await;
    scene.until_status_has("has changed since it was converted").await;

    scene.world.write(
        "ostler.yaml",
        &converted.replace("kind: kubernetes\n", &format!("kind: kubernetes\n    {FOLLOW}\n")),
    );
    scene
        .world
        .until("it follows", async || !scene.world.status().await.contains("since it was converted"))
        .await;
    scene.nodes_stay().await;
    scene.world.restart().await;
    scene.nodes_stay().await;

    scene.grow_to(4).await;
    assert_eq!(scene.world.list("Node", &format!("{VERSION}=2,{INSTANCE_TYPE}={LARGE}")).await.len(), 1);
}
