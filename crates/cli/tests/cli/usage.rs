//! Usage errors, `--help` and `--version`.

use crate::harness::TestEnv;
use expect_test::expect;

#[test]
fn wrong_calls_have_a_code() {
    let test_env = TestEnv::new();
    test_env.check(
        "stats",
        expect![[r#"
            --- stderr
            error: unrecognized subcommand 'stats'

              tip: some similar subcommands exist: 'start', 'status'

            Usage: ostler <COMMAND>

            For more information, try '--help'. [OSTLER-U000]
            --- exit 2
        "#]],
    );
    test_env.check(
        "run",
        expect![[r#"
            --- stderr
            error: the following required arguments were not provided:
              <--file <OSTLER.YAML>|--ray <CLUSTER.YAML>>

            Usage: ostler run <--file <OSTLER.YAML>|--ray <CLUSTER.YAML>>

            For more information, try '--help'. [OSTLER-U000]
            --- exit 2
        "#]],
    );
    test_env.check(
        "run -f a.yaml --ray b.yaml",
        expect![[r#"
            --- stderr
            error: the argument '--file <OSTLER.YAML>' cannot be used with '--ray <CLUSTER.YAML>'

            Usage: ostler run <--file <OSTLER.YAML>|--ray <CLUSTER.YAML>>

            For more information, try '--help'. [OSTLER-U000]
            --- exit 2
        "#]],
    );
    test_env.check(
        "run -f a.yaml --listen somewhere",
        expect![[r#"
        --- stderr
        error: invalid value 'somewhere' for '--listen <IP:PORT>': invalid socket address syntax

        For more information, try '--help'. [OSTLER-U000]
        --- exit 2
    "#]],
    );
    test_env.check(
        "journal --subject cpu",
        expect![[r#"
        --- stderr
        error: invalid value 'cpu' for '--subject <KIND:ID>': write KIND:ID, such as `pool:cpu`

        For more information, try '--help'. [OSTLER-U000]
        --- exit 2
    "#]],
    );
    test_env.check("journal --since yesterday", expect![[r#"
        --- stderr
        error: invalid value 'yesterday' for '--since <WHEN>': write a time such as `2026-11-01T10:00:00Z` or a span such as `10m`

        For more information, try '--help'. [OSTLER-U000]
        --- exit 2
    "#]]);
    test_env.check(
        "journal --since 5M",
        expect![[r#"
        --- stderr
        error: invalid value '5M' for '--since <WHEN>': write `5min` for minutes, or `5months`

        For more information, try '--help'. [OSTLER-U000]
        --- exit 2
    "#]],
    );
    test_env.check(
        "journal --limit 0",
        expect![[r#"
        --- stderr
        error: invalid value '0' for '--limit <N>': 0 is not in 1..=10000

        For more information, try '--help'. [OSTLER-U000]
        --- exit 2
    "#]],
    );
    test_env.check(
        "plan x.json --policy best",
        expect![[r#"
        --- stderr
        error: invalid value 'best' for '--policy <POLICY>'
          [possible values: ray, ray-exact]

        For more information, try '--help'. [OSTLER-U000]
        --- exit 2
    "#]],
    );
}

#[test]
fn help_and_version_are_results() {
    let test_env = TestEnv::new();
    test_env.check(
        "--version",
        expect![[r#"
        ostler 0.7.0
        --- exit 0
    "#]],
    );
    test_env.check("--help", expect![[r#"
        An autoscaler for Ray, Kubernetes and Polars: launches nodes when work needs them, and removes them afterwards

        Usage: ostler <COMMAND>

        Try:
          demo      Try a simulated cluster in the browser
          savings   Show what the nodes of a cluster would cost under Ostler, now or over a recorded time
          record    Record what a Kubernetes or Ray cluster does, for `ostler savings --from`, without changing anything

        Set up:
          init      Write a first configuration, or convert that of your autoscaler
          check     Check a configuration file
          handover  Move a cluster from Karpenter or Cluster Autoscaler to Ostler, or back

        Run:
          run       Run the autoscaler
          start     Run the autoscaler in the background, in place of Ray's own or of an Ostler that runs
          stop      Stop the Ostler of this host, and give a Ray cluster back to Ray's autoscaler
          down      Drain and terminate every machine that Ostler launched

        Operate:
          status    Show the problems, nodes and pending demand of a running Ostler
          explain   Explain why a node, pod or request is waiting, kept, removed or refused
          journal   Show past decisions and their reasons
          pause     Stop launching and removing nodes
          resume    Launch and remove nodes again

        Other commands:
          offerings, drain, protect, unprotect, cap, uncap, adopt, sim, snapshot, plan,
          replay, kuberay-autoscaler, completions, man, version

        Options:
          -h, --help     Print help
          -V, --version  Print version

        New here? Try `ostler demo`, then `ostler init`. `ostler COMMAND --help` shows examples.

        Exit codes: 0 success, 1 negative result (errors found, plans differ, nothing found), 2 wrong usage, 3 failure.
        --- exit 0
    "#]]);
}

/// It ends machines, so somebody must have agreed.
#[test]
fn down_needs_a_terminal_or_yes() {
    TestEnv::new().check(
        "down -f ostler.yaml",
        expect![[r#"
        --- stderr
        error: `ostler down` needs confirmation, but there is no terminal. Add --yes to confirm [OSTLER-U012]
        --- exit 3
    "#]],
    );
}
