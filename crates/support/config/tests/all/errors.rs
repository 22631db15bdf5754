//! All errors at once, each with its place, a code and a hint.

use crate::common::{check, general, ray_in};
use expect_test::expect;

#[test]
fn many_errors_in_rays_file_are_told_at_once() {
    let text = r#"
cluster_name: 12
max_worker: 5
idle_timeout_minutes: -1
upscaling_speed: fast
provider:
  type: ostler-process
  comand: ray start
  stop_grace_s: yes
available_node_types:
  head:
    resources: {CPU: 0}
  "bad/name":
    resources: {CPU: -2, GPU: .nan, memory: 0.00001, TPU: some, FPGA: [1]}
    min_workers: 5
    max_workers: 2
    labels: {zone: 1, tier: a}
  gpu:
    resources: {GPU: 1}
    max_workers: 1.5
    priority: 99999999999
    node_config:
      comand: x
head_node_type: heat
cluster_name: again
"#;
    check(
        ray_in(text, &[]),
        expect![[r#"
            warning: `max_workers` is not set, so Ray's default of 2 applies [OSTLER-C031]
             --> cluster.yaml:2:1
            2 | cluster_name: 12
              | ^
             hint: set `max_workers`

            error: unknown setting `max_worker` [OSTLER-C010]
             --> cluster.yaml:3:1
            3 | max_worker: 5
              | ^^^^^^^^^^
             hint: did you mean `max_workers`?

            error: `idle_timeout_minutes` must be between 0 and 53333333 [OSTLER-C014]
             --> cluster.yaml:4:23
            4 | idle_timeout_minutes: -1
              |                       ^^

            error: `upscaling_speed` must be a number, not text [OSTLER-C013]
             --> cluster.yaml:5:18
            5 | upscaling_speed: fast
              |                  ^^^^

            error: unknown setting `provider.comand` [OSTLER-C010]
             --> cluster.yaml:8:3
            8 |   comand: ray start
              |   ^^^^^^
             hint: did you mean `command`?

            error: `provider.stop_grace_s` must be a number, not `true` or `false` [OSTLER-C013]
             --> cluster.yaml:9:17
            9 |   stop_grace_s: yes
              |                 ^^^

            error: `available_node_types.head.node_config.command` is required [OSTLER-C012]
              --> cluster.yaml:11:3
            11 |   head:
               |   ^^^^
             hint: set it here or in the provider, to say what starts a machine

            error: `available_node_types.bad/name`: the name is not valid [OSTLER-C015]
              --> cluster.yaml:13:3
            13 |   "bad/name":
               |   ^^^^^^^^^^
             hint: use at most 200 characters, without `/` and line breaks

            error: `available_node_types.bad/name.node_config.command` is required [OSTLER-C012]
              --> cluster.yaml:13:3
            13 |   "bad/name":
               |   ^^^^^^^^^^
             hint: set it here or in the provider, to say what starts a machine

            error: `available_node_types.bad/name.resources.CPU` must be between 0 and 10^18 [OSTLER-C014]
              --> cluster.yaml:14:22
            14 |     resources: {CPU: -2, GPU: .nan, memory: 0.00001, TPU: some, FPGA: [1]}
               |                      ^^

            error: `available_node_types.bad/name.resources.GPU`: `.nan` is not a valid quantity [OSTLER-C015]
              --> cluster.yaml:14:31
            14 |     resources: {CPU: -2, GPU: .nan, memory: 0.00001, TPU: some, FPGA: [1]}
               |                               ^^^^
             hint: write a number with at most four decimals, `500m`, or for bytes `512Mi` or `8Gi`

            error: `available_node_types.bad/name.resources.memory`: `0.00001` is not a valid quantity [OSTLER-C015]
              --> cluster.yaml:14:45
            14 |     resources: {CPU: -2, GPU: .nan, memory: 0.00001, TPU: some, FPGA: [1]}
               |                                             ^^^^^^^
             hint: write a number with at most four decimals, `500m`, or for bytes `512Mi` or `8Gi`

            error: `available_node_types.bad/name.resources.TPU`: `some` is not a valid quantity [OSTLER-C015]
              --> cluster.yaml:14:59
            14 |     resources: {CPU: -2, GPU: .nan, memory: 0.00001, TPU: some, FPGA: [1]}
               |                                                           ^^^^
             hint: write a number with at most four decimals, `500m`, or for bytes `512Mi` or `8Gi`

            error: `available_node_types.bad/name.resources.FPGA` must be a quantity, not a list [OSTLER-C013]
              --> cluster.yaml:14:71
            14 |     resources: {CPU: -2, GPU: .nan, memory: 0.00001, TPU: some, FPGA: [1]}
               |                                                                       ^

            error: `available_node_types.bad/name.min_workers` is 5, but `max_workers` is only 2 [OSTLER-C020]
              --> cluster.yaml:15:18
            15 |     min_workers: 5
               |                  ^

            error: `available_node_types.bad/name.labels.zone` must be text, not a number [OSTLER-C013]
              --> cluster.yaml:17:20
            17 |     labels: {zone: 1, tier: a}
               |                    ^
             hint: put it in quotes

            error: `available_node_types.gpu.node_config.command` is required [OSTLER-C012]
              --> cluster.yaml:18:3
            18 |   gpu:
               |   ^^^
             hint: set it here or in the provider, to say what starts a machine

            error: `available_node_types.gpu.max_workers` must be a whole number, not a decimal number [OSTLER-C013]
              --> cluster.yaml:20:18
            20 |     max_workers: 1.5
               |                  ^^^

            error: `available_node_types.gpu.priority` must be between -2147483648 and 2147483647 [OSTLER-C014]
              --> cluster.yaml:21:15
            21 |     priority: 99999999999
               |               ^^^^^^^^^^^

            error: unknown setting `available_node_types.gpu.node_config.comand` [OSTLER-C010]
              --> cluster.yaml:23:7
            23 |       comand: x
               |       ^^^^^^
             hint: did you mean `command`?

            error: `head_node_type`: there is no node type `heat` [OSTLER-C021]
              --> cluster.yaml:24:17
            24 | head_node_type: heat
               |                 ^^^^
             hint: did you mean `head`?

            warning: duplicate key `cluster_name`, first used in line 2 [OSTLER-C011]
              --> cluster.yaml:25:1
            25 | cluster_name: again
               | ^^^^^^^^^^^^
             hint: Ray uses the last one

            20 errors, 2 warnings"#]],
    );
}

#[test]
fn many_errors_in_ostler_yaml_are_told_at_once() {
    let text = r#"
workloads:
  main:
    kind: ray
    address: 6379
    poll_interval: 10
    auth: {mode: tokn}
    policy:
      head_pool: heads
      idle_timeout: 5 fortnights
      pending_idle_timeout: 0.0001s
      scoring: best
      max_workers: 1
    pools:
      head: {provider: here, resources: {CPU: 1}, max: 1, min: 2}
      cpu:
        provider: hier
        resources: [CPU]
      gpu: 4
  web: {kind: kubernetes}
  etl: {kind: airflow}
  odd: {address: 127.0.0.1:1}
providers:
  here:
    type: process
    command: []
    stop_grace: 10y
    environment: {"A=B": c}
  cloud: {type: gcp, region: somewhere}
store: {path: "", journal_entries: -1}
api: {listen: "example.org:80"}
deadlines: {observe: 1ms}
extra: 1
"#;
    check(
        general(text),
        expect![[r#"
            error: `workloads.main.address`: `6379` is not a valid address with a port [OSTLER-C015]
             --> ostler.yaml:5:14
            5 |     address: 6379
              |              ^^^^
             hint: write it like `127.0.0.1:6379`

            error: `workloads.main.poll_interval`: `10` has no unit [OSTLER-C015]
             --> ostler.yaml:6:20
            6 |     poll_interval: 10
              |                    ^^
             hint: write `10s` for seconds, or `10min` for minutes

            error: `workloads.main.auth.mode`: `tokn` is not a valid value [OSTLER-C016]
             --> ostler.yaml:7:18
            7 |     auth: {mode: tokn}
              |                  ^^^^
             hint: did you mean `token`?

            error: `workloads.main.policy.head_pool`: there is no pool `heads` [OSTLER-C021]
             --> ostler.yaml:9:18
            9 |       head_pool: heads
              |                  ^^^^^
             hint: did you mean `head`?

            error: `workloads.main.policy.idle_timeout`: `5 fortnights` is not a valid duration [OSTLER-C015]
              --> ostler.yaml:10:21
            10 |       idle_timeout: 5 fortnights
               |                     ^^^^^^^^^^^^
             hint: write a number and a unit, such as `500ms`, `30s`, `5min`, `1h30m` or `1d`

            error: `workloads.main.policy.pending_idle_timeout`: `0.0001s` is not a whole number of milliseconds [OSTLER-C015]
              --> ostler.yaml:11:29
            11 |       pending_idle_timeout: 0.0001s
               |                             ^^^^^^^

            error: `workloads.main.policy.scoring`: `best` is not a valid value [OSTLER-C016]
              --> ostler.yaml:12:16
            12 |       scoring: best
               |                ^^^^
             hint: use `ray` or `ray-exact`

            warning: `workloads.main.policy.max_workers` is 1, but the minimums of all pools add up to 2 [OSTLER-C030]
              --> ostler.yaml:13:20
            13 |       max_workers: 1
               |                    ^
             hint: the maximum takes precedence

            error: `workloads.main.pools.head.min` is 2, but `max` is only 1 [OSTLER-C020]
              --> ostler.yaml:15:64
            15 |       head: {provider: here, resources: {CPU: 1}, max: 1, min: 2}
               |                                                                ^

            error: `workloads.main.pools.cpu.max` is required [OSTLER-C012]
              --> ostler.yaml:16:7
            16 |       cpu:
               |       ^^^
             hint: Maximum number of workers, not counting the head.

            error: `workloads.main.pools.cpu.provider`: there is no provider `hier` [OSTLER-C022]
              --> ostler.yaml:17:19
            17 |         provider: hier
               |                   ^^^^
             hint: use `here`

            error: `workloads.main.pools.cpu.resources` must be a section, not a list [OSTLER-C013]
              --> ostler.yaml:18:20
            18 |         resources: [CPU]
               |                    ^
             hint: write `{NAME: VALUE}`

            error: `workloads.main.pools.gpu` must be a section, not a number [OSTLER-C013]
              --> ostler.yaml:19:12
            19 |       gpu: 4
               |            ^
             hint: write `key: value` below it, indented

            error: `workloads.web.pools` is required [OSTLER-C012]
              --> ostler.yaml:20:3
            20 |   web: {kind: kubernetes}
               |   ^^^
             hint: The node pools, each under a name of your choice.

            error: `workloads.etl.kind`: unknown kind `airflow` [OSTLER-C016]
              --> ostler.yaml:21:15
            21 |   etl: {kind: airflow}
               |               ^^^^^^^
             hint: use `kubernetes`, `polars` or `ray`

            error: `workloads.odd.kind` is required [OSTLER-C012]
              --> ostler.yaml:22:3
            22 |   odd: {address: 127.0.0.1:1}
               |   ^^^
             hint: use `kubernetes`, `polars` or `ray`

            error: `providers.here.command` must not be empty [OSTLER-C015]
              --> ostler.yaml:26:14
            26 |     command: []
               |              ^

            error: `providers.here.stop_grace` must be between 0 ms and 24 h [OSTLER-C014]
              --> ostler.yaml:27:17
            27 |     stop_grace: 10y
               |                 ^^^

            error: `providers.here.environment`: `A=B` is not a valid variable name [OSTLER-C015]
              --> ostler.yaml:28:19
            28 |     environment: {"A=B": c}
               |                   ^^^^^

            error: `providers.cloud.type`: `gcp` is not supported yet [OSTLER-C023]
              --> ostler.yaml:29:17
            29 |   cloud: {type: gcp, region: somewhere}
               |                 ^^^
             hint: for Ray, use `type: ray`; for nodes of Kubernetes, `nodeclaims` or `cluster-api`. `docs/providers/README.md` compares all types

            error: `store.path` must not be empty [OSTLER-C015]
              --> ostler.yaml:30:15
            30 | store: {path: "", journal_entries: -1}
               |               ^^

            error: `store.journal_entries` must be between 0 and 10000000 [OSTLER-C014]
              --> ostler.yaml:30:36
            30 | store: {path: "", journal_entries: -1}
               |                                    ^^

            error: `api.listen`: `example.org:80` is not a valid address with a port [OSTLER-C015]
              --> ostler.yaml:31:15
            31 | api: {listen: "example.org:80"}
               |               ^^^^^^^^^^^^^^^^
             hint: write it like `127.0.0.1:4001`

            error: `deadlines.observe` must be between 100 ms and 24 h [OSTLER-C014]
              --> ostler.yaml:32:22
            32 | deadlines: {observe: 1ms}
               |                      ^^^

            error: unknown setting `extra` [OSTLER-C010]
              --> ostler.yaml:33:1
            33 | extra: 1
               | ^^^^^
             hint: use `workloads`, `providers`, `store`, `api` or `deadlines`

            24 errors, 1 warning"#]],
    );
}

#[test]
fn warnings_do_not_prevent_use() {
    let text = r#"
cluster_name: c
docker: {image: x}
file_mounts: {}
provider: {type: ostler-process, command: x}
available_node_types:
  w: {resources: {CPU: 1}, min_workers: 3, max_workers: 3}
"#;
    check(
        ray_in(text, &[]),
        expect![[r#"
            warning: `max_workers` is not set, so Ray's default of 2 applies [OSTLER-C031]
             --> cluster.yaml:2:1
            2 | cluster_name: c
              | ^
             hint: set `max_workers`
            warning: `max_workers` is 2, but the minimums of all pools add up to 3 [OSTLER-C030]
             --> cluster.yaml:2:1
            2 | cluster_name: c
              | ^
             hint: the maximum takes precedence
            warning: `docker` has no effect in Ostler [OSTLER-C032]
             --> cluster.yaml:3:1
            3 | docker: {image: x}
              | ^^^^^^
        "#]],
    );
}

#[test]
fn nothing_to_start_a_machine_with() {
    let text = r#"
cluster_name: c
max_workers: 3
provider: {type: ostler-process}
available_node_types:
  head: {resources: {CPU: 1}}
  w: {resources: {CPU: 1}, node_config: {command: x}}
  v: {resources: {CPU: 1}}
"#;
    check(
        ray_in(text, &[]),
        expect![[r#"
            error: `head_node_type` is required [OSTLER-C012]
             --> cluster.yaml:2:1
            2 | cluster_name: c
              | ^
             hint: The node type of the head.

            error: `available_node_types.head.node_config.command` is required [OSTLER-C012]
             --> cluster.yaml:6:3
            6 |   head: {resources: {CPU: 1}}
              |   ^^^^
             hint: set it here or in the provider, to say what starts a machine

            error: `available_node_types.v.node_config.command` is required [OSTLER-C012]
             --> cluster.yaml:8:3
            8 |   v: {resources: {CPU: 1}}
              |   ^
             hint: set it here or in the provider, to say what starts a machine

            3 errors"#]],
    );
}

#[test]
fn a_cluster_file_of_ray_in_ostler_yaml() {
    let workload = |rest: &str| format!("workloads:\n  w:\n    kind: ray\n{rest}");
    check(general(&workload("    cluster_yaml: cluster.yaml\n")), expect![["fine"]]);
    check(
        general(&workload("    cluster_yaml: gone.yaml\n")),
        expect![[r#"
            error: cannot read gone.yaml: no such file [OSTLER-C004]
             --> ostler.yaml:4:19
            4 |     cluster_yaml: gone.yaml
              |                   ^^^^^^^^^

            1 error"#]],
    );
    check(
        general(&workload("    cluster_yaml: bad.yaml\n")),
        expect![[r#"
            error: not valid YAML: unclosed bracket '[' [OSTLER-C002]
             --> bad.yaml:1:15
            1 | cluster_name: [
              |               ^
             hint: check this line and the one above it for indentation, a missing `:`, or an open quote or bracket

            1 error"#]],
    );
    check(
        general(&workload("    cluster_yaml: cluster.yaml\n    pools: {}\n    policy: {}\n")),
        expect![[r#"
            error: `workloads.w.pools` and `cluster_yaml` exclude each other [OSTLER-C024]
             --> ostler.yaml:5:5
            5 |     pools: {}
              |     ^^^^^
             hint: remove one of them

            error: `workloads.w.policy` and `cluster_yaml` exclude each other [OSTLER-C024]
             --> ostler.yaml:6:5
            6 |     policy: {}
              |     ^^^^^^
             hint: remove one of them

            2 errors"#]],
    );
}

#[test]
fn an_api_for_all_needs_a_token() {
    let base = "workloads: {}\n";
    check(
        general(&format!("{base}api: {{listen: 0.0.0.0:8270}}\n")),
        expect![[r#"
            error: the API would be open to other hosts on 0.0.0.0:8270 without a token [OSTLER-C027]
             --> ostler.yaml:2:15
            2 | api: {listen: 0.0.0.0:8270}
              |               ^^^^^^^^^^^^
             hint: set `api.token_file`, or listen on 127.0.0.1

            1 error"#]],
    );
    check(general(&format!("{base}api: {{listen: 0.0.0.0:8270, token_file: t}}\n")), expect![["fine"]]);
    check(general(&format!("{base}api: {{listen: localhost:0}}\n")), expect![["fine"]]);
}
