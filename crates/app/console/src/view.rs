//! Formats the status document for people: relative times, reasons as sentences, and each workload's own terms.
//!
//! `ostler status` prints a [`View`], and `/api/v1/view` serves it as JSON. This module does no IO.
//!
//! A *pool* is a configured group of machines, and an *offering* is one kind of machine that it can launch. An
//! *instance record* is Ostler's stored state of one machine. The *journal* is the log of Ostler's decisions.

use crate::demand::{DemandView, demand_views_in};
use crate::humanize::{ReasonText, format_ago, format_duration};
use crate::inventory::is_ray_internal_resource;
use crate::language::{Language, tr};
use crate::read_model::JournalLine;
use ostler_lifecycle::StateName;
use ostler_model::{LaunchCause, Node, NodeStatus, Scale, Timestamp};
use ostler_planner::{
    HoldReason, InstanceReport, Note, PoolReport, Reason, Report, Subject, TargetReport, Vocabulary,
};
use ostler_wire::{NodeStatusLine, ProviderStatus, Status, WorkloadStatus};
use serde::Serialize;

/// The formatted status of a running Ostler.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct View {
    /// The version of Ostler.
    pub ostler: String,
    /// When the status was produced.
    pub at: Timestamp,
    /// The uptime, such as `2 h 5 min`.
    pub up: String,
    /// Warnings that do not belong to a single workload or provider.
    pub notices: Vec<String>,
    pub workloads: Vec<WorkloadView>,
    pub providers: Vec<ProviderView>,
    /// The latest journal entries, newest first.
    pub events: Vec<JournalLine>,
}

/// The formatted status of one workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct WorkloadView {
    pub name: String,
    /// `ray`, `kubernetes` or `polars`.
    pub kind: String,
    /// The workload's term for a pool: `node type`, `node pool` or `pool`.
    pub pool_term: &'static str,
    /// The workload's term for a node: `node` or `worker`.
    pub node_term: &'static str,
    /// Identifies the workload's control plane: Ray's session name, or the id of a Kubernetes cluster.
    pub session: String,
    /// The time of the last observation, such as `3 s ago`.
    #[serde(rename = "seen")]
    pub observed: String,
    /// The time of the last plan, such as `3 s ago`.
    pub planned: String,
    /// Says that Ostler does not know the workload yet. `None` once it has a plan.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_planned: Option<&'static str>,
    /// Why the last observation failed, if it did.
    pub failure: Option<String>,
    /// Why scaling is suspended, if it is.
    pub hold: Option<ReasonText>,
    /// Ongoing problems that need an operator's attention.
    pub warnings: Vec<ReasonText>,
    /// For Polars, the scheduler's last request and the progress towards it.
    pub target: Option<String>,
    /// The cost of the last scale-up, and how far that can be above the optimum.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_launch: Option<String>,
    /// The spare capacity that is kept free, and its cost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub headroom: Option<String>,
    /// The cost of nodes that cannot be removed because a pod cannot be evicted, with one line for each reason.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pinned: Vec<String>,
    pub pools: Vec<PoolView>,
    pub machines: Vec<MachineView>,
    pub nodes: Vec<NodeView>,
    /// The workload's resource demand.
    pub demand: Vec<DemandView>,
    /// Inconsistent records that the planner ignored or corrected.
    pub faults: Vec<String>,
    /// In shadow mode, in which Ostler changes nothing, the actions that it would otherwise take.
    #[serde(rename = "would")]
    pub shadow_actions: Vec<String>,
}

/// A row of the table of pools. It describes a pool or one of its offerings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct PoolView {
    /// `POOL`, or `POOL/OFFERING`.
    pub name: String,
    /// The name of the pool, without the offering.
    #[serde(skip)]
    pub pool_name: String,
    /// The minimum number of machines.
    pub min: u32,
    /// The maximum number of machines.
    pub max: u32,
    /// Whether an operator has lowered `max`.
    pub capped: bool,
    /// The number of machines in each state, in lifecycle order.
    pub states: Vec<(StateName, u32)>,
    /// The current backoff, or the last failure to launch or terminate a machine.
    #[serde(rename = "trouble")]
    pub problem: Option<String>,
}

/// A machine that has an instance record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct MachineView {
    /// The id of the instance record.
    pub instance: String,
    /// `POOL`, or `POOL/OFFERING`.
    pub pool: String,
    /// The lifecycle state.
    pub state: StateName,
    /// The time spent in `state`, such as `3 min`.
    pub since: String,
    /// Why the machine was launched.
    pub launched_for: Option<LaunchCause>,
    /// The provider's id of the machine.
    pub cloud: Option<String>,
    /// The workload's id of the machine's node.
    pub node: Option<String>,
    /// Why the machine is waiting, kept, or being removed.
    pub why: Option<ReasonText>,
}

/// A node as its workload reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct NodeView {
    /// The workload's id of the node.
    pub node: String,
    /// The provider's id of the node's machine.
    pub cloud: Option<String>,
    /// `POOL` or `POOL/OFFERING`, or empty if unknown.
    pub pool: String,
    /// Whether this is the cluster's head node.
    pub head: bool,
    /// The status, such as `running`, `idle` or `draining`.
    pub status: String,
    /// How long the node has been idle. `None` unless it is idle.
    pub idle: Option<String>,
    pub address: String,
    /// The provider's machine type.
    pub instance_type: String,
    /// The usage of each resource, such as `CPU 2 of 4`.
    pub used: Vec<String>,
    /// The workload's reasons why the node is not idle.
    pub activity: Vec<String>,
    /// The provider's hint on where to learn more, such as a log file.
    pub details: Option<String>,
}

/// The formatted status of one provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ProviderView {
    pub name: String,
    /// The number of listed machines that belong to this Ostler.
    pub machines: usize,
    /// The time of the last successful listing, such as `3 s ago`.
    pub listed: String,
    /// Why the last listing failed, if it did.
    pub failure: Option<String>,
}

/// Formats a status in English. [`View::events`] is left empty, because the status has no journal entries.
pub fn view(status: &Status) -> View {
    View {
        ostler: status.ostler.clone(),
        at: status.at,
        up: format_duration(status.at.since(status.started_at)),
        notices: status.notices.clone(),
        workloads: status
            .workloads
            .iter()
            .map(|workload| workload_view(workload, status.at, Language::English))
            .collect(),
        providers: status.providers.iter().map(|provider| provider_view(provider, status.at)).collect(),
        events: Vec::new(),
    }
}

/// Formats the status of one workload. Before the first plan, the parts that come from its report are empty.
pub(crate) fn workload_view(workload: &WorkloadStatus, now: Timestamp, language: Language) -> WorkloadView {
    let vocabulary = Vocabulary::from_kind(&workload.kind);
    let mut view = WorkloadView {
        name: workload.workload.to_string(),
        kind: workload.kind.clone(),
        pool_term: vocabulary.pool(),
        node_term: vocabulary.node(),
        session: workload.session.clone(),
        observed: language.ago(now, workload.observed_at),
        planned: language.ago(now, workload.report.as_ref().map(|report| report.at)),
        failure: workload.failure.as_ref().map(|failure| language.failure(failure)),
        not_planned: if workload.report.is_none() { Some(not_planned_text(language)) } else { None },
        hold: None,
        warnings: Vec::new(),
        target: None,
        last_launch: None,
        headroom: None,
        pinned: Vec::new(),
        pools: Vec::new(),
        machines: Vec::new(),
        nodes: workload.nodes.iter().map(|line| node_view(line, vocabulary, language)).collect(),
        demand: demand_views_in(workload, language),
        faults: Vec::new(),
        shadow_actions: Vec::new(),
    };
    let Some(report) = &workload.report else { return view };

    if let Some(hold) = &report.hold {
        view.hold =
            Some(language.reason_with_code(&Reason::WorkloadHeld { why: hold.clone() }, vocabulary, now));
    }
    for note in &report.warnings {
        view.warnings.push(ReasonText {
            code: note.reason.code().to_owned(),
            text: warning_text(note, vocabulary, now, language),
        });
    }
    for fault in &report.faults {
        view.faults.push(language.reason(&Reason::BadRecord { fault: fault.clone() }, vocabulary, now));
    }

    view.target = report.target.as_ref().map(|target| target_text(target, now, language));
    view.last_launch = report.last_launch.map(|launch| launch.text(vocabulary));
    view.headroom = report.headroom.as_ref().map(|headroom| headroom.text(vocabulary));
    view.pinned = crate::pinned::summary_lines(report);
    view.shadow_actions.clone_from(&report.would);
    view.pools = report.pools.iter().map(|pool| pool_view(pool, report, vocabulary, now, language)).collect();

    let is_shadow = report.hold == Some(HoldReason::Shadow);
    for instance in &report.instances {
        let mut machine = machine_view(instance, vocabulary, now, language);
        // Shadow mode stores no records, so every plan discovers the machine anew, and its age is unknown.
        if is_shadow && report.at == instance.since {
            machine.since = "-".to_owned();
        }
        view.machines.push(machine);
    }
    view
}

/// What is shown for a workload before its first plan, as right after a start or a failover.
pub(crate) const fn not_planned_text(language: Language) -> &'static str {
    language.pick([
        "Ostler does not know yet what will happen to this workload's nodes: it has not made its first plan",
        "最初の計画がまだなので、このワークロードのノードがどうなるかはまだ分からない",
    ])
}

fn pool_view(
    pool: &PoolReport,
    report: &Report,
    vocabulary: Vocabulary,
    now: Timestamp,
    language: Language,
) -> PoolView {
    PoolView {
        pool_name: pool.pool_name().to_owned(),
        name: pool.pool.to_string(),
        min: pool.min,
        max: pool.max,
        capped: report.overrides.caps.get(pool.pool.as_str()).is_some_and(|cap| *cap <= pool.max),
        states: report.states_of(pool).into_iter().collect(),
        problem: if is_full_reservation(pool) { None } else { pool_problem(pool, vocabulary, now, language) },
    }
}

/// Whether the offering is a capacity reservation that is used up. That is what a reservation is for, and no problem.
fn is_full_reservation(pool: &PoolReport) -> bool {
    let offering = pool.pool.as_str().strip_prefix(pool.pool_name()).unwrap_or_default();
    offering.contains("-reserved")
        && pool
            .last_refusal
            .as_ref()
            .is_some_and(|refusal| refusal.class == ostler_model::FailureClass::OutOfCapacity)
}

/// Describes the last request of a Polars scheduler, and the progress towards it.
pub(crate) fn target_text(report: &TargetReport, now: Timestamp, language: Language) -> String {
    // `short` counts the requested workers that cannot be launched now, and `held` the surplus ones that cannot be
    // removed.
    let TargetReport { scale: Scale { desired, available, min, max }, short, held, .. } = report;
    let requested = match &report.target {
        Some(target) => {
            let workers = language.node_count(target.request.amount.into(), Vocabulary::Polars);
            let ago = language.ago(now, Some(target.accepted_at));
            tr!(language, "The scheduler requested {workers} {ago}", "スケジューラは {ago}に {workers}を要求")
        }
        None => tr!(
            language,
            "The scheduler has not requested any workers yet",
            "スケジューラからの要求はまだない"
        ),
    };
    let mut text = tr!(
        language,
        "{requested}: target {desired} (minimum {min}, maximum {max}), {available} ready",
        "{requested}: 目標 {desired} 台(最小 {min}、最大 {max})、準備完了 {available} 台"
    );
    if *short > 0 {
        text += &tr!(language, ", {short} cannot be launched now", "、{short} 台は今は起動できない");
    }
    if *held > 0 {
        text += &tr!(language, ", {held} surplus", "、余剰 {held} 台");
    }
    text
}

/// The text of a warning, prefixed with the pool, node or demand that it is about.
pub(crate) fn warning_text(
    note: &Note,
    vocabulary: Vocabulary,
    now: Timestamp,
    language: Language,
) -> String {
    let prefix = match &note.subject {
        Subject::Pool(pool) => format!("{} {pool}: ", language.pool_term(vocabulary)),
        Subject::Node(node) => format!("{} {node}: ", language.node_term(vocabulary)),
        Subject::Demand(demand) => format!("{demand}: "),
        _ => String::new(),
    };
    prefix + &language.reason(&note.reason, vocabulary, now)
}

/// Describes a pool's backoff, or its last failure to launch or terminate a machine. `None` if there is neither.
pub(crate) fn pool_problem(
    pool: &PoolReport,
    vocabulary: Vocabulary,
    now: Timestamp,
    language: Language,
) -> Option<String> {
    let refusal = pool.last_refusal.as_ref().map(|refusal| language.failure(refusal));
    match (pool.backing_off_until, refusal) {
        (Some(until), Some(refusal)) => {
            let left = language.duration(until.since(now));
            Some(tr!(language, "backing off for {left}: {refusal}", "あと {left}は避ける: {refusal}"))
        }
        // A backoff without a refusal means that the provider launches machines, but their nodes fail.
        (Some(until), None) => Some(language.reason(&Reason::PoolRests { until }, vocabulary, now)),
        (None, Some(refusal)) => {
            Some(tr!(language, "last launch failed: {refusal}", "直近の起動に失敗: {refusal}"))
        }
        (None, None) => {
            let failed =
                pool.reasons.iter().find(|reason| matches!(reason, Reason::TerminationRefused { .. }));
            failed.map(|reason| language.reason(reason, vocabulary, now))
        }
    }
}

fn machine_view(
    instance: &InstanceReport,
    vocabulary: Vocabulary,
    now: Timestamp,
    language: Language,
) -> MachineView {
    let kept = instance.kept.map(|why| Reason::Kept { why });
    let mut why = instance
        .reason
        .as_ref()
        .or(kept.as_ref())
        .map(|reason| language.reason_with_code(reason, vocabulary, now));
    // If Ostler has tainted the node so that new pods prefer other nodes (`closed`), append the reason for that.
    if let Some(why) = &mut why
        && let Some(closed) = &instance.closed
    {
        why.text += &tr!(language, "; ", "。");
        why.text += &language.reason(closed, vocabulary, now);
    }

    MachineView {
        instance: instance.instance.to_string(),
        pool: instance.offering.to_string(),
        state: instance.state,
        since: language.duration(now.since(instance.since)),
        launched_for: instance.launched_for,
        cloud: instance.cloud.as_ref().map(ToString::to_string),
        node: instance.node.as_ref().map(ToString::to_string),
        why,
    }
}

fn node_view(line: &NodeStatusLine, vocabulary: Vocabulary, language: Language) -> NodeView {
    let node = &line.node;
    NodeView {
        node: node.id.to_string(),
        cloud: node.cloud.as_ref().map(ToString::to_string),
        pool: node.offering.as_ref().map(ToString::to_string).unwrap_or_default(),
        head: node.head,
        status: status_text(node.status, language),
        idle: if node.status == NodeStatus::Idle { Some(language.duration(node.idle)) } else { None },
        address: node.address.clone(),
        instance_type: node.instance_type.clone(),
        used: resource_usage(node, vocabulary, language),
        activity: node.activity.clone(),
        details: line.details.clone(),
    }
}

fn status_text(status: NodeStatus, language: Language) -> String {
    let translations = match status {
        NodeStatus::Running => ["running", "稼働中"],
        NodeStatus::Idle => ["idle", "アイドル"],
        NodeStatus::NotReady => ["not ready", "NotReady"],
        NodeStatus::Draining => ["draining", "退避中"],
        NodeStatus::Drained => ["drained", "退避済み"],
        NodeStatus::Dead => ["dead", "停止"],
        NodeStatus::Unknown(number) => return tr!(language, "unknown ({number})", "不明({number})"),
    };
    language.pick(translations).to_owned()
}

/// The usage of each of a node's resources, such as `CPU 2 of 4`.
fn resource_usage(node: &Node, vocabulary: Vocabulary, language: Language) -> Vec<String> {
    let mut usage = Vec::new();
    for (name, total) in node.total.iter() {
        // Skip Ray's internal resources, such as the `node:10.0.0.1` that identifies each node.
        if is_ray_internal_resource(name) {
            continue;
        }
        let used = vocabulary.amount(name, total.saturating_sub(node.available.get(name)));
        let total = vocabulary.amount(name, total);
        usage.push(tr!(language, "{name} {used} of {total}", "{name} {used} / {total}"));
    }
    usage
}

fn provider_view(provider: &ProviderStatus, now: Timestamp) -> ProviderView {
    ProviderView {
        name: provider.provider.to_string(),
        machines: provider.machines,
        listed: format_ago(now, last_listed(provider)),
        failure: provider.failure.as_ref().map(ToString::to_string),
    }
}

/// The time of the provider's last successful listing.
pub(crate) fn last_listed(provider: &ProviderStatus) -> Option<Timestamp> {
    if provider.failure.is_some() { provider.succeeded_at } else { provider.listed_at }
}
