//! Situations in which Ostler could lose track of machines, or launch them twice.

use crate::running_ostler::{Cloud, Site};

fn with_workers(amount: u64) -> (Cloud, Site) {
    let cloud = Cloud::new();
    let mut site = Site::on(&cloud);
    site.start();
    site.scale_to(amount);
    (cloud, site)
}

#[test]
fn a_provider_cannot_be_renamed_under_its_machines() {
    let (cloud, mut site) = with_workers(3);
    site.stop();
    site.edit("mine", "cloud");
    for command in ["run -f ostler.yaml", "down -f ostler.yaml --yes", "check ostler.yaml --live"] {
        let (code, said) = site.call(command);
        assert!(
            code != 0 && said.contains("`site: mine`") && said.contains("[OSTLER-D015]"),
            "{command}: {said}"
        );
    }
    site.edit("type: exec", "type: exec, site: mine");
    site.start();
    site.scale_to(0);
    assert_eq!((cloud.calls("launch"), cloud.machines().len()), (3, 0));
    site.stop();
    site.edit(", site: mine", "");
    site.start();
}

#[test]
fn an_empty_list_replaces_no_workers() {
    let (cloud, mut site) = with_workers(3);
    let is_held = |site: &Site| site.get("/api/v1/status").contains("OSTLER-D018");
    cloud.set("empty", true);
    site.until("the empty list to be noticed", || is_held(&site));
    assert_eq!(site.report()["target"]["scale"]["available"], 3);
    site.stop();
    site.start();
    assert!(is_held(&site), "the first list after a start is vetted too");
    cloud.set("empty", false);
    site.until("the list to be back", || !is_held(&site));
    assert_eq!((site.running(), cloud.calls("launch")), (3, 3));
}

#[test]
fn a_failed_termination_shows_in_status_log_metrics_and_down() {
    const CAUSE: &str = "no permission to delete";
    let (cloud, mut site) = with_workers(2);
    cloud.set("denied", true);
    site.ask(0, &[]);
    site.until("the failure at both workers, their pool and a warning", || {
        site.call("status").1.matches(CAUSE).count() == 4
    });
    let (since, calls) = (site.report()["instances"][0]["since"].clone(), cloud.calls("terminate"));
    site.until("more attempts", || cloud.calls("terminate") >= calls + 3);
    assert_eq!(site.report()["instances"][0]["since"], since, "the time does not begin again");
    assert!(site.log().lines().any(|line| line.contains("WARN") && line.contains(CAUSE)), "{}", site.log());
    assert!(
        site.get("/metrics")
            .contains(r#"ostler_terminations_total{workload="analytics",pool="worker",outcome="failed"}"#)
    );
    site.stop();

    std::fs::remove_file(site.path("log")).expect("it is there");
    site.spawn("down -f ostler.yaml --yes");
    site.until("`down` to name the cause", || site.log().contains(CAUSE));
    cloud.set("denied", false);
    assert!(site.finish() == 0 && site.log().contains("2 machines terminated"), "{}", site.log());
}

#[test]
fn down_outlasts_an_empty_list_and_the_next_start_launches_nothing() {
    let (cloud, mut site) = with_workers(3);
    site.stop();
    cloud.set("empty", true);
    site.spawn("down -f ostler.yaml --yes");
    site.until("`down` to doubt the list", || site.log().contains("OSTLER-D018"));
    cloud.set("empty", false);
    assert!(site.finish() == 0 && site.log().contains("3 machines terminated"), "{}", site.log());
    assert_eq!(site.call("down -f ostler.yaml --yes"), (0, "no machines are running\n".to_owned()));
    site.start();
    assert_eq!(site.report()["target"]["scale"]["desired"], 0);
    assert_eq!((cloud.calls("launch"), cloud.machines().len()), (3, 0));
}

#[test]
fn down_does_not_overlook_a_machine_with_damaged_tags() {
    let cloud = Cloud::new();
    let line = r#"{"id": "vm-1", "tags": {"ostler-site": "mine"}}"#;
    std::fs::write(cloud.path("machines/vm-1"), line).expect("it is written");
    let (code, said) = Site::on(&cloud).call("down -f ostler.yaml --yes");
    assert!(code == 1 && said.contains("vm-1") && !said.contains("no machines"), "{said}");
}

#[test]
fn terminations_share_listings() {
    let (cloud, site) = with_workers(100);
    let before = cloud.calls("list");
    site.scale_to(0);
    let listings = cloud.calls("list") - before;
    assert!(listings <= 25, "{listings} listings");
    assert_eq!((cloud.calls("terminate"), cloud.machines().len()), (100, 0));
}
