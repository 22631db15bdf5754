//! Tests that replaying a recording of Ostler predicts the cost of the recorded run.

use crate::savings::{report, seeds};
use ostler_kube_sim::random::Random;
use ostler_model::Labels;
use ostler_sim::recorded::{Detail, History, HistoryBuilder, PriceList, ReplayCase, replay};
use ostler_sim::{Score, Simulation, load_scenario};
use ostler_wire::changes::{Differ, Header, Kind, Reader, Writer};
use std::fmt::Write as _;
use std::path::Path;

/// Plays a scenario, and reads its recording back from the bytes of a file.
fn record(text: &str) -> (History, Score) {
    let scenario = load_scenario(text, Path::new("day.yaml")).unwrap_or_else(|all| panic!("{all}\n{text}"));
    let workload = &scenario.workloads[0];
    let header = Header::new(workload.id.clone(), Kind::from_policy(&workload.policy), None);
    let mut simulation = Simulation::unchecked(scenario).without_statistics();
    simulation.snapshots = Some(Vec::new());
    simulation.keeps_empty_plan_snapshots = true;
    simulation.run().expect("no plan fails");

    let mut differ = Differ::default();
    let mut writer = Writer::new(Vec::new(), &header).expect("in memory");
    for frame in simulation.snapshots.iter().flatten().filter_map(|snapshot| differ.diff_snapshot(snapshot)) {
        writer.write(&frame).expect("in memory");
    }
    let bytes = writer.finish().expect("in memory");

    let mut reading = HistoryBuilder::new(header.workload, header.kind);
    Reader::new(&bytes[..]).expect("a header").for_each(|frame| reading.add(frame));
    (reading.finish().expect("it has frames"), Score::from_environment(&simulation.env))
}

fn predicts_its_bill(text: &str) {
    let (history, score) = record(text);
    let trial = ReplayCase::as_recorded(&history, PriceList::NONE);
    let played = replay(std::slice::from_ref(&trial), Detail::Bill, &|_| {});
    let actual = trial.actual_outcome();
    let predicted = &played.outcomes[0];

    let error = |cost: Option<f64>| cost.expect("there are prices") * 1e6 / score.cost.0 as f64 - 1.0;
    let errors = [error(actual.cost), error(predicted.cost)];
    assert!(score.machines > 8 && played.fault.is_none(), "{score}\n{:?}", played.fault);
    assert!(errors[0].abs() < 0.01 && errors[1].abs() < 0.05, "{errors:?}\n{text}");
    assert_eq!((actual.unserved, predicted.unserved), (0, 0));
    assert_eq!(actual.evictions.unwrap_or(0) as u64, score.evictions);
}

/// Two hours of services that are scaled and rolled out, and of Jobs. A node exists from the launch of its machine.
fn mixed_day(seed: u64) -> String {
    let mut random = Random::stream(seed, "day");
    let mut text = String::from(
        "end: 2h
speed: {poll: 2s}
providers: {cloud: {appears: 0s, boots: 0s, stops: 0s}}
workloads:
  prod:
    kind: kubernetes
    scale_down: {unneeded: 3min}
    pools:
      small: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 50, price: 0.2, template: {boot: 45s}}
      large: {provider: cloud, resources: {cpu: 8, memory: 32Gi}, max: 50, price: 0.38, template: {boot: 45s}}
timeline:
  - {at: 0s, event: daemon_set, requests: {cpu: 200m}}
",
    );
    for service in 0..10 {
        let cpu = random.pick(&[250, 500, 1000, 1500]);
        for minute in (service..110).step_by(15) {
            let replicas = random.between(2, 14);
            let pods = format!(
                "app: web-{service}, replicas: {replicas}, requests: {{cpu: {cpu}m}}, min_available: {}",
                replicas / 2
            );
            let _ = writeln!(
                text,
                "  - {{at: {minute}min, event: pods, {pods}, rollout: {}}}",
                random.chance(10)
            );
        }
    }
    for job in 0..12 {
        let start = random.between(5, 90);
        let pods = format!("event: pods, app: job-{job}, job: true, requests: {{cpu: 3}}");
        let _ = writeln!(text, "  - {{at: {start}min, {pods}, replicas: 1}}");
        let _ = writeln!(text, "  - {{at: {}min, {pods}, replicas: 0}}", start + random.between(4, 25));
    }
    text
}

#[test]
fn mixed_days_of_pods() {
    for seed in [1, 2] {
        predicts_its_bill(&mixed_day(seed));
    }
}

#[test]
fn an_hour_of_ray() {
    predicts_its_bill(
        "end: 1h
providers: {cloud: {boots: 30s, stops: 0s}}
workloads:
  train:
    kind: ray
    policy: {idle_timeout: 2min}
    pools:
      cpu: {provider: cloud, resources: {CPU: 4}, max: 6, price: 0.2}
      gpu: {provider: cloud, resources: {CPU: 8, GPU: 1}, max: 4, price: 1}
timeline:
  - {at: 1min, event: tasks, count: 60, shape: {CPU: 1}, lasts: 90s, every: 13min, until: 45min}
  - {at: 5min, event: tasks, count: 3, shape: {CPU: 4, GPU: 1}, lasts: 6min, every: 20min}
  - {at: 17min, event: placement_group, strategy: STRICT_SPREAD, count: 3, shape: {CPU: 2}, lasts: 5min}
",
    );
}

/// No trial is ever pending. Replayed as tasks, the trials would share a few nodes, and the bill would be too low.
#[test]
fn trials_after_a_peak() {
    predicts_its_bill(
        "end: 1h
providers: {cloud: {boots: 30s, stops: 0s}}
workloads:
  tune:
    kind: ray
    pools:
      cpu: {provider: cloud, resources: {CPU: 16}, max: 9, price: 0.8}
timeline:
  - {at: 1min, event: placement_group, count: 9, shape: {CPU: 16}, lasts: 5min}
  - {at: 7min, every: 30s, event: placement_group, count: 1, shape: {CPU: 2}, lasts: 265s}
",
    );
}

/// A day with spot and Arm nodes, a fixed system group and a pool at its maximum. Some pods have no requests, are resized
/// or have local data. Some nodes fail, are replaced or are protected.
fn ordinary_day(seed: u64) -> String {
    let mut random = Random::stream(seed, "ordinary day");
    let pool = |name: &str, kind: &str, label: &str, settings: &str| {
        let labels = format!("{{eks.amazonaws.com/nodegroup: {name}, {label}}}");
        let machine =
            format!("instance_type: {kind}, resources: {{cpu: 4, memory: 16Gi}}, template: {{boot: 45s}}");
        format!("      {name}: {{provider: cloud, labels: {labels}, {machine}, {settings}}}\n")
    };

    let mut text = String::from(
        "end: 24h
speed: {poll: 15s}
providers: {cloud: {appears: 0s, boots: 0s, stops: 0s}}
workloads:
  prod:
    kind: kubernetes
    pools:
",
    );
    text += &pool("main", "m6i.xlarge", "team: all", "price: 0.2, max: 12");
    text += &pool("spot", "m6i.xlarge", "karpenter.sh/capacity-type: spot", "price: 0.07, max: 2");
    text += &pool("arm", "m6g.xlarge", "kubernetes.io/arch: arm64", "price: 0.15, max: 2");
    text += &pool(
        "system",
        "m6i.xlarge",
        "team: system",
        "price: 0.2, min: 3, max: 3, taints: ['system:NoSchedule']",
    );
    text += &pool("batch", "m6i.xlarge", "team: batch", "price: 0.2, max: 1, taints: ['batch:NoSchedule']");

    let [unready, lost, drained, protected, resized, stored] = [0; 6].map(|_| random.between(60, 1380));
    let local = "{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: store}, spec: {replicas: 1, \
        selector: {matchLabels: {app: store}}, template: {metadata: {labels: {app: store}}, spec: {\
        volumes: [{name: data, hostPath: {path: /data}}], containers: [{name: main, resources: {requests: {cpu: 1}}}]}}}}";
    let _ = write!(text, "timeline:
  - {{at: 0s, event: daemon_set, requests: {{cpu: 200m}}}}
  - {{at: 0s, event: pods, app: bare, replicas: 5, requests: {{cpu: 0}}}}
  - {{at: 0s, event: pods, app: queue, replicas: 2, requests: {{cpu: 3}}, node_selector: {{team: batch}}, tolerations: ['batch:NoSchedule']}}
  - {{at: {unready}min, event: not_ready, percent: 5, lasts: 8min}}
  - {{at: {lost}min, event: kill, pool: spot}}
  - {{at: {drained}min, event: operator, action: drain, pool: main, lasts: 10min}}
  - {{at: {protected}min, event: operator, action: protect, pool: main, lasts: 50min}}
  - {{at: 0s, event: pods, app: cache, replicas: 3, requests: {{cpu: 2}}}}
  - {{at: {resized}min, event: pods, app: cache, replicas: 3, requests: {{cpu: 500m}}}}
  - {{at: {stored}min, event: apply, manifests: [{local}]}}
");
    for service in 0..8 {
        let cpu = random.pick(&[250, 500, 750, 1000]);
        for minute in (service..1440).step_by(100 + 7 * service) {
            let pods =
                format!("app: web-{service}, replicas: {}, requests: {{cpu: {cpu}m}}", random.between(3, 10));
            let _ = writeln!(
                text,
                "  - {{at: {minute}min, event: pods, {pods}, rollout: {}}}",
                random.chance(10)
            );
        }
    }
    for job in 0..10 {
        let start = random.between(30, 1300);
        let pods = format!("event: pods, app: job-{job}, job: true, requests: {{cpu: 2}}");
        let _ = writeln!(text, "  - {{at: {start}min, {pods}, replicas: 1}}");
        let _ = writeln!(text, "  - {{at: {}min, {pods}, replicas: 0}}", start + random.between(10, 90));
    }
    text
}

#[test]
fn ostler_does_not_beat_itself() {
    let mut errors = Vec::new();
    for seed in seeds(2) {
        let (history, _) = record(&ordinary_day(seed));
        let setup = history.setup.as_ref().expect("Ostler recorded it");
        // On every fourth day, the price list lacks a group.
        let unpriced = if seed % 4 == 3 { "arm" } else { "" };
        let price = |labels: &Labels| {
            let group = labels.get("eks.amazonaws.com/nodegroup").filter(|group| ***group != *unpriced)?;
            Some(setup.offerings.iter().find(|offering| *offering.id.as_str() == **group)?.price)
        };

        // On every other day the pools are unknown, as in a recording of `ostler record`.
        let pools = if seed.is_multiple_of(2) { &setup.offerings[..] } else { &[] };
        let trial =
            ReplayCase::new(&history, &setup.policy, pools, PriceList { price: &price, catalogue: None });
        let played = replay(&[trial.restricted(&trial.restrictions())], Detail::Bill, &|_| {});
        let (actual, predicted) = (trial.actual_outcome(), &played.outcomes[0]);

        let error = predicted.amount() / actual.amount() - 1.0;
        report(&format!(
            "{seed}: {error:+.3} {:?} {:?}",
            predicted.caveat(&actual, &history),
            predicted.waiting
        ));
        assert_eq!(played.fault, None, "{seed}");
        errors.push(error.abs());
    }

    let mean = errors.iter().sum::<f64>() / errors.len() as f64;
    assert!(mean <= 0.03 && errors.iter().all(|&error| error <= 0.08), "{mean:.3} {errors:.3?}");
}
