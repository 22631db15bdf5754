//! Real Ray workers in jobs: up, work, down, and a killed Ostler in the middle.

use super::lab::Lab;
use ostler_e2e::{Gate, alone, ostler_binary};
use ostler_testkit::ray::{Cluster, NEWEST, Options};
use std::fs::File;
use std::path::Path;
use std::process::Child;

struct Ostler(Child);

impl Ostler {
    fn start(dir: &Path, cluster: &Cluster) -> Self {
        let log = File::options().create(true).append(true).open(dir.join("ostler.log")).expect("a log");
        let mut command = cluster.program(ostler_binary());
        command.args(["run", "-f"]).arg(dir.join("ostler.yaml")).stderr(log);
        Self(command.spawn().expect("it starts"))
    }
}

impl Drop for Ostler {
    /// As `kill -9`.
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn configuration(lab: &Lab, cluster: &Cluster) -> String {
    let (mark, mark_value) = cluster.mark();
    let command = cluster.worker_command("--num-cpus=$OSTLER_NUM_CPUS");
    format!(
        "api: {{listen: '127.0.0.1:0'}}\nstore: {{path: ostler.db}}\n\
         workloads:\n  train:\n    kind: ray\n    address: '{}'\n\
         \x20   policy: {{upscaling_speed: 10, drain_grace: 5s}}\n\
         \x20   pools: {{cpu: {{provider: hpc, max: 3, resources: {{CPU: 2}}}}}}\n\
         providers:\n  hpc:\n    type: slurm\n    conf_file: {}\n    environment: {{{mark}: '{mark_value}'}}\n    command: |-\n      {command}\n",
        cluster.address(),
        lab.conf().display()
    )
}

#[test]
fn ray_workers_come_work_and_go() {
    let _alone = alone();
    let lab = Lab::start();
    let cluster = Cluster::start(Options::of(NEWEST));
    let dir = lab.dir.path();
    std::fs::write(dir.join("ostler.yaml"), configuration(&lab, &cluster)).expect("it is written");

    let ostler = Ostler::start(dir, &cluster);
    let gate = Gate::new(&cluster, "end");
    let body = "@ray.remote(num_cpus=2)\ndef work(): return gate()\nprint('sum', sum(ray.get([work.remote() for _ in range(2)])))";
    let driver = cluster.start_driver(&gate.script(body));
    lab.wait_for("the first job", |lab| !lab.jobs().is_empty());
    drop(ostler);
    let ostler = Ostler::start(dir, &cluster);
    lab.wait_for("two jobs", |lab| lab.jobs().iter().filter(|job| job.contains("RUNNING")).count() == 2);
    gate.open();
    let outcome = driver.wait();
    let log = std::fs::read_to_string(dir.join("ostler.log")).unwrap_or_default();
    assert!(outcome.status.success() && outcome.output.contains("sum 2"), "{}\n{log}", outcome.output);
    assert_eq!(lab.jobs().len(), 2, "no job is doubled: {:?}", lab.jobs());
    drop(ostler);

    let down =
        cluster.program(ostler_binary()).args(["down", "--yes", "-f"]).arg(dir.join("ostler.yaml")).output();
    let down = down.expect("it runs");
    assert!(down.status.success(), "{}", String::from_utf8_lossy(&down.stderr));
    lab.wait_for("the jobs to end", |lab| lab.jobs().is_empty());
}
