//! Random faults between Ostler and the API server, while the demand changes. `OSTLER_E2E_SEED` gives others.

use super::faulty_proxy::{Fault, Proxy, Symptom, is_watch};
use super::fixture::World;
use super::invariant_checker::Seen;
use super::objects::{Deployment, Pool};
use axum::extract::Request;
use kube::ResourceExt;
use ostler_e2e::{Random, seeded};
use serde_json::json;
use std::time::{Duration, Instant};
use tokio::sync::watch;

const FAULTS: usize = 4;
const NODES_MAX: u32 = 4;
const RESUMES_WITHIN: Duration = Duration::from_secs(120);

fn random_fault(random: &mut Random) -> Fault {
    use Symptom::{Forbidden, Hang, LostAnswer, SlowThrottling};
    Fault {
        symptom: random.one_of(&[SlowThrottling, Hang, LostAnswer, Forbidden]),
        path: random.one_of(&["/", "/pods", "/nodes", "/poddisruptionbudgets", "/eviction"]),
        expires_watches: random.one_of(&[false, true]),
    }
}

/// The simulated kubelets share the provider's kubeconfig, but are not under test. Launches and listings are.
fn may_be_of_a_kubelet(request: &Request) -> bool {
    request.uri().path() != "/api/v1/nodes" || is_watch(request)
}

async fn start_behind_proxies(fault: watch::Receiver<Option<Fault>>) -> World {
    let pools = [Pool::of("general", NODES_MAX)];
    let mut world = World::without_ostler(&pools).await;

    let (of_workload, of_provider) = (world.ostler.path("workload"), world.ostler.path("provider"));
    let proxy = Proxy { upstream: world.client.clone(), fault, spares: |_| false };
    proxy.clone().start(&of_workload).await;
    Proxy { spares: may_be_of_a_kubelet, ..proxy }.start(&of_provider).await;

    let mut config = world.config(&pools, json!({"kubeconfig": of_workload}));
    config["providers"]["sim"]["kubeconfig"] = json!(of_provider);
    world.ostler.configure(config);
    world.start();
    world
}

#[tokio::test(flavor = "multi_thread")]
async fn a_struggling_api_server_costs_no_work_and_no_machine() {
    struggle(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nor_does_a_second_series_of_faults() {
    struggle(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nor_does_a_third_series_of_faults() {
    struggle(2).await;
}

async fn struggle(series: usize) {
    let mut random = seeded();
    // Each series takes another stretch of the seed's numbers.
    for _ in 0..100 * series {
        random.below(2);
    }
    let (switch, fault) = watch::channel(None);
    let mut world = start_behind_proxies(fault).await;

    // Each ballast pod needs a node of its own. Without them, all other pods fit on one.
    world.deploy(Deployment::of("ballast", 3, "2100m")).await;
    world.until("three nodes", |seen| seen.running("ballast") == 3).await;
    world.deploy(Deployment::of("web", 2, "1")).await;
    world.deploy(Deployment::of("vault", 1, "500m").annotated("ostler.dev/do-not-disrupt", "true")).await;
    world.until("the apps run", |seen| seen.running("web") == 2 && seen.running("vault") == 1).await;

    let vault = |seen: &Seen| seen.app("vault").first().and_then(|pod| pod.uid());
    let first_vault = world.see(vault);
    let is_unharmed = |seen: &Seen| vault(seen) == first_vault && seen.running("web") > 0;

    for round in 0..FAULTS {
        // The fault begins at some point of a scale-down or a scale-up.
        world.scale("ballast", if round % 2 == 0 { 0 } else { NODES_MAX + 1 }).await;
        world.throughout(Duration::from_millis(random.below(6000)), "unharmed", is_unharmed).await;

        let fault = random_fault(&mut random);
        switch.send_replace(Some(fault));
        let lasts = Duration::from_secs(random.one_of(&[3, 8, 20]));
        world.throughout(lasts, &format!("unharmed by {fault:?}"), is_unharmed).await;
        switch.send_replace(None);
    }

    let healed = Instant::now();
    while world.see(|seen| seen.pool("general").len()) < NODES_MAX as usize {
        assert!(healed.elapsed() < RESUMES_WITHIN, "no scale-up\n{}", world.report());
        world.throughout(Duration::from_secs(2), "unharmed", is_unharmed).await;
    }

    // Whichever way the faults left the pool, it has had to change once it is back at one node.
    let emptied = Instant::now();
    world.scale("ballast", 0).await;
    while world.see(|seen| seen.nodes.len()) > 1 {
        assert!(emptied.elapsed() < RESUMES_WITHIN, "nodes are left\n{}", world.report());
        world.throughout(Duration::from_secs(2), "unharmed", is_unharmed).await;
    }
    world.finish(&[]).await;
}
