//! Prices and Ostler's own pool settings in Ray cluster files and RayClusters.

use crate::common::ray_in;
use expect_test::expect;
use ostler_config::{KubeConnection, KubeRayOptions, Loaded, Overrides, load_kuberay};
use ostler_model::{Millis, Policy, Price};
use serde_json::json;

/// As `ray up` leaves it on the head.
const ON_AWS: &str = "
cluster_name: lab
max_workers: 8
upscaling_speed: 1.0
no_restart: false
provider: {type: aws, region: us-east-1}
head_node_type: head
head_start_ray_commands: [ostler start --ray ~/ray_bootstrap_config.yaml]
available_node_types:
  head: {resources: {CPU: 0}, node_config: {InstanceType: m5.large}}
  cpu: {resources: {CPU: 16}, priority: 3, node_config: {InstanceType: m5.4xlarge}}
  spot: {resources: {CPU: 16}, node_config: {InstanceType: m5.4xlarge, InstanceMarketOptions: {MarketType: spot}}}
  gpu: {resources: {CPU: 48, GPU: 4}, node_config: {InstanceType: g5.12xlarge}}
  new: {resources: {CPU: 32}, node_config: {InstanceType: m99.8xlarge}}
";
const OPTIONS: &str = "{consolidate: true, pools: {cpu: {price: 0, idle_timeout: 1min, start_timeout: 2min, schedule: {day: {min: 1}}}, gpu: {reserved: true}}}";

fn prices(loaded: &Loaded) -> String {
    let offerings = loaded.configuration.workloads[0].offerings.iter();
    let prices = offerings.map(|one| format!("{} {}\n", one.offering.id, one.offering.price));
    prices.chain(loaded.warnings.iter().map(|warning| format!("{}\n", warning.message))).collect()
}

fn ray_cluster(annotation: &str) -> Loaded {
    let group = |name: &str, limits, instance_type: &str, capacity_type: &str| {
        let selector = json!({"node.kubernetes.io/instance-type": instance_type, "karpenter.sh/capacity-type": capacity_type});
        json!({"groupName": name, "maxReplicas": 4, "priority": 3, "template": {"spec": {"nodeSelector": selector, "containers": [{"resources": {"limits": limits}}]}}})
    };
    let groups = [
        group("cpu", json!({"cpu": 8}), "m5.4xlarge", "on-demand"),
        group("spot", json!({"cpu": 8}), "m5.4xlarge", "spot"),
        group("gpu", json!({"cpu": 4, "nvidia.com/gpu": 1}), "g5.12xlarge", "on-demand"),
    ];
    let cluster = json!({
        "metadata": {"name": "lab", "annotations": {"ostler.dev/settings": annotation}},
        "spec": {"headGroupSpec": {}, "workerGroupSpecs": groups},
    });
    let connection = KubeConnection { kubeconfig: None, context: None };
    let options = KubeRayOptions { give_up_after: None, mark_busy: None, unmark_after: None, connection };
    load_kuberay(&cluster, &options, &|_| None, &Overrides::default()).unwrap()
}

#[test]
fn an_unedited_cluster_file_has_prices_and_no_speed_limit() {
    let loaded = ray_in(ON_AWS, &[]).unwrap();
    expect![[r#"
        head 0.096
        cpu 0.768
        spot 0.384
        gpu 5.672
        new 1.620572
        `new` has no known price, so it is estimated at 1.620572 per hour
    "#]]
    .assert_eq(&prices(&loaded));
    assert_eq!(loaded.configuration.workloads[0].policy.upscaling_speed_percent, Policy::NO_SPEED_LIMIT);
}

#[test]
fn spot_is_cheaper_also_where_no_price_is_known() {
    let on_google = ON_AWS.replace("aws", "gcp");
    assert!(
        ray_in(&on_google.replace("spot}", "other}"), &[]).unwrap().configuration.workloads[0]
            .offerings
            .iter()
            .all(|one| one.offering.price.is_zero())
    );

    let with_spot =
        on_google.replace("InstanceMarketOptions: {MarketType: spot}", "scheduling: [{preemptible: true}]");
    expect![[r#"
        head 0
        cpu 0.512
        spot 0.256
        gpu 3.584
        new 1.024
        `cpu` has no known price, so it is estimated at 0.512 per hour
        `spot` has no known price, so it is estimated at 0.256 per hour
        `gpu` has no known price, so it is estimated at 3.584 per hour
        `new` has no known price, so it is estimated at 1.024 per hour
    "#]]
    .assert_eq(&prices(&ray_in(&with_spot, &[]).unwrap()));
}

#[test]
fn a_pod_pays_for_its_share_of_a_node_whatever_is_misspelled() {
    expect![[r#"
        headgroup 0
        cpu 0.384
        spot 0.192
        gpu 1.418
        annotation `ostler.dev/settings` is ignored: unknown setting `pools.cpu.reservd`
    "#]]
    .assert_eq(&prices(&ray_cluster("pools: {cpu: {price: 0, reservd: true}}")));
}

#[test]
fn both_take_the_settings_of_pools() {
    let in_a_file = ON_AWS.replace("us-east-1", &format!("us-east-1, ostler: {OPTIONS}"));
    for loaded in [ray_in(&in_a_file, &[]).unwrap(), ray_cluster(OPTIONS)] {
        let workload = &loaded.configuration.workloads[0];
        let (policy, cpu) = (&workload.policy, &workload.offerings[1].offering);

        assert!(policy.consolidates_tasks() && policy.ray().unwrap().reserved.contains("gpu"));
        assert_eq!((cpu.price.0, cpu.pool.priority, cpu.pool.idle_timeout), (0, 3, Some(Millis::secs(60))));
        assert_eq!((policy.start_timeout(&cpu.id), policy.schedule[0].min), (Millis::secs(120), 1));
    }
}

#[test]
fn a_price_of_the_provider_replaces_an_estimate_but_not_a_price_of_zero() {
    let in_a_file = ON_AWS.replace("us-east-1", &format!("us-east-1, ostler: {OPTIONS}"));
    let mut loaded = ray_in(&in_a_file, &[]).unwrap();
    let workload = &mut loaded.configuration.workloads[0];

    workload.apply_provider_prices(|_| Some(Price(7)));

    let price_of = |id: &str| {
        workload.offerings.iter().find(|config| config.offering.id.as_str() == id).unwrap().offering.price
    };
    assert_eq!(price_of("new"), Price(7));
    assert_eq!(price_of("cpu"), Price(0));
}
