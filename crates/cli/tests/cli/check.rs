//! `check`: errors in configurations, and the live checks.

use crate::harness::TestEnv;
use expect_test::expect;
use std::os::unix::fs::PermissionsExt;

const RAY: &str = "\
cluster_name: demo
max_workers: 4
provider: {type: ostler-process, command: ray start}
head_node_type: head
available_node_types:
  head: {resources: {CPU: 2}, node_config: {}}
  cpu: {resources: {CPU: 4}, min_workers: 1, max_workers: 3, node_config: {}}
";

fn given(text: &str) -> TestEnv {
    let test_env = TestEnv::new();
    std::fs::write(test_env.path().join("file.yaml"), text).expect("written");
    test_env
}

#[test]
fn every_mistake_at_once() {
    let test_env = given(
        &RAY.replace("max_workers: 3", "max_wrokers: 3").replace("max_workers: 4", "max_workers: many"),
    );
    test_env.check(
        "check --ray file.yaml",
        expect![[r#"
        error: `max_workers` must be a whole number, not text [OSTLER-C013]
         --> file.yaml:2:14
        2 | max_workers: many
          |              ^^^^

        error: unknown setting `available_node_types.cpu.max_wrokers` [OSTLER-C010]
         --> file.yaml:7:46
        7 |   cpu: {resources: {CPU: 4}, min_workers: 1, max_wrokers: 3, node_config: {}}
          |                                              ^^^^^^^^^^^
         hint: did you mean `max_workers`?

        2 errors
        --- exit 1
    "#]],
    );
    test_env.check(
        "check --ray file.yaml --format json",
        expect![[r#"
        {
          "ok": false,
          "mistakes": [
            {
              "severity": "error",
              "code": "OSTLER-C013",
              "file": "file.yaml",
              "line": 2,
              "column": 14,
              "message": "`max_workers` must be a whole number, not text",
              "hint": ""
            },
            {
              "severity": "error",
              "code": "OSTLER-C010",
              "file": "file.yaml",
              "line": 7,
              "column": 46,
              "message": "unknown setting `available_node_types.cpu.max_wrokers`",
              "hint": "did you mean `max_workers`?"
            }
          ],
          "left_off": 0
        }
        --- exit 1
    "#]],
    );
}

#[test]
fn a_broken_file_and_none() {
    given("a: [").check(
        "check file.yaml",
        expect![[r#"
        error: not valid YAML: unclosed bracket '[' [OSTLER-C002]
         --> file.yaml:1:4
        1 | a: [
          |    ^
         hint: check this line and the one above it for indentation, a missing `:`, or an open quote or bracket

        1 error
        --- exit 1
    "#]],
    );
    given("").check("check missing.yaml", expect![[r#"
        --- stderr
        error: cannot read missing.yaml: No such file or directory (os error 2). Check the path and its permissions [OSTLER-U001]
        --- exit 3
    "#]]);
    given("").check(
        "check .",
        expect![[r#"
            --- stderr
            error: cannot read .: Is a directory (os error 21). Check the path and its permissions [OSTLER-U001]
            --- exit 3
        "#]],
    );
}

/// With the template for commands, and `$PATH`, which the test environment does not have.
fn with_machines(text: &str) -> TestEnv {
    let test_env = given(&text.replace("ENV", "environment: {PATH: '/usr/bin:/bin', MACHINES: ./machines}"));
    let template = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/custom-provider/machines.sh");
    std::fs::copy(template, test_env.path().join("machines.sh")).expect("copied");
    test_env
}

const GOOD: &str = "\
api: {listen: '127.0.0.1:0'}
workloads:
  queries:
    kind: polars
    ready: {probe: running}
    rest: {listen: '127.0.0.1:0'}
    pools: {small: {provider: mine, max: 2, template: {command: exec sleep 60}}}
providers: {mine: {type: exec, command: ./machines.sh, ENV}}
";

#[test]
fn everything_can_be_used() {
    let test_env = with_machines(GOOD);
    test_env.check(
        "check file.yaml --live",
        expect![[r#"
            file.yaml: every provider and workload can be used
            --- exit 0
        "#]],
    );
    test_env.check(
        "check file.yaml --live --launch",
        expect![[r#"
            file.yaml: every provider and workload can be used, and machines can be launched and terminated
            --- exit 0
        "#]],
    );
    test_env.check(
        "check file.yaml --live --format json",
        expect![[r#"
            {
              "ok": true,
              "mistakes": [],
              "left_off": 0,
              "problems": []
            }
            --- exit 0
        "#]],
    );
    test_env.check(
        "check file.yaml --launch",
        expect![[r#"
            --- stderr
            error: the following required arguments were not provided:
              --live

            Usage: ostler check --live --launch <FILE|--file <FILE>>

            For more information, try '--help'. [OSTLER-U000]
            --- exit 2
        "#]],
    );
}

#[test]
fn each_part_that_cannot_be_used_is_one_sentence() {
    let test_env = given(
        "\
api: {listen: '127.0.0.1:0'}
workloads:
  train: {kind: ray, address: '127.0.0.1:1', pools: {cpu: {provider: garbage, max: 2, resources: {CPU: 1}}}}
providers:
  away: {type: webhook, url: 'http://127.0.0.1:1/machines'}
  garbage: {type: exec, command: 'echo Welcome to the cloud;:'}
  missing: {type: exec, command: [./machines.py]}
  secret: {type: webhook, url: 'http://127.0.0.1:1', token_variable: CLOUD_TOKEN}
  here: {type: process, command: sleep 60}
",
    );
    test_env.check("check file.yaml --live", expect![[r#"
        provider away: list: no answer from API/machines/list: Connection refused (os error 111). Is it running, and is `url` right? [OSTLER-P402]
        provider garbage: list: the answer is not what Ostler expects: "Welcome to the cloud" is not JSON. Answer only with JSON; a command writes messages to standard error [OSTLER-P405]
        provider missing: cannot run "./machines.py": No such file or directory (os error 2). Check `command` [OSTLER-P403]
        provider secret: cannot read the token from $CLOUD_TOKEN: environment variable not found [OSTLER-P406]
        workload train: Ray's GCS at 127.0.0.1:1 cannot be reached (GetClusterId: Connection refused (os error 111)) [ray.unreachable]
        --- exit 1
    "#]]);
    test_env.check("check file.yaml --live --format json", expect![[r#"
        {
          "ok": false,
          "mistakes": [],
          "left_off": 0,
          "problems": [
            {
              "kind": "provider",
              "name": "away",
              "pool": null,
              "message": "list: no answer from API/machines/list: Connection refused (os error 111). Is it running, and is `url` right? [OSTLER-P402]"
            },
            {
              "kind": "provider",
              "name": "garbage",
              "pool": null,
              "message": "list: the answer is not what Ostler expects: \"Welcome to the cloud\" is not JSON. Answer only with JSON; a command writes messages to standard error [OSTLER-P405]"
            },
            {
              "kind": "provider",
              "name": "missing",
              "pool": null,
              "message": "cannot run \"./machines.py\": No such file or directory (os error 2). Check `command` [OSTLER-P403]"
            },
            {
              "kind": "provider",
              "name": "secret",
              "pool": null,
              "message": "cannot read the token from $CLOUD_TOKEN: environment variable not found [OSTLER-P406]"
            },
            {
              "kind": "workload",
              "name": "train",
              "pool": null,
              "message": "Ray's GCS at 127.0.0.1:1 cannot be reached (GetClusterId: Connection refused (os error 111)) [ray.unreachable]"
            }
          ]
        }
        --- exit 1
    "#]]);
}

/// `--launch` says which promise was broken.
#[test]
fn a_command_that_does_not_do_its_work_is_told_what_to_change() {
    let test_env = with_machines(
        &GOOD
            .replace("./machines.sh", "./broken.sh")
            .replace("ENV", "appears_within: 0s, gone_within: 0s, ENV"),
    );
    let break_it = |text: &str| {
        let script = test_env.path().join("broken.sh");
        std::fs::write(&script, format!("#!/bin/sh\n{text}\n")).expect("written");
        std::fs::set_permissions(&script, PermissionsExt::from_mode(0o755)).expect("it is executable");
    };
    break_it("case $1 in launch) echo '{\"id\": \"vm-1\"}' ;; esac");
    test_env.check("check file.yaml --live --launch", expect![[r#"
        provider mine, pool small: `list` does not show machine "vm-1" with its tags within 0 ms of its launch: return the `tags` that `launch` received, unchanged. The machine may still be running. Terminate it yourself [OSTLER-P407]
        --- exit 1
    "#]]);
    let forgets = |id: &str| {
        let list = format!("[ ! -e tags ] || printf '{{\"id\": \"{id}\", \"tags\": %s}}' \"$(cat tags)\"");
        break_it(&format!(
            "case $1 in launch) echo \"$OSTLER_TAGS\" >tags; echo '{{\"id\": \"vm-1\"}}' ;; list) {list} ;; esac"
        ));
    };
    // The id may change while a machine starts.
    forgets("vm-2");
    test_env.check("check file.yaml --live --launch", expect![[r#"
        provider mine, pool small: machine "vm-2" is still listed 0 ms after `terminate`. Terminate it, and list only machines that exist. If that takes longer, raise `gone_within` [OSTLER-P407]
        --- exit 1
    "#]]);
    std::fs::remove_file(test_env.path().join("tags")).expect("it is there");
    forgets("vm-1");
    test_env.check("check file.yaml --live --launch", expect![[r#"
        provider mine, pool small: machine "vm-1" is still listed 0 ms after `terminate`. Terminate it, and list only machines that exist. If that takes longer, raise `gone_within` [OSTLER-P407]
        --- exit 1
    "#]]);
}

#[test]
fn what_would_stop_a_start_fails_the_check() {
    let cloud = crate::running_ostler::Cloud::new();
    let site = crate::running_ostler::Site::on(&cloud);
    std::fs::remove_file(site.path("admin")).expect("it is there");
    let (code, said) = site.call("check ostler.yaml --live");
    assert!(code == 1 && said.contains("api admin_token_file") && said.contains("[OSTLER-D011]"), "{said}");
    site.edit("api: {listen", "api: {listen: '127.0.0.1:4001'}\n#");
    site.edit("rest: {listen", "rest: {listen: '127.0.0.1:4001'}\n#");
    let (code, said) = site.call("check ostler.yaml");
    assert!(code == 1 && said.contains("has the same port as `api.listen`"), "{said}");
}

#[test]
fn every_command_recognizes_a_node_pool() {
    let test_env = TestEnv::new();
    let node_pool = "apiVersion: karpenter.sh/v1\nkind: NodePool\nmetadata: {name: general}\n";
    std::fs::write(test_env.path().join("pools.yaml"), format!("{node_pool}---\n{node_pool}"))
        .expect("written");
    for command in ["check", "savings", "run", "offerings"] {
        let said =
            test_env.shown(&test_env.command(&format!("{command} -f pools.yaml")).output().expect("it runs"));
        assert!(
            said.contains("ostler init --from-karpenter") && said.matches("[OSTLER-").count() == 1,
            "{said}"
        );
    }
}

#[test]
fn the_type_karpenter_gets_one_error_that_names_the_right_type() {
    let test_env = TestEnv::new();
    let text = "workloads: {a: {kind: kubernetes, pools: {p: {provider: k, max: 1, resources: {cpu: 1}}}}}\n\
                providers: {k: {type: karpenter}}";
    std::fs::write(test_env.path().join("ostler.yaml"), text).expect("written");
    let said = test_env.shown(&test_env.command("check ostler.yaml").output().expect("it runs"));
    assert!(said.contains("hint: use `nodeclaims`,") && said.matches("[OSTLER-").count() == 1, "{said}");
}
