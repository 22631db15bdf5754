//! The tests against real systems. They are one program, so that they are compiled and linked once.
//!
//! Run each module in a process of its own, as `tools/suite` does: the tests of a process share one control plane.

mod aws;
mod following;
mod karpenter_aws;
mod kube_client;
mod kube_lab;
mod kuberay;
mod kubernetes;
mod kwok;
mod machines;
mod node_pool_oracle;
mod on_call;
mod polars_workers;
mod ray;
mod ray_client;
mod scheduler_agreement;
mod slurm;
mod ssh;

use std::process::Command;

/// Runs the calling test in a new process, which can be given another environment.
fn this_test_again() -> Command {
    let thread = std::thread::current();
    let test = thread.name().filter(|name| name.contains("::")).expect("the thread is named after its test");

    let mut command = Command::new(std::env::current_exe().expect("a path"));
    command.args(["--exact", test, "--nocapture"]);
    command
}
