//! Pools whose provider chooses the zone.

use crate::pods::{add_disk, bought};
use crate::scenario::{changed, cluster};
use ostler_model::kube::{LabelSelector, TopologySpread, ZONE};
use ostler_model::{Labels, PoolKind, Price};
use ostler_planner::Snapshot;

const NONE: [&str; 0] = [];

/// The launches for one pending pod. The group has a full node for each letter in `zones`, where `-` is no zone. The
/// pool `zonal` is in zone b and cannot grow beyond its full node.
fn launches(zones: &str, change: impl FnOnce(&mut Snapshot)) -> Vec<String> {
    let mut world = format!(
        "policy kubernetes speed=1000
        pool group cpu=4 pods=110
        pool zonal cpu=4 pods=110 max=1 label:{ZONE}=eu-west-1b
        pod new cpu=3"
    );
    for n in 1..=zones.len() + 1 {
        let pool = if n > zones.len() { "zonal" } else { "group" };
        world += &format!("\ninst i{n} {pool} running\npod old-{n} cpu=3 on=n-i{n}");
    }

    let plan = changed(&world, |snapshot| {
        for (node, zone) in cluster(snapshot).nodes.iter_mut().zip(zones.chars().chain(['b'])) {
            if zone != '-' {
                node.labels.insert(ZONE.into(), format!("eu-west-1{zone}").into());
            }
        }
        change(snapshot);
    });
    bought(&plan).into_iter().map(str::to_owned).collect()
}

fn spread(snapshot: &mut Snapshot) {
    let labels = Labels::from([("app".into(), "web".into())]);
    let spec = &mut cluster(snapshot).specs[0];
    spec.labels = labels.clone();
    spec.spread.push(TopologySpread {
        topology: ZONE.into(),
        max_skew: 1,
        min_domains: 0,
        selector: Some(LabelSelector { labels, requirements: Vec::new() }),
        honor_affinity: true,
        honor_taints: false,
    });
}

fn disk_in(zone: &str) -> impl Fn(&mut Snapshot) {
    move |snapshot| add_disk(snapshot, ZONE, zone)
}

#[test]
fn a_group_in_several_zones_grows_for_a_topology_spread() {
    for zones in ["abc", "aabc", "aacc", "aa", ""] {
        assert_eq!(launches(zones, spread), ["group"], "{zones}");
    }
}

#[test]
fn a_group_is_tried_for_a_zone_that_it_may_have() {
    for zones in ["abc", "ab", "a", ""] {
        assert_eq!(launches(zones, disk_in("eu-west-1c")), ["group"], "{zones}");
    }
}

#[test]
fn a_group_is_not_tried_for_a_zone_that_its_nodes_rule_out() {
    for zones in ["abc", "aaa", "-"] {
        assert_eq!(launches(zones, disk_in("eu-west-1d")), NONE, "{zones}");
    }
    assert_eq!(launches("", disk_in("us-east-1a")), NONE);
}

#[test]
fn a_group_stops_growing_once_two_useless_nodes_share_a_zone() {
    let after_two_launches = |snapshot: &mut Snapshot| {
        add_disk(snapshot, ZONE, "eu-west-1c");
        let cluster = cluster(snapshot);
        cluster.pods.retain(|pod| !["old-1", "old-2"].contains(&&*pod.name));
        cluster.pods[0].created_at = cluster.nodes[0].created_at;
    };
    assert_eq!(launches("ababc", after_two_launches), ["group"]);
    assert_eq!(launches("aaabc", after_two_launches), NONE);
}

/// The pod needs zone b, and `zonal` can grow there at a higher price.
fn open_the_zonal_pool(snapshot: &mut Snapshot) {
    add_disk(snapshot, ZONE, "eu-west-1b");
    for offering in &mut snapshot.offerings {
        offering.max = 10;
        offering.price = Price(if offering.id.as_str() == "zonal" { 200_000 } else { 100_000 });
    }
}

#[test]
fn a_certain_zone_comes_before_a_cheaper_guess() {
    assert_eq!(launches("abc", open_the_zonal_pool), ["zonal"]);
}

#[test]
fn a_pool_with_requirements_asks_for_the_zone_even_if_the_provider_chose_it_before() {
    let in_one_pool = |snapshot: &mut Snapshot| {
        open_the_zonal_pool(snapshot);
        for offering in &mut snapshot.offerings {
            offering.pool_mut().name = "general".into();
            offering.pool_mut().kind = PoolKind::Catalogue;
        }
    };
    assert_eq!(launches("b", in_one_pool), ["zonal"]);
}
