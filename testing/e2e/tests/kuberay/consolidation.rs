//! The annotation turns consolidation on, and no task fails.

use super::fixture::{IMAGE, Rig};
use ostler_testkit::project;
use serde_json::json;

const PROGRAM: &str = "
import time
ray.init(address='auto')
peak(2, 1)
end = time.time() + 180
stream(lambda: time.sleep(2) or bytes(200_000), 0.25, 3, lambda _: len(workers()) > 1 and time.time() < end)
assert len(workers()) == 1";

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_of_tasks_leaves_one_of_two_workers() {
    let rig = Rig::start().await;
    rig.create_cluster(json!({"version": "v2", "image": IMAGE, "idleTimeoutSeconds": 15}), 2).await;
    rig.kubectl(r#"annotate raycluster demo ostler.dev/settings={"consolidate":true}"#);

    let stream = std::fs::read_to_string(project("tools/ray/steady_stream.py")).unwrap();
    let program = rig.program(&format!("{stream}{PROGRAM}")).await;
    let ended = tokio::task::spawn_blocking(|| program.wait_with_output()).await.unwrap().unwrap();

    let log = rig.autoscaler_log().await;
    assert!(ended.status.success() && log.contains("its load fits on other nodes"), "{ended:?}\n{log}");
    rig.wait_for_workers("no workers", |pods| pods.is_empty()).await;
    assert_eq!(rig.created(), 2);
}
