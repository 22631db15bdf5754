//! Faults of the host that Ostler runs on. Running workers must not notice them.

use super::{SLEEP, Service};
use ostler_e2e::ostler_binary;
use std::fs;
use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

impl Service {
    /// Changes the configuration, as an editor does.
    fn edit(&self, from: &str, to: &str) {
        let (file, new) = (self.path("ostler.yaml"), self.path("ostler.yaml.new"));
        let text = fs::read_to_string(&file).expect("a file");
        assert!(text.contains(from), "no {from} in {text}");
        fs::write(&new, text.replace(from, to)).and_then(|()| fs::rename(new, file)).expect("a file");
    }

    fn pid(&self) -> u32 {
        self.child.as_ref().expect("it runs").id()
    }

    /// Runs a program that does something to the process of Ostler.
    fn with_process(&self, program: &str, argument: &str) {
        let mut command = Command::new(program);
        let done = match program {
            "prlimit" => command.args(["--pid", &self.pid().to_string(), argument]),
            _ => command.args([argument, &self.pid().to_string()]),
        };
        assert!(done.status().expect("it starts").success(), "{program} {argument}");
    }
}

/// The store, the records of the workers and their logs are on a file system of 16 MB.
#[test]
fn a_full_disk_ends_nothing_and_is_waited_out() {
    let mut service = Service::new(8, SLEEP);
    service.edit("path: s.db", "path: small/s.db");
    fs::create_dir(service.path("small")).expect("a directory");
    service.disk = Some("16m");
    service.start();
    service.scale_to(r#"{"amount": 2}"#);
    service.until_shown([2, 2, 0, 8]);
    let workers = service.workers();

    // Only Ostler and its workers see that file system.
    let small = PathBuf::from(format!("/proc/{}/root{}", service.pid(), service.path("small").display()));
    assert!(small.join("s.db").exists(), "the store is there");
    let mut filler = fs::File::create(small.join("filler")).expect("a file");
    while filler.write(&[0; 4096]).is_ok_and(|written| written > 0) {}
    let answer = service.ask("POST", "/scale_to", r#"{"amount": 4}"#);
    assert!(!matches!(answer, Ok((204, _))), "what is not on disk is not accepted: {answer:?}");
    service.until("it says why", |this| this.log().contains("OSTLER-S006"));
    assert_eq!(service.workers(), workers);

    fs::remove_file(small.join("filler")).expect("there is room again");
    drop(filler);
    service.until("it goes on", |this| {
        this.ask("POST", "/scale_to", r#"{"amount": 4}"#).is_ok_and(|a| a.0 == 204)
    });
    service.until_shown([4, 4, 0, 8]);
    assert!(service.workers().is_superset(&workers));
    assert_eq!(service.log().matches("cannot write to the store").count(), 1, "{}", service.log());
}

#[test]
fn without_file_descriptors_no_worker_is_ended_or_doubled() {
    let mut service = Service::new(8, SLEEP);
    service.start();
    service.scale_to(r#"{"amount": 3}"#);
    service.until_shown([3, 3, 0, 8]);
    // The Ostler that started them would hear of their end. Another one has to look.
    service.kill();
    service.start();
    service.until_shown([3, 3, 0, 8]);
    let workers = service.workers();

    // Only new descriptors are refused. With a higher limit, one that is closed meanwhile would let a listing succeed.
    service.with_process("prlimit", "--nofile=3:");
    service.until("a plan is made without a listing", |this| {
        this.log().contains("Provider here: cannot list machines")
    });
    assert_eq!(service.workers(), workers);
    service.with_process("prlimit", "--nofile=1024:");
    service.until("it answers", |this| this.ask("GET", "/scale_config", "").is_ok());
    service.scale_to(r#"{"amount": 4}"#);
    service.until_shown([4, 4, 0, 8]);
    assert!(service.workers().is_superset(&workers) && service.workers().len() == 4);
    assert!(!service.path("twice").exists(), "a name was used twice");
}

#[test]
fn a_pause_longer_than_the_lease_is_survived() {
    let mut service = Service::new(8, SLEEP);
    service.edit("path: s.db", "path: s.db, lease: 1s");
    service.start();
    service.scale_to(r#"{"amount": 3}"#);
    service.until_shown([3, 3, 0, 8]);
    service.with_process("kill", "-STOP");
    std::thread::sleep(Duration::from_secs(2));
    let mut second = Command::new(ostler_binary());
    second.args(["run", "-f"]).arg(service.path("ostler.yaml")).stdin(Stdio::null());
    let log = std::fs::File::create(service.path("second.log")).expect("a log");
    let mut second = second.stderr(log).spawn().expect("it starts");
    // It waits if the first one was stopped in the middle of a write.
    service.until("the second Ostler is kept out", |this| {
        let said = std::fs::read_to_string(this.path("second.log")).unwrap_or_default();
        said.contains("OSTLER-S012") || said.contains("waiting for the store")
    });
    second.kill().and_then(|()| second.wait()).expect("it ends");
    service.with_process("kill", "-CONT");
    service.scale_to(r#"{"amount": 4}"#);
    service.until_shown([4, 4, 0, 8]);
    assert_eq!(service.workers().len(), 4);
    assert!(!service.path("twice").exists(), "a name was used twice");
}

#[test]
fn killed_at_any_moment_while_pools_are_replaced() {
    let mut service = Service::new(8, SLEEP);
    service.edit("worker: {provider", "worker-0: {provider");
    service.start();
    for round in 0..12_u64 {
        service.edit(&format!("worker-{round}:"), &format!("worker-{}:", round + 1));
        service.scale_to(&format!(r#"{{"amount": {}}}"#, 1 + round * 3 % 5));
        std::thread::sleep(Duration::from_millis(round * 367 % 600));
        service.kill();
        assert!(service.workers().len() <= 8, "{:?}", service.workers());
        service.start();
    }
    service.scale_to(r#"{"amount": 2}"#);
    service.until_shown([2, 2, 0, 8]);
    service.until("nothing is left over", |this| this.workers().len() == 2);
    assert!(!service.path("twice").exists(), "a name was used twice");
}

#[test]
fn workers_of_a_renamed_cluster_are_not_forgotten() {
    let mut service = Service::new(8, SLEEP);
    service.start();
    service.scale_to(r#"{"amount": 2}"#);
    service.until_shown([2, 2, 0, 8]);
    let workers = service.workers();
    service.kill();
    service.edit("analytics:", "queries:");
    service.start();
    service.until("it says so", |this| {
        this.log().contains("machines run for a workload that is not configured")
    });
    service.kill();
    service.edit("queries:", "analytics:");
    service.start();
    service.until_shown([2, 2, 0, 8]);
    assert_eq!(service.workers(), workers);
}
