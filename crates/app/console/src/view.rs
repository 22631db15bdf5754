//! A status in words: what the page shows and the command line prints. Pure.

use crate::language::{Language, tr};
use crate::read_model::JournalLine;
use crate::words::{Why, ago, span};
use ostler_lifecycle::StateName;
use ostler_model::{Demand, LaunchCause, Node, NodeStatus, Scale, Timestamp};
use ostler_planner::{
    DemandReport, InstanceReport, Note, PodsReport, PoolReport, Reason, Subject, TargetReport, Vocabulary,
};
use ostler_wire::{NodeStatusLine, ProviderStatus, Status, WorkloadStatus};
use serde::Serialize;
use std::collections::BTreeMap;

const HAS_CAPACITY: [&str; 2] = ["has capacity", "置き場所がある"];

/// Everything.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct View {
    /// The version of Ostler.
    pub ostler: String,
    /// Now.
    pub at: Timestamp,
    /// How long it has been running.
    pub up: String,
    /// What needs attention beyond one workload or provider.
    pub notices: Vec<String>,
    pub workloads: Vec<WorkloadView>,
    pub providers: Vec<ProviderView>,
    /// What was decided lately, newest first.
    pub events: Vec<JournalLine>,
}

/// One workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct WorkloadView {
    pub name: String,
    /// What kind of workload it is.
    pub kind: String,
    /// What its users call a pool: `node type`, `node pool` or `pool`.
    pub pool_term: &'static str,
    /// What its users call a machine: `node` or `worker`.
    pub node_term: &'static str,
    /// Which life of it.
    pub session: String,
    /// When it was seen.
    pub seen: String,
    /// When it was planned.
    pub planned: String,
    /// Why it could not be seen.
    pub failure: Option<String>,
    /// Why nothing is decided.
    pub hold: Option<Why>,
    /// What somebody should look at, as long as it lasts.
    pub warnings: Vec<Why>,
    /// What it was asked for last and what became of it, if it is scaled to a number.
    pub target: Option<String>,
    /// What the last launch costs, and how far that can be from the cheapest possible.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_launch: Option<String>,
    /// The room that is kept free, and what it costs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub headroom: Option<String>,
    /// What the nodes cost that a pod keeps, for each reason.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pinned: Vec<String>,
    pub pools: Vec<PoolView>,
    pub machines: Vec<MachineView>,
    pub nodes: Vec<NodeView>,
    /// What it asks for.
    pub demand: Vec<DemandView>,
    /// Records that are wrong.
    pub faults: Vec<String>,
    /// What would be done, if anything might be.
    pub would: Vec<String>,
}

/// One pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct PoolView {
    pub name: String,
    /// The same as `name`, unless this is the row of an offering.
    #[serde(skip)]
    pub pool_name: String,
    /// Workers at least.
    pub min: u32,
    /// Workers at most.
    pub max: u32,
    /// Whether an operator has lowered `max`.
    pub capped: bool,
    /// Machines by state, in the order of a life.
    pub states: Vec<(StateName, u32)>,
    /// What stands in its way.
    pub trouble: Option<String>,
}

/// One machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct MachineView {
    /// The record's id.
    pub instance: String,
    pub pool: String,
    /// Where it is in its life.
    pub state: StateName,
    /// For how long.
    pub since: String,
    /// What it was made for.
    pub launched_for: Option<LaunchCause>,
    /// The provider's id.
    pub cloud: Option<String>,
    /// The workload's id of its node.
    pub node: Option<String>,
    /// Why it waits, stays or goes.
    pub why: Option<Why>,
}

/// One node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct NodeView {
    /// The workload's id.
    pub node: String,
    /// The provider's id of its machine.
    pub cloud: Option<String>,
    pub pool: String,
    /// Is it the head?
    pub head: bool,
    /// What it is doing.
    pub status: String,
    /// For how long it has been idle.
    pub idle: Option<String>,
    pub address: String,
    /// The provider's machine type.
    pub instance_type: String,
    /// Use of each resource: `CPU 2 of 4`.
    pub used: Vec<String>,
    /// Why it is not idle.
    pub activity: Vec<String>,
    /// Where to look for more.
    pub details: Option<String>,
}

/// One entry of the demand.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DemandView {
    /// `task`, `gang` or `floor`.
    pub kind: &'static str,
    /// Its place in the workload's list of that kind.
    pub index: usize,
    /// How many are asked for.
    pub count: u64,
    /// How many of them no pool can take.
    pub unplaced: u64,
    /// What it asks for.
    pub what: String,
    /// `has capacity`, `waiting for capacity`, or that nothing configured would do.
    pub state: String,
    /// Why no pool can take it, pool by pool.
    pub why: Vec<String>,
}

/// One provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ProviderView {
    pub name: String,
    /// Machines of ours.
    pub machines: usize,
    /// When it was listed.
    pub listed: String,
    /// Why it could not be.
    pub failure: Option<String>,
}

/// Puts a status into words.
pub fn view(status: &Status) -> View {
    View {
        ostler: status.ostler.clone(),
        at: status.at,
        up: span(status.at.since(status.started_at)),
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

pub(crate) fn workload_view(workload: &WorkloadStatus, now: Timestamp, language: Language) -> WorkloadView {
    let words = Vocabulary::of_kind(&workload.kind);
    let report = workload.report.as_ref();
    let hold = report.and_then(|report| report.hold.clone()).map(|why| Reason::WorkloadHeld { why });
    let fault = |fault| language.reason(&Reason::BadRecord { fault }, words, now);
    let warning =
        |note: &Note| Why { code: note.reason.code().to_owned(), text: warning(note, words, now, language) };
    let pool = |pool: &PoolReport| PoolView {
        pool_name: pool.pool_name().to_owned(),
        name: pool.pool.to_string(),
        min: pool.min,
        max: pool.max,
        capped: report
            .and_then(|report| report.overrides.caps.get(pool.pool.as_str()))
            .is_some_and(|cap| *cap <= pool.max),
        states: report.iter().flat_map(|report| report.states_of(pool)).collect(),
        trouble: pool_trouble(pool, words, now, language),
    };
    let is_shadow = report.is_some_and(|report| report.hold == Some(ostler_planner::HoldReason::Shadow));
    let machine = |one: &InstanceReport| {
        let view = machine_view(one, words, now, language);
        // A shadow keeps no records, so each plan meets the machine for the first time.
        let is_age_unknown = is_shadow && report.is_some_and(|report| report.at == one.since);
        if is_age_unknown { MachineView { since: "-".to_owned(), ..view } } else { view }
    };
    WorkloadView {
        name: workload.workload.to_string(),
        kind: workload.kind.clone(),
        pool_term: words.pool(),
        node_term: words.node(),
        session: workload.session.clone(),
        seen: language.ago(now, workload.observed_at),
        planned: language.ago(now, report.map(|report| report.at)),
        failure: workload.failure.as_ref().map(|failure| language.failure(failure)),
        hold: hold.map(|hold| language.why(&hold, words, now)),
        warnings: report.iter().flat_map(|r| &r.warnings).map(warning).collect(),
        target: report.and_then(|report| Some(target_text(report.target.as_ref()?, now, language))),
        last_launch: report.and_then(|report| Some(report.last_launch?.text(words))),
        headroom: report.and_then(|report| Some(report.headroom.as_ref()?.text(words))),
        pinned: report.into_iter().flat_map(crate::pinned::lines).collect(),
        pools: report.iter().flat_map(|r| &r.pools).map(pool).collect(),
        machines: report.iter().flat_map(|r| &r.instances).map(machine).collect(),
        nodes: workload.nodes.iter().map(|line| node_view(line, words, language)).collect(),
        demand: demand_in(workload, language),
        faults: report.iter().flat_map(|r| r.faults.iter().cloned()).map(fault).collect(),
        would: report.iter().flat_map(|r| r.would.iter().cloned()).collect(),
    }
}

/// What the scheduler requested last, and how far it is.
pub(crate) fn target_text(of: &TargetReport, now: Timestamp, language: Language) -> String {
    let TargetReport { scale: Scale { desired, available, min, max }, short, held, .. } = of;
    let requested = match &of.target {
        Some(target) => {
            let workers = language.nodes(target.request.amount.into(), Vocabulary::Polars);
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
    text.extend(
        (*short > 0)
            .then(|| tr!(language, ", {short} cannot be launched now", "、{short} 台は今は起動できない")),
    );
    text.extend((*held > 0).then(|| tr!(language, ", {held} surplus", "、余剰 {held} 台")));
    text
}

/// A note, after the name of what it is about.
pub(crate) fn warning(note: &Note, words: Vocabulary, now: Timestamp, language: Language) -> String {
    let about = match &note.subject {
        Subject::Pool(pool) => format!("{} {pool}: ", language.pool(words)),
        Subject::Node(node) => format!("{} {node}: ", language.node(words)),
        Subject::Demand(demand) => format!("{demand}: "),
        _ => String::new(),
    };
    about + &language.reason(&note.reason, words, now)
}

/// What stands in the way of a pool.
pub(crate) fn pool_trouble(
    pool: &PoolReport,
    words: Vocabulary,
    now: Timestamp,
    language: Language,
) -> Option<String> {
    match (pool.backing_off_until, pool.last_refusal.as_ref().map(|refusal| language.failure(refusal))) {
        (Some(until), Some(refusal)) => {
            let left = language.span(until.since(now));
            Some(tr!(language, "backing off for {left}: {refusal}", "あと {left}は避ける: {refusal}"))
        }
        // The provider launches, but the nodes fail.
        (Some(until), None) => Some(language.reason(&Reason::PoolRests { until }, words, now)),
        (None, Some(refusal)) => {
            Some(tr!(language, "last launch failed: {refusal}", "直近の起動に失敗: {refusal}"))
        }
        (None, None) => {
            let failed =
                pool.reasons.iter().find(|reason| matches!(reason, Reason::TerminationRefused { .. }));
            failed.map(|reason| language.reason(reason, words, now))
        }
    }
}

fn machine_view(one: &InstanceReport, words: Vocabulary, now: Timestamp, language: Language) -> MachineView {
    let kept = one.kept.map(|why| Reason::Kept { why });
    let closed = one.closed.as_ref().map(|why| tr!(language, "; ", "。") + &language.reason(why, words, now));
    let with_closed = |why: Why| Why { text: why.text + closed.as_deref().unwrap_or_default(), ..why };
    MachineView {
        instance: one.instance.to_string(),
        pool: one.pool.to_string(),
        state: one.state,
        since: language.span(now.since(one.since)),
        launched_for: one.launched_for,
        cloud: one.cloud.as_ref().map(ToString::to_string),
        node: one.node.as_ref().map(ToString::to_string),
        why: one.reason.as_ref().or(kept.as_ref()).map(|why| with_closed(language.why(why, words, now))),
    }
}

fn node_view(line: &NodeStatusLine, words: Vocabulary, language: Language) -> NodeView {
    let node = &line.node;
    NodeView {
        node: node.id.to_string(),
        cloud: node.cloud.as_ref().map(ToString::to_string),
        pool: node.pool.as_ref().map(ToString::to_string).unwrap_or_default(),
        head: node.head,
        status: status_word(node.status, language),
        idle: (node.status == NodeStatus::Idle).then(|| language.span(node.idle)),
        address: node.address.clone(),
        instance_type: node.instance_type.clone(),
        used: used(node, words, language),
        activity: node.activity.clone(),
        details: line.details.clone(),
    }
}

fn status_word(status: NodeStatus, language: Language) -> String {
    let word = match status {
        NodeStatus::Running => ["running", "稼働中"],
        NodeStatus::Idle => ["idle", "アイドル"],
        NodeStatus::NotReady => ["not ready", "NotReady"],
        NodeStatus::Draining => ["draining", "退避中"],
        NodeStatus::Drained => ["drained", "退避済み"],
        NodeStatus::Dead => ["dead", "停止"],
        NodeStatus::Unknown(number) => return tr!(language, "unknown ({number})", "不明({number})"),
    };
    language.pick(word).to_owned()
}

/// Ray marks each node with resources that only it has (`node:10.0.0.1`); they say nothing to a person.
fn used(node: &Node, words: Vocabulary, language: Language) -> Vec<String> {
    let plain = node.total.iter().filter(|(name, _)| !name.starts_with("node:") && !is_of_group(name));
    let each = plain.map(|(name, total)| {
        let used = total.saturating_sub(node.available.get(name));
        let (used, total) = (words.amount(name, used), words.amount(name, total));
        tr!(language, "{name} {used} of {total}", "{name} {used} / {total}")
    });
    each.collect()
}

/// A placement group repeats what it has reserved under names such as `CPU_group_0_ID`.
fn is_of_group(resource: &str) -> bool {
    let id = resource.rsplit('_').next().unwrap_or_default();
    resource.contains("_group_") && id.len() >= 32 && id.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn provider_view(provider: &ProviderStatus, now: Timestamp) -> ProviderView {
    ProviderView {
        name: provider.provider.to_string(),
        machines: provider.machines,
        listed: ago(now, last_listed(provider)),
        failure: provider.failure.as_ref().map(ToString::to_string),
    }
}

/// When its machines were last known, which a failed listing does not change.
pub(crate) fn last_listed(provider: &ProviderStatus) -> Option<Timestamp> {
    if provider.failure.is_some() { provider.succeeded_at } else { provider.listed_at }
}

/// What a workload asks for, with what the newest plan says of it. A plan may be older than the demand; what it
/// says of demand that is no longer the same stands at the end, by itself.
pub fn demand_views(workload: &WorkloadStatus) -> Vec<DemandView> {
    demand_in(workload, Language::English)
}

pub(crate) fn demand_in(workload: &WorkloadStatus, language: Language) -> Vec<DemandView> {
    let words = Vocabulary::of_kind(&workload.kind);
    let unplaced = workload.report.iter().flat_map(|report| &report.unplaced);
    let mut said: BTreeMap<(&str, usize), &DemandReport> =
        unplaced.map(|one| ((kind(one.kind), one.index), one)).collect();
    let state = language.pick(if workload.report.is_some() {
        HAS_CAPACITY
    } else {
        ["not planned yet", "まだ判定していない"]
    });
    let mut views = asked(&workload.demand, words, state);
    for view in &mut views {
        let key = (view.kind, view.index);
        if let Some(one) = said.get(&key).filter(|one| one.demand == view.what) {
            *view = unplaced_view(one, view.count, words, language);
            said.remove(&key);
        }
    }
    views.extend(said.into_values().map(|one| unplaced_view(one, one.count, words, language)));
    views.extend(
        workload
            .report
            .iter()
            .filter_map(|report| report.pods.as_ref())
            .flat_map(|report| pods(report, language)),
    );
    views
}

fn unplaced_view(one: &DemandReport, count: u64, words: Vocabulary, language: Language) -> DemandView {
    let (unplaced, verdict) = (one.count, language.verdict(&one.why, words));
    DemandView {
        kind: kind(one.kind),
        index: one.index,
        count,
        unplaced,
        what: one.demand.clone(),
        state: if unplaced < count {
            tr!(language, "{unplaced} of {count} {verdict}", "{count} 件中 {unplaced} 件は{verdict}")
        } else {
            verdict
        },
        why: language.unfits(&one.why, words),
    }
}

/// Pending pods that fit, and those for which Ostler adds no node.
fn pods(report: &PodsReport, language: Language) -> Vec<DemandView> {
    let view = |index, count, unplaced, what: &str, state, why| DemandView {
        kind: "pod",
        index,
        count,
        unplaced,
        what: what.to_owned(),
        state: language.pick(state).to_owned(),
        why,
    };
    let placed =
        (report.placed > 0).then(|| view(0, report.placed, 0, "pending pods", HAS_CAPACITY, Vec::new()));
    let ignored = report.ignored.iter().enumerate();
    let ignored =
        ignored.map(|(index, (pod, why))| view(index, 1, 1, pod, ["ignored", "対象外"], vec![why.clone()]));
    placed.into_iter().chain(ignored).collect()
}

fn asked(demand: &Demand, words: Vocabulary, state: &str) -> Vec<DemandView> {
    let plain = |kind, index, count, what| DemandView {
        kind,
        index,
        count,
        unplaced: 0,
        what,
        state: state.to_owned(),
        why: Vec::new(),
    };
    let tasks = demand.tasks.iter().enumerate();
    let gangs = demand.gangs.iter().enumerate();
    let floors = demand.floors.iter().enumerate();
    tasks
        .map(|(n, task)| plain("task", n, task.count, words.shape(&task.shape)))
        .chain(gangs.map(|(n, gang)| plain("gang", n, 1, words.gang(gang))))
        .chain(floors.map(|(n, floor)| plain("floor", n, 1, words.floor(floor))))
        .collect()
}

const fn kind(cause: LaunchCause) -> &'static str {
    match cause {
        LaunchCause::Demand => "task",
        other => other.code(),
    }
}
