//! Headroom in `ostler.yaml`, in Ray's cluster files and on a RayCluster.

use crate::common::{check, general, ray_in};
use expect_test::expect;
use ostler_config::{KubeConnection, KubeRayOptions, Loaded, Overrides, load_kuberay};
use serde_json::json;

const EXTRAS: &str =
    "{headroom: {used_every: 5min}, pools: {worker: {headroom: {count: 2, shape: {CPU: 1}}}}}";

fn summary(loaded: &Loaded) -> String {
    let policy = &loaded.configuration.workloads[0].policy;
    let pools =
        policy.pool_headroom().iter().map(|one| format!(", {}: {} of {}", one.pool, one.count, one.shape));
    format!("{:?}{}", policy.auto_headroom.map(|auto| auto.used_every), pools.collect::<String>())
}

fn ray(settings: &str, headroom: &str) -> String {
    format!(
        "providers: {{here: {{type: process, command: [x]}}}}
workloads:
  w:
    kind: ray
    {settings}
    pools:
      worker:
        {{provider: here, resources: {{CPU: 4}}, price: 1, max: 5,
         headroom: {headroom}}}
"
    )
}

fn cluster_file(provider: &str) -> String {
    format!(
        "cluster_name: c\nmax_workers: 4\nhead_node_type: head\nprovider: {{{provider}}}\navailable_node_types:\n  \
         head: {{resources: {{CPU: 0}}, node_config: {{}}}}\n  worker: {{resources: {{CPU: 2}}, node_config: {{}}}}\n"
    )
}

fn ray_cluster(annotation: &str) -> Loaded {
    let template = json!({"spec": {"containers": [{"resources": {"requests": {"cpu": 2}}}]}});
    let cluster = json!({
        "metadata": {"name": "demo", "annotations": {"ostler.dev/settings": annotation}},
        "spec": {
            "headGroupSpec": {"template": template},
            "workerGroupSpecs": [{"groupName": "worker", "maxReplicas": 4, "template": template}],
        },
    });
    let connection = KubeConnection { kubeconfig: None, context: None };
    let options = KubeRayOptions { give_up_after: None, mark_busy: None, unmark_after: None, connection };
    load_kuberay(&cluster, &options, &|_| None, &Overrides::default()).expect("a good RayCluster")
}

#[test]
fn all_three_places_take_the_same_words() {
    let own = general(&ray("headroom: {used_every: 5min}", "{count: 2, shape: {CPU: 1}}"));
    let file = ray_in(&cluster_file(&format!("type: ostler-process, command: x, ostler: {EXTRAS}")), &[]);
    for loaded in [own.expect("it is valid"), file.expect("it is valid"), ray_cluster(EXTRAS)] {
        assert_eq!(loaded.warnings, []);
        assert_eq!(summary(&loaded), "Some(5 min), worker: 2 of CPU 1");
    }
    assert_eq!(summary(&ray_cluster("headroom: auto")), "Some(30 min)");
}

#[test]
fn the_provider_and_its_machines_do_not_change_with_the_headroom() {
    let load = |more: &str| ray_in(&cluster_file(&format!("type: external, module: m.P{more}")), &[]);
    let (before, after) = (load("").expect("valid"), load(&format!(", ostler: {EXTRAS}")).expect("valid"));
    assert_eq!(summary(&after), "Some(5 min), worker: 2 of CPU 1");
    assert_eq!(before.configuration.providers, after.configuration.providers);
    assert_eq!(before.configuration.workloads[0].offerings, after.configuration.workloads[0].offerings);
}

#[test]
fn an_invalid_annotation_is_ignored_with_a_warning() {
    let mut said = Vec::new();
    for text in ["{headroom: auto, pools: {wroker: {}}}", "auto", "{headroom: ["] {
        let loaded = ray_cluster(text);
        assert_eq!(summary(&loaded), "None");
        said.extend(loaded.configuration.warnings);
    }
    expect![[r#"
        annotation `ostler.dev/settings` is ignored: `pools.wroker`: there is no such node type; did you mean `worker`? [OSTLER-C021]
        annotation `ostler.dev/settings` is ignored: the file must be a section, not text; write `key: value` below it, indented [OSTLER-C013]
        annotation `ostler.dev/settings` is ignored: not valid YAML: unclosed bracket '['; check this line and the one above it for indentation, a missing `:`, or an open quote or bracket [OSTLER-C002]"#]].assert_eq(&said.join("\n"));
}

#[test]
fn headroom_that_cannot_be_had_is_named() {
    check(
        general(&ray("", "{count: 1, shape: {CPU: 1, GPU: 1}}")),
        expect![[r#"
        warning: `workloads.w.pools.worker.headroom` fits on no node of the pool, which has too little `GPU` [OSTLER-C042]
         --> ostler.yaml:9:10
        9 |          headroom: {count: 1, shape: {CPU: 1, GPU: 1}}}
          |          ^^^^^^^^
         hint: use a smaller `shape`
    "#]],
    );
    check(
        general(&ray("", "{count: 11, shape: {CPU: 2}}")),
        expect![[r#"
        warning: `workloads.w.pools.worker.headroom` has a `count` of 11, but the pool's maximum leaves room for 10 [OSTLER-C042]
         --> ostler.yaml:9:10
        9 |          headroom: {count: 11, shape: {CPU: 2}}}
          |          ^^^^^^^^
         hint: lower the count, or raise the limit
    "#]],
    );
    check(
        general(&ray("limits: {per_hour: 2}", "{count: 5, shape: {CPU: 2}}")),
        expect![[r#"
        warning: `workloads.w.pools.worker.headroom` has a `count` of 5, but `limits.per_hour` leaves room for 4 [OSTLER-C042]
         --> ostler.yaml:9:10
        9 |          headroom: {count: 5, shape: {CPU: 2}}}
          |          ^^^^^^^^
         hint: lower the count, or raise the limit
    "#]],
    );
    check(
        general(
            "providers: {fake: {type: kwok}}
workloads:
  w:
    kind: kubernetes
    headroom: auto
    max_nodes: 2
    pools:
      a: {provider: fake, resources: {cpu: 4}, max: 5, headroom: {count: 1, shape: {cpu: 5}}}
      b: {provider: fake, resources: {cpu: 4}, max: 5, headroom: {count: 3, shape: {cpu: 4}}}
",
        ),
        expect![[r#"
            warning: `workloads.w.pools.a.headroom` fits on no node of the pool, which has too little `cpu` [OSTLER-C042]
             --> ostler.yaml:8:56
            8 |       a: {provider: fake, resources: {cpu: 4}, max: 5, headroom: {count: 1, shape: {cpu: 5}}}
              |                                                        ^^^^^^^^
             hint: use a smaller `shape`
            warning: `workloads.w.pools.b.headroom` has a `count` of 3, but `max_nodes` leaves room for 2 [OSTLER-C042]
             --> ostler.yaml:9:56
            9 |       b: {provider: fake, resources: {cpu: 4}, max: 5, headroom: {count: 3, shape: {cpu: 4}}}
              |                                                        ^^^^^^^^
             hint: lower the count, or raise the limit
        "#]],
    );
}

#[test]
fn ray_exact_has_no_headroom() {
    let settings = "headroom: auto\n    policy: {scoring: ray-exact}";
    check(
        general(&ray(settings, "{count: 1, shape: {CPU: 1}}")),
        expect![[r#"
        warning: `workloads.w.headroom` has no effect, because `ray-exact` decides as Ray, which has no headroom [OSTLER-C032]
         --> ostler.yaml:5:5
        5 |     headroom: auto
          |     ^^^^^^^^
         hint: remove it, or use `scoring: ray`
        warning: `workloads.w.pools.worker.headroom` has no effect, because `ray-exact` decides as Ray, which has no headroom [OSTLER-C032]
          --> ostler.yaml:10:10
        10 |          headroom: {count: 1, shape: {CPU: 1}}}
           |          ^^^^^^^^
         hint: remove it, or use `scoring: ray`
    "#]],
    );
}

#[test]
fn the_two_kinds_of_headroom_are_not_mixed_up() {
    check(
        general(&ray("headroom: {count: 1, shape: {CPU: 1}}", "auto")),
        expect![[r#"
        error: `workloads.w.headroom` has a `count` or a `shape`, which only the `headroom` of a pool has [OSTLER-C010]
         --> ostler.yaml:5:15
        5 |     headroom: {count: 1, shape: {CPU: 1}}
          |               ^
         hint: move it to a pool, or write `headroom: auto`

        error: `workloads.w.pools.worker.headroom` must be a section, not text [OSTLER-C013]
         --> ostler.yaml:9:20
        9 |          headroom: auto}
          |                    ^^^^
         hint: write `key: value` below it, indented

        2 errors"#]],
    );
    check(
        general(&ray("headroom: true", "{count: 1, shape: {}}")),
        expect![[r#"
        error: `workloads.w.headroom` must be `auto` or a section, not `true` or `false` [OSTLER-C013]
         --> ostler.yaml:5:15
        5 |     headroom: true
          |               ^^^^
         hint: write `auto` or `{used_every: 30min}`, or remove it

        error: `workloads.w.pools.worker.headroom.shape` asks for nothing [OSTLER-C015]
         --> ostler.yaml:9:38
        9 |          headroom: {count: 1, shape: {}}}
          |                                      ^
         hint: name a resource, such as `{CPU: 1}`

        2 errors"#]],
    );
}
