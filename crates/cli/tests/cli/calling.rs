//! Calling it wrongly, and asking how to call it.

use crate::world::World;
use expect_test::expect;

#[test]
fn wrong_calls_have_a_code() {
    let world = World::new();
    world.check(
        "stats",
        expect![[r#"
        --- stderr
        error: unrecognized subcommand 'stats'

          tip: a similar subcommand exists: 'status'

        Usage: ostler <COMMAND>

        For more information, try '--help'. [OSTLER-U000]
        --- exit 2
    "#]],
    );
    world.check(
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
    world.check(
        "run -f a.yaml --ray b.yaml",
        expect![[r#"
            --- stderr
            error: the argument '--file <OSTLER.YAML>' cannot be used with '--ray <CLUSTER.YAML>'

            Usage: ostler run <--file <OSTLER.YAML>|--ray <CLUSTER.YAML>>

            For more information, try '--help'. [OSTLER-U000]
            --- exit 2
        "#]],
    );
    world.check(
        "run -f a.yaml --listen somewhere",
        expect![[r#"
        --- stderr
        error: invalid value 'somewhere' for '--listen <IP:PORT>': invalid socket address syntax

        For more information, try '--help'. [OSTLER-U000]
        --- exit 2
    "#]],
    );
    world.check(
        "journal --subject cpu",
        expect![[r#"
        --- stderr
        error: invalid value 'cpu' for '--subject <KIND:ID>': write KIND:ID, such as `pool:cpu`

        For more information, try '--help'. [OSTLER-U000]
        --- exit 2
    "#]],
    );
    world.check("journal --since yesterday", expect![[r#"
        --- stderr
        error: invalid value 'yesterday' for '--since <WHEN>': write a time such as `2026-11-01T10:00:00Z` or a span such as `10m`

        For more information, try '--help'. [OSTLER-U000]
        --- exit 2
    "#]]);
    world.check(
        "journal --limit 0",
        expect![[r#"
        --- stderr
        error: invalid value '0' for '--limit <N>': 0 is not in 1..=10000

        For more information, try '--help'. [OSTLER-U000]
        --- exit 2
    "#]],
    );
    world.check(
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
    let world = World::new();
    world.check(
        "--version",
        expect![[r#"
        ostler 0.1.0
        --- exit 0
    "#]],
    );
    world.check("--help", expect![[r#"
        An autoscaler for Ray, Kubernetes and Polars: launches nodes when work needs them, and removes them afterwards

        Usage: ostler <COMMAND>

        Commands:
          run                 Run the autoscaler
          kuberay-autoscaler  Scale a RayCluster of KubeRay, in place of Ray's own autoscaler
          down                Drain and terminate every machine that Ostler launched
          adopt               Manage machines that Ostler leaves alone because they may belong to another cluster
          status              Show the nodes and pending demand of a running Ostler
          explain             Explain why a node, pod or request is waiting, kept, removed or refused
          snapshot            Record the state of a Ray cluster for `ostler plan`, without changing anything
          plan                Show what Ostler would do for a recorded state, without changing anything
          replay              Plan recorded states again and show which plans differ
          sim                 Play scenarios in a simulated cluster, and compare what settings would cost
          journal             Show past decisions and their reasons
          init                Write a configuration for the autoscaler that is already installed
          check               Check a configuration file
          demo                Play with a simulated cluster in the browser
          help                Print this message or the help of the given subcommand(s)

        Options:
          -h, --help     Print help
          -V, --version  Print version

        Exit codes: 0 success, 1 negative result (errors found, plans differ, nothing found), 2 wrong usage, 3 failure.
        --- exit 0
    "#]]);
}

/// It ends machines, so somebody must have agreed.
#[test]
fn down_needs_a_terminal_or_yes() {
    World::new().check(
        "down -f ostler.yaml",
        expect![[r#"
        --- stderr
        error: `ostler down` needs confirmation, but there is no terminal. Add --yes to confirm [OSTLER-U012]
        --- exit 3
    "#]],
    );
}
