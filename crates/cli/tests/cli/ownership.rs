//! Proof of ownership of machines, with two clusters of the same name in one cloud, and after a store is lost.

use crate::running_ostler::{Cloud, Site};

/// A cloud with the three workers of a site that has stopped.
fn with_workers() -> (Cloud, Site) {
    let cloud = Cloud::new();
    let mut site = Site::on(&cloud);
    site.start();
    site.scale_to(3);
    site.stop();
    (cloud, site)
}

/// The `ostler adopt` command in this text, without the program's name.
fn adopt_command(text: &str) -> &str {
    let command =
        text.split_once("`ostler adopt -").map(|(before, _)| &text[before.len() + "`ostler ".len()..]);
    command.and_then(|rest| rest.split('`').next()).unwrap_or_else(|| panic!("no command in {text}"))
}

#[test]
fn a_second_cluster_leaves_the_workers_of_the_first_alone() {
    let (cloud, _production) = with_workers();
    let theirs = cloud.machines();
    let mut staging = Site::on(&cloud);
    staging.start();
    staging.scale_to(2);
    assert_eq!(cloud.machines().len(), 5);
    staging.scale_to(0);
    assert_eq!(cloud.machines(), theirs);
    assert!(staging.call("status").1.contains(&theirs.join(" ")));
    assert!(staging.log().contains("[owner_unknown]"), "{}", staging.log());
    assert!(staging.get("/metrics").contains("ostler_machines_unowned{workload=\"analytics\"} 3"));
    staging.stop();

    let (code, said) = staging.call("down -f ostler.yaml --yes --now");
    assert!(
        code == 1 && said.contains("no proof of ownership") && !said.contains("no machines are"),
        "{said}"
    );
    assert_eq!(cloud.machines(), theirs);
}

#[test]
fn a_lost_store_needs_no_help() {
    let (cloud, mut site) = with_workers();
    site.lose_store();
    site.start();
    site.until("the workers to be found", || site.running() == 3);
    site.scale_to(0);
    assert_eq!(cloud.machines(), [""; 0]);
}

/// The cluster has moved to another port, and has lost its store on the way.
#[test]
fn the_scheduler_or_an_operator_can_vouch_for_workers() {
    let (cloud, _old) = with_workers();
    let mut moved = Site::on(&cloud);
    moved.start();
    assert_eq!((moved.running(), moved.unowned()), (0, 3));
    moved.ask(1, &cloud.machines()[..1]);
    moved.until("the worker that the scheduler keeps", || (moved.running(), moved.unowned()) == (1, 2));

    assert_eq!(moved.call(&format!("adopt -f ostler.yaml {} vm-typo", cloud.machines()[1])).0, 1);
    let (code, said) = moved.call(adopt_command(&moved.call("status").1));
    assert_eq!((code, said.matches("adopted vm-").count()), (0, 2), "{said}");
    moved.until("the adopted workers", || (moved.running(), moved.unowned()) == (3, 0));
    moved.scale_to(0);
    assert_eq!(cloud.machines(), [""; 0]);
}

#[test]
fn machines_can_be_adopted_while_ostler_is_stopped() {
    let (cloud, _old) = with_workers();
    let mut moved = Site::on(&cloud);
    moved.edit(", admin_token_file: admin", "");
    moved.start();
    assert!(moved.call("status").1.contains("stop Ostler and run"));
    assert!(moved.call("adopt -f ostler.yaml --all").1.contains("[OSTLER-U015]"));
    moved.stop();
    assert_eq!(moved.call(adopt_command(&moved.call("down -f ostler.yaml --yes").1)).0, 0);
    let (code, said) = moved.call("down -f ostler.yaml --yes");
    assert!(code == 0 && said.contains("3 machines terminated"), "{said}");
    assert_eq!(cloud.machines(), [""; 0]);
}

#[test]
fn a_copy_of_the_store_ends_no_worker_until_an_operator_adopts_them() {
    let (cloud, production) = with_workers();
    let mut staging = Site::on(&cloud);
    staging.edit("max: 2000", "max: 2000, price: 0.5");
    std::fs::create_dir(staging.path("store")).expect("a directory");
    std::fs::copy(production.path("store/ostler.db"), staging.path("store/ostler.db")).expect("a copy");
    let (code, said) = staging.call("check --live ostler.yaml");
    assert!(code == 1 && said.contains("the store is a copy") && said.contains("[OSTLER-D019]"), "{said}");

    staging.start();
    staging.ask(0, &[]);
    let asked_at = staging.report()["at"].clone();
    staging.until("a plan after the request", || staging.report()["at"] != asked_at);
    assert_eq!((staging.report()["hold"]["hold"].as_str(), staging.running()), (Some("store_copied"), 3));
    let (status, metrics) = (staging.call("status").1, staging.get("/metrics"));
    assert!(status.contains("3 machines") && status.contains("at a cost of 1.5 per hour"), "{status}");
    let labels = r#"{workload="analytics",reason="of_other_cluster"}"#;
    for line in [format!("ostler_machines_held{labels} 3"), format!("held_price_per_hour{labels} 1.5")] {
        assert!(metrics.contains(&line), "{metrics}");
    }

    staging.stop();
    assert_eq!(staging.call(adopt_command(&status)).0, 0);
    staging.start();
    staging.until("the end of the hold", || staging.report()["hold"].is_null());
    staging.scale_to(0);
    assert_eq!(cloud.machines(), [""; 0]);
}
