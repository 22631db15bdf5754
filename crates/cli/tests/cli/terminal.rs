//! Behaviour that all commands share: flags, colour, closed pipes, and output that fits on a screen.

use crate::fixture::STATUS;
use crate::harness::TestEnv;
use expect_test::expect;
use ostler_console::{Counters, ReadModel};
use ostler_lifecycle::StateName;
use ostler_wire::Status;
use std::sync::Arc;

#[derive(Debug)]
pub(crate) struct Fixed(pub(crate) Status);

impl ReadModel for Fixed {
    fn status(&self) -> Status {
        self.0.clone()
    }

    fn counters(&self) -> Counters {
        Counters::default()
    }

    fn readiness(&self) -> Result<(), String> {
        Ok(())
    }
}

fn with_files() -> TestEnv {
    let test_env = TestEnv::serving(None);
    let recording = concat!(env!("CARGO_MANIFEST_DIR"), "/../support/wire/tests/format_1/ray.json");
    std::fs::create_dir(test_env.path().join("recordings")).unwrap();
    std::fs::copy(recording, test_env.path().join("recordings/1.json")).unwrap();
    std::fs::write(test_env.path().join("day.yaml"), crate::sim::SPOT).unwrap();
    std::fs::write(test_env.path().join("bad.yaml"), "workloads: 7").unwrap();
    test_env
}

#[test]
fn usual_spellings_mean_the_same() {
    let test_env = with_files();
    let run = |args: &str| test_env.shown(&test_env.command(args).output().unwrap());
    for (usual, ours) in [
        ("status --json", "status --format json"),
        ("status -o json", "status --format json"),
        ("explain gpu --output json", "explain gpu --format json"),
        ("check -f bad.yaml --json", "check bad.yaml --format json"),
        ("sim -f day.yaml", "sim day.yaml"),
        ("plan -f recordings/1.json", "plan recordings/1.json"),
        ("replay --file recordings", "replay recordings"),
        ("journal -f --store none.db", "journal --follow --store none.db"),
    ] {
        assert!(!run(usual).contains("OSTLER-U000"), "{}", run(usual));
        assert_eq!(run(usual), run(ours), "{usual}");
    }
}

#[test]
fn a_closed_pipe_does_not_change_the_exit_code() {
    let test_env = with_files();
    for (args, code) in
        [("check bad.yaml", 1), ("sim day.yaml bad.yaml", 1), ("sim day.yaml", 0), ("--help", 0)]
    {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let status =
            test_env.command(args).stdout(writer.try_clone().unwrap()).stderr(writer).status().unwrap();
        assert_eq!(status.code(), Some(code), "{args}");
    }
}

#[test]
fn an_error_never_ends_with_0() {
    let test_env = with_files();
    for args in ["--help", "status", "completions bash"] {
        let full = std::fs::OpenOptions::new().write(true).open("/dev/full").unwrap();
        assert_eq!(test_env.command(args).stdout(full).output().unwrap().status.code(), Some(3), "{args}");
    }
    std::fs::write(test_env.path().join("recordings/2.json"), "{").unwrap();
    let output = test_env.command("sim --from recordings").output().unwrap();
    assert!(output.status.code() == Some(3) && !output.stdout.is_empty(), "{}", test_env.shown(&output));
    let said = test_env
        .shown(&test_env.command("sim day.yaml --compare ray --chart missing/c.svg").output().unwrap());
    assert!(said.contains("cannot write missing/c.svg") && said.ends_with("exit 3\n"), "{said}");
}

#[test]
fn no_color_wins() {
    let test_env = with_files();
    for args in ["status", "check bad.yaml", "check missing.yaml", "sim bad.yaml", "--help", "stats"] {
        let has_colour = |variables: &[&str]| {
            let output =
                test_env.command(args).envs(variables.iter().map(|name| (name, "1"))).output().unwrap();
            test_env.shown(&output).contains('\x1b')
        };
        let found =
            [has_colour(&[]), has_colour(&["CLICOLOR_FORCE"]), has_colour(&["CLICOLOR_FORCE", "NO_COLOR"])];
        assert_eq!(found, [false, true, false], "{args}");
    }
}

#[test]
fn a_large_cluster_with_foreign_text_fits_a_screen() {
    let text = STATUS.replace("\"gpu\"", "\"計算用\"").replace("the credentials", "\u{202E}the credentials");
    let mut status: Status = serde_json::from_str(&text).unwrap();
    status.workloads.remove(0);
    let instances = &mut status.workloads[0].report.as_mut().unwrap().instances;
    let running = instances[1].clone();
    instances.splice(
        0..0,
        (0..2000).map(|n| ostler_planner::InstanceReport {
            instance: format!("i-{n}").as_str().into(),
            ..running.clone()
        }),
    );
    instances.last_mut().unwrap().state = StateName::TerminationFailed;
    let test_env = TestEnv::serving_model(Arc::new(Fixed(status)), None);
    test_env.check("status", expect![[r#"
        Ostler 0.1.0, running for 2 h 5 min

        Problems
          provider spot: cannot list machines: �the credentials have expired (denied)
          demo: no node type can take 3 pending requests now
          demo: node type 計算用: backing off for 25 s: no p3.2xlarge left in zone a (out_of_capacity)
          demo: node 09090909 belongs to a node type that is not configured

        Workload demo (ray), observed 0.4 s ago, planned 0.3 s ago
          2007 nodes, CPU 87%, memory 25%, cost unknown, 16 pending requests

          DEMAND                                            COUNT  STATE
          {CPU: 1}                                          12     has capacity
          {CPU: 1, GPU: 1}                                  3      waiting for capacity
            計算用: backing off after a failure
            head: only for the head node
            cpu: no GPU
          STRICT_SPREAD placement group pg-7: 2 × {CPU: 2}  1      has capacity
          request_resources: 1 × {CPU: 4}                   1      has capacity

          NODE TYPE  MIN  MAX  NODES
          head       0    0    1 running
          cpu        1    5    1 queued, 1 requested, 2 running, 1 draining
          計算用     0    2    none

          NODE          TYPE       USED  STATUS
          node type cpu:
          i-0000002a-7  -          -     termination_failed for 1 s; waiting: at the limit of concurrent launches (1)
          050505050505  m5.xlarge  0%    draining for 8 s; idle for longer than the idle timeout
          i-0000002a-6  -          -     requested for 21 s; starting
          020202020202  m5.xlarge  88%   in use
          020202020202  m5.xlarge  88%   in use
          020202020202  m5.xlarge  88%   in use
          020202020202  m5.xlarge  88%   in use
          020202020202  m5.xlarge  88%   in use
          020202020202  m5.xlarge  88%   in use
          020202020202  m5.xlarge  88%   in use
          … and 1997 more; `ostler status -v` lists all

        PROVIDER  MACHINES  LISTED
        local     4         0.2 s ago
        spot      0         2 min ago
        --- exit 0
    "#]]);
    assert!(test_env.shown(&test_env.command("status -v").output().unwrap()).contains("i-1999"));
}
