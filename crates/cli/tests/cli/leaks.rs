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
