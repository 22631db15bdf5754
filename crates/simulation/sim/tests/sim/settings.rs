//! Runs the files in `scenarios/settings`, and edits their snapshots to test what a scenario cannot express.

use ostler_lifecycle::Event;
use ostler_model::kube::{Cluster, Taint, TaintEffect, Window};
use ostler_model::{Millis, Node, NodeStatus, Price, WorkloadState};
use ostler_planner::{Plan, Reason, Snapshot, Step, Vocabulary, plan};
use ostler_sim::{Simulation, load_scenario};
use std::path::Path;
use std::sync::Arc;

const DIR: &str = "../../../scenarios/settings";

fn read(name: &str) -> String {
    std::fs::read_to_string(Path::new(DIR).join(name)).expect("it can be read")
}

fn simulation(text: &str) -> Simulation {
    Simulation::new(load_scenario(text, Path::new("scenario")).unwrap_or_else(|errors| panic!("{errors}")))
}

fn unmet(text: &str) -> Vec<String> {
    let mut simulation = simulation(text);
    let broken = simulation.run().err().map(|broken| broken.to_string());
    broken.into_iter().chain(simulation.unmet_expectations()).collect()
}

/// The first snapshot whose plan gives this reason.
fn first(text: &str, code: &str) -> Snapshot {
    let mut simulation = simulation(text);
    simulation.snapshots = Some(Vec::new());
    simulation.run().expect("no promise is broken");
    let found = simulation.snapshots.into_iter().flatten().find(|snapshot| gives(&plan(snapshot), code));
    Arc::unwrap_or_clone(found.unwrap_or_else(|| panic!("no plan gives {code}")))
}

fn gives(plan: &Plan, code: &str) -> bool {
    let steps = plan.steps.iter().map(|step| &step.reason);
    steps.chain(plan.notes.iter().map(|note| &note.reason)).any(|reason| reason.code() == code)
}

fn state(snapshot: &mut Snapshot) -> &mut WorkloadState {
    snapshot.state.as_mut().and_then(|look| look.result.as_mut().ok()).expect("it was observed")
}

fn cluster(snapshot: &mut Snapshot) -> &mut Cluster {
    Arc::make_mut(state(snapshot).cluster.as_mut().expect("Kubernetes"))
}

#[track_caller]
fn explains(snapshot: &Snapshot, part: &str) {
    let report = plan(snapshot).report;
    let machines = report
        .instances
        .into_iter()
        .filter_map(|one| one.reason.or(one.kept.map(|why| Reason::Kept { why })));
    let reasons =
        machines.chain(report.unplaced.into_iter().map(|left| Reason::Infeasible { why: left.why }));
    let texts: Vec<_> = reasons.map(|reason| reason.text(Vocabulary::Kubernetes, report.at)).collect();
    assert!(texts.iter().any(|text| text.contains(part)), "{texts:?}");
}

#[test]
fn each_scenario_passes_only_with_its_settings() {
    let mut failed = Vec::new();
    for entry in std::fs::read_dir(DIR).expect("a directory") {
        let name = entry.expect("an entry").file_name().to_string_lossy().into_owned();
        let text = read(&name);
        failed.extend(unmet(&text).iter().map(|what| format!("{name}: {what}")));
        assert!(text.contains("# the setting"), "{name} marks no setting");
        for line in text.lines().filter(|line| line.ends_with("# the setting")) {
            if unmet(&text.replace(line, "")).is_empty() {
                failed.push(format!("{name} also passes without {line}"));
            }
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

#[test]
fn a_taint_on_one_node_holds_its_whole_pool() {
    let text = read("kubernetes-disruptions-per-time.yaml")
        .replace("max: 6", "max: 6\n        rollout_taints: [rolling]");
    let mut snapshot = first(&text, "removed_idle");
    for (key, removes) in [("other", true), ("rolling", false)] {
        cluster(&mut snapshot).nodes[0].taints =
            vec![Taint { key: key.into(), value: "".into(), effect: TaintEffect::PreferNoSchedule }];
        assert_eq!(gives(&plan(&snapshot), "removed_idle"), removes, "{key}");
    }
    explains(&snapshot, "its pool is being rolled");
}

#[test]
fn pods_move_only_in_their_window() {
    let mut snapshot = first(&read("kubernetes-max-age.yaml"), "removed_expired");
    for (text, why) in [
        ("mon 14:00-15:00", "older than `max_age`"),
        ("22:00-04:00", "is closed"),
        ("nights", "is not valid"),
    ] {
        let window = Arc::new(Window::parse(text).unwrap_or_default());
        cluster(&mut snapshot).pods.iter_mut().for_each(|pod| pod.eviction.window = Some(window.clone()));
        assert_eq!(gives(&plan(&snapshot), "removed_expired"), text.starts_with("mon"), "{text}");
        explains(&snapshot, why);
    }
}

#[test]
fn what_waits_or_stays_names_the_setting() {
    explains(
        &first(&read("kubernetes-total-cpu.yaml"), "limit_reached"),
        "would exceed `limits.resources.cpu`",
    );
    explains(&first(&read("ray-spending-per-hour.yaml"), "limit_reached"), "would exceed `limits.per_hour`");
    explains(&first(&read("ray-keep.yaml"), "removed_idle"), "has the label `ostler.dev/keep`");
}

#[test]
fn a_lower_limit_withdraws_queued_launches_and_removes_nothing() {
    let mut snapshot = first(&read("ray-spending-per-month.yaml"), "machine_appeared");
    assert!(gives(&plan(&snapshot), "launch_turn"));
    snapshot.policy.limits.as_mut().expect("limits").per_hour = Some(Price(1));
    let withdraws = |step: &Step| matches!(step.event, Some(Event::Withdrawn { .. }));
    let steps = plan(&snapshot).steps;
    assert!(steps.iter().any(withdraws));
    assert!(steps.iter().all(|step| step.reason == Reason::MachineAppeared || withdraws(step)));
    explains(&snapshot, "would exceed `limits.per_hour`");
}

#[test]
fn a_cluster_is_stopped_only_after_its_idle_time_and_a_full_warning() {
    let text = read("ray-idle-stop.yaml");
    let (work, stop) = (first(&text, "node_joined"), first(&text, "idle_stop"));
    assert!(stop.now.since(work.now).0.abs_diff(21 * 60_000) < 20_000, "a minute of work, then twenty");
    let stops = |change: fn(&mut Snapshot)| {
        let mut snapshot = stop.clone();
        change(&mut snapshot);
        gives(&plan(&snapshot), "idle_stop")
    };
    assert!(!stops(|one| one.memory.ray.idle.as_mut().expect("idle").warned_at = None), "nobody was warned");
    assert!(!stops(|one| head(one).idle = Millis(500)), "a task ran since the last look");
    assert!(!stops(|one| head(one).status = NodeStatus::Running));
    assert!(!stops(|one| head(one).labels.insert("ostler.dev/keep".into(), "true".into())));
    assert!(!stops(|one| one.state = None));
}

fn head(snapshot: &mut Snapshot) -> &mut Node {
    Arc::make_mut(&mut state(snapshot).nodes).iter_mut().find(|node| node.head).expect("a head")
}
