//! Loading `ostler.yaml`: its workloads, providers and defaults.

use crate::common::{check, general, ray_in};
use expect_test::expect;
use ostler_config::{Command, ProviderConfig, WorkloadKind};
use ostler_model::{Millis, Policy, Quantity};
use std::path::Path;

const TEXT: &str = r#"
workloads:
  main:
    kind: ray
    address: 127.0.0.1:6379
    policy: {head_pool: head, pending_idle_timeout: 90s, upscaling_speed: 0.25, timeouts: {request: 1.5min}}
    pools:
      head: {provider: here, resources: {CPU: 1}, max: 0}
      cpu:
        provider: here
        resources: {CPU: 4, memory: 8GiB, slots: 0.5}
        labels: {zone: a}
        min: 1
        max: 10
        idle_timeout: never
        template: {environment: {A: b}}
providers:
  here: {type: process, command: [ray, start, --block]}
"#;

#[test]
fn what_is_said_is_taken_and_the_rest_is_default() {
    let configuration = general(TEXT).unwrap_or_else(|errors| panic!("{errors}")).configuration;
    let workload = &configuration.workloads[0];
    let policy = &workload.policy;
    assert_eq!(policy.ray().and_then(|ray| ray.pending_idle_timeout), Some(Millis::secs(90)));
    assert_eq!((policy.upscaling_speed_percent, policy.timeouts.request), (25, Millis::secs(90)));
    let offering = &workload.offerings[1].offering;
    assert_eq!(offering.resources.get("memory"), Quantity::units(8 << 30));
    assert_eq!(offering.resources.get("slots").to_string(), "0.5");
    assert!(
        offering.pool.idle_timeout > Some(Millis::secs(86_400 * 365)),
        "never: {:?}",
        offering.pool.idle_timeout
    );
    assert_eq!(workload.offerings[1].template, serde_json::json!({"environment": {"A": "b"}}));
    let ProviderConfig::Process(process) = &configuration.providers["here"] else {
        panic!("a provider of processes")
    };
    assert_eq!(process.command, Some(Command::Words(vec!["ray".into(), "start".into(), "--block".into()])));
    assert_eq!(process.state_dir, Path::new("/home/me/.local/state/ostler/ostler-here"));
    assert_eq!(configuration.store.path, Path::new("/home/me/.local/state/ostler/ostler.db"));
    assert!(configuration.api.listen.ip().is_loopback());
}

#[test]
fn defaults_are_those_of_the_model() {
    let text = "workloads:\n  w:\n    kind: ray\n";
    let configuration = general(text).unwrap_or_else(|errors| panic!("{errors}")).configuration;
    let workload = &configuration.workloads[0];
    assert_eq!(
        workload.policy,
        Policy { upscaling_speed_percent: Policy::NO_SPEED_LIMIT, ..Policy::default() }
    );
    let WorkloadKind::Ray(ray) = &workload.kind else { panic!("a Ray cluster") };
    assert_eq!(ray.poll_interval, Millis::secs(1));
}

#[test]
fn a_file_of_ray_is_recognized() {
    let ray = include_str!("../data/cloud.yaml");
    check(
        general(ray),
        expect![[r#"
        error: this is a Ray cluster file [OSTLER-C005]
         --> ostler.yaml:1:1
        1 | # As for a cloud: everything in it is read, and the provider is refused.
          | ^
         hint: add `--ray`

        1 error"#]],
    );
}

#[test]
fn pools_have_prices() {
    let text = TEXT.replace("min: 1", "min: 1\n        price: 0.192");
    let configuration = general(&text).unwrap_or_else(|errors| panic!("{errors}")).configuration;
    let prices = configuration.workloads[0].offerings.iter().map(|one| one.offering.price.to_string());
    assert_eq!(prices.collect::<Vec<_>>(), ["0", "0.192"]);
}

#[test]
fn old_names_still_work() {
    check(
        general(&TEXT.replace("type: process", "type: local")),
        expect![[r#"
        warning: `providers.here.type`: `local` is now called `process` [OSTLER-C034]
          --> ostler.yaml:18:16
        18 |   here: {type: local, command: [ray, start, --block]}
           |                ^^^^^
         hint: write `process`
    "#]],
    );
    let ray = include_str!("../data/minimal.yaml").replace("ostler-process", "ostler-local");
    check(
        ray_in(&ray, &[]),
        expect![[r#"
        warning: `provider.type`: `ostler-local` is now called `ostler-process` [OSTLER-C034]
         --> cluster.yaml:4:9
        4 |   type: ostler-local
          |         ^^^^^^^^^^^^
         hint: write `ostler-process`
    "#]],
    );
}

#[test]
fn tags_of_a_pool_are_added_to_those_of_its_workload() {
    let text = TEXT
        .replace("kind: ray", "kind: ray\n    tags: {team: blue, stage: test}")
        .replace("min: 1", "min: 1\n        tags: {stage: prod, owner: ''}");
    let configuration = general(&text).unwrap_or_else(|errors| panic!("{errors}")).configuration;
    let tags = configuration.workloads[0].offerings.iter().map(|offering| format!("{:?}", offering.tags));
    let expected =
        [r#"{"stage": "test", "team": "blue"}"#, r#"{"owner": "", "stage": "prod", "team": "blue"}"#];
    assert_eq!(tags.collect::<Vec<_>>(), expected);
}

#[test]
fn tags_do_not_make_machines_outdated() {
    let hash = |text: &str| {
        let configuration = general(text).unwrap_or_else(|errors| panic!("{errors}")).configuration;
        configuration.workloads[0].offerings[1].offering.launch_hash.clone()
    };
    assert_eq!(hash(TEXT), hash(&TEXT.replace("min: 1", "min: 1\n        tags: {team: blue}")));
}

#[test]
fn ostlers_own_tags_cannot_be_set() {
    let text = TEXT.replace("min: 1", "min: 1\n        tags: {ostler-pool: other, cost: 12}");
    check(
        general(&text),
        expect![[r#"
        error: `workloads.main.pools.cpu.tags.ostler-pool`: `ostler-pool` is not a valid tag name [OSTLER-C015]
          --> ostler.yaml:14:16
        14 |         tags: {ostler-pool: other, cost: 12}
           |                ^^^^^^^^^^^
         hint: names that begin with `ostler-` are for Ostler's own tags

        error: `workloads.main.pools.cpu.tags.cost` must be text, not a number [OSTLER-C013]
          --> ostler.yaml:14:42
        14 |         tags: {ostler-pool: other, cost: 12}
           |                                          ^^
         hint: put it in quotes

        2 errors"#]],
    );
}

#[test]
fn instances_need_an_image_and_a_script() {
    let text = "workloads:\n  w:\n    kind: ray\n    address: 127.0.0.1:1\n    pools:\n      none: {provider: aws, resources: {CPU: 1}, max: 1}\n      \
                wrong: {provider: aws, resources: {CPU: 1}, max: 1, template: {image: ami-1, user_data: ray start, parameters: [a]}}\n\
                providers:\n  aws: {type: aws, region: eu-central-1}\n";
    check(
        general(text),
        expect![[r#"
            error: `workloads.w.pools.none.template`: `image` or `launch_template` is required [OSTLER-C012]
             --> ostler.yaml:6:7
            6 |       none: {provider: aws, resources: {CPU: 1}, max: 1}
              |       ^^^^
             hint: set one of them here or in the provider, to say what a machine starts from

            error: `workloads.w.pools.wrong.template.user_data` is not a script, so an instance would ignore it [OSTLER-C015]
             --> ostler.yaml:7:95
            7 |       wrong: {provider: aws, resources: {CPU: 1}, max: 1, template: {image: ami-1, user_data: ray start, parameters: [a]
              |                                                                                               ^^^^^^^^^
             hint: begin with a line such as `#!/bin/sh`

            error: `workloads.w.pools.wrong.template.parameters` must be a section, not a list [OSTLER-C013]
             --> ostler.yaml:7:118
            7 |       wrong: {provider: aws, resources: {CPU: 1}, max: 1, template: {image: ami-1, user_data: ray start, parameters: [a]
              |                                                                                                                      ^
             hint: write `{KeyName: ops}`

            3 errors"#]],
    );
}

/// Providers rely on these checks, and do not repeat them.
#[test]
fn invalid_settings_never_reach_a_provider() {
    for (provider, setting) in [
        ("{type: process, comand: x}", "comand"),
        ("{type: process, stop_grace: 2d}", "stop_grace"),
        ("{type: process, stop_grace: soon}", "stop_grace"),
        ("{type: process, environment: {'A=B': x}}", "environment"),
        ("{type: exec, command: []}", "command"),
        ("{type: externalgrpc, address: cloud}", "address"),
        ("{type: externalgrpc, address: 'http://cloud:1'}", "address"),
        ("{type: externalgrpc, address: 'cloud:99999'}", "address"),
        ("{type: externalgrpc, address: 'cloud:1', timeout: 0s}", "timeout"),
    ] {
        let text = format!("workloads: {{}}\nproviders: {{p: {provider}}}");
        let read = |_: &std::path::Path| Err(String::new());
        let loaded =
            ostler_config::load(&text, "ostler.yaml".as_ref(), &|_| None, &read, &Default::default());
        let errors = loaded.expect_err(provider).to_string();
        assert!(errors.contains(&format!("`providers.p.{setting}`")), "{errors}");
    }
}
