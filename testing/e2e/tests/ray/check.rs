//! `ostler check --live` beside a cluster.

use ostler_e2e::ostler_binary;
use ostler_testkit::gcs::{Gcs, Script, head};
use std::process::Command;

/// An Ostler that starts afterwards would take a signature for that of a rival, and wait for it.
#[test]
fn a_live_check_writes_nothing_to_the_gcs() {
    let mut script = Script::default();
    script.state.node_states = vec![head()];
    let (gcs, dir) = (Gcs::start(script), tempfile::tempdir().expect("a directory"));
    let yaml = format!(
        "workloads: {{w: {{kind: ray, address: '{}', pools: {{cpu: {{provider: here, max: 1, resources: {{CPU: 1}}}}}}}}}}\n\
         providers: {{here: {{type: process, command: 'true'}}}}\nstore: {{path: ostler.db}}\napi: {{listen: '127.0.0.1:0'}}",
        gcs.address()
    );
    let file = dir.path().join("ostler.yaml");
    std::fs::write(&file, yaml).expect("it is written");
    let output = Command::new(ostler_binary()).args(["check", "--live"]).arg(file).output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    let calls = gcs.lock().calls.clone();
    assert!(
        calls.contains_key("GetClusterResourceState") && !calls.contains_key("InternalKVPut"),
        "{calls:?}"
    );
}
