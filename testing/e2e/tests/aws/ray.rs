//! Real Ray workers on instances, some of them of an Auto Scaling group: up, a spot interruption, work, down, and a killed Ostler in the middle.

use super::cloud::{Cloud, Running};
use ostler_e2e::{Gate, alone, ostler_binary};
use ostler_testkit::ray::{Cluster, NEWEST, Options, wait_for};
use std::fs::File;
use std::path::Path;
use std::process::{Child, Command};

const TWO_CORES: &str = "[{key: karpenter.k8s.aws/instance-cpu, operator: In, values: [2]}]";

struct Ostler(Child);

impl Ostler {
    fn start(dir: &Path, cloud: &Cloud, cluster: &Cluster) -> Self {
        let log = File::options().create(true).append(true).open(dir.join("ostler.log")).expect("a log");
        Self(command(dir, cloud, cluster, &["run"]).stderr(log).spawn().expect("it starts"))
    }
}

impl Drop for Ostler {
    /// As `kill -9`.
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn command(dir: &Path, cloud: &Cloud, cluster: &Cluster, words: &[&str]) -> Command {
    let mut command = cluster.program(ostler_binary());
    command.args(words).arg("-f").arg(dir.join("ostler.yaml")).envs(&cloud.variables);
    command
}

fn configuration(cloud: &Cloud, cluster: &Cluster) -> String {
    let (mark, mark_value) = cluster.mark();
    // Part of the names of files.
    let command =
        cluster.worker_command("").replace("$RAY_CLOUD_INSTANCE_ID", "${RAY_CLOUD_INSTANCE_ID##*/}");
    let Cloud { url, image, subnets, .. } = cloud;
    format!(
        "api: {{listen: '127.0.0.1:0'}}\nstore: {{path: ostler.db}}\n\
         workloads:\n  train:\n    kind: ray\n    address: '{}'\n\
         \x20   policy: {{upscaling_speed: 10, drain_grace: 5s}}\n\
         \x20   pools:\n\
         \x20     cpu: {{provider: cloud, max: 3, requirements: {TWO_CORES}}}\n\
         \x20     worker: {{provider: cloud, max: 2, resources: {{CPU: 1, own: 1}}, template: {{auto_scaling_group: workers}}}}\n\
         providers:\n  cloud:\n    type: aws\n    region: us-west-2\n    endpoint: {url}\n    image: {image}\n\
         \x20   capacity_types: [spot]\n    subnets: [{}]\n    environment: {{{mark}: '{mark_value}'}}\n\
         \x20   user_data: |\n      #!/bin/sh\n      {command}\n",
        cluster.address(),
        subnets.join(", "),
    )
}

/// What the instances of the Auto Scaling group run.
fn user_data(cluster: &Cluster) -> String {
    let (mark, value) = cluster.mark();
    let metadata: Vec<_> =
        super::queries::user_data("For Polars, the user data is").lines().take(4).collect();
    let ray = super::queries::user_data("For Ray, with the same first four lines");
    let token = cluster.dir().join(".ray/auth_token").display().to_string();
    let ray = ray.replace("/etc/ray/auth_token", &token);
    let command = cluster.worker_command("--num-cpus=1 --resources='{\"own\": 1}'");
    let command = command.replace("$RAY_CLOUD_INSTANCE_ID", "${RAY_CLOUD_INSTANCE_ID##*/}");
    format!("{}\n{ray}export {mark}='{value}'\n{command}\n", metadata.join("\n"))
}

#[test]
fn ray_workers_come_work_and_go() {
    let _alone = alone();
    let running = Running::start();
    let cloud = &running.cloud;
    let cluster = Cluster::start(Options::of(NEWEST));
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path();
    std::fs::write(dir.join("ostler.yaml"), configuration(cloud, &cluster)).expect("it is written");
    cloud.make_group("workers", &user_data(&cluster));

    cloud.set_spot_price("m6a.large", 0.01);
    let listing = Command::new(ostler_binary())
        .args(["offerings", "--live"])
        .arg(dir.join("ostler.yaml"))
        .envs(&cloud.variables)
        .output();
    let listing = String::from_utf8(listing.expect("it runs").stdout).expect("text");
    let cheapest: Vec<&str> = listing.lines().nth(1).unwrap_or_default().split_whitespace().collect();
    assert!(["m6a.large", "spot", "0.01", "live"].iter().all(|word| cheapest.contains(word)), "{listing}");

    let ostler = Ostler::start(dir, cloud, &cluster);
    let gate = Gate::new(&cluster, "end");
    let body = "@ray.remote(num_cpus=2)\ndef work(): return gate()\n\
                @ray.remote(resources={'own': 1})\ndef other(): return gate()\n\
                print('sum', sum(ray.get([work.remote(), work.remote(), other.remote()])))";
    let driver = cluster.start_driver(&gate.script(body));
    let wait_for = |what: &str, is: &dyn Fn(&[String]) -> bool| {
        wait_for(what, || Some(cloud.machines()).filter(|machines| is(machines)))
    };
    wait_for("the first machine", &|machines| !machines.is_empty());
    drop(ostler);
    let ostler = Ostler::start(dir, cloud, &cluster);
    let interrupted = wait_for("three machines", &|machines| machines.len() == 3).remove(0);
    cloud.interrupt(&interrupted);
    wait_for("a replacement", &|machines| machines.len() == 4);
    gate.open();
    let outcome = driver.wait();
    let log = std::fs::read_to_string(dir.join("ostler.log")).unwrap_or_default();
    assert!(outcome.status.success() && outcome.output.contains("sum 3"), "{}\n{log}", outcome.output);
    assert!(log.contains("cpu/m6a.large-spot") && !log.contains("cannot refresh"), "{log}");
    wait_for("the end of the interrupted machine", &|machines| !machines.contains(&interrupted));
    drop(ostler);

    let down = command(dir, cloud, &cluster, &["down", "--yes"]).output().expect("it runs");
    assert!(down.status.success(), "{}", String::from_utf8_lossy(&down.stderr));
    wait_for("the end of all machines", &|machines| machines.is_empty());
}
