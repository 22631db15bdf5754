//! `docs/guides/kuberay.md`, followed to the letter.

use super::fixture::{PATIENCE, Rig};
use ostler_testkit::kube::wait_until;
use ostler_testkit::project;

#[tokio::test(flavor = "multi_thread")]
async fn the_cluster_of_the_page_is_scaled() {
    let page = project("docs/guides/kuberay.md");
    let page = std::fs::read_to_string(page).expect("the page");
    let between = |from: &str, to: &str| {
        let rest = page.split_once(from).unwrap_or_else(|| panic!("the page has no {from:?}")).1;
        rest.split_once(to).expect("an end").0.to_owned()
    };
    let rig = Rig::start().await;
    let manifest = rig.lab.directory().join("page.yaml");
    std::fs::write(&manifest, between("```yaml\n", "```")).expect("a file can be written");
    rig.lab.create(&manifest);
    rig.wait_for_head().await;

    let mut program = rig.program(&between("python -c '", "'")).await;
    let head = rig.head().await;
    let status = async || {
        let said = rig.podlet.command(&head, "autoscaler", &["ostler", "status"]).output();
        String::from_utf8_lossy(&said.expect("it can be started").stdout).into_owned()
    };
    wait_until("a worker for each task", PATIENCE, async || {
        let status = status().await;
        if status.contains("small") && rig.pods("worker").await.len() == 4 {
            Ok(())
        } else {
            Err(format!("{status}\n{}", rig.autoscaler_log().await))
        }
    })
    .await;
    let _ = program.kill(); // the work is not waited for
    let _ = program.wait();
}
