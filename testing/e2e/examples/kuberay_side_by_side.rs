//! Ostler and Ray's own autoscaler with the same RayCluster and the same work, one after the other. `make bench-kuberay` runs this.
//!
//! `kuberay_side_by_side [RUNS]`; `OSTLER_BIN` names the binary. `make bench-kuberay` runs it in a sandbox.
#![allow(clippy::print_stdout, reason = "its purpose")]

#[allow(dead_code, reason = "the tests use all of it")]
#[path = "../tests/kuberay/fixture.rs"]
mod rig;

use rig::{IMAGE, Rig};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Lines};
use std::process::ChildStdout;
use std::time::Instant;

const PROGRAM: &str = "
import ray, sys
ray.init(address='auto', log_to_driver=False)
@ray.remote(num_cpus=1)
class Work:
    def ready(self): pass
print('asked', flush=True)
actors = [Work.remote() for _ in range(2)]
ray.get(actors[0].ready.remote())
print('ready', flush=True)
ray.get([actor.ready.remote() for actor in actors])
sys.stdin.readline()
";
const MEASURED: [&str; 4] = [
    "s until the first pod exists",
    "s until its worker runs the first actor",
    "s from the end of the work until no pod is left",
    "pods for two actors",
];

#[tokio::main]
async fn main() {
    let runs = std::env::args().nth(1).map_or(10, |runs| runs.parse().expect("a number of runs"));
    println!("load {:.1}, {runs} runs each: minimum, median, maximum", ostler_e2e::load_average());
    let options = json!({"version": "v2", "idleTimeoutSeconds": 5});
    measure("Ray's autoscaler", options.clone(), runs).await;
    let mut with_image = options;
    with_image["image"] = IMAGE.into();
    measure("Ostler", with_image, runs).await;
}

async fn measure(name: &str, options: Value, runs: usize) {
    let rig = Rig::start().await;
    rig.create_cluster(options, 8).await;
    let mut measured: [Vec<f64>; 4] = Default::default();
    for _ in 0..runs {
        for (all, one) in measured.iter_mut().zip(run(&rig).await) {
            all.push(one);
        }
    }
    for (what, mut all) in MEASURED.iter().zip(measured) {
        all.sort_by(f64::total_cmp);
        let median = f64::midpoint(all[(runs - 1) / 2], all[runs / 2]);
        println!("{name}: {:.1} {median:.1} {:.1} {what}", all[0], all[runs - 1]);
    }
}

async fn run(rig: &Rig) -> [f64; 4] {
    let before = rig.created();
    let mut program = rig.program(PROGRAM).await;
    let mut lines = BufReader::new(program.stdout.take().expect("a pipe")).lines();
    wait_for_line(&mut lines, "asked");
    let asked = Instant::now();
    rig.wait_for_workers("a pod", |pods| !pods.is_empty()).await;
    let pod = asked.elapsed();
    wait_for_line(&mut lines, "ready");
    let ready = asked.elapsed();
    drop(program.stdin.take());
    program.wait().expect("it ends");
    let ended = Instant::now();
    rig.wait_for_workers("no pods", |pods| pods.is_empty()).await;
    let gone = ended.elapsed();
    [pod.as_secs_f64(), ready.as_secs_f64(), gone.as_secs_f64(), (rig.created() - before) as f64]
}

fn wait_for_line(lines: &mut Lines<BufReader<ChildStdout>>, text: &str) {
    assert!(lines.by_ref().any(|line| line.is_ok_and(|line| line == text)), "the program says {text:?}");
}
