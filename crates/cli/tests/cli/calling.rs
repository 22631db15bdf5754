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

              tip: some similar subcommands exist: 'start', 'status'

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
        "journal --since 5M",
        expect![[r#"
        --- stderr
        error: invalid value '5M' for '--since <WHEN>': write `5min` for minutes, or `5months`

        For more information, try '--help'. [OSTLER-U000]
        --- exit 2
    "#]],
    );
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
        ostler 0.5.0
        --- exit 0
    "#]],
    );
    world.check("--help", expect![[r#"
        An autoscaler for Ray, Kubernetes and Polars: launches nodes when work needs them, and removes them afterwards

        Usage: ostler <COMMAND>

        Commands:
          init                Write a first configuration, or convert that of your autoscaler
          check               Check a configuration file
          offerings           List the machines and prices that the `requirements` of pools expand to
          savings             Show what the nodes of a cluster would cost under Ostler, now or over a recorded time
          record              Record what a Kubernetes or Ray cluster does, for `ostler savings --from`, without changing anything
          handover            Move a cluster from Karpenter or Cluster Autoscaler to Ostler, or back
          run                 Run the autoscaler
          start               Run the autoscaler in the background, in place of Ray's own or of an Ostler that runs
          stop                Stop the Ostler of this host, and give a Ray cluster back to Ray's autoscaler
          status              Show the problems, nodes and pending demand of a running Ostler
          explain             Explain why a node, pod or request is waiting, kept, removed or refused
          journal             Show past decisions and their reasons
          pause               Stop launching and removing nodes
          resume              Launch and remove nodes again
          drain               Move the work off nodes, and terminate them
          protect             Keep nodes from being scaled down
          unprotect           Let protected nodes be scaled down again
          cap                 Lower the maximum of a pool, without editing the configuration
          uncap               Restore the configured maximum of a pool
          adopt               Manage machines that Ostler leaves alone because they may belong to another cluster
          down                Drain and terminate every machine that Ostler launched
          sim                 Run scenarios in a simulated cluster, and compare what settings would cost
          snapshot            Take a plan snapshot of a Ray cluster for `ostler plan`, without changing anything
          plan                Show what Ostler would do for a plan snapshot, without changing anything
          replay              Plan again from plan snapshots, and show which plans differ
          demo                Try a simulated cluster in the browser
          kuberay-autoscaler  Scale a RayCluster of KubeRay, in place of Ray's own autoscaler
          completions         Print a completion script for a shell
          man                 Print or install the man pages
          version             Print the version
          help                Print this message or the help of the given subcommand(s)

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
    World::new().check(
        "down -f ostler.yaml",
        expect![[r#"
        --- stderr
        error: `ostler down` needs confirmation, but there is no terminal. Add --yes to confirm [OSTLER-U012]
        --- exit 3
    "#]],
    );
}
