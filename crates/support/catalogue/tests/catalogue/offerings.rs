//! Expanding the requirements of a pool into offerings.

use crate::{metrics, price, with_table};
use ostler_catalogue::CapacityType::{OnDemand, Spot};
use ostler_catalogue::Operator::{self, Gt, In};
use ostler_catalogue::{
    CAPACITY_TYPE, Catalogue, CatalogueQuery, Discount, Identity, Requirement, ResourceModel, ec2_type,
};
use ostler_model::Quantity;
use ostler_model::kube::{INSTANCE_TYPE, ZONE};
use std::collections::BTreeSet;

fn ec2() -> Catalogue {
    Catalogue { is_ec2: true, ..Catalogue::default() }
}

fn aws(key: &str, operator: Operator, values: &[&str]) -> Requirement {
    Requirement::new(&format!("karpenter.k8s.aws/instance-{key}"), operator, values.iter().copied())
}

fn node() -> ResourceModel {
    ResourceModel::default_node()
}

fn wish(requirements: &[Requirement]) -> CatalogueQuery {
    CatalogueQuery {
        requirements: requirements.to_vec(),
        shape: node(),
        by_zone: true,
        ..CatalogueQuery::default()
    }
}

fn names(catalogue: &Catalogue, wish: &CatalogueQuery, keep: &[&str]) -> Vec<String> {
    let keep = keep.iter().filter_map(|name| Identity::read(name)).collect();
    let offerings = catalogue.offerings(wish, &keep).expect("offerings");
    offerings.iter().map(|one| one.identity.to_string()).collect()
}

#[test]
fn a_node_offers_what_the_kubelet_leaves() {
    let offers = |name: &str, shape: &ResourceModel| {
        ec2_type(name).expect("a type").usable_resources(shape).to_string()
    };
    assert_eq!(
        offers("m7i.large", &node()),
        "cpu 1.93, ephemeral-storage 18253611008, memory 7238320128, pods 29, vpc.amazonaws.com/pod-eni 9"
    );
    let own = ResourceModel::Node {
        fixed: [("pods", Quantity::units(110))].into_iter().collect(),
        local_disks: true,
        kubelet: Default::default(),
    };
    assert_eq!(
        offers("g6.xlarge", &own),
        "cpu 3.92, ephemeral-storage 223925501952, memory 14250147840, nvidia.com/gpu 1, pods 110, vpc.amazonaws.com/pod-eni 18"
    );
    assert_eq!(
        offers("g6.xlarge", &ResourceModel::Worker),
        "CPU 4, GPU 1, accelerator_type:L4 1, memory 12025908426"
    );
}

#[test]
fn no_offering_is_left_out() {
    let everything = wish(&[
        Requirement::new(ZONE, In, ["a", "b", "c"]),
        Requirement::new(CAPACITY_TYPE, In, ["spot", "on-demand"]),
    ]);
    let all = ec2().candidates(&everything).expect("candidates");
    let left = ec2().offerings(&everything, &BTreeSet::new()).expect("offerings");
    assert!(all.len() > 7500 && left.len() == all.len(), "{} of {}", left.len(), all.len());
}

#[test]
fn an_offering_with_machines_stays_while_it_meets_the_requirements() {
    let keep = ["m7a.large-on-demand-z", "m99.large-on-demand", "m4.large-on-demand", "m7a.large-spot"];
    let wish = wish(&[aws("generation", Gt, &["4"])]);
    let (without, with) = (names(&ec2(), &wish, &[]), names(&ec2(), &wish, &keep));
    let kept: Vec<&String> = with.iter().filter(|name| !without.contains(name)).collect();
    assert_eq!(kept, ["m7a.large-on-demand-z", "m99.large-on-demand"]);
}

#[test]
fn the_requirement_that_excludes_the_last_type_is_named() {
    let why = |requirements: &[Requirement]| {
        ec2().offerings(&wish(requirements), &BTreeSet::new()).expect_err("no type").to_string()
    };
    let conflict = why(&[aws("family", In, &["m7i"]), aws("gpu-count", Gt, &["0"]), aws("cpu", Gt, &["1"])]);
    assert!(conflict.contains("after `karpenter.k8s.aws/instance-gpu-count Gt 0`"), "{conflict}");
    let reserved =
        why(&[Requirement::new(CAPACITY_TYPE, In, ["reserved"]), Requirement::new(ZONE, In, ["a"])]);
    assert!(reserved.contains("after `karpenter.sh/capacity-type In reserved`"), "{reserved}");
}

#[test]
fn metrics_say_what_is_sold_and_where() {
    let sold = metrics(&[
        ("m7i.large", "on-demand", "a", 0.11, true),
        ("m7i.large", "on-demand", "no-subnet", 0.11, false),
        ("m7i.large", "spot", "a", 0.0, false),
        ("m9z.large", "spot", "b", 0.04, true),
    ]);
    let catalogue = Catalogue { live: with_table(&sold).own, ..ec2() };
    let both = wish(&[Requirement::new(CAPACITY_TYPE, In, ["spot", "on-demand"])]);
    assert_eq!(names(&catalogue, &both, &[]), ["m9z.large-spot-b", "m7i.large-on-demand-a"]);
    assert_eq!(names(&catalogue, &wish(&[]), &[]), ["m7i.large-on-demand-a"]);
}

#[test]
fn zones_come_from_the_node_class_and_an_unavailable_offering_is_only_sold_out() {
    let sold = metrics(&[
        ("m7i.large", "on-demand", "a", 0.11, false),
        ("m7i.large", "on-demand", "b", 0.11, true),
        ("m7i.large", "on-demand", "other-class", 0.11, true),
    ]);
    let catalogue = Catalogue { live: with_table(&sold).own, ..ec2() };
    let query = CatalogueQuery { class_zones: Some(["a", "b"].map(str::to_owned).into()), ..wish(&[]) };

    let with_machines = Identity::read("m7i.large-on-demand-other-class").into_iter().collect();
    let offerings = catalogue.offerings(&query, &with_machines).expect("offerings");
    let found = Vec::from_iter(offerings.iter().map(|one| (&*one.identity.zone, one.is_chosen, one.is_sold)));
    assert_eq!(found, [("a", true, false), ("b", true, true), ("other-class", false, false)]);
}

#[test]
fn each_layer_corrects_the_one_before_and_nothing_is_free() {
    let live = metrics(&[
        ("m7i.large", "on-demand", "a", 0.11, true),
        ("m7i.large", "spot", "a", 0.04, true),
        ("m7i.large", "spot", "b", 0.05, true),
        ("m6i.large", "on-demand", "a", 0.12, true),
    ]);
    let catalogue = Catalogue { live: with_table(&live).own, ..with_table("m7i.large 0.09") };
    let found = [
        ("m7i.large", OnDemand, "a"),
        ("m7i.large", Spot, "a"),
        ("m7i.large", Spot, ""),
        ("m6i.large", OnDemand, "a"),
        ("m5.large", OnDemand, "a"),
        ("m5.large", Spot, "a"),
        ("new.large", Spot, "a"),
    ];
    assert_eq!(
        found.map(|(name, capacity, zone)| price(&catalogue, name, capacity, zone)),
        [
            "0.09 own",
            "0.04 live",
            "0.05 live",
            "0.12 live",
            "0.096 built-in",
            "0.096 as-on-demand",
            "1 estimated"
        ]
    );
}

#[test]
fn a_discount_changes_the_order_and_spares_spot() {
    let discounts = vec![Discount { percent: 30, requirements: vec![aws("family", In, &["m7i"])] }];
    let catalogue = Catalogue { discounts, ..ec2() };
    let two = wish(&[Requirement::new(INSTANCE_TYPE, In, ["m6i.large", "m7i.large"])]);
    assert_eq!(names(&ec2(), &two, &[])[0], "m6i.large-on-demand");
    assert_eq!(names(&catalogue, &two, &[])[0], "m7i.large-on-demand");
    let found = [OnDemand, Spot].map(|capacity| price(&catalogue, "m7i.large", capacity, ""));
    assert_eq!(found, ["0.07056 built-in", "0.1008 as-on-demand"]);
}
