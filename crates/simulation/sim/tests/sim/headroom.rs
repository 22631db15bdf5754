//! `headroom: auto`, with the same jobs as Ray tasks and as pods, and the scale-down beside fixed headroom.

use ostler_kube_sim::random::Random;
use ostler_lifecycle::StateName;
use ostler_model::{Millis, Price};
use ostler_planner::{HeadroomReport, Vocabulary};
use ostler_sim::{START, Score, Simulation, load_scenario};
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

const KINDS: [&str; 2] = ["ray", "kubernetes"];
const AUTO: &str = "headroom: {used_every: 10min}";

/// Its start and its length in minutes, and its CPUs.
type Job = (u64, u64, u32);

fn simulation(kind: &str, settings: &str, jobs: &[Job]) -> Simulation {
    let cpu = if kind == "ray" { "CPU" } else { "cpu" };
    let mut text = format!(
        "end: 90min
speed: {{poll: 10s}}
providers: {{cloud: {{boots: 60s, stops: 10s}}}}
workloads:
  main:
    kind: {kind}
    {settings}
    pools:
      small: {{provider: cloud, resources: {{{cpu}: 4}}, price: 1, max: 30}}
      large: {{provider: cloud, resources: {{{cpu}: 32}}, price: 9, max: 30}}
timeline:
"
    );
    for (n, &(at, lasts, cpus)) in jobs.iter().enumerate() {
        let pods = format!("event: pods, app: job-{n}, job: true, requests: {{cpu: {cpus}}}");
        let written = if kind == "ray" {
            writeln!(text, "- {{at: {at}min, event: tasks, shape: {{CPU: {cpus}}}, lasts: {lasts}min}}")
        } else {
            let end = (at + lasts).min(90);
            writeln!(text, "- {{at: {at}min, {pods}, replicas: 1}}\n- {{at: {end}min, {pods}, replicas: 0}}")
        };
        written.expect("a String takes every text");
    }
    Simulation::new(load_scenario(&text, Path::new("headroom.yaml")).unwrap_or_else(|all| panic!("{all}")))
}

/// Plays until this minute.
fn play(simulation: &mut Simulation, minute: u64) -> Score {
    simulation.run_until(START + Millis::secs(60 * minute)).unwrap_or_else(|broken| panic!("{broken}"));
    Score::from_environment(&simulation.env)
}

fn headroom(simulation: &Simulation) -> Option<HeadroomReport> {
    simulation.plans.values().next().expect("there is a plan").report.headroom.clone()
}

/// One job every three minutes. All of them end in minute 40.
fn stream(count: u64, cpus: u32) -> Vec<Job> {
    (1..=count).map(|n| (3 * n, 40 - 3 * n, cpus)).collect()
}

#[test]
fn jobs_that_keep_coming_find_a_spare_node_which_goes_when_they_stop() {
    for kind in KINDS {
        let without = play(&mut simulation(kind, "", &stream(10, 4)), 35);
        let mut with = simulation(kind, AUTO, &stream(10, 4));
        let score = play(&mut with, 35);
        assert!(score.wait_mean.0 * 3 < without.wait_mean.0, "{kind}: {score}against\n{without}");
        assert_eq!(score.machines, 11, "{kind}");
        let cpu = if kind == "ray" { "CPU" } else { "cpu" };
        assert_eq!(
            headroom(&with).expect("it is reported").text(Vocabulary::from_kind(kind)),
            format!("Headroom: 1 × {{{cpu}: 4}}, with 1 spare node for 1 per hour")
        );
        play(&mut with, 70);
        assert_eq!(with.env.machines().count(), 0, "{kind}");
        assert_eq!(headroom(&with), Some(HeadroomReport { slots: vec![], machines: 0, price: Price::ZERO }));
    }
}

#[test]
fn one_burst_gets_no_headroom() {
    for kind in KINDS {
        assert_eq!(play(&mut simulation(kind, AUTO, &[(3, 30, 4); 8]), 20).machines, 8, "{kind}");
    }
}

#[test]
fn jobs_that_take_over_the_room_of_others_are_no_growth() {
    let jobs: Vec<Job> = (1..=8).map(|n| (4 * n, 4, 4)).collect();
    for kind in KINDS {
        let mut simulation = simulation(kind, AUTO, &jobs);
        play(&mut simulation, 33);
        assert_eq!(headroom(&simulation).expect("it is reported").slots, [], "{kind}");
    }
}

#[test]
fn jobs_that_fit_nowhere_get_no_headroom() {
    for kind in KINDS {
        assert_eq!(play(&mut simulation(kind, AUTO, &stream(5, 64)), 20).machines, 0, "{kind}");
    }
}

#[test]
fn a_spare_node_gives_way_to_a_job_under_a_limit() {
    let jobs = [stream(4, 4), vec![(16, 20, 32)]].concat();
    for kind in KINDS {
        let mut simulation = simulation(kind, &format!("{AUTO}\n    limits: {{per_hour: 13}}"), &jobs);
        assert_eq!(play(&mut simulation, 15).machines, 5, "{kind}");
        let score = play(&mut simulation, 21);
        assert_eq!((score.waiting, score.machines), (0, 6), "{kind}");
    }
}

#[test]
fn a_large_idle_node_is_exchanged_for_a_small_spare() {
    // The large job ends just as the small ones get their headroom, and no small one comes to take its node.
    let jobs = [(1, 19, 32), (3, 60, 4), (11, 60, 4), (19, 60, 4)];
    for kind in KINDS {
        let mut simulation = simulation(kind, "headroom: auto", &jobs);
        play(&mut simulation, 45);
        let spare = headroom(&simulation).expect("it is reported");
        assert_eq!((spare.machines, spare.price.to_string().as_str()), (1, "1"), "{kind}");
    }
}

/// The large node has room for all small jobs. They start on spare nodes instead, so it goes with the last of them.
#[test]
fn small_jobs_do_not_keep_a_large_node_that_is_their_only_headroom() {
    let small = (0..6).map(|n| (4 + 4 * n, [9, 2][n as usize % 2], 4));
    let jobs: Vec<Job> = [(1, 5, 24)].into_iter().chain(small).collect();
    let mut simulation = simulation("kubernetes", AUTO, &jobs);
    play(&mut simulation, 25);
    let report = &simulation.plans.values().next().expect("there is a plan").report;
    let running = report.instances.iter().filter(|one| one.state == StateName::Running);
    assert_eq!(running.map(|one| one.offering.as_str()).collect::<BTreeSet<_>>(), ["small"].into());
}

#[test]
fn a_small_pod_leaves_the_large_spare_node_alone() {
    let jobs = [stream(3, 30), vec![(14, 20, 1)]].concat();
    let mut simulation = simulation("kubernetes", AUTO, &jobs);
    assert_eq!(play(&mut simulation, 13).machines, 4);
    assert_eq!(play(&mut simulation, 17).machines, 4);
    let report = &simulation.plans.values().next().expect("there is a plan").report;
    let spare = report.instances.last().expect("there are nodes");
    let why = spare.closed.as_ref().map(|why| format!("{why:?}"));
    assert_eq!(why.as_deref(), Some("NodeClosed { why: Spare { rank: 1 } }"));
}

#[test]
fn ray_exact_keeps_no_headroom() {
    let exact = "policy: {scoring: ray-exact}";
    let mut with = simulation("ray", &format!("{AUTO}\n    {exact}"), &stream(6, 4));
    assert_eq!(play(&mut with, 25), play(&mut simulation("ray", exact, &stream(6, 4)), 25));
    assert_eq!(headroom(&with), None);
}

/// Pools with fixed headroom, and apps that shrink in minute 5. Ostler's clock is ahead of the cluster's, so the back-off
/// after a bounce does not hide a loop.
fn shrinking_apps(seed: u64) -> String {
    let random = &mut Random::stream(seed, "fixed headroom");
    let mut pools = String::new();
    for n in 0..random.between(1, 3) {
        let cpus = random.one_of(&[2, 2, 4, 8]);
        let shape = random.one_of(&[500, 1000, cpus * 750, cpus * 1000]);
        let headroom = format!(", headroom: {{count: {}, shape: {{cpu: {shape}m}}}}", random.between(1, 2));
        _ = writeln!(
            pools,
            "      p{n}: {{provider: cloud, resources: {{cpu: {cpus}, memory: 16Gi}}, price: 0.{cpus}{n}, max: 12{}}}",
            if n == 0 || random.chance(50) { &headroom } else { "" }
        );
    }

    let mut timeline = String::new();
    for n in 0..random.between(1, 3) {
        let cpu = random.one_of(&[300, 500, 1000, 1500]);
        let pods = format!("event: pods, app: app{n}, requests: {{cpu: {cpu}m, memory: 1Gi}}");
        _ = writeln!(timeline, "- {{at: {}min, {pods}, replicas: {}}}", n + 1, random.between(6, 12));
        _ = writeln!(timeline, "- {{at: 5min, {pods}, replicas: {}}}", random.between(1, 6));
    }

    let close = random.chance(70);
    let budget = random.one_of(&["", ", budgets: {slow: {nodes: 1, within: 60s}}"]);
    format!(
        "end: 45min
speed: {{poll: 10s}}
providers: {{cloud: {{boots: 20s, stops: 10s}}}}
workloads:
  main:
    kind: kubernetes
    scale_down: {{unneeded: 40s, delay_after_add: 20s, close: {close}{budget}}}
    pools:
{pools}timeline:
- {{at: 50s, event: clock, forward: 2min}}
{timeline}"
    )
}

fn assert_launches_end(seeds: impl IntoIterator<Item = u64>) {
    let mut failed = Vec::new();
    for seed in seeds {
        let text = shrinking_apps(seed);
        let scenario = load_scenario(&text, Path::new("headroom.yaml")).unwrap_or_else(|all| panic!("{all}"));
        let mut simulation = Simulation::new(scenario);

        let launched = [35, 45].map(|minute| {
            simulation
                .run_until(START + Millis::secs(60 * minute))
                .map(|()| Score::from_environment(&simulation.env).machines)
        });
        if !matches!(launched, [Ok(early), Ok(late)] if early == late) {
            failed.push(format!("# Seed {seed}: {launched:?}\n{text}"));
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

/// On day 42, a removal pays for the headroom that its pods take. On days 119 and 127, a spare node is still starting
/// when the next drain is due. On day 77, the node that should take the pods holds headroom too.
#[test]
fn no_node_is_removed_only_to_be_launched_again_as_headroom() {
    assert_launches_end((0..10).chain([42, 77, 119, 127]));
}

#[test]
#[ignore = "long tier: make test-days"]
fn launches_for_headroom_end_on_many_days() {
    assert_launches_end(10..200);
}
