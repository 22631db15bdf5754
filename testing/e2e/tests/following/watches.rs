//! NodeClaims and NodePools come from watches. Whatever happens to those, no machine is lost or launched twice.

use super::bad_input::{Scene, WEB};
use super::cluster::{PATIENCE, World};
use super::manifest::{CLASSES, SMALL};
use super::mock::{Mock, WatchFault};
use kube::ResourceExt;
use ostler_config::provider_for_test;
use ostler_model::{Access, CloudId, LaunchToken};
use ostler_provider::{LaunchSpec, Provider, ServedPool};
use ostler_provider_nodeclaims::{KarpenterCaches, NodeClaimsProvider};
use serde_json::json;
use std::time::{Duration, Instant};

const CLAIMS: &str = "nodeclaims";
const NODE_POOLS: &str = "nodepools";

/// A provider without a daemon, so that a test decides when it lists.
struct Fixture {
    mock: Mock,
    world: World,
    provider: NodeClaimsProvider,
}

fn open_provider(mock: &Mock) -> NodeClaimsProvider {
    let config =
        provider_for_test(json!({"type": "nodeclaims", "site": "ours", "kubeconfig": mock.kubeconfig()}));
    NodeClaimsProvider::open(config, Access::ReadWrite, &KarpenterCaches::default())
        .expect("a good configuration")
}

async fn launch(provider: &NodeClaimsProvider, instance: &str) -> CloudId {
    let class = json!({"group": "karpenter.kwok.sh", "kind": "KWOKNodeClass", "name": CLASSES[0]});
    let spec = LaunchSpec {
        workload: "prod".into(),
        offering: "general".into(),
        instance: instance.into(),
        attempt: 1,
        kind: Default::default(),
        instance_type: SMALL.into(),
        resources: Default::default(),
        labels: Default::default(),
        taints: Default::default(),
        tags: Default::default(),
        template: json!({"node_class": class}),
        environment: Default::default(),
    };
    provider.launch(&spec, &LaunchToken::from_attempt(&spec.instance, 1)).await.expect("it is launched")
}

async fn machines(provider: &NodeClaimsProvider) -> Vec<String> {
    let listing = provider.list().await.expect("a listing");
    listing.instances.iter().map(|machine| machine.id.to_string()).collect()
}

impl Fixture {
    /// Returns once the machine `a-1` is listed from a working watch.
    async fn new() -> Self {
        let mock = Mock::start().await;
        let world = World::new(&mock.kubeconfig(), &mock.kubeconfig()).await;
        let fixture = Self { provider: open_provider(&mock), mock, world };
        launch(&fixture.provider, "a").await;
        fixture.until_the_cache_answers().await;
        fixture
    }

    async fn until_the_cache_answers(&self) {
        let needs_no_list = async || {
            let lists = self.mock.requests("list", CLAIMS);
            machines(&self.provider).await;
            self.mock.requests("list", CLAIMS) == lists
        };
        self.world.until("a listing needs no list", needs_no_list).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_claim_that_a_silent_watch_lacks_is_listed_and_not_launched_twice() {
    let Fixture { mock, provider, world: _world } = Fixture::new().await;
    mock.break_watches(CLAIMS, Some(WatchFault::Silent));

    let id = launch(&provider, "b").await;
    assert_eq!(launch(&provider, "b").await, id);
    assert_eq!(mock.requests("create", CLAIMS), 2);
    assert_eq!(machines(&provider).await, ["a-1", "b-1"]);

    provider.terminate(&id).await.expect("it is deleted");
    assert_eq!(machines(&provider).await, ["a-1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_watch_is_noticed_and_is_used_again_once_it_works() {
    let fixture = Fixture::new().await;
    let Fixture { mock, world, provider } = &fixture;
    mock.break_watches(CLAIMS, Some(WatchFault::Silent));
    world.delete("NodeClaim", "a-1").await;
    world.until("the deletion is listed", async || machines(provider).await.is_empty()).await;

    // The next watch is silent too, and must not hide anything.
    launch(&open_provider(mock), "b").await;
    assert_eq!(machines(provider).await, ["b-1"]);

    mock.break_watches(CLAIMS, None);
    fixture.until_the_cache_answers().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn while_watches_are_refused_each_listing_is_a_list() {
    for code in [403, 429, 500] {
        let fixture = Fixture::new().await;
        let Fixture { mock, world, provider } = &fixture;
        let watches = mock.requests("watch", CLAIMS);
        mock.break_watches(CLAIMS, Some(WatchFault::Refused(code)));
        world
            .until("two watches were refused", async || {
                machines(provider).await;
                mock.requests("watch", CLAIMS) >= watches + 2
            })
            .await;

        launch(&open_provider(mock), "b").await;
        assert_eq!(machines(provider).await, ["a-1", "b-1"], "{code}");
        let warnings = provider.list().await.expect("a listing").warnings;
        assert_eq!(warnings.concat().contains("OSTLER-P635"), code == 403, "{code}: {warnings:?}");

        mock.break_watches(CLAIMS, None);
        fixture.until_the_cache_answers().await;
        assert_eq!(provider.list().await.expect("a listing").warnings, [""; 0]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_without_the_permission_to_watch_warns_once() {
    let Fixture { mock, world, provider } = Fixture::new().await;
    mock.break_watches(CLAIMS, Some(WatchFault::Refused(403)));
    let warns = async || provider.list().await.expect("a listing").warnings.concat().contains("OSTLER-P635");
    world.until("a watch was refused", warns).await;

    let pool = ServedPool { workload: "prod".into(), offering: "general".into(), template: json!({}) };
    assert!(provider.check(&[]).await.is_empty());
    assert!(provider.check_warnings(&pool).await.concat().contains("may not watch the NodeClaims"));
    assert_eq!(provider.check_warnings(&pool).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn after_410_gone_nothing_is_answered_until_the_new_list_is_complete() {
    let Fixture { mock, world, provider } = Fixture::new().await;
    let lists = mock.requests("list", CLAIMS);
    mock.hold_lists(CLAIMS, true);
    mock.compact(CLAIMS);

    // A listing starts the new list, which goes on after its caller has given up.
    let is_listing = async || {
        let _ = tokio::time::timeout(Duration::from_millis(200), provider.list()).await;
        mock.requests("list", CLAIMS) > lists
    };
    world.until("the claims are listed again", is_listing).await;

    // The held list is older than this claim, and the cache is older still.
    launch(&provider, "b").await;
    let mut listing = Box::pin(machines(&provider));
    assert!(tokio::time::timeout(Duration::from_secs(3), &mut listing).await.is_err());
    mock.hold_lists(CLAIMS, false);
    assert_eq!(listing.await, ["a-1", "b-1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_provider_and_the_follower_share_one_watch_of_each_kind() {
    let scene = Scene::new().await;
    let count = |verb| [CLAIMS, NODE_POOLS].map(|resource| scene.mock.requests(verb, resource));
    let (lists, watches, began) = (count("list"), count("watch"), Instant::now());

    // Each watch lasts ten seconds, so two loops would have three more after ten to twenty seconds.
    while count("watch").into_iter().zip(watches).any(|(now, before)| now < before + 3) {
        assert!(began.elapsed() < PATIENCE);
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    assert!(began.elapsed() > Duration::from_secs(19));
    assert_eq!(count("list"), lists);
}

/// Counts the claims that were ever created, so a machine that was replaced or launched twice fails the test.
async fn grows_by_one_node(scene: &mut Scene) {
    let names =
        async |scene: &Scene| Vec::from_iter(scene.world.claims(WEB).await.iter().map(ResourceExt::name_any));
    let (before, created) = (names(scene).await, scene.mock.requests("create", CLAIMS));
    scene.grow_to(before.len() + 1).await;
    scene.nodes_stay().await;

    let after = names(scene).await;
    assert!(before.iter().all(|name| after.contains(name)), "{before:?} {after:?}");
    // The second claim is the one with which `nodes_stay` shows that Ostler works.
    assert_eq!(scene.mock.requests("create", CLAIMS), created + 2, "{}", scene.world.report().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn broken_watches_and_a_failover_end_no_machine_and_launch_none_twice() {
    let mut scene = Scene::new().await;
    for fault in [WatchFault::Refused(500), WatchFault::Refused(403), WatchFault::Silent] {
        for resource in [CLAIMS, NODE_POOLS] {
            scene.mock.break_watches(resource, Some(fault));
        }
        if fault == WatchFault::Refused(403) {
            scene.until_status_has("may not watch the NodeClaims and NodePools").await;
        }
        grows_by_one_node(&mut scene).await;
    }

    // The leader dies right after it has created a claim that its watch has not delivered.
    let created = scene.mock.requests("create", CLAIMS);
    scene.world.scale(WEB, 7).await;
    scene.world.until("a claim is created", async || scene.mock.requests("create", CLAIMS) > created).await;
    scene.world.restart().await;
    scene.grow_to(7).await;
    scene.nodes_stay().await;
    assert_eq!(scene.mock.requests("create", CLAIMS), created + 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_that_takes_a_minute_neither_prevents_the_start_nor_ends_a_machine() {
    let mut scene = Scene::new().await;
    scene.mock.delay_lists(CLAIMS, Duration::from_secs(58));
    scene.world.restart().await;
    grows_by_one_node(&mut scene).await;

    // The same list while Ostler runs takes longer than a provider's call may.
    scene.mock.compact(CLAIMS);
    scene
        .world
        .until("the listing times out", async || scene.world.read("ostler.log").contains("OSTLER-D003"))
        .await;
    grows_by_one_node(&mut scene).await;
}
