//! Ray cluster files are interpreted as Ray interprets them.

use crate::common::{check, ray_in};
use expect_test::{Expect, expect};
use ostler_config::{
    Configuration, Overrides, ProviderConfig, RayAuth, RayConfig, RayTls, WorkloadKind, load_ray,
};
use ostler_model::{RayPolicy, Scoring};
use std::fmt::Write;
use std::path::Path;

const MINIMAL: &str = include_str!("../data/minimal.yaml");
const MANY: &str = include_str!("../data/many_types.yaml");

/// A configuration as text, without what is at its default.
fn show(configuration: &Configuration) -> String {
    let mut text = String::new();
    for workload in &configuration.workloads {
        let policy = &workload.policy;
        let ray = policy.ray().expect("a Ray cluster");
        let _ = writeln!(
            text,
            "{} head {:?} max {:?} idle {:?} speed {} % launches {} replace {} gpu last {}",
            workload.id,
            ray.head_pool,
            policy.max_workers,
            ray.idle_timeout,
            policy.upscaling_speed_percent,
            policy.max_concurrent_launches,
            policy.replace_outdated,
            ray.conserve_gpu,
        );
        for config in &workload.offerings {
            let offering = &config.offering;
            let _ = writeln!(
                text,
                "  {} of {}: {}; {:?} {}..{} idle {:?} priority {}\n    {}",
                offering.id,
                offering.pool.provider,
                offering.resources,
                offering.labels,
                offering.min,
                offering.max,
                offering.pool.idle_timeout,
                offering.pool.priority,
                config.template,
            );
        }
    }
    for (id, provider) in &configuration.providers {
        let ProviderConfig::Process(process) = provider else { panic!("a provider of processes") };
        let _ = writeln!(text, "{id}: {process:?}");
    }
    let _ = writeln!(text, "store {}", configuration.store.path.display());
    text
}

fn check_read(text: &str, expected: Expect) {
    let loaded = ray_in(text, &[("HOME", "/home/me")]).unwrap_or_else(|errors| panic!("{errors}"));
    expected.assert_eq(&show(&loaded.configuration));
}

#[test]
fn a_small_file_gets_rays_defaults() {
    check_read(
        MINIMAL,
        expect![[r#"
            small head Some("head") max Some(4) idle Some(5 min) speed 4294967295 % launches 10 replace false gpu last true
              head of local: CPU 0; {} 0..0 idle None priority 0
                null
              worker of local: CPU 2; {} 1..4 idle None priority 0
                null
            local: ProcessConfig { command: Some(Shell("ray start --address=$RAY_ADDRESS --block")), user: None, environment: {}, stop_grace: 10 s, state_dir: "/home/me/.local/state/ostler/small-local", max_machines: 64 }
            store /home/me/.local/state/ostler/small.db
        "#]],
    );
}

#[test]
fn many_types_with_merged_sections() {
    check_read(
        MANY,
        expect![[r#"
            vision-team head Some("head.default") max Some(40) idle Some(30 s) speed 250 % launches 10 replace true gpu last true
              head.default of local: nothing; {} 0..0 idle None priority 0
                {}
              cpu.small of local: CPU 4, memory 17179869184; {"ray.io/market-type": "spot", "team": "vision"} 1..20 idle None priority 0
                {}
              cpu.large of local: CPU 32, custom resource 0.25, memory 137438953472; {"ray.io/market-type": "spot", "team": "vision"} 0..20 idle Some(90 s) priority -5
                {}
              gpu of local: CPU 16, GPU 4, accelerator_type:A100 1; {"ray.io/market-type": "spot", "team": "vision"} 1..2 idle None priority 0
                {"command":"exec ray start --address=127.0.0.1:6379 --num-gpus=4 --block","environment":{"CUDA_VISIBLE_DEVICES":""}}
            local: ProcessConfig { command: Some(Words(["ray", "start", "--address=127.0.0.1:6379", "--block"])), user: None, environment: {"RAY_BACKEND_LOG_LEVEL"}, stop_grace: 2.5 s, state_dir: "machines", max_machines: 64 }
            store /home/me/.local/state/ostler/vision-team.db
        "#]],
    );
    check(ray_in(MANY, &[]), expect![["fine"]]);
}

#[test]
fn a_cloud_is_refused_and_nothing_else_is_wrong() {
    check(
        ray_in(include_str!("../data/cloud.yaml"), &[]),
        expect![[r#"
            error: `provider`: `aws` needs what `ray up` adds to this file [OSTLER-C038]
              --> cluster.yaml:11:1
            11 | provider:
               | ^^^^^^^^
             hint: run Ostler on the head, with the file that `ray up` puts there: `~/ray_bootstrap_config.yaml`

            1 error"#]],
    );
}

#[test]
fn a_provider_of_ray_that_makes_no_machines_is_refused_by_a_code_of_its_own() {
    for name in ["kuberay", "readonly", "spark"] {
        let errors = ray_in(&MINIMAL.replace("ostler-process", name), &[]).expect_err("refused");
        assert_eq!(errors.all[0].code.text(), "OSTLER-C023", "{errors}");
    }
}

fn ray_of(variables: &[(&str, &str)]) -> (Configuration, RayConfig) {
    let loaded = ray_in(MINIMAL, variables).unwrap_or_else(|errors| panic!("{errors}"));
    let WorkloadKind::Ray(ray) = loaded.configuration.workloads[0].kind.clone() else {
        panic!("a Ray cluster")
    };
    (loaded.configuration, ray)
}

#[test]
fn rays_variables_are_honoured() {
    let (configuration, ray) = ray_of(&[
        ("AUTOSCALER_UPDATE_INTERVAL_S", "5"),
        ("AUTOSCALER_MAX_CONCURRENT_LAUNCHES", "inf"),
        ("AUTOSCALER_CONSERVE_GPU_NODES", "0"),
        ("RAY_AUTOSCALER_AVAILABILITY_RECOVERY_S", "60"),
        ("RAY_AUTOSCALER_PENDING_NODE_IDLE_TIMEOUT_S", "120"),
        ("RAY_AUTOSCALER_RECONCILE_REQUEST_STATUS_TIMEOUT_S", "1"),
        ("RAY_AUTOSCALER_RECONCILE_MAX_NUM_RETRY_REQUEST_TO_ALLOCATE", "2"),
        ("RAY_AUTOSCALER_RECONCILE_ALLOCATE_STATUS_TIMEOUT_S", "3"),
        ("RAY_AUTOSCALER_RECONCILE_RAY_INSTALL_STATUS_TIMEOUT_S", "4"),
        ("RAY_AUTOSCALER_RECONCILE_RAY_STOP_REQUESTED_STATUS_TIMEOUT_S", "6"),
        ("RAY_AUTOSCALER_RECONCILE_TERMINATING_STATUS_TIMEOUT_S", "7"),
        ("RAY_AUTOSCALER_RECONCILE_TRANSIENT_STATUS_WARN_INTERVAL_S", "8"),
        ("RAY_ADDRESS", "10.0.0.1:6380"),
    ]);
    let policy = &configuration.workloads[0].policy;
    expect![[r#"
        RayConfig { address: "10.0.0.1:6380", auth: None, tls: None, poll_interval: 5 s, metrics_port: None, idle_stop: None }
        Policy {
            workload: Ray(
                RayPolicy {
                    scoring: Ray,
                    head_pool: Some(
                        "head",
                    ),
                    idle_timeout: Some(
                        5 min,
                    ),
                    pending_idle_timeout: Some(
                        2 min,
                    ),
                    removes_unneeded_on_join: false,
                    consolidate: false,
                    conserve_gpu: false,
                    not_taken_after: 5 min,
                    reserved: {},
                    hosts_per_slice: {},
                    idle_stop: None,
                    headroom: [],
                    shadow: false,
                },
            ),
            max_workers: Some(
                4,
            ),
            limits: None,
            max_spot_share: None,
            schedule: [],
            auto_headroom: None,
            upscaling_speed_percent: 4294967295,
            max_concurrent_launches: 4294967295,
            replace_outdated: false,
            availability_recovery: 1 min,
            launch_backoff: 30 s,
            launch_backoff_max: 10 min,
            probes_shortages: true,
            drain_grace: 10 min,
            install: false,
            self_joining_offerings: {},
            ownership: Ownership {
                shared_providers: {},
                reachable_providers: {},
                observer: None,
                mark: None,
                sites: {},
            },
            timeouts: Timeouts {
                request: 1 s,
                request_retries: 2,
                allocate: 3 s,
                install: 4 s,
                drain_request: 6 s,
                terminate: 7 s,
                node_missing: 10 s,
                warn: 8 s,
            },
            start_timeouts: {},
            shutdown: None,
        }
    "#]]
    .assert_eq(&format!("{ray:?}\n{policy:#?}\n"));
}

#[test]
fn without_variables_rays_defaults_hold() {
    let (configuration, ray) = ray_of(&[]);
    let policy = configuration.workloads[0].policy.clone();
    let head_pool = policy.head_pool().cloned();
    let max_workers = policy.max_workers;
    let rays = ostler_model::Policy::from(RayPolicy { head_pool, ..RayPolicy::default() });
    assert_eq!(policy, ostler_model::Policy { max_workers, upscaling_speed_percent: u32::MAX, ..rays });
    assert_eq!((ray.address.as_str(), ray.poll_interval.0), ("127.0.0.1:6379", 1000));
}

#[test]
fn invalid_variables_are_errors() {
    check(
        ray_in(
            MINIMAL,
            &[
                ("AUTOSCALER_UPDATE_INTERVAL_S", "0"),
                ("AUTOSCALER_MAX_CONCURRENT_LAUNCHES", "ten"),
                ("RAY_ADDRESS", "ray://10.0.0.1:10001"),
                ("RAY_AUTH_MODE", "sure"),
            ],
        ),
        expect![[r#"
            error: `AUTOSCALER_UPDATE_INTERVAL_S`: `0` is not a valid value [OSTLER-C026]
             --> environment
             hint: use a whole number of at least 1, or `inf`

            error: `AUTOSCALER_MAX_CONCURRENT_LAUNCHES`: `ten` is not a valid value [OSTLER-C026]
             --> environment
             hint: use a whole number of at least 0, or `inf`

            error: `RAY_ADDRESS`: the address `ray://10.0.0.1:10001` is for Ray clients [OSTLER-C026]
             --> environment
             hint: use the address of the GCS, such as `127.0.0.1:6379`

            error: `RAY_AUTH_MODE`: `sure` is not a valid value [OSTLER-C026]
             --> environment
             hint: use `token` or `disabled`

            4 errors"#]],
    );
}

#[test]
fn the_token_is_where_ray_looks_for_it() {
    let home = ("HOME", "/home/me");
    let auth = |variables: &[(&str, &str)]| ray_of(variables).1.auth;
    let default = || "/home/me/.ray/auth_token".into();
    assert_eq!(auth(&[]), RayAuth::None);
    assert_eq!(auth(&[home]), RayAuth::FileIfThere(default()));
    assert_eq!(auth(&[home, ("RAY_AUTH_MODE", "token")]), RayAuth::File(default()));
    assert_eq!(auth(&[home, ("RAY_AUTH_MODE", "disabled"), ("RAY_AUTH_TOKEN", "x")]), RayAuth::None);
    assert_eq!(auth(&[home, ("RAY_AUTH_TOKEN_PATH", "/t")]), RayAuth::File("/t".into()));
    let mounted = auth(&[home, ("RAY_AUTH_MODE", "token"), ("RAY_ENABLE_K8S_TOKEN_AUTH", "true")]);
    assert_eq!(mounted, RayAuth::File("/var/run/secrets/ray.io/serviceaccount/token".into()));
    let both = auth(&[("RAY_AUTH_TOKEN", "sesame"), ("RAY_AUTH_TOKEN_PATH", "/t")]);
    assert_eq!(both, RayAuth::Variable("RAY_AUTH_TOKEN".into()));
}

#[test]
fn certificates_are_those_that_ray_uses() {
    let files =
        [("RAY_TLS_CA_CERT", "/ca"), ("RAY_TLS_SERVER_CERT", "/cert"), ("RAY_TLS_SERVER_KEY", "/key")];
    let tls = |wanted: &'static str| ray_of(&[&[("RAY_USE_TLS", wanted)], &files[..]].concat()).1.tls;
    let expected = RayTls { ca_file: "/ca".into(), cert_file: "/cert".into(), key_file: "/key".into() };
    assert_eq!(tls("1"), Some(expected.clone()));
    assert_eq!(tls("True"), Some(expected));
    assert_eq!(tls("0"), None);
}

#[test]
fn the_launch_hash_follows_what_makes_a_machine_and_nothing_else() {
    let hash = |text: &str| {
        let loaded = ray_in(text, &[]).unwrap_or_else(|errors| panic!("{errors}"));
        loaded.configuration.workloads[0].offerings[1].offering.launch_hash.clone()
    };
    let first = hash(MINIMAL);
    for (same, with) in [("CPU: 2", "CPU: 3"), ("max_workers: 4", "max_workers: 3"), ("small", "other")] {
        assert_eq!(hash(&MINIMAL.replace(same, with)), first, "{with}");
    }
    let more = |line: &str| hash(&format!("{MINIMAL}{line}\n"));
    assert_eq!(more("head_setup_commands: [x]"), first);
    for changed in [
        hash(&MINIMAL.replace("--block", "--block --verbose")),
        hash(&MINIMAL.replace("min_workers: 1", "node_config: {command: x}")),
        more("setup_commands: [x]"),
        more("worker_setup_commands: [x]"),
        more("worker_start_ray_commands: [x]"),
        more("initialization_commands: [x]"),
    ] {
        assert_ne!(changed, first);
    }
}

#[test]
fn the_command_line_has_the_last_word() {
    let overrides = Overrides {
        address: Some("10.1.1.1:6379".into()),
        store_path: Some("/s/x.db".into()),
        listen: Some("127.0.0.1:0".parse().expect("an address")),
        scoring: Some(Scoring::RayExact),
        ..Overrides::default()
    };
    let env = crate::common::env(&[("RAY_ADDRESS", "10.0.0.1:6380")]);
    let loaded = load_ray(MINIMAL, Path::new("c.yaml"), &env, &overrides).expect("fine");
    let WorkloadKind::Ray(ray) = &loaded.configuration.workloads[0].kind else { panic!("a Ray cluster") };
    assert_eq!(ray.address, "10.1.1.1:6379");
    assert!(loaded.configuration.workloads[0].policy.is_ray_exact());
    assert_eq!(loaded.configuration.store.path, Path::new("/s/x.db"));
    let ProviderConfig::Process(process) = &loaded.configuration.providers["local"] else {
        panic!("a provider of processes")
    };
    assert_eq!(process.state_dir, Path::new("/s/x-local"));

    let open = Overrides { listen: Some("0.0.0.0:80".parse().expect("an address")), ..Overrides::default() };
    check(
        load_ray(MINIMAL, Path::new("c.yaml"), &env, &open),
        expect![[r#"
            error: the API would be open to other hosts on 0.0.0.0:80 without a token [OSTLER-C027]
             --> command line
             hint: set `api.token_file`, or listen on 127.0.0.1

            1 error"#]],
    );
}

#[test]
fn a_cluster_that_is_only_looked_at_may_have_any_provider() {
    let text = "cluster_name: prod\nmax_workers: 4\nprovider:\n  type: aws\n  region: eu-west-1\nhead_node_type: head\n\
                available_node_types:\n  head:\n    resources: {CPU: 0}\n    node_config: {}\n  w:\n    \
                resources: {CPU: 2}\n    max_workers: 4\n    node_config: {InstanceType: m5.large, TagSpecifications: \
                [{ResourceType: instance, Tags: [{Key: team, Value: blue}]}, {ResourceType: volume, Tags: [{Key: a, Value: b}]}]}\n";
    let load = |look_only| {
        let overrides = Overrides { observe_only: look_only, ..Overrides::default() };
        ostler_config::load_ray(text, std::path::Path::new("c.yaml"), &|_| None, &overrides)
    };
    assert!(load(false).expect_err("it is not complete").to_string().contains("needs what `ray up` adds"));
    let looked = load(true).expect("the provider is not looked at").configuration;
    assert_eq!(looked.workloads[0].offerings.len(), 2);
    assert!(looked.providers.is_empty());
    let tags = looked.workloads[0].offerings.iter().map(|offering| format!("{:?}", offering.tags));
    assert_eq!(tags.collect::<Vec<_>>(), ["{}", r#"{"team": "blue"}"#]);
}

/// Written the way the example files in Ray's repository are.
#[test]
fn what_ray_accepts_is_accepted() {
    let cloud = r#"
cluster_name: default
provider:
    type: aws
    region: us-west-2
    availability_zone: us-west-2a,us-west-2b
    project_id: null
    vsphere_config:
#       credentials:
#           user: admin
        frozen_vm:
            name: frozen
            library_item:
auth:
    ssh_user: ubuntu
#    ssh_private_key: /path/to/your/key.pem
available_node_types:
    ray.head.default:
        node_config: {InstanceType: m5.large}
    ray.worker.default:
        resources: {"CPU": 2, "Memory": 4096}
        min_workers: 1
        node_config:
            machineType:
head_node_type: ray.head.default
file_mounts: {
#    "/path1/on/remote/machine": "/path1/on/local/machine",
}
rsync_exclude: [
    "**/.git",
]
docker: {}
setup_commands:
    # - pip install -U ray
    # Nothing to set up.
initialization_commands:
    - >-
      (stat $HOME/env &> /dev/null &&
      echo 'PATH="$HOME/env/bin:$PATH"' >> ~/.bashrc) || true
head_start_ray_commands:
    - ray stop
    - ulimit -n 65536; ray start --head --port=6379
"#;
    let only_the_provider = expect![[r#"
        warning: `provider.cache_stopped_nodes`: Ray's autoscaler restarts stopped workers, but Ostler terminates them and sets up each one anew [OSTLER-C032]
         --> cluster.yaml:3:1
        3 | provider:
          | ^^^^^^^^
         hint: put slow setup into the machine image, and write `cache_stopped_nodes: False`

        error: `provider`: `aws` needs what `ray up` adds to this file [OSTLER-C038]
         --> cluster.yaml:3:1
        3 | provider:
          | ^^^^^^^^
         hint: run Ostler on the head, with the file that `ray up` puts there: `~/ray_bootstrap_config.yaml`

        warning: `available_node_types.ray.worker.default.resources.Memory` is a custom resource to Ray, so work that needs `memory` does not launch these machines [OSTLER-C041]
          --> cluster.yaml:21:31
        21 |         resources: {"CPU": 2, "Memory": 4096}
           |                               ^^^^^^^^
         hint: write `memory`

        warning: `available_node_types.ray.worker.default.resources.Memory`: `4096` means 4096 bytes [OSTLER-C041]
          --> cluster.yaml:21:41
        21 |         resources: {"CPU": 2, "Memory": 4096}
           |                                         ^^^^
         hint: write `4398046511104` for 4096 GiB

        1 error, 3 warnings"#]];
    check(ray_in(cloud, &[]), only_the_provider);
    let none_of_its_own = "cluster_name: minimal\nprovider:\n    type: local\n    head_ip: a\n    worker_ips: [b, c]\nauth:\n    ssh_user: me\n";
    check(ray_in(none_of_its_own, &[]), expect!["fine"]);
}

/// PyYAML takes the last of several equal keys, and ends a flow collection in any column.
#[test]
fn yaml_means_what_it_means_to_ray() {
    let text = MINIMAL.replace("max_workers: 4\nprovider", "max_workers: 3\nmax_workers: 4\nprovider");
    let text = text.replace("{CPU: 2}", "{\n  CPU: 2,\nGPU: 1\n}");
    let loaded = ray_in(&text, &[]).unwrap_or_else(|errors| panic!("{errors}"));
    let workload = &loaded.configuration.workloads[0];
    assert_eq!(workload.policy.max_workers, Some(4));
    assert_eq!(workload.offerings[1].offering.resources.to_string(), "CPU 2, GPU 1");
    check(
        Ok(loaded),
        expect![[r#"
        warning: duplicate key `max_workers`, first used in line 2 [OSTLER-C011]
         --> cluster.yaml:3:1
        3 | max_workers: 4
          | ^^^^^^^^^^^
         hint: Ray uses the last one
    "#]],
    );
}

#[test]
fn prices_are_those_of_node_types() {
    let with = |prices: &str| {
        let text =
            MINIMAL.replace("type: ostler-process", &format!("type: ostler-process\n  prices: {prices}"));
        ray_in(&text, &[])
    };
    let loaded = with("{worker: 0.19}").unwrap_or_else(|errors| panic!("{errors}"));
    let offerings = &loaded.configuration.workloads[0].offerings;
    assert_eq!(offerings.iter().map(|one| one.offering.price.to_string()).collect::<Vec<_>>(), ["0", "0.19"]);
    check(
        with("{wroker: 0.19, worker: cheap}"),
        expect![[r#"
            error: `provider.prices.worker` must be a number, not text [OSTLER-C013]
             --> cluster.yaml:5:34
            5 |   prices: {wroker: 0.19, worker: cheap}
              |                                  ^^^^^

            1 error"#]],
    );
    check(
        with("{wroker: 0.19}"),
        expect![[r#"
            error: `provider.prices.wroker`: there is no such node type [OSTLER-C021]
             --> cluster.yaml:5:12
            5 |   prices: {wroker: 0.19}
              |            ^^^^^^
             hint: did you mean `worker`?

            1 error"#]],
    );
}

/// What `ray up` puts on the head, for a file with one changed line.
#[test]
fn the_file_on_a_head_is_read_as_it_is() {
    let loaded = ray_in(include_str!("../data/ray_bootstrap_config.yaml"), &[])
        .unwrap_or_else(|errors| panic!("{errors}"));
    assert_eq!(loaded.warnings.len(), 1, "{:?}", loaded.warnings);
    assert!(loaded.warnings[0].to_string().contains("`provider.cache_stopped_nodes`"));
    let workload = &loaded.configuration.workloads[0];
    let offerings: String = workload
        .offerings
        .iter()
        .map(|one| {
            let (one, template) = (&one.offering, &one.template);
            let (setup, start) = (&template["setup_commands"], &template["start_commands"]);
            let image = &template["node_config"]["ImageId"];
            format!(
                "{} {}..{} {} {}: {image} {setup} {start}\n",
                one.id, one.min, one.max, one.instance_type, one.resources
            )
        })
        .collect();
    expect![[r#"
        head 0..0 m5.large CPU 2: "ami-03cf127a" ["pip install 'ray[default]==2.60.0'"] ["ray stop","ulimit -n 65536; ray start --address=$RAY_HEAD_IP:6379 --object-manager-port=8076"]
        gpu 0..4 g4dn.xlarge CPU 4, GPU 1, accelerator_type:T4 1, memory 12025908428: "ami-03cf127a" ["pip install torch"] ["ray stop","ulimit -n 65536; ray start --address=$RAY_HEAD_IP:6379 --object-manager-port=8076"]
        cpu 1..8 m5.4xlarge CPU 16, memory 48103633715: "ami-03cf127a" ["pip install 'ray[default]==2.60.0'"] ["ray stop","ulimit -n 65536; ray start --address=$RAY_HEAD_IP:6379 --object-manager-port=8076"]
    "#]].assert_eq(&offerings);
    expect![[r#"
        {
            "aws": Ray(
                RayNodeProviderConfig {
                    provider: …,
                    cluster_name: "vision",
                    login: LoginConfig {
                        user: Some(
                            "ubuntu",
                        ),
                        key_file: Some(
                            "~/ray_bootstrap_key.pem",
                        ),
                        proxy_command: None,
                    },
                    python: None,
                    environment: {},
                    timeout: 2 min,
                    appears_within: 30 s,
                    gone_within: 10 min,
                    site: "vision",
                    state_dir: "/var/lib/ostler/vision-aws",
                },
            ),
        }"#]]
    .assert_eq(&format!("{:#?}", loaded.configuration.providers));
}

/// Ray's own file for hosts on premises.
#[test]
fn hosts_are_all_workers_by_default() {
    let text = |more: &str| {
        format!(
            "cluster_name: lab\nprovider: {{type: local, head_ip: a, worker_ips: [b, 'me@c:2222']}}\nauth: {{ssh_user: ray}}\n{more}"
        )
    };
    let bounds = |more: &str| {
        let loaded = ray_in(&text(more), &[]).unwrap_or_else(|errors| panic!("{errors}"));
        let offering = &loaded.configuration.workloads[0].offerings[0].offering;
        (offering.id.to_string(), offering.min, offering.max)
    };
    assert_eq!(bounds(""), ("local.cluster.node".into(), 2, 2));
    assert_eq!(bounds("min_workers: 0\nmax_workers: 5"), ("local.cluster.node".into(), 0, 2));
    assert_eq!(bounds("max_workers: 1"), ("local.cluster.node".into(), 1, 1));
}

#[test]
fn auth_mode_comes_before_the_variable() {
    let auth = |mode: &str, variable: &str| {
        let loaded =
            ray_in(&format!("{MINIMAL}\nauth_mode: {mode}"), &[("HOME", "/h"), ("RAY_AUTH_MODE", variable)]);
        match loaded.expect("it is valid").configuration.workloads.remove(0).kind {
            WorkloadKind::Ray(ray) => ray.auth,
            _ => panic!("a Ray cluster"),
        }
    };
    assert_eq!(auth("disabled", "token"), RayAuth::None);
    assert_eq!(auth("token", "disabled"), RayAuth::File("/h/.ray/auth_token".into()));
}

#[test]
fn a_key_that_only_a_newer_ray_knows_gets_a_warning() {
    let newer = format!("{MINIMAL}\nwarp_drive: true");
    let search_path = [("PATH", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/newer-ray/bin"))];
    assert!(ray_in(&newer, &[]).is_err());
    assert!(ray_in(&newer.replace("warp", "wrap"), &search_path).is_err());

    for loaded in [ray_in(&newer, &search_path), ray_in(&format!("{newer}\nno_restart: false"), &[])] {
        let warnings = format!("{:?}", loaded.expect("it is accepted").warnings);
        assert_eq!(warnings.matches("`warp_drive` has no effect").count(), 1, "{warnings}");
    }
}
