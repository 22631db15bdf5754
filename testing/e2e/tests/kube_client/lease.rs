//! Leader election.

use super::fixture::{PATIENCE, World};
use crate::kubernetes::faulty_proxy::{Fault, Proxy, Symptom};
use kube::api::Api;
use ostler_kube_client::Connection;
use ostler_workload_kubernetes::Config;
use ostler_workload_kubernetes::lease::{Lease, LeaseLoss};
use serde_json::json;
use std::time::{Duration, Instant};
use tokio::sync::watch;

const LENGTH: Duration = Duration::from_secs(9);

fn lease(holder: &str) -> Lease {
    Lease { name: "ostler".into(), holder: holder.into(), duration: LENGTH, helm_release: None, api: None }
}

/// A host that slept beyond the end of its term must know that before any task has run.
#[tokio::test]
async fn a_claim_ends_by_our_own_clock() {
    let world = World::shared().await;
    let (wake, woken) = std::sync::mpsc::channel::<()>();
    let sleeps_before_renewing = move || woken.recv().is_err();
    let held = lease("a").acquire(&world.config(), |_| (), sleeps_before_renewing).await.expect("the Lease");
    assert!(held.validity().is_held());

    tokio::time::sleep(LENGTH * 2 / 3).await;
    assert!(!held.validity().is_held(), "two thirds are over");

    drop(wake);
    let loss = tokio::time::timeout(PATIENCE, held.lost()).await.expect("the loss is told");
    assert_eq!(loss, LeaseLoss::NotRenewed);
}

#[tokio::test]
async fn a_leader_whose_workers_are_busy_keeps_its_lease() {
    let world = World::shared().await;
    let held = lease("a").acquire(&world.config(), |_| (), || true).await.expect("the Lease");

    // This blocks the only thread of the test's runtime.
    std::thread::sleep(LENGTH);

    assert!(held.validity().is_held());
    held.release().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_keeps_its_lease_while_the_api_server_answers_slowly() {
    let world = World::shared().await;
    let kubeconfig = tempfile::NamedTempFile::new().expect("a file");
    let (set_fault, fault) = watch::channel(None);
    Proxy { upstream: world.admin.clone(), fault, spares: |_| false }.start(kubeconfig.path()).await;
    let config = Config { connection: Connection::read_write(kubeconfig.path()), ..world.config() };
    let held = lease("a").acquire(&config, |_| (), || true).await.expect("the Lease");

    let symptom = Symptom::Delay(LENGTH / 5);
    set_fault.send_replace(Some(Fault { symptom, path: "leases", expires_watches: false }));

    let loss = tokio::time::timeout(LENGTH * 2, held.lost()).await;
    assert!(loss.is_err(), "{loss:?}");
    held.release().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_leads_at_a_time_and_the_term_rises() {
    let world = World::shared().await;
    let config = world.config();
    let first = lease("a").acquire(&config, |_| (), || true).await.expect("the Lease");
    let waiting =
        tokio::time::timeout(Duration::from_secs(12), lease("b").acquire(&config, |_| (), || true)).await;
    assert!(waiting.is_err(), "the first renews it");
    let term = first.term();
    first.release().await;
    let begun = Instant::now();
    let second = tokio::time::timeout(PATIENCE, lease("b").acquire(&config, |_| (), || true))
        .await
        .expect("in time")
        .expect("the Lease");
    println!("taken over {:?} after it was given up", begun.elapsed());
    assert!(second.term() > term);

    // The second dies without a word.
    let term = second.term();
    drop(second);
    let begun = Instant::now();
    let third = tokio::time::timeout(PATIENCE, lease("c").acquire(&config, |_| (), || true))
        .await
        .expect("in time")
        .expect("the Lease");
    println!("taken over {:?} after its holder died", begun.elapsed());
    assert!(third.term() > term && begun.elapsed() >= Duration::from_secs(6));

    // Somebody takes it by force: the third hears of it.
    let leases: Api<k8s_openapi::api::coordination::v1::Lease> =
        Api::namespaced(world.admin.clone(), "ostler");
    let forced = json!({"spec": {"holderIdentity": "x", "leaseTransitions": 99}});
    leases.patch("ostler", &Default::default(), &kube::api::Patch::Merge(forced)).await.expect("a patch");
    let loss = tokio::time::timeout(PATIENCE, third.lost()).await.expect("the loss is told");
    assert_eq!(loss, LeaseLoss::Taken);
}
