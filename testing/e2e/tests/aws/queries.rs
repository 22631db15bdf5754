use super::cloud::Running;
use ostler_e2e::{Scheduler, WORKER, alone};
use ostler_testkit::project;
use ostler_testkit::ray::wait_for;
use std::process::Command;

/// The script that follows `introduction` on the page, up to the program.
pub(crate) fn user_data(introduction: &str) -> &'static str {
    let page = include_str!("../../../../docs/providers/aws.md");
    let script = page.split(&format!("{introduction}:\n\n```sh\n")).nth(1).expect("it is on the page");
    script.split("exec ").next().expect("it ends with the program")
}

/// `make bench-queries` plays ten real minutes.
#[test]
fn no_query_fails_on_workers_of_an_auto_scaling_group() {
    let _alone = alone();
    let running = Running::start();
    let cloud = &running.cloud;
    let dir = tempfile::tempdir().expect("a directory");
    let scheduler = Scheduler::new(dir.path());
    let exports = scheduler.variables().map(|(name, value)| format!("export {name}='{value}'\n")).concat();
    cloud.make_group(
        "workers",
        &format!("{}{exports}exec python3 {}\n", user_data("For Polars, the user data is"), project(WORKER)),
    );
    let provider = format!("    type: aws\n    region: us-west-2\n    endpoint: {}\n", cloud.url);
    scheduler.serve(dir.path(), &provider, "{auto_scaling_group: workers}", |program| {
        let mut command = Command::new(program);
        command.envs(&cloud.variables);
        command
    });
    wait_for("the end of all machines", || cloud.machines().is_empty().then_some(()));
}
