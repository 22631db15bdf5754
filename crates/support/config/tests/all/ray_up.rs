//! `check --ray` accepts what `ray up` accepts, and shows how to start Ostler.

use expect_test::expect;
use ostler_config::{Code, Diagnostics, Loaded, Overrides, ProviderConfig, WorkloadKind, load_ray};
use std::path::Path;

const AWS: &str = "\
cluster_name: demo
max_workers: 4
provider: {type: aws, region: us-west-2}
auth: {ssh_user: ubuntu}
head_node_type: head
available_node_types:
  head:
    resources: {}
    node_config: {InstanceType: m5.large}
  cpu:
    resources: {CPU: 4}
    node_config: {InstanceType: m5.xlarge}
";
const LOCAL: &str =
    "cluster_name: lab\nprovider: {type: local, head_ip: 192.0.2.1, worker_ips: [192.0.2.2]}\n";

fn checked(text: &str) -> Result<Loaded, Diagnostics> {
    load_ray(
        text,
        Path::new("cluster.yaml"),
        &|_| None,
        &Overrides { check_only: true, ..Overrides::default() },
    )
}

fn accepted(text: &str) -> Loaded {
    checked(text).unwrap_or_else(|errors| panic!("{text}\n{errors}"))
}

fn start_hint(text: &str) -> Option<String> {
    accepted(text).warnings.into_iter().find(|one| one.code == Code::RayMonitor).map(|one| one.hint)
}

/// The suggested section, after making sure that it can be pasted and that it settles the warning.
fn suggestion(file: &str, commands: &str) -> String {
    let hint = start_hint(&format!("{file}{commands}")).expect("a warning");
    let section = hint.split_once('\n').expect("a section").1;
    assert_eq!(start_hint(&format!("{file}{section}\n")), None);
    format!("{section}\n")
}

#[test]
fn the_suggestion_keeps_rays_defaults() {
    expect![[r#"
        head_start_ray_commands:
          - ray stop
          - export RAY_enable_autoscaler_v2=1 RAY_max_resource_shapes_per_load_report=-1; ulimit -n 65536; ray start --head --port=6379 --object-manager-port=8076 --autoscaling-config=~/ray_bootstrap_config.yaml --dashboard-host=0.0.0.0
          - ostler start --ray ~/ray_bootstrap_config.yaml
        head_start_ray_commands:
          - ray stop
          - export RAY_enable_autoscaler_v2=1 RAY_max_resource_shapes_per_load_report=-1; ulimit -c unlimited; ray start --head --port=6379 --autoscaling-config=~/ray_bootstrap_config.yaml
          - ostler start --ray ~/ray_bootstrap_config.yaml
    "#]].assert_eq(&[AWS, LOCAL].map(|file| suggestion(file, "")).concat());
}

#[test]
fn the_suggestion_keeps_every_command_whole() {
    let commands = [
        "ulimit -n 65536; /opt/venv/bin/ray start --head --port=6379 --autoscaling-config=~/ray_bootstrap_config.yaml",
        "|\n    . ~/venv/bin/activate\n    ray start --head --autoscaling-config ~/ray_bootstrap_config.yaml\n    touch ~/started",
        "nohup ray start --head --port 6380 --autoscaling-config=~/ray_bootstrap_config.yaml &",
        "'ray start --head --resources=''{\"a\": 1}'' # no autoscaler'",
        "\"~/start.sh\\t--port=1\"",
    ];
    let of = |command| suggestion(AWS, &format!("head_start_ray_commands:\n  - ray stop\n  - {command}\n"));
    expect![[r#"
        head_start_ray_commands:
          - ray stop
          - export RAY_enable_autoscaler_v2=1 RAY_max_resource_shapes_per_load_report=-1; ulimit -n 65536; /opt/venv/bin/ray start --head --port=6379 --autoscaling-config=~/ray_bootstrap_config.yaml
          - ostler start --ray ~/ray_bootstrap_config.yaml
        head_start_ray_commands:
          - ray stop
          - |
            export RAY_enable_autoscaler_v2=1 RAY_max_resource_shapes_per_load_report=-1; . ~/venv/bin/activate
            ray start --head --autoscaling-config ~/ray_bootstrap_config.yaml
            touch ~/started
          - ostler start --ray ~/ray_bootstrap_config.yaml
        head_start_ray_commands:
          - ray stop
          - export RAY_enable_autoscaler_v2=1 RAY_max_resource_shapes_per_load_report=-1; nohup ray start --head --port 6380 --autoscaling-config=~/ray_bootstrap_config.yaml &
          - ostler start --ray ~/ray_bootstrap_config.yaml --address 127.0.0.1:6380
        head_start_ray_commands:
          - ray stop
          - |-
            export RAY_enable_autoscaler_v2=1 RAY_max_resource_shapes_per_load_report=-1; ray start --head --resources='{"a": 1}' # no autoscaler
          - ostler start --ray ~/ray_bootstrap_config.yaml
        head_start_ray_commands:
          - ray stop
          - "~/start.sh\t--port=1"
          - ostler start --ray ~/ray_bootstrap_config.yaml
    "#]].assert_eq(&commands.map(of).concat());
}

#[test]
fn the_suggestion_repeats_no_secret() {
    let hint =
        start_hint(&format!("{AWS}head_start_ray_commands: [ray start --head --redis-password=hunter2]\n"));
    assert!(hint.is_some_and(|hint| hint.contains("ostler start") && !hint.contains("hunter2")));
}

#[test]
fn a_head_that_starts_ostler_without_the_monitor_needs_no_change() {
    let line = "ray start --head --no-monitor && setsid -f ostler run --ray ~/ray_bootstrap_config.yaml";
    assert_eq!(start_hint(&format!("{AWS}head_start_ray_commands:\n  - {line}\n")), None);
}

#[test]
fn the_gcs_has_the_port_of_the_head() {
    let text = format!("{AWS}head_start_ray_commands: ['serve --port=1; ray start --head --port=6380']\n");
    let WorkloadKind::Ray(ray) = &accepted(&text).configuration.workloads[0].kind else {
        panic!("a Ray cluster")
    };
    assert_eq!(ray.address, "127.0.0.1:6380");
}

#[test]
fn the_head_has_rays_default_node_type() {
    for (provider, head) in [("aws", "ray.head.default"), ("gcp", "ray_head_default")] {
        let text = AWS.replace("head_node_type: head\n", "").replace("  head:", &format!("  {head}:"));
        let loaded = accepted(&text.replace("aws", provider));
        assert_eq!(loaded.configuration.workloads[0].policy.head_pool(), Some(&head.into()));
    }
}

#[test]
fn the_maximum_wins_over_a_minimum() {
    let loaded = accepted(&AWS.replace("    resources: {}", "    min_workers: 1\n    resources: {}"));
    assert!(loaded.warnings.iter().any(|one| one.code == Code::MinAboveMax));
    assert_eq!(loaded.configuration.workloads[0].offerings[0].offering.min, 0);
}

#[test]
fn any_cluster_name_reaches_the_provider_but_not_the_path_of_the_store() {
    for (name, workload) in [("ml@research", "ml-research"), ("../a b", "a-b"), ("研究", "default")] {
        let configuration = accepted(&AWS.replace("demo", name)).configuration;
        let ProviderConfig::Ray(provider) = &configuration.providers["aws"] else {
            panic!("a node provider")
        };
        assert_eq!(
            (provider.cluster_name.as_str(), configuration.workloads[0].id.as_str()),
            (name, workload)
        );
        assert_eq!(configuration.store.path, Path::new(&format!("/var/lib/ostler/{workload}.db")));
    }
}

#[test]
fn a_dry_run_warns_of_resources_that_only_ray_up_fills_in() {
    let overrides = Overrides { observe_only: true, ..Overrides::default() };
    let loaded = load_ray(&AWS.replace("{CPU: 4}", "{}"), Path::new("cluster.yaml"), &|_| None, &overrides);
    let codes: Vec<Code> = loaded.expect("it is valid").warnings.iter().map(|one| one.code).collect();
    assert_eq!(codes, [Code::NotPrepared]);
}

#[test]
fn unusual_values_that_ray_accepts() {
    for (usual, unusual) in [
        ("max_workers: 4", "max_workers: 4\nupscaling_speed: 9999999"),
        (
            "max_workers: 4",
            "max_workers: 99999999999\nupscaling_speed: .inf\nidle_timeout_minutes: 999999999",
        ),
        ("max_workers: 4", "max_workers: 4.0"),
        ("max_workers: 4", "max_workers: 010"),
        ("max_workers: 4", "max_workers: 1.0e+2\nmin_workers: -1"),
        ("max_workers: 4", "setup_commands: []#none\nrsync_exclude:\n  - 'é'#one"),
        ("  cpu:", "  cpu/spot:\n    max_workers: -1\n    priority: 99999999999\n    idle_timeout_s: -1"),
        ("ssh_user: ubuntu", "ssh_user: ubuntu, ssh_private_key: ''"),
    ] {
        accepted(&AWS.replace(usual, unusual));
    }
    accepted(&LOCAL.replace("type: local", "type: local, cache_stopped_nodes: false"));
    accepted(&format!("{LOCAL}head_node_type: anything\n"));
}

#[test]
fn what_ray_refuses_is_refused() {
    let without_types = AWS.split("head_node_type").next().expect("a beginning");
    let texts = [
        format!("{without_types}head_node_type: nope\n"),
        format!("{without_types}head_node: {{InstanceType: m5.large}}\n"),
        format!("{AWS}docker: {{image: a, contianer_name: b}}\n"),
        format!("{AWS}    min_workers: 5\n    max_workers: 5\n"),
    ];
    let errors = texts.iter().flat_map(|text| checked(text).expect_err("it is refused").all);
    let errors = errors.filter(|one| one.severity == ostler_config::Severity::Error);
    expect![[r#"
        `head_node_type`: there is no node type `nope`; use `ray.head.default` or `ray.worker.default`
        `head_node`: `ray up` refuses this setting of Ray 1; move it to `node_config` of a node type
        `docker`: `ray up` refuses an incomplete container; set both `image` and `container_name`
        `docker.contianer_name`: `ray up` refuses this unknown setting; did you mean `container_name`?
        `max_workers`: `ray up` refuses a maximum of 4; the node types' `min_workers` add up to 5
    "#]]
    .assert_eq(&errors.map(|one| format!("{}; {}\n", one.message, one.hint)).collect::<String>());
}

#[test]
fn a_setup_that_ray_would_do_only_once_gets_a_warning() {
    let is_warned = |text: &str| {
        accepted(text).warnings.iter().any(|warning| warning.message.contains("cache_stopped_nodes"))
    };
    assert!(!is_warned(AWS), "there is no setup to repeat");
    for setup in ["setup_commands: [pip install torch]\n", "docker: {image: ray, container_name: ray}\n"] {
        let file = format!("{AWS}{setup}");
        assert!(is_warned(&file));
        assert!(is_warned(&file.replace("type: aws", "type: aws, cache_stopped_nodes: True")));
        assert!(!is_warned(&file.replace("type: aws", "type: aws, cache_stopped_nodes: False")));
        assert!(!is_warned(&format!("{LOCAL}{setup}")));
    }
}
