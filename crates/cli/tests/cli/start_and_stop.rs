//! `start`, `stop` and `down` while an Ostler is running.

use crate::running_ostler::{Cloud, Site};
use ostler_testkit::ports::free_address;
use std::net::TcpListener;

/// Stops what a failed test has left in the background.
pub(crate) struct Started(pub(crate) Site);

impl Drop for Started {
    fn drop(&mut self) {
        self.0.call("stop -f ostler.yaml");
    }
}

#[test]
fn a_second_start_replaces_the_first_and_keeps_its_machines() {
    let cloud = Cloud::new();
    let Started(site) = &Started(Site::on(&cloud));
    let (code, said) = site.call("start -f ostler.yaml");
    assert!(code == 0 && said.starts_with("Ostler is running (process "), "{said}");
    site.until("the first plan", || site.report().is_object());
    site.scale_to(2);
    let machines = cloud.machines();

    site.edit("max: 2000", "max: many");
    assert_eq!(site.call("start -f ostler.yaml").0, 3);
    assert_eq!(site.running(), 2, "an invalid file stops nothing");
    site.edit("max: many", "max: 2000");

    let (code, said) = site.call("start -f ostler.yaml");
    assert!(code == 0 && said.starts_with("stopped Ostler"), "{said}");
    site.until("the same workers", || site.running() == 2);
    assert!(site.call("stop -f ostler.yaml").1.starts_with("stopped Ostler"));
    assert_eq!(site.call("stop -f ostler.yaml"), (0, "Ostler is not running on this host\n".to_owned()));
    assert_eq!(cloud.machines(), machines);
}

#[test]
fn a_start_that_fails_shows_why() {
    let Started(site) = &Started(Site::on(&Cloud::new()));
    std::fs::remove_file(site.path("admin")).expect("it is there");
    let (code, said) = site.call("start -f ostler.yaml");
    assert!(code == 3 && said.contains("[OSTLER-D011]") && said.contains("[OSTLER-U040]"), "{said}");
}

#[test]
fn stop_warns_if_it_cannot_look_for_closed_ray_nodes() {
    let site = Site::on(&Cloud::new());
    let silent_gcs = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = silent_gcs.local_addr().expect("its address");
    let configuration = format!(
        "workloads: {{ray: {{kind: ray, address: '{address}', pools: {{cpu: {{provider: here, max: 1, resources: {{CPU: 1}}}}}}}}}}\n\
         providers: {{here: {{type: process, command: 'true'}}}}\n\
         store: {{path: ray.db}}\n"
    );
    std::fs::write(site.path("ray.yaml"), configuration).expect("a file");

    let (code, said) = site.call("stop -f ray.yaml");

    assert!(code == 0 && said.contains("warning: workload ray: ") && said.contains("[ray.closed]"), "{said}");
}

#[test]
fn down_stops_the_running_ostler_first() {
    let cloud = Cloud::new();
    let mut site = Site::on(&cloud);
    site.start();
    site.scale_to(2);
    assert!(site.call("down -f ostler.yaml").1.contains("[OSTLER-U012]"));
    assert_eq!(site.running(), 2, "nobody has confirmed");
    let (code, said) = site.call("down -f ostler.yaml --yes");
    assert!(code == 0 && said.contains("2 machines terminated"), "{said}");
    assert_eq!((site.finish(), cloud.machines().len()), (0, 0));
}

#[test]
fn a_service_is_left_to_systemd() {
    let cloud = Cloud::new();
    let site = Site::on(&cloud);
    let mut service = std::process::Command::new("sh");
    service.args([
        "-c",
        "SYSTEMD_EXEC_PID=$$ exec \"$0\" run -f ostler.yaml 2>log",
        env!("CARGO_BIN_EXE_ostler"),
    ]);
    let mut service = service.current_dir(site.path("")).spawn().expect("it starts");
    site.until("the first plan", || site.report().is_object());
    let answers =
        ["down --yes", "start", "stop"].map(|command| site.call(&format!("{command} -f ostler.yaml")));
    service.kill().expect("it is our child");
    service.wait().expect("it ends");
    assert!(answers.iter().all(|(code, said)| *code == 3 && said.contains("[OSTLER-U013]")), "{answers:?}");
}

#[test]
fn a_shadow_runs_beside_a_live_ostler_with_the_same_file() {
    let cloud = Cloud::new();
    let Started(site) = &Started(Site::on(&cloud));
    assert_eq!(site.call("start -f ostler.yaml").0, 0);
    site.until("the first plan", || site.report().is_object());
    site.scale_to(2);

    let (code, said) = site.call("start -f ostler.yaml --shadow");
    assert!(code == 3 && said.contains("needs an address of its own"), "{said}");
    let api = free_address();
    let (code, said) = site.call(&format!("start -f ostler.yaml --shadow --listen {api}"));
    assert!(
        code == 0 && said.contains("gets no requests for workers") && !said.contains("stopped"),
        "{said}"
    );
    let status = site.call(&format!("status --api http://{api}")).1;
    assert!(status.contains("[shadow]") && status.contains("2 running"), "{status}");

    assert!(site.call("stop -f ostler.yaml --shadow").1.starts_with("stopped Ostler in shadow mode"));
    site.scale_to(3);
    assert_eq!((cloud.calls("launch"), cloud.calls("terminate")), (3, 0));
}

#[test]
fn only_a_shadow_starts_without_its_admin_token() {
    let cloud = Cloud::new();
    let Started(site) = &Started(Site::on(&cloud));
    std::fs::remove_file(site.path("admin")).unwrap();

    let (code, said) = site.call("start -f ostler.yaml");
    assert!(code != 0 && said.contains("OSTLER-D011"), "{said}");
    assert_eq!(site.call("start -f ostler.yaml --shadow").0, 0);
    assert_eq!(site.call("stop -f ostler.yaml --shadow").0, 0);
}

#[test]
fn a_shadow_answers_a_scheduler_and_launches_nothing() {
    let cloud = Cloud::new();
    let mut site = Site::on(&cloud);
    site.start();
    site.scale_to(2);
    site.stop();
    let store = std::fs::read(site.path("store/ostler.db")).expect("a store");

    site.spawn("run -f ostler.yaml --shadow");
    site.until("the workers to be counted", || site.running() == 2);
    site.ask(5, &[]);
    site.until("three launches", || site.report()["would_change"]["launch"]["worker"] == 3);
    site.ask(0, &[]);
    let removals = || site.report()["would_change"]["remove"].as_object().map(|nodes| nodes.len());
    site.until("two removals", || removals() == Some(2));
    site.stop();

    assert_eq!((cloud.calls("launch"), cloud.calls("terminate")), (2, 0));
    assert_eq!(std::fs::read(site.path("store/ostler.db")).expect("a store"), store);
    assert!(site.call("journal --store store/ostler.shadow.db").1.contains("would launch 3 workers"));
}
