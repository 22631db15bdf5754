//! Pools with `requirements`.

use crate::common::{check, general};
use expect_test::expect;
use ostler_catalogue::{CapacityType, LiveSource, NodeClass, Prices};
use ostler_config::WorkloadConfig;
use ostler_model::kube::node_labels;
use ostler_model::{Offering, Timestamp};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

const M7I: &str = "{key: karpenter.k8s.aws/instance-family, operator: In, values: [m7i]}";
const CLASS: &str = "template: {node_class: {group: karpenter.k8s.aws, kind: EC2NodeClass, name: default}}";
const AWS: &str = "type: aws, region: us-west-2, image: ami-1, subnets: [s-a, s-b]";

fn text(kind: &str, pool: &str, provider: &str) -> String {
    format!(
        "workloads:\n  w:\n    kind: {kind}\n    pools:\n      p: {{provider: c, max: 9, {pool}}}\nproviders:\n  c: {{{provider}}}\n"
    )
}

fn workload(kind: &str, pool: &str, provider: &str) -> WorkloadConfig {
    general(&text(kind, pool, provider))
        .unwrap_or_else(|errors| panic!("{errors}"))
        .configuration
        .workloads
        .remove(0)
        .with_all_offerings()
}

fn pools(workload: &WorkloadConfig) -> impl Iterator<Item = &Offering> {
    workload.offerings.iter().map(|config| &config.offering)
}

fn at_prices(workload: &WorkloadConfig, prices: Prices, keep: &[&str]) -> WorkloadConfig {
    let mut live = LiveSource::default();
    live.update(Ok(prices), Timestamp(1));
    workload
        .expanded(&[("c".into(), live)].into(), &keep.iter().map(|&id| id.into()).collect())
        .with_all_offerings()
}

#[test]
fn offerings_share_the_settings_of_their_pool() {
    let own = "min: 2, max_age: 1h, start_timeout: 1min, headroom: {count: 1, shape: {cpu: 3}}, resources: {pods: 110}";
    let requirements = format!("requirements: [{M7I}, {{key: team, operator: In, values: [red, 7]}}]");
    let workload = workload("kubernetes", &format!("{own}, {requirements}, {CLASS}"), "type: nodeclaims");
    let first = pools(&workload).next().expect("an offering");
    assert_eq!(first.id.as_str(), "p/m7i.large-on-demand+red");
    let labels = node_labels(first);
    assert_eq!((&*labels["team"], &*labels["karpenter.k8s.aws/instance-cpu"]), ("red", "2"));
    assert!(
        pools(&workload)
            .all(|pool| pool.pool.name.as_str() == "p" && pool.resources.get("pods").to_f64() == 110.0)
    );
    let kube = workload.policy.kubernetes().expect("Kubernetes");
    for pool in pools(&workload) {
        assert!(kube.rules(&pool.id).is_some_and(|rules| rules.max_age.is_some()));
        assert!(workload.policy.start_timeout(&pool.id) != workload.policy.timeouts.allocate);
        assert!(kube.headroom[0].pool.selects(pool));
        assert_eq!((pool.min, pool.pool.min), (0, 2));
    }
}

/// Machines carry both in their records and tags. With others, an upgrade would replace every node.
#[test]
fn ids_and_launch_hashes_are_those_of_release_0_3() {
    let workload =
        workload("kubernetes", &format!("min: 1, requirements: [{M7I}], {CLASS}"), "type: nodeclaims");
    let first = pools(&workload).next().expect("an offering");
    assert_eq!(
        (first.id.as_str(), &*first.launch_hash),
        ("p/m7i.large-on-demand", "ce564a8c50cd2caeef202674ccb240da")
    );
}

#[test]
fn a_misspelled_value_gets_a_warning() {
    for (key, operator, values, hint) in [
        ("karpenter.sh/capacity-type", "In", "spot, ondemand", "did you mean `on-demand`?"),
        ("karpenter.sh/capacity-type", "NotIn", "Spot", "did you mean `spot`?"),
        ("kubernetes.io/arch", "In", "arm64, x86_64", "use `amd64` or `arm64`"),
        ("karpenter.k8s.aws/instance-family", "In", "m6i, m7ii", "did you mean `m7i`?"),
    ] {
        let pool = format!("requirements: [{{key: {key}, operator: {operator}, values: [{values}]}}]");
        let said = general(&text("kubernetes", &pool, "type: kwok"))
            .expect("it is accepted")
            .warnings
            .iter()
            .map(ToString::to_string)
            .collect::<String>();
        assert!(said.contains(hint), "{values}: {said}");
    }
}

#[test]
fn a_new_price_changes_neither_the_hash_nor_the_minimum() {
    let both = "{key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]}";
    let before = workload("kubernetes", &format!("min: 1, requirements: [{M7I}, {both}]"), "type: kwok");
    let after = at_prices(&before, Prices::parse("m7i.xlarge 4 15Gi 0.02 spot").expect("a table"), &[]);
    assert_eq!(after.offerings[0].offering.id.as_str(), "p/m7i.xlarge-spot");
    let identities = |workload: &WorkloadConfig| -> BTreeMap<_, _> {
        pools(workload).map(|pool| (pool.id.clone(), (pool.launch_hash.clone(), pool.pool.min))).collect()
    };
    assert_eq!(identities(&before), identities(&after));
}

#[test]
fn on_ec2_each_zone_gets_its_own_subnets() {
    let mut prices = Prices::default();
    for zone in ["a", "b", "c"] {
        prices.add_offering("m7i.large", CapacityType::OnDemand, zone, None);
    }
    prices.is_complete = true;
    prices.subnets = [("s-a", "a"), ("s-b", "b")].map(|(subnet, zone)| (subnet.into(), zone.into())).into();
    let before = workload("kubernetes", &format!("requirements: [{M7I}]"), AWS);
    let after = at_prices(&before, prices, &["p/m7i.xlarge-on-demand-a"]);
    let found: Vec<_> = pools(&after).map(|pool| (pool.id.as_str(), pool.is_sold_out)).collect();
    assert_eq!(
        found,
        [
            ("p/m7i.large-on-demand-a", false),
            ("p/m7i.large-on-demand-b", false),
            ("p/m7i.xlarge-on-demand-a", true)
        ]
    );
    let template = json!({"capacity_types": ["on-demand"], "subnets": ["s-b"], "parameters": {"Placement.AvailabilityZone": "b"}});
    assert_eq!(after.offerings[1].template, template);
}

#[test]
fn workers_suit_their_image_and_are_not_burstable() {
    for kind in ["ray", "polars\n    rest: {listen: '127.0.0.1:1'}"] {
        let workload = workload(kind, "requirements: [], resources: {own: 1}", AWS);
        let types: BTreeSet<&str> = pools(&workload).map(|pool| &*pool.instance_type).collect();
        assert!(types.contains("c6a.large") || types.contains("c5a.large"), "{types:?}");
        assert!(types.iter().all(|name| !name.starts_with("t3") && !name.starts_with("c6g")), "{types:?}");
        assert!(pools(&workload).all(|pool| !pool.resources.get("own").is_zero() && !pool.price.is_zero()));
    }
}

#[test]
fn limits_count_what_the_catalogue_knows() {
    let limited = "kubernetes\n    limits: {per_hour: 5, resources: {cpu: 100}}";
    let pool = format!("requirements: [{M7I}], limits: {{resources: {{cpu: 8}}}}");
    check(general(&text(limited, &pool, "type: kwok")), expect!["fine"]);
}

#[test]
fn mistakes_name_their_cause() {
    let azure = "requirements: [], template: {node_class: {group: karpenter.azure.com, kind: K, name: n}}";
    let said = [
        (
            format!("requirements: [{M7I}, {{key: kubernetes.io/arch, operator: In, values: [arm64]}}]"),
            "type: kwok",
        ),
        (
            format!("requirements: [{M7I}, {{key: karpenter.k8s.aws/instance-famly, operator: Exists}}]"),
            "type: kwok",
        ),
        ("requirements: [{key: a, operator: Gt, values: [x]}]".to_owned(), "type: kwok"),
        (format!("requirements: [{M7I}], price: 1"), "type: kwok"),
        ("requirements: []".to_owned(), "type: cluster-api"),
        (azure.to_owned(), "type: nodeclaims"),
        (azure.to_owned(), "type: nodeclaims, prices_url: 'http://k/metrics'"),
        ("requirements: []".to_owned(), "type: kwok, prices_file: gone.csv"),
        (format!("requirements: [{M7I}]"), "type: kwok, prices: m7i.large cheap"),
        (format!("requirements: [{M7I}]"), r#"type: kwok, prices: "m7i.large 1\nm7i.large 2""#),
        (
            format!("requirements: [{M7I}]"),
            "type: kwok, discounts: [{percent: 9, requirements: [{key: family, operator: Exists}]}]",
        ),
    ]
    .map(|(pool, provider)| {
        let all = general(&text("kubernetes", &pool, provider))
            .map_or_else(|errors| errors.all, |loaded| loaded.warnings);
        let lines =
            all.iter().map(|one| format!("{:?} {}: {}; {}\n", one.severity, one.code, one.message, one.hint));
        format!("- {}", if all.is_empty() { "fine\n".to_owned() } else { lines.collect() })
    });
    expect![[r#"
        - Error OSTLER-C043: `workloads.w.pools.p.requirements`: no instance type is left after `kubernetes.io/arch In arm64`, which excludes the last ones, such as m7i.xlarge; loosen the requirements, or add types to the provider's `prices`
        - Error OSTLER-C043: `workloads.w.pools.p.requirements`: it is not known which instance types meet `karpenter.k8s.aws/instance-famly Exists`; did you mean `karpenter.k8s.aws/instance-family`?
        - Error OSTLER-C015: `workloads.w.pools.p.requirements`: `Gt` needs one whole number in `values`; write a list, such as `values: ["4"]`
        - Error OSTLER-C024: `workloads.w.pools.p.price` and `requirements` exclude each other; remove one of them
        - Error OSTLER-C024: `workloads.w.pools.p.requirements` needs a provider of type `aws`, `nodeclaims` or `kwok`; describe the machines with `resources`
        - Error OSTLER-C043: `workloads.w.pools.p.requirements`: no instance types of this cloud are known; set `prices_url`, `prices_file` or `prices` of the provider
        - fine
        - Error OSTLER-C004: cannot read gone.csv: no such file; 
        - Error OSTLER-C044: `providers.c.prices`: line 1: the price is `cheap`, which is not a number such as `0.192`; `docs/guides/machines.md` describes the format
        - Warning OSTLER-C044: `providers.c.prices`: m7i.large costs 1 in line 1 and 2 in line 2; the last one counts; 
        - Error OSTLER-C016: `providers.c.discounts`: machines have no label `family`; use `karpenter.k8s.aws/instance-category`, `karpenter.k8s.aws/instance-family`, `karpenter.k8s.aws/instance-generation`, `karpenter.k8s.aws/instance-size`, `karpenter.k8s.aws/instance-cpu`, `karpenter.k8s.aws/instance-memory`, `karpenter.k8s.aws/instance-hypervisor`, `karpenter.k8s.aws/instance-local-nvme`, `karpenter.k8s.aws/instance-gpu-name`, `karpenter.k8s.aws/instance-gpu-count`, `kubernetes.io/arch`, `node.kubernetes.io/instance-type`, `topology.kubernetes.io/zone` or `karpenter.sh/capacity-type`
    "#]].assert_eq(&said.concat());
}

#[test]
fn a_file_that_no_config_map_holds_gets_a_warning() {
    let long = text("kubernetes", &format!("requirements: [{M7I}]"), "type: kwok")
        + &"# A comment.\n".repeat(90_000);
    let warnings = general(&long).expect("it is valid").warnings;
    assert_eq!(warnings.iter().map(|one| one.code.text()).collect::<Vec<_>>(), ["OSTLER-C045"]);
}

/// A pool of Karpenter's whose node class is of this API group.
fn on_cloud(group: &str, requirements: &str, prices: &str) -> WorkloadConfig {
    let class = format!("{{group: {group}, kind: NodeClass, name: default}}");
    let pool = format!("requirements: [{requirements}], template: {{node_class: {class}}}");
    workload("kubernetes", &pool, &format!("type: nodeclaims, prices: {prices:?}"))
}

fn ids(workload: &WorkloadConfig) -> Vec<&str> {
    pools(workload).map(|offering| offering.id.as_str()).collect()
}

#[test]
fn the_zones_of_the_node_class_come_before_those_of_the_cluster() {
    let requirements = "{key: node.kubernetes.io/instance-type, operator: In, values: [m7i.large]}, \
        {key: topology.kubernetes.io/zone, operator: NotIn, values: [b]}, \
        {key: topology.k8s.aws/zone-id, operator: NotIn, values: [az3]}";
    let mut written = on_cloud("karpenter.k8s.aws", requirements, "m7i.large 0.1");
    written.expansion.selected.zones.insert("d".to_owned());

    let class = NodeClass {
        zones: ["a", "b", "c"].map(str::to_owned).into(),
        zone_ids: [("c".to_owned(), "az3".to_owned())].into(),
        ..NodeClass::default()
    };
    let node_classes = [(written.offerings[0].template["node_class"].to_string(), class)].into();
    let live = [("c".into(), LiveSource { node_classes, ..LiveSource::default() })].into();
    assert_eq!(
        ids(&written.expanded(&live, &BTreeSet::new()).with_all_offerings()),
        ["p/m7i.large-on-demand-a"]
    );

    let with_older_node =
        written.expanded(&live, &["p/m7i.large-on-demand".into()].into()).with_all_offerings();
    assert_eq!(with_older_node.offerings[0], written.offerings[0]);
}

#[test]
fn the_zones_of_the_cluster_are_offered_beside_the_choice_of_karpenter() {
    let mut written = on_cloud("karpenter.azure.com", "", "Standard_D4s_v5 4 16Gi 0.23");
    written.expansion.selected.zones.insert("westeurope-2".to_owned());

    let expanded = written.expanded(&BTreeMap::new(), &BTreeSet::new()).with_all_offerings();
    assert_eq!(ids(&expanded), ["p/Standard_D4s_v5-on-demand", "p/Standard_D4s_v5-on-demand-westeurope-2"]);
    assert!(expanded.offerings[0].offering.price < expanded.offerings[1].offering.price);
}

#[test]
fn the_family_of_a_google_type_is_the_first_word_of_its_name() {
    let prices = "n2-standard-4 4 16Gi 0.19\nn2d-standard-4 4 16Gi 0.17\ne2-standard-4 4 16Gi 0.13";
    for (family, offering) in [("n2", "p/n2-standard-4-on-demand"), ("c4", "p/none")] {
        let requirement =
            format!("{{key: karpenter.k8s.gcp/instance-family, operator: In, values: [{family}]}}");
        assert_eq!(ids(&on_cloud("karpenter.k8s.gcp", &requirement, prices)), [offering]);
    }
}

#[test]
fn the_first_node_is_expected_to_have_the_labels_of_its_cloud() {
    for (group, prices, label, value) in [
        ("eks.amazonaws.com", "m7i.large 0.1", "compute-type", "auto"),
        ("karpenter.k8s.gcp", "n2-standard-4 4 16Gi 0.19", "instance-family", "n2"),
        ("karpenter.azure.com", "Standard_D4s_v5 4 16Gi 0.23", "sku-family", "D"),
    ] {
        let labels = node_labels(&on_cloud(group, "", prices).offerings[0].offering);
        assert_eq!(labels.get(&format!("{group}/{label}")), Some(&value.into()));
    }
}

fn warns_of_architectures(kind: &str, pool: &str, provider: &str) -> bool {
    let loaded = general(&text(kind, pool, provider)).unwrap_or_else(|errors| panic!("{errors}"));
    loaded.warnings.iter().any(|one| one.code.text() == "OSTLER-C048")
}

#[test]
fn two_architectures_that_are_not_named_are_a_warning() {
    let pool = format!(
        "requirements: [{{key: karpenter.k8s.aws/instance-family, operator: In, values: [m7i, m7g]}}], {CLASS}"
    );
    check(
        general(&text("kubernetes", &pool, "type: nodeclaims")),
        expect![[r#"
        warning: `workloads.w.pools.p.requirements` allow both amd64 (m7i.large) and arm64 (m7g.medium), so an image that is built for only one of them can crash [OSTLER-C048]
         --> ostler.yaml:5:46
        5 |       p: {provider: c, max: 9, requirements: [{key: karpenter.k8s.aws/instance-family, operator: In, values: [m7i, m7g]}
          |                                              ^
         hint: add `{key: kubernetes.io/arch, operator: In, values: [amd64]}`, or list both if all your images run on both
    "#]],
    );

    for (requirement, is_warned) in [
        ("", true),
        ("{key: karpenter.k8s.aws/instance-category, operator: In, values: [c, m]}", true),
        ("{key: node.kubernetes.io/instance-type, operator: In, values: [m7i.large, m7g.large]}", true),
        ("{key: kubernetes.io/arch, operator: Exists}", true),
        ("{key: kubernetes.io/arch, operator: In, values: [amd64]}", false),
        ("{key: kubernetes.io/arch, operator: In, values: [amd64, arm64]}", false),
        ("{key: beta.kubernetes.io/arch, operator: In, values: [amd64, arm64]}", false),
        ("{key: kubernetes.io/arch, operator: NotIn, values: [arm64]}", false),
        ("{key: karpenter.k8s.aws/instance-family, operator: In, values: [m7g, c7g]}", false),
    ] {
        let pool = format!("requirements: [{requirement}], {CLASS}");
        assert_eq!(warns_of_architectures("kubernetes", &pool, "type: nodeclaims"), is_warned, "{pool}");
    }
}

#[test]
fn pools_whose_architecture_is_decided_elsewhere_get_no_warning() {
    let labelled = format!("requirements: [], labels: {{kubernetes.io/arch: arm64}}, {CLASS}");
    assert!(!warns_of_architectures("kubernetes", &labelled, "type: nodeclaims"));

    // These pools boot one image, so they launch only amd64 unless they say otherwise.
    assert!(!warns_of_architectures("kubernetes", "requirements: []", AWS));
    assert!(!warns_of_architectures("ray", "requirements: []", AWS));

    // Karpenter has launched the same machines, and the file is not the place to change that.
    let followed = CLASS.replace("template: {", "template: {node_pool: {name: p, followed: true}, ");
    assert!(!warns_of_architectures(
        "kubernetes",
        &format!("requirements: [], {followed}"),
        "type: nodeclaims"
    ));
}

#[test]
fn a_pool_that_leaves_the_architecture_to_karpenter_gets_a_warning() {
    let required = "template: {requirements: [{key: kubernetes.io/arch, operator: In, values: [amd64]}], ";
    for (settings, is_warned) in [
        (CLASS.to_owned(), true),
        (format!("offerings: {{a: {{instance_type: m7i.large}}, b: {{price: 1}}}}, {CLASS}"), true),
        (format!("instance_type: m7i.large, {CLASS}"), false),
        (format!("labels: {{kubernetes.io/arch: amd64}}, {CLASS}"), false),
        (CLASS.replace("template: {", required), false),
    ] {
        let pool = format!("resources: {{cpu: 2}}, {settings}");
        assert_eq!(warns_of_architectures("kubernetes", &pool, "type: nodeclaims"), is_warned, "{pool}");
    }
}

#[test]
fn a_single_spot_market_is_a_warning() {
    let warnings = |types: &str| {
        let pool = format!(
            "requirements: [{{key: node.kubernetes.io/instance-type, operator: In, values: [{types}]}}, \
             {{key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]}}]"
        );
        let loaded =
            general(&text("kubernetes", &pool, "type: kwok")).unwrap_or_else(|errors| panic!("{errors}"));
        loaded.warnings.iter().map(|one| one.code.text()).collect::<Vec<_>>()
    };
    assert_eq!(warnings("m5.large"), ["OSTLER-C046"]);
    assert_eq!(warnings("m5.large, m6a.large, m6i.large"), [""; 0]);
}

/// A Kubernetes workload with these settings, and this many pools that allow the family m7i.
fn with_pools(count: usize, settings: &str, pool_settings: &str) -> String {
    let pool = |number| format!("p{number}: {{provider: c, max: 9, {pool_settings} requirements: [{M7I}]}}");
    let pools = Vec::from_iter((0..count).map(pool)).join(", ");
    format!(
        "workloads: {{w: {{kind: kubernetes, {settings} pools: {{{pools}}}}}}}\nproviders: {{c: {{type: kwok}}}}"
    )
}

#[test]
fn too_many_pools_are_refused_before_any_is_expanded() {
    assert!(general(&with_pools(200, "", "")).is_ok());

    // The reservation leaves no instance type, which only an expansion would find.
    let errors =
        general(&with_pools(201, "", "kubelet: {kube_reserved: {memory: 900Ti}},")).expect_err("too many");
    let messages = Vec::from_iter(errors.all.iter().map(|error| error.message.as_str()));
    assert_eq!(messages, ["`workloads.w.pools` has more than 200 pools with `requirements`"]);
}

#[test]
fn the_workloads_limits_must_hold_the_minimum_in_the_smallest_type() {
    assert!(general(&with_pools(1, "limits: {resources: {cpu: 4}},", "min: 2,")).is_ok());
    let errors = general(&with_pools(1, "limits: {resources: {cpu: 3}},", "min: 2,")).expect_err("too low");
    assert!(errors.to_string().contains("is too low for the `min` of the pools"), "{errors}");
}
