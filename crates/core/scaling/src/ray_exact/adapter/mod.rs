//! Puts a [`Problem`] to Ray's own scheduler and translates its decision back.
//!
//! Everything else in `ray_exact` speaks Ray's language, so that it can repeat Ray bit by bit.
//!
//! Ray's scheduler knows nothing of machines that are kept, of offerings that back off, or of machines beyond the
//! drain; what it would do with those that it does know is passed on as it is, and the planner's lifecycle and
//! audit decide what of it may happen.

mod why;

use crate::decision::{Launch, Removal};
use crate::fleet::{MachineIx, Stage};
use crate::ray::problem::{Decision, Fault, FaultKind, Keep, Machine, Problem, Unplaced};
use crate::ray_exact as ray;
use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use ostler_model::{
    Bundle, EndCause, Gang, Labels, LaunchCause, Millis, NodeKind, OfferingIx, Operator, Resources, Selector,
    Shape, Strategy, Task, Term,
};

/// Decides as Ray 2.60.0 would.
///
/// The pending-idle timeout runs for each offering, from when one of its starting machines became unneeded. Ray has
/// a timer for each machine. The timeout is off by default.
pub fn decide(problem: &Problem) -> Decision {
    let names = GangLabels::of(problem);
    let input = input(problem, &names);
    let (decision, memory) = ray::decide(&input, &memory(problem));
    answer(problem, &input, &decision, &memory)
}

/// The clock of a decision in seconds: far enough from zero that "unneeded for long" has room before it.
const NOW_S: f64 = 1e9;

/// The label by which Ray knows the bundles of each gang.
pub(crate) struct GangLabels(Vec<String>);

impl GangLabels {
    pub(crate) fn of(problem: &Problem) -> Self {
        Self(problem.gangs.iter().map(|gang| alloc::format!("_PG_{}", gang.id)).collect())
    }
}

pub(crate) fn input<'a>(problem: &'a Problem, names: &'a GangLabels) -> ray::Input<'a> {
    let availability = |value: fn(&crate::ray::problem::OfferingOption) -> ostler_model::Quantity| {
        problem.offerings.iter().map(|p| (p.offering.id.as_str(), value(p).to_f64())).collect()
    };
    ray::Input {
        pools: problem.offerings.iter().map(offering).collect(),
        head_pool: problem.head_pool.as_ref().map_or("", |id| id.as_str()),
        max_nodes: problem.max_machines,
        idle_timeout_s: problem.idle_timeout.map(seconds),
        pending_idle: problem
            .pending_idle_timeout
            .map(|timeout| ray::PendingIdle { timeout_s: seconds(timeout), now_s: NOW_S }),
        disable_launch_config_check: !problem.replace_outdated,
        // Or machines would be terminated and launched without end.
        knows_launch_config: true,
        conserve_gpu_nodes: problem.conserve_gpu,
        instances: problem.machines.iter().map(|machine| instance(problem, machine)).collect(),
        requests: problem.tasks.iter().map(task).collect(),
        gangs: problem.gangs.iter().zip(&names.0).map(|(g, label)| gang(g, label)).collect(),
        constraint: problem.floors.iter().flat_map(|floor| floor.tasks.iter().map(task)).collect(),
        availabilities: availability(|p| p.availability),
        recoverable_availabilities: availability(|p| p.recoverable),
    }
}

fn offering(option: &crate::ray::problem::OfferingOption) -> ray::NodeType<'_> {
    let offering = &option.offering;
    ray::NodeType {
        name: offering.id.as_str(),
        resources: amounts(&offering.resources),
        labels: labels(&offering.labels),
        min_workers: offering.min.into(),
        max_workers: offering.max.into(),
        idle_timeout_s: offering.pool.idle_timeout.map(seconds),
        priority: offering.pool.priority.into(),
        launch_config_hash: &offering.launch_hash,
    }
}

fn instance<'a>(problem: &'a Problem, machine: &'a Machine) -> ray::Instance<'a> {
    let hash = problem
        .offerings
        .iter()
        .find(|p| p.offering.id == machine.offering)
        .map(|p| p.offering.launch_hash.as_str());
    ray::Instance {
        pool: machine.offering.as_str(),
        state: state(machine.stage),
        kind: if machine.kind == NodeKind::Head { ray::Kind::Head } else { ray::Kind::Worker },
        launch_config_hash: if machine.outdated { "outdated" } else { hash.unwrap_or("") },
        has_ray_node_id: machine.up.is_some(),
        node: machine.up.as_ref().map(|up| ray::Node {
            idle_ms: i64::try_from(up.idle.0).unwrap_or(i64::MAX),
            total: amounts(&up.total),
            available: amounts(&up.available),
            labels: labels(&up.labels),
            dynamic_labels: Vec::new(), // already laid over the others
        }),
    }
}

const fn state(stage: Stage) -> ray::State {
    match stage {
        Stage::Queued => ray::State::Queued,
        Stage::Requested => ray::State::Requested,
        Stage::Allocated => ray::State::Allocated,
        Stage::Installing | Stage::Settling => ray::State::Installing,
        Stage::Up => ray::State::Running,
        Stage::DrainRequested => ray::State::StopRequested,
        Stage::Draining | Stage::Ending => ray::State::Other,
    }
}

fn task(task: &Task) -> ray::Request<'_> {
    request(&task.shape, task.count, Vec::new())
}

fn gang<'a>(gang: &'a Gang, label: &'a str) -> ray::Gang<'a> {
    let placement = match gang.strategy {
        Strategy::StrictPack => alloc::vec![ray::Placement::Affinity(label, "")],
        Strategy::StrictSpread => alloc::vec![ray::Placement::AntiAffinity(label, "")],
        Strategy::Pack | Strategy::Spread => Vec::new(),
    };
    let bundle = |bundle: &'a Bundle| request(&bundle.shape, bundle.count, placement.clone());
    ray::Gang { bundles: gang.bundles.iter().map(bundle).collect(), in_requests_field: true }
}

fn request<'a>(shape: &'a Shape, count: u64, placement: Vec<ray::Placement<'a>>) -> ray::Request<'a> {
    ray::Request {
        resources: amounts(&shape.resources),
        count,
        selectors: shape.selectors.iter().map(selector).collect(),
        placement,
    }
}

fn selector(selector: &Selector) -> ray::Selector<'_> {
    selector.0.iter().map(rule).collect()
}

fn rule(term: &Term) -> ray::Rule<'_> {
    ray::Rule {
        key: &term.key,
        operator: match term.operator {
            Operator::In => ray::Operator::In,
            Operator::NotIn => ray::Operator::NotIn,
        },
        values: term.values.iter().map(|value| &**value).collect(),
    }
}

fn amounts(resources: &Resources) -> ray::Amounts<'_> {
    resources.iter().map(|(name, amount)| (&**name, amount.to_f64())).collect()
}

fn labels(labels: &Labels) -> Vec<(&str, &str)> {
    labels.iter().map(|(key, value)| (&**key, &**value)).collect()
}

#[allow(clippy::float_arithmetic, reason = "Ray counts in float seconds")]
fn seconds(span: Millis) -> f64 {
    span.0 as f64 / 1000.0
}

#[allow(clippy::float_arithmetic, reason = "Ray counts in float seconds")]
fn memory(problem: &Problem) -> ray::Memory {
    let mut unneeded_since_s = BTreeMap::new();
    for option in &problem.offerings {
        let coming =
            problem.machines.iter().filter(|m| m.offering == option.offering.id && m.stage.is_coming());
        if let Some(unneeded) = option.pending_unneeded {
            let since = alloc::vec![NOW_S - seconds(unneeded); coming.count()];
            unneeded_since_s.insert(option.offering.id.to_string(), since);
        }
    }
    ray::Memory { unneeded_since_s }
}

fn answer(
    problem: &Problem,
    input: &ray::Input<'_>,
    decision: &ray::Decision,
    memory: &ray::Memory,
) -> Decision {
    let removals: Vec<Removal> = removals(problem, decision);
    let mut launched = alloc::vec![0; problem.offerings.len()];
    decision.launches.iter().for_each(|launch| launched[launch.pool] += launch.count);
    let whole = |index: usize, shape: Option<&Shape>| Unplaced {
        index,
        count: 1,
        why: shape.map(|shape| why::offerings(problem, &launched, shape)).unwrap_or_default(),
    };
    Decision {
        launches: launches(decision),
        quote: None,
        headroom_short: Vec::new(),
        kept: kept(problem, input, decision, &removals),
        removals,
        unplaced_tasks: unplaced_tasks(problem, &launched, decision),
        unplaced_gangs: decision
            .infeasible_gangs
            .iter()
            .map(|&n| whole(n, problem.gangs.get(n).and_then(|g| g.bundles.first()).map(|b| &b.shape)))
            .collect(),
        unmet_floors: if decision.infeasible_constraint {
            let first = problem.floors.first().and_then(|floor| floor.tasks.first()).map(|task| &task.shape);
            alloc::vec![whole(0, first)]
        } else {
            Vec::new()
        },
        pending_unneeded: problem
            .offerings
            .iter()
            .map(|option| &option.offering.id)
            .filter(|id| memory.unneeded_since_s.get(id.as_str()).is_some_and(|since| !since.is_empty()))
            .cloned()
            .collect(),
        faults: decision.faults.iter().map(|fault| self::fault(problem, fault)).collect(),
        ..Decision::default()
    }
}

fn unplaced_tasks(problem: &Problem, launched: &[u64], decision: &ray::Decision) -> Vec<Unplaced> {
    let unplaced = |u: &ray::Unplaced| {
        let shape = problem.tasks.get(u.request).map(|task| &task.shape);
        let why = shape.map(|shape| why::offerings(problem, launched, shape)).unwrap_or_default();
        Unplaced { index: u.request, count: u.count, why }
    };
    decision.infeasible_requests.iter().map(unplaced).collect()
}

/// What each new node took first says what it is for; one that took nothing is there for the minimum.
fn launches(decision: &ray::Decision) -> Vec<Launch> {
    let mut cause_of: BTreeMap<usize, (usize, LaunchCause)> = BTreeMap::new();
    for placed in &decision.placed {
        if let ray::NodeRef::New(number, offering) = placed.node {
            let cause = match placed.demand {
                ray::Demand::Request(_) => LaunchCause::Demand,
                ray::Demand::Gang(_) => LaunchCause::Gang,
                ray::Demand::Constraint(_) => LaunchCause::Floor,
            };
            cause_of.entry(number).or_insert((offering, cause));
        }
    }
    let mut counts: BTreeMap<(usize, LaunchCause), u64> = BTreeMap::new();
    for launch in &decision.launches {
        counts.insert((launch.pool, LaunchCause::Min), launch.count);
    }
    for (offering, cause) in cause_of.into_values() {
        // Nodes that Ray makes and ends in the same breath are among those that took something, but not launched.
        let Some(rest) = counts.get_mut(&(offering, LaunchCause::Min)).filter(|rest| **rest > 0) else {
            continue;
        };
        *rest -= 1;
        *counts.entry((offering, cause)).or_insert(0) += 1;
    }
    let launch = |((offering, cause), count)| Launch { offering: OfferingIx(offering), count, cause };
    counts.into_iter().filter(|(_, count)| *count > 0).map(launch).collect()
}

fn removals(problem: &Problem, decision: &ray::Decision) -> Vec<Removal> {
    let pool_is_gone = |machine: MachineIx| {
        !problem.offerings.iter().any(|p| p.offering.id == problem.machines[machine].offering)
    };
    let mut found: Vec<Removal> = Vec::new();
    for end in &decision.terminations {
        let Some(machine) = end.instance.map(MachineIx) else { continue };
        let cause = match end.cause {
            // Only a machine on its way can be idle without a node.
            ray::Cause::Idle { .. } if end.state != Some(ray::State::Running) => EndCause::PendingIdle,
            ray::Cause::Idle { .. } => EndCause::Idle,
            ray::Cause::MaxNodesPerPool { .. } => EndCause::MaxPerPool,
            ray::Cause::MaxNodes { .. } => EndCause::MaxTotal,
            ray::Cause::Outdated if pool_is_gone(machine) => EndCause::PoolGone,
            ray::Cause::Outdated => EndCause::Outdated,
        };
        if !found.iter().any(|known| known.machine == machine) {
            found.push(Removal { machine, cause });
        }
    }
    found
}

fn kept(
    problem: &Problem,
    input: &ray::Input<'_>,
    decision: &ray::Decision,
    removals: &[Removal],
) -> Vec<(MachineIx, Keep)> {
    let mut needed: BTreeMap<usize, Keep> = BTreeMap::new();
    for placed in &decision.placed {
        if let ray::NodeRef::Instance(machine) = placed.node {
            let keep = match placed.demand {
                ray::Demand::Constraint(_) => Keep::NeededByFloor,
                _ => Keep::NeededByDemand,
            };
            needed.entry(machine).or_insert(keep);
        }
    }
    let removed: alloc::collections::BTreeSet<usize> = removals.iter().map(|r| r.machine.0).collect();
    let stays = (0..problem.machines.len()).filter(|n| !removed.contains(n));
    stays.map(|n| (MachineIx(n), keep(problem, input, n, needed.get(&n).copied()))).collect()
}

fn keep(problem: &Problem, input: &ray::Input<'_>, n: usize, needed: Option<Keep>) -> Keep {
    let machine = &problem.machines[n];
    let timeout = input
        .pools
        .iter()
        .find(|offering| offering.name == machine.offering.as_str())
        .and_then(|offering| offering.idle_timeout_s)
        .or(input.idle_timeout_s);
    match (machine.kind, machine.stage, &machine.up) {
        (NodeKind::Head, ..) => Keep::Head,
        (_, Stage::DrainRequested | Stage::Draining | Stage::Ending, _) => Keep::Leaving,
        (_, stage, _) if stage.is_coming() => needed.unwrap_or(Keep::Coming),
        (_, _, Some(up)) if up.busy => Keep::Busy,
        _ if needed.is_some() => needed.unwrap_or(Keep::Busy),
        (_, _, Some(up)) => match timeout {
            None => Keep::NoTimeout,
            Some(timeout) if seconds(up.idle) > timeout => Keep::Min,
            Some(_) => Keep::NotIdleLongEnough,
        },
        (_, _, None) => Keep::Protected,
    }
}

fn fault(problem: &Problem, fault: &ray::Fault) -> Fault {
    let record = match fault.record {
        ray::Record::Pool(n) => problem.offerings.get(n).map(|p| alloc::format!("pool {}", p.offering.id)),
        ray::Record::Instance(n) => problem.machines.get(n).map(|m| m.instance.to_string()),
        ray::Record::Demand(ray::Demand::Request(n)) => {
            problem.tasks.get(n).map(|t| alloc::format!("request {}", t.shape))
        }
        ray::Record::Demand(ray::Demand::Gang(n)) => {
            problem.gangs.get(n).map(|g| alloc::format!("gang {}", g.id))
        }
        ray::Record::Demand(ray::Demand::Constraint(n)) => Some(alloc::format!("floor request {n}")),
    };
    let kind = match fault.code {
        ray::FaultCode::MinAboveMax => FaultKind::MinAboveMax,
        ray::FaultCode::PoolUnknown => FaultKind::UnknownPool,
        ray::FaultCode::UsedOutOfRange => FaultKind::AvailableAboveTotal,
        ray::FaultCode::AmountInvalid => FaultKind::NegativeAmount,
        ray::FaultCode::ConstraintsTooMany => FaultKind::Contradiction,
        ray::FaultCode::LabelConflict => FaultKind::Contradiction,
    };
    Fault { record: record.unwrap_or_default(), kind }
}
