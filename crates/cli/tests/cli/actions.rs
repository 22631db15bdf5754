//! `pause`, `resume`, `drain`, `protect` and `cap`, and signals to a running Ostler.

use crate::fixture::STATUS;
use crate::harness::TestEnv;
use crate::running_ostler::{Cloud, Site};
use expect_test::expect;
use ostler_console::explain::LogTail;
use ostler_console::{ActionError, Admin, Counters, ReadModel, Tokens};
use ostler_http::{Reloadable, Token};
use ostler_model::{InstanceId, Millis, WorkloadId};
use ostler_planner::Action;
use ostler_wire::Status;
use serde_json::json;
use std::sync::{Arc, Mutex};

/// The Ray clusters of the fixture. A drain removes an idle node, and is cancelled for the busy one.
#[derive(Debug)]
struct Clusters {
    status: Mutex<Status>,
    actions: Mutex<Vec<Action>>,
}

impl ReadModel for Clusters {
    fn status(&self) -> Status {
        let mut status = self.status.lock().unwrap();
        let now = status.at + Millis(1);
        status.at = now;
        status.workloads.iter_mut().flat_map(|one| &mut one.report).for_each(|report| report.at = now);
        status.clone()
    }

    fn counters(&self) -> Counters {
        Counters::default()
    }

    fn readiness(&self) -> Result<(), String> {
        Ok(())
    }

    fn admin(&self) -> Option<&dyn Admin> {
        Some(self)
    }
}

#[async_trait::async_trait]
impl Admin for Clusters {
    async fn execute(&self, _: WorkloadId, action: Action) -> Result<(), ActionError> {
        if let Action::Drain(id) = &action {
            for report in self.status.lock().unwrap().workloads.iter_mut().flat_map(|one| &mut one.report) {
                report.instances.retain(|one| one.instance != *id || id.as_str() == "i-0000002a-2");
            }
        }
        self.actions.lock().unwrap().push(action);
        Ok(())
    }

    fn log(&self, _: &WorkloadId, _: &InstanceId) -> Option<LogTail> {
        None
    }
}

fn test_env() -> (TestEnv, Arc<Clusters>) {
    let status = Mutex::new(serde_json::from_str(STATUS).unwrap());
    let clusters = Arc::new(Clusters { status, actions: Mutex::default() });
    let tokens = Tokens { read: None, admin: Token::new("s3cret").map(Reloadable::fixed) };
    let test_env = TestEnv::serving_with(clusters.clone(), tokens);
    std::fs::write(test_env.path().join("admin"), "s3cret").unwrap();
    (test_env, clusters)
}

fn session(test_env: &TestEnv, commands: &[&str]) -> String {
    let run = |command: &&str| {
        let output = test_env.command(command).env("OSTLER_TOKEN_FILE", "admin").output().unwrap();
        format!("$ ostler {command}\n{}", test_env.shown(&output))
    };
    commands.iter().map(run).collect()
}

#[test]
fn each_action_says_what_it_did() {
    let (test_env, clusters) = test_env();
    let commands = [
        "pause demo",
        "resume --all",
        "protect 020202020202 10.0.0.3",
        "unprotect m-2 --json",
        "cap gpu 1",
        "uncap cpu --workload demo",
        "drain i-0000002a-3 --wait",
        "drain m-2 --wait",
    ];
    expect![[r#"
        $ ostler pause demo
        workload demo paused
        --- exit 0
        $ ostler resume --all
        workload batch resumed
        workload demo resumed
        --- exit 0
        $ ostler protect 020202020202 10.0.0.3
        node 020202020202 protected
        node 10.0.0.3 protected
        --- exit 0
        $ ostler unprotect m-2 --json
        {"action":{"unprotect":"i-0000002a-2"},"workload":"demo"}
        --- exit 0
        $ ostler cap gpu 1
        node type gpu capped at 1
        --- exit 0
        $ ostler uncap cpu --workload demo
        node type cpu no longer capped
        --- exit 0
        $ ostler drain i-0000002a-3 --wait
        node i-0000002a-3 will be drained and terminated
        --- stderr
        node i-0000002a-3 is gone
        --- exit 0
        $ ostler drain m-2 --wait
        node m-2 will be drained and terminated
        --- stderr
        the drain of m-2 was cancelled; `ostler explain i-0000002a-2` says why
        --- exit 1
    "#]]
    .assert_eq(&session(&test_env, &commands));
    let sent: Vec<String> =
        clusters.actions.lock().unwrap().iter().map(|one| json!(one).to_string()).collect();
    expect![[r#"
        "pause"
        "resume"
        "resume"
        {"protect":"i-0000002a-2"}
        {"protect":"i-0000002a-3"}
        {"unprotect":"i-0000002a-2"}
        {"cap":{"max":1,"pool":"gpu"}}
        {"uncap":"cpu"}
        {"drain":"i-0000002a-3"}
        {"drain":"i-0000002a-2"}"#]]
    .assert_eq(&sent.join("\n"));
}

#[test]
fn a_doubtful_name_or_a_missing_token_changes_nothing() {
    let (test_env, clusters) = test_env();
    let commands = [
        "pause",
        "pause demo dem",
        "drain m-2 i-0000002a",
        "drain 0303",
        "cap cpu 1",
        "cap tpu 1",
        "cap gpu",
    ];
    expect![[r#"
        $ ostler pause
        --- stderr
        error: name a workload (batch, demo), or add --all [OSTLER-U000]
        --- exit 2
        $ ostler pause demo dem
        --- stderr
        error: Ostler manages no workload `dem`. `ostler status -v` lists all names [OSTLER-U010]
        --- exit 1
        $ ostler drain m-2 i-0000002a
        --- stderr
        error: Ostler manages no node `i-0000002a`. `ostler status -v` lists all names [OSTLER-U010]
        --- exit 1
        $ ostler drain 0303
        --- stderr
        error: Ostler manages no node `0303`. `ostler status -v` lists all names [OSTLER-U010]
        --- exit 1
        $ ostler cap cpu 1
        --- stderr
        error: `cpu` matches 2 pools (cpu of batch, cpu of demo). Use an id, or add --workload [OSTLER-U000]
        --- exit 2
        $ ostler cap tpu 1
        --- stderr
        error: Ostler manages no pool `tpu`. `ostler status -v` lists all names [OSTLER-U010]
        --- exit 1
        $ ostler cap gpu
        --- stderr
        error: the following required arguments were not provided:
          <MAX>

        Usage: ostler cap --api <URL> --token-file <PATH> <POOL> <MAX>

        For more information, try '--help'. [OSTLER-U000]
        --- exit 2
    "#]]
    .assert_eq(&session(&test_env, &commands));
    test_env.check("pause demo", expect![[r#"
        --- stderr
        error: Ostler did not accept the action: This needs the token of `api.admin_token_file`. Pass it with --token-file, or -f OSTLER.YAML [OSTLER-U016]
        --- exit 3
    "#]]);
    TestEnv::serving(None).check("pause demo", expect![[r#"
        --- stderr
        error: Ostler did not accept the action: Actions and logs are turned off. Set `api.admin_token_file` to turn them on. [OSTLER-U016]
        --- exit 3
    "#]]);
    assert!(clusters.actions.lock().unwrap().is_empty());
}

#[test]
fn actions_steer_a_running_ostler() {
    let cloud = Cloud::new();
    let mut site = Site::on(&cloud);
    site.start();
    site.scale_to(1);
    let machine = cloud.machines().remove(0);
    let act = |args: &str| {
        let output =
            site.command(&format!("{args} -f ostler.yaml")).env_remove("OSTLER_API").output().unwrap();
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).replace(&machine, "VM");
        format!("{} {said}", output.status.code().unwrap())
    };
    let said = [
        format!("protect {machine}"),
        format!("drain {machine}"),
        "cap worker 1".into(),
        "cap worker 2001".into(),
        "cap worker 1".into(),
        "cap worker 2".into(),
        "pause".into(),
    ];
    expect![[r#"
        0 worker VM protected
        3 error: Ostler did not accept the action: The request cannot be carried out: Polars workers cannot be drained, because only the scheduler knows which are busy. [OSTLER-U016]
        0 pool worker capped at 1
        0 pool worker capped at 2001
        warning: the cap has no effect, because the configured maximum is 2000
        0 pool worker capped at 1
        0 pool worker capped at 2
        0 workload analytics paused
    "#]].assert_eq(&said.map(|args| act(&args)).concat());
    site.ask(3, &[]);
    site.until("the pause and the cap in the status", || {
        let status = site.call("status").1;
        status.contains("scaling is paused") && status.contains("2 (capped)")
    });
    assert_eq!(cloud.machines().len(), 1);
    assert_eq!(act("resume"), "0 workload analytics resumed\n");
    site.until("as many workers as the cap allows", || site.running() == 2);
    site.ask(0, &[]);
    site.until("only the protected worker", || cloud.machines() == [machine.clone()]);
    assert_eq!(act(&format!("unprotect {machine}")), "0 worker VM no longer protected\n");
    site.scale_to(0);

    let journal = site.call("journal --store store/ostler.db").1;
    let mut removals: Vec<_> =
        journal.lines().filter_map(|line| line.split_once("Z  ")).map(|(_, rest)| rest).collect();
    removals.retain(|line| line.contains("  removed_"));
    let distinct: std::collections::BTreeSet<_> = removals.iter().collect();
    assert!(!removals.is_empty() && distinct.len() == removals.len(), "{journal}");
}

#[test]
fn sighup_reloads_and_a_refused_file_is_shown_line_by_line() {
    let cloud = Cloud::new();
    let mut site = Site::on(&cloud);
    site.start();
    site.signal(rustix::process::Signal::HUP);
    site.until("a reload of the unchanged file", || site.log().contains("configuration reloaded"));
    site.edit("max: 2000", "max: many");
    site.until("the refusal", || site.call("status").1.contains("max: many"));
    let status = site.call("status").1;
    assert!(status.contains("stays in use:\n") && !status.contains('\u{FFFD}'), "{status}");
    site.stop();
}

#[test]
fn a_failed_listing_does_not_count_as_the_last_one() {
    let cloud = Cloud::new();
    let mut site = Site::on(&cloud);
    site.start();
    let provider = || {
        serde_json::from_str::<serde_json::Value>(&site.get("/api/v1/status")).unwrap()["providers"][0]
            .clone()
    };
    site.until("a listing", || provider()["succeeded_at"].is_u64());
    std::fs::write(cloud.path("provider.sh"), "exit 1").unwrap();
    site.until("a failed listing", || provider()["failure"].is_object());
    let failed = provider();
    assert!(failed["succeeded_at"].as_u64().unwrap() < failed["listed_at"].as_u64().unwrap(), "{failed}");
}
