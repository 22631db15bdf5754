//! A recording of Ostler predicts its own bill.

use ostler_kube_sim::random::Random;
use ostler_sim::recorded::{Detail, History, PriceList, Reading, Trial, play};
use ostler_sim::{Score, Simulation, load_scenario};
use ostler_wire::changes::{Differ, Header, Kind, Reader, Writer};
use std::fmt::Write as _;
use std::path::Path;

/// Plays a scenario, and reads its recording back from the bytes of a file.
fn record(text: &str) -> (History, Score) {
    let scenario = load_scenario(text, Path::new("day.yaml")).unwrap_or_else(|all| panic!("{all}\n{text}"));
    let workload = &scenario.workloads[0];
    let header = Header::new(workload.id.clone(), Kind::of(&workload.policy), None);
    let mut simulation = Simulation::unchecked(scenario);
    simulation.snapshots = Some(Vec::new());
    simulation.keeps_quiet_snapshots = true;
    simulation.run().expect("no plan fails");

    let mut differ = Differ::default();
    let mut writer = Writer::new(Vec::new(), &header).expect("in memory");
    for frame in simulation.snapshots.iter().flatten().filter_map(|snapshot| differ.planned(snapshot)) {
        writer.write(&frame).expect("in memory");
    }
    let bytes = writer.finish().expect("in memory");

    let mut reading = Reading::new(header.workload, header.kind);
    Reader::new(&bytes[..]).expect("a header").for_each(|frame| reading.add(frame));
    (reading.finish().expect("it has frames"), Score::of(&simulation.world))
}

fn predicts_its_bill(text: &str) {
    let (history, score) = record(text);
    let trial = Trial::as_recorded(&history, PriceList::NONE);
    let played = play(std::slice::from_ref(&trial), Detail::Bill, &|_| {});
    let actual = trial.actual();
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
