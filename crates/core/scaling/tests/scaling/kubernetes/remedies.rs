//! Tests of explanations: a pending pod gets a node once the obstacles in its remedy are resolved, and a node that is
//! kept reports why its pod cannot move.

use super::fixture::World;
use ostler_model::SpecIx;
use ostler_model::kube::{Field, PodSpec, Toleration, VolumeConstraint};
use ostler_scaling::decision::Unfit;
use ostler_scaling::kubernetes::decide;
use ostler_scaling::kubernetes::types::{KeepReason, NoPlaceReason, Remedy};
use ostler_testkit::Dice;

const PODS: usize = 500;

/// Each of the words with a chance of one in so many.
fn some_of(dice: &mut Dice, words: &[(u64, &str)]) -> String {
    let chosen = words.iter().filter(|(one_in, _)| dice.below(*one_in) == 0);
    chosen.map(|(_, word)| format!(" {word}")).collect()
}

/// A cluster whose nodes are full, and one pending pod, which is the last.
fn world(seed: u64) -> World {
    let dice = &mut Dice::of(seed);
    let mut lines = vec![format!("policy keep-all{}", some_of(dice, &[(8, "max=1")]))];
    for pool in 0..=dice.below(4) {
        let (cpu, zone) = (dice.one_of(&[2, 4, 8, 32]), dice.one_of(&["a", "b"]));
        let extras = [
            (3, "taint=batch"),
            (4, "gpu=1"),
            (3, "label.disk=ssd"),
            (5, "max=1"),
            (10, "closed"),
            (8, "volumes.ebs=1"),
        ];
        lines.push(format!("pool p{pool} cpu={cpu} mem={} zone={zone}{}", 4 * cpu, some_of(dice, &extras)));
        lines.push(format!("node n{pool} p{pool}"));
        lines.push(format!("pods 1 {} cpu={cpu} mem=1 on=n{pool}", dice.one_of(&["web", "other"])));
    }
    lines.push(format!("daemon logs cpu=0.3 mem=0.5 tolerate-all{}", some_of(dice, &[(3, "port=80")])));

    let (cpu, memory) = (dice.one_of(&[1, 1, 2, 8, 64]), dice.one_of(&[1, 1, 8, 200]));
    let wishes = [
        (4, "gpu=2"),
        (4, "tolerate=batch"),
        (4, "select.disk=sdd"),
        (6, "select.zone=c"),
        (8, "port=80"),
        (10, "spread=zone:1:3"),
        (8, "apart=zone"),
        (10, "together=zone:cache"),
        (8, "volume=ebs/data@b"),
        (8, "volume=ebs/logs"),
    ];
    lines.push(format!("pods 1 web cpu={cpu} mem={memory}{}", some_of(dice, &wishes)));

    let mut world = World::of(&lines.join("\n"));
    let mut spec = world.cluster.specs[world.cluster.pods.last().unwrap().spec.index()].clone();
    if dice.below(8) == 0 {
        spec.volumes.push(VolumeConstraint::Missing { what: "claim data".into() });
    }
    world.cluster.pods.last_mut().unwrap().spec = SpecIx::from(world.cluster.specs.len());
    world.cluster.specs.push(spec);
    world
}

/// Does what `ostler explain` advises, and no more.
fn follow(world: &mut World, Remedy { offering, obstacles }: &Remedy) {
    let pool = world.offerings.iter_mut().find(|one| one.id == *offering).unwrap();
    let spec: &mut PodSpec = world.cluster.specs.last_mut().unwrap();

    for obstacle in obstacles {
        match obstacle {
            Unfit::BackingOff => pool.unavailable = false,
            Unfit::OfferingAtMax { max } => pool.max = max + 1,
            Unfit::TotalAtMax { .. } => world.max_machines = Some(100),
            Unfit::Taint { taint } => {
                let key = Some(taint.split([':', '=']).next().unwrap().into());
                spec.tolerations.push(Toleration { key, value: None, effect: None, compare: None });
            }
            Unfit::NodeSelector { label, .. } => drop(spec.node_selector.remove(label.as_str())),
            Unfit::NoRoom { resource, free, .. } => {
                spec.requests.0.insert(resource.as_str().into(), *free);
            }
            Unfit::Port { port } => spec.ports.retain(|one| one.port != *port),
            Unfit::Spread { .. } => spec.soft_spread = std::mem::take(&mut spec.spread),
            Unfit::Affinity { .. } | Unfit::AntiAffinity { .. } => {
                spec.affinity.clear();
                spec.soft_anti_affinity = std::mem::take(&mut spec.anti_affinity);
            }
            Unfit::VolumeMissing { .. } => {
                spec.volumes.retain(|one| !matches!(one, VolumeConstraint::Missing { .. }))
            }
            Unfit::VolumeLimit { .. } => drop(spec.volumes.remove(0)),
            Unfit::VolumeUnreachable { .. } => {
                for volume in &mut spec.volumes {
                    if let VolumeConstraint::Bound { nodes: Some(nodes), .. } = volume {
                        let zones = &mut nodes.0[0].requirements[0];
                        let Field::Label(key) = &zones.field else { unreachable!() };
                        zones.values.push(pool.template.labels[key].clone());
                    }
                }
            }
            other => panic!("there is no advice for {other:?}"),
        }
    }
}

#[test]
fn a_pod_gets_a_node_after_its_remedy() {
    let pending = (0..).map(|seed| (seed, world(seed))).filter_map(|(seed, world)| {
        let unplaced = decide(&world.problem()).unplaced.pop()?;
        Some((seed, world, unplaced.remedy))
    });

    let mut advised = 0;
    for (seed, mut world, remedy) in pending.take(PODS) {
        let Some(remedy) = remedy else { continue };
        advised += 1;

        follow(&mut world, &remedy);
        let decision = decide(&world.problem());
        assert!(
            decision.unplaced.is_empty() && decision.placed.len() == 1,
            "seed {seed}: {remedy:?}\n{decision:?}"
        );
    }
    assert!(advised * 10 >= PODS * 9, "only {advised} of {PODS} pods get advice");
}

#[test]
fn a_toleration_is_advised_only_if_it_is_the_smallest_change_that_helps() {
    let obstacles = |batch_cores: u32, pod: &str| {
        let world = World::of(&format!(
            "pool general cpu=4 mem=16\npool batch cpu={batch_cores} mem=16 taint=batch\npods 1 web {pod}"
        ));
        let remedy = decide(&world.problem()).unplaced.remove(0).remedy.unwrap();
        format!("{} {}", remedy.offering, serde_json::json!(remedy.obstacles))
    };

    assert!(obstacles(32, "cpu=16").starts_with(r#"batch [{"taint""#));
    assert!(obstacles(8, "cpu=16").starts_with(r#"general [{"no_room""#));
    assert!(obstacles(32, "cpu=1 select.disk=sdd").starts_with(r#"general [{"node_selector""#));
}

#[test]
fn a_node_says_why_its_pod_cannot_move() {
    let cases = [
        ("pods 1 web cpu=1 select.disk=ssd on=n1", "cpu=1 unsafe", NoPlaceReason::NoMatchingNode),
        ("pods 1 web cpu=3 on=n1", "cpu=2 unsafe", NoPlaceReason::InsufficientResources),
        ("pods 3 web cpu=1 on=n1", "cpu=2 unsafe", NoPlaceReason::TakenByOthers),
        ("pods 1 web cpu=1 apart=host:other on=n1", "cpu=1 unsafe", NoPlaceReason::Affinity),
        ("pods 1 web cpu=1 volume=ebs/data@a on=n1", "cpu=1 unsafe", NoPlaceReason::Volume),
        ("pods 1 web cpu=1 port=80 on=n1", "cpu=1 port=80 unsafe", NoPlaceReason::Port),
        ("pods 1 web cpu=1 on=n1", "cpu=1 job age=5", NoPlaceReason::OnlyShortLivedNodes),
    ];

    for (own, other, expected) in cases {
        let world = World::of(&format!(
            "pool a cpu=4 mem=16 zone=a label.disk=ssd max=1
             pool b cpu=4 mem=16 zone=b max=1
             policy unneeded=300
             node n1 a
             node n2 b
             {own}
             pods 1 other {other} on=n2"
        ));
        let (_, keep) = decide(&world.problem()).kept.remove(0);
        assert!(
            matches!(&keep, KeepReason::PodFitsNowhere { pod, why } if pod.starts_with("web") && *why == Some(expected)),
            "{own}: {keep:?}"
        );
    }
}
