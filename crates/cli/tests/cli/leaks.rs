//! Ways to lose track of machines, or to launch them twice.

use crate::site::{Cloud, Site};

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
