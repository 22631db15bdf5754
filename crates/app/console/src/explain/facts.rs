//! Builds the output of `ostler explain` for a workload, pool, machine, entry of demand or provider.
//! Pods have their own module, `pod`.
//!
//! An explanation has a summary, the planner's reasons, and *facts*, which are further details as names and values. An
//! *instance record* is Ostler's stored state of one machine, and an *offering* is one kind of machine of a pool. A
//! workload's `hold` is the reason why it is not being scaled.

use super::find::SearchResult;
use super::{ExplainedReason, Explanation, Fact};
use crate::demand::DemandView;
use crate::humanize::ReasonText;
use crate::inventory::{self, preview_text};
use crate::language::{Language, tr};
use crate::view::{MachineView, NodeView, PoolView, WorkloadView, last_listed, workload_view};
use ostler_model::{InstanceId, Scale, Target, Timestamp};
use ostler_planner::{InstanceReport, Overspend, PoolReport, Reason, RemovalWait, Vocabulary};
use ostler_wire::{NodeStatusLine, ProviderStatus, Status, WorkloadStatus};
use std::collections::BTreeSet;

/// The maximum length of one list of facts. Further items are only counted, so that they do not bury what matters.
const LISTED_MAX: usize = 20;

/// Explains one search result, in English.
pub fn explanation(found: &SearchResult<'_>, status: &Status) -> Explanation {
    explanation_in(found, status, Language::English)
}

/// Like [`explanation`], in the given language.
pub(super) fn explanation_in(found: &SearchResult<'_>, status: &Status, language: Language) -> Explanation {
    let view_of = |workload: &WorkloadStatus| workload_view(workload, status.at, language);
    let facts = FactList { language, items: Vec::new() };
    match found {
        SearchResult::Workload(workload) => explain_workload(workload, &view_of(workload), facts),
        SearchResult::Pool(workload, pool) => explain_pool(pool, workload, &view_of(workload), facts),
        SearchResult::Machine(workload, instance, node) => {
            explain_machine(*instance, *node, workload, &view_of(workload), status.at, facts)
        }
        SearchResult::Demand(workload, demand) => {
            // The search result is in English, so find the same entry in the requested language.
            let view = view_of(workload);
            let localized = view.demand.iter().find(|entry| {
                entry.kind == demand.kind && entry.index == demand.index && entry.what == demand.what
            });
            explain_demand(localized.unwrap_or(demand), workload, &view, facts)
        }
        SearchResult::Pod(workload, pod) => {
            super::pod::explain_pod(pod, workload, &view_of(workload), status.at, facts)
        }
        SearchResult::Provider(provider) => explain_provider(provider, status, facts),
    }
}

/// Explains whether a workload is being scaled. `workload` is the formatted form of `status`.
fn explain_workload(status: &WorkloadStatus, workload: &WorkloadView, mut facts: FactList) -> Explanation {
    let language = facts.language;
    let summary = match (&workload.hold, &workload.failure) {
        (Some(_), _) => tr!(language, "nothing is launched or removed", "追加も削除もしていない"),
        (None, Some(failure)) => {
            tr!(language, "cannot be observed: {failure}", "状態を取得できない: {failure}")
        }
        (None, None) => tr!(language, "observed and planned as usual", "通常どおり動いている"),
    };

    facts.add(["kind", "種類"], &workload.kind);
    facts.add(["session", "セッション"], &workload.session);
    facts.add(["observed", "状態の取得"], &workload.observed);
    facts.add(["planned", "計画"], &workload.planned);
    facts.add(["nodes", "ノード"], &workload.nodes.len().to_string());
    facts.add(["machines", "マシン"], &workload.machines.len().to_string());
    add_target_facts(status, &mut facts);
    for fault in &workload.faults {
        facts.add(["warning", "警告"], fault);
    }

    let reasons = workload.hold.iter().chain(&workload.warnings);
    Explanation {
        kind: "workload",
        term: "workload",
        name: workload.name.clone(),
        workload: None,
        summary,
        reasons: reasons.map(|why| ExplainedReason::new(why.clone(), language)).collect(),
        facts: facts.items,
        journal: Vec::new(),
        pods: Vec::new(),
        log: None,
        details: None,
    }
}

/// Explains a pool or one of its offerings: its bounds, its machines, and the demand that it cannot satisfy.
fn explain_pool(
    pool: &PoolReport,
    status: &WorkloadStatus,
    workload: &WorkloadView,
    mut facts: FactList,
) -> Explanation {
    let vocabulary = Vocabulary::from_kind(&workload.kind);
    let language = facts.language;
    let name = pool.pool.to_string();
    let pool_view = workload.pools.iter().find(|row| row.name == name);

    if !pool.resources.0.is_empty() {
        let node = vocabulary.node();
        facts.add_untranslated(
            &tr!(language, "each {node}", "1 台あたり"),
            &vocabulary.resources(&pool.resources),
        );
    }
    facts.add(["minimum", "最小"], &pool.min.to_string());
    facts.add(["maximum", "最大"], &pool.max.to_string());
    if let Some(cap) = status.report.as_ref().and_then(|report| report.overrides.caps.get(pool.pool.as_str()))
    {
        facts.add(["cap", "制限"], &tr!(language, "{cap}, set by an operator", "{cap} 台(管理者が設定)"));
    }
    add_target_facts(status, &mut facts);

    // List the pool's offerings and machines, and the demand that it cannot satisfy.
    let is_in_pool =
        |id: &str| status.report.as_ref().is_some_and(|report| report.row_covers_offering(&id.into(), pool));
    let offerings = workload.pools.iter().filter(|row| row.name != name && is_in_pool(&row.name));
    facts.add_list(offerings.map(|row| (row.name.clone(), pool_summary(Some(row), vocabulary, language))));

    let machines = workload.machines.iter().filter(|machine| is_in_pool(&machine.pool));
    facts.add_list(machines.map(|machine| (machine.instance.clone(), state_with_reason(machine, language))));

    let unplaced = status.report.iter().flat_map(|report| &report.unplaced);
    facts.add_list(unplaced.filter_map(|demand| {
        let (_, unfit) = demand.why.iter().rfind(|(offering, _)| is_in_pool(offering.as_str()))?;
        let text = format!("{} × {}: {}", demand.count, demand.demand, language.unfit(unfit, vocabulary));
        Some((tr!(language, "cannot run", "動かせない"), text))
    }));

    let planned_at = status.report.as_ref().map(|report| report.at).unwrap_or_default();
    let mut reasons = hold_reasons(workload, language);
    reasons.extend(pool.reasons.iter().map(|reason| {
        ExplainedReason::new(language.reason_with_code(reason, vocabulary, planned_at), language)
    }));
    Explanation {
        kind: "pool",
        term: vocabulary.pool(),
        summary: pool_summary(pool_view, vocabulary, language),
        name,
        workload: Some(workload.name.clone()),
        reasons,
        facts: facts.items,
        journal: Vec::new(),
        pods: Vec::new(),
        log: None,
        details: None,
    }
}

/// Adds the last request of a Polars scheduler, and the progress towards it. Adds nothing for other workloads.
fn add_target_facts(status: &WorkloadStatus, facts: &mut FactList) {
    const LAST_REQUEST: [&str; 2] = ["last request", "直近の要求"];
    let Some(report) = &status.report else { return };
    let Some(target) = &report.target else { return };
    let language = facts.language;
    let workers = |count: u32| language.node_count(count.into(), Vocabulary::Polars);
    let Scale { desired, available, min, max } = target.scale;

    match &target.target {
        None => facts.add(
            LAST_REQUEST,
            language.pick(["none yet, so existing workers stay", "まだないので、今あるワーカーは残す"]),
        ),
        Some(Target { request, seq, accepted_at, .. }) => {
            let amount = workers(request.amount);
            let since = language.ago(report.at, Some(*accepted_at));
            facts.add(
                LAST_REQUEST,
                &tr!(language, "{amount}, {since} (request {seq})", "{amount}、{since}({seq} 件目)"),
            );
            if request.amount.clamp(min, max) != request.amount {
                facts.add(["limited to", "制限後"], &workers(request.amount.clamp(min, max)));
            }
            facts.add(["to keep", "残す対象"], &join_ids(&request.keep, language));
            facts.add(["to delete", "削除の対象"], &join_ids(&request.delete, language));
            if request.keep.len() as u64 > u64::from(request.amount) {
                let note = [
                    "the scheduler wants to keep more workers than it requested, so all of them stay",
                    "残す対象が要求された台数より多いので、すべて残す",
                ];
                facts.add(["note", "補足"], language.pick(note));
            }
        }
    }

    // A later request is refused if it names workers to keep, and Ostler cannot guarantee that they stay.
    if let Some(refused) = &target.refused {
        let pool = &refused.offering;
        let why = match &refused.unknown {
            Some(name) => tr!(language, "no worker is called {name}", "{name} という名前のワーカーはない"),
            None => tr!(
                language,
                "the provider of pool {pool} cannot choose which workers it terminates",
                "プール {pool} のプロバイダは削除するワーカーを選べない"
            ),
        };
        let amount = workers(refused.amount);
        let kept = workers(refused.kept as u32);
        let since = language.ago(report.at, Some(refused.at));
        let text = tr!(
            language,
            "{amount}, {since}: {kept} must be kept, and {why}",
            "{amount}、{since}: {kept}を残す必要があるが、{why}"
        );
        facts.add(["refused request", "拒否した要求"], &text);
    }

    // `short` counts the requested workers that cannot be launched now, and `held` the surplus ones that cannot be
    // removed.
    let desired = workers(desired);
    let short = workers(target.short);
    let held = workers(target.held);
    facts.add(
        ["target", "目標"],
        &tr!(language, "{desired}, {available} ready", "{desired}(準備完了 {available} 台)"),
    );
    facts.add(
        ["limits", "範囲"],
        &tr!(language, "minimum {min}, maximum {max}", "最小 {min} 台、最大 {max} 台"),
    );
    if target.short > 0 {
        facts.add(
            ["missing", "不足"],
            &tr!(language, "{short} cannot be launched at the moment", "{short}を今は起動できない"),
        );
    }
    if target.held > 0 {
        facts.add(
            ["surplus", "余剰"],
            &tr!(language, "{held} protected or out of reach", "{held}は保護されているか、接続できない"),
        );
    }
}

/// Joins the first [`LISTED_MAX`] ids with commas, and counts the rest.
fn join_ids(ids: &BTreeSet<InstanceId>, language: Language) -> String {
    let mut listed: Vec<String> = ids.iter().take(LISTED_MAX).map(|id| id.as_str().to_owned()).collect();
    let omitted = ids.len() - listed.len();
    if omitted > 0 {
        listed.push(tr!(language, "and {omitted} more", "ほか {omitted} 件"));
    }
    listed.join(", ")
}

/// The pool's problem if it has one, and otherwise its number of machines in each state.
fn pool_summary(pool: Option<&PoolView>, vocabulary: Vocabulary, language: Language) -> String {
    let mut counts = Vec::new();
    if let Some(pool) = pool {
        if let Some(problem) = &pool.problem {
            return problem.clone();
        }
        for (state, count) in &pool.states {
            let state = language.state(*state);
            counts.push(tr!(language, "{count} {state}", "{state} {count} 台"));
        }
    }

    if counts.is_empty() {
        let node = language.node_term(vocabulary);
        tr!(language, "no {node}s", "{node}はない")
    } else {
        counts.join(language.pick([", ", "、"]))
    }
}

/// Explains an instance record together with its node. Either of the two may be missing.
fn explain_machine(
    instance: Option<&InstanceReport>,
    node: Option<&NodeStatusLine>,
    status: &WorkloadStatus,
    workload: &WorkloadView,
    now: Timestamp,
    mut facts: FactList,
) -> Explanation {
    let language = facts.language;
    let mut reasons = hold_reasons(workload, language);
    let machine = instance.and_then(|record| {
        workload.machines.iter().find(|machine| machine.instance == record.instance.as_str())
    });
    let summary = if let Some(machine) = machine {
        state_with_age(machine, language)
    } else if let Some(not_planned) = workload.not_planned {
        not_planned.to_owned()
    } else if let Some(preview) = node.and_then(|line| line.preview.as_ref()) {
        let verdict = preview_text(preview, now, language);
        tr!(language, "Karpenter's node; after a handover, it {verdict}", "Karpenter のノード。{verdict}")
    } else {
        tr!(
            language,
            "not managed by Ostler, which never removes it",
            "Ostler の管理外なので、削除されることはない"
        )
    };

    if let Some(machine) = machine
        && let Some(record) = instance
    {
        if let Some(why) = &machine.why {
            reasons.push(ExplainedReason::new(why.clone(), language).with_node_advice(record, language));
        }
        add_instance_facts(record, machine, status, now, &mut facts);
    }
    let node_view =
        node.and_then(|line| workload.nodes.iter().find(|view| view.node == line.node.id.as_str()));
    if let Some(node) = node_view {
        add_node_facts(node, &mut facts);
    }
    // A machine whose node has not joined may have failed, and the provider's details point to its log.
    let details = instance.and_then(|record| status.details.get(&record.instance));
    if node_view.is_none_or(|node| node.details.is_none()) {
        facts.add(["details", "詳細"], details.map_or("", String::as_str));
    }

    let name = instance
        .map(|record| record.instance.to_string())
        .or_else(|| node_view.map(|node| node.node.clone()));
    Explanation {
        kind: if instance.is_some() { "instance" } else { "node" },
        term: workload.node_term,
        name: name.unwrap_or_default(),
        workload: Some(workload.name.clone()),
        summary,
        reasons,
        facts: facts.items,
        journal: Vec::new(),
        pods: node.map(|line| inventory::pods_on(status, line)).unwrap_or_default(),
        log: None,
        details: details.cloned(),
    }
}

/// Adds the facts from an instance record: its pool, why it was launched, and what it costs while it is unneeded.
fn add_instance_facts(
    record: &InstanceReport,
    machine: &MachineView,
    status: &WorkloadStatus,
    now: Timestamp,
    facts: &mut FactList,
) {
    let language = facts.language;
    let vocabulary = Vocabulary::from_kind(&status.kind);
    facts.add_untranslated(language.pool_term(vocabulary), &machine.pool);
    if let Some(cause) = machine.launched_for {
        facts.add(["launched", "起動した理由"], &language.launch_cause(cause, vocabulary));
    }
    if let Some(removal_wait) = record.removal_wait {
        facts.add(["unneeded", "不要な時間"], &removal_wait_text(removal_wait, status, language));
    }
    if let Some(overspend) = record.overspend {
        facts.add(["overspent", "超過コスト"], &overspend_text(overspend, status, language));
    }
    if let Some(at) = record.removal_at {
        // The English name was released in the JSON output, so only the displayed label is "removal".
        facts.items.push(Fact {
            name: language.pick(["goes", "削除の予定"]).to_owned(),
            label: if language == Language::English { Some("removal") } else { None },
            value: removal_time_text(at, now, language),
        });
    }
    // `cloud` is the provider's id of the machine.
    facts.add(["machine", "マシン"], machine.cloud.as_deref().unwrap_or_default());
}

/// Describes how long it is until the earliest removal of an unneeded node.
fn removal_time_text(at: Timestamp, now: Timestamp, language: Language) -> String {
    if at <= now {
        return tr!(language, "at any time, unless something needs it", "いつでも(必要にならなければ)");
    }
    let left = language.duration(at.since(now));
    tr!(
        language,
        "in {left} at the earliest, if nothing needs it until then",
        "早ければあと {left}(それまでに必要にならなければ)"
    )
}

/// Describes how long a node has been unneeded, and what that has cost.
fn removal_wait_text(removal_wait: RemovalWait, status: &WorkloadStatus, language: Language) -> String {
    let length = status
        .report
        .as_ref()
        .map_or(removal_wait.unneeded_since, |report| report.at)
        .since(removal_wait.unneeded_since);
    let span = language.duration(length);
    if removal_wait.hourly_saving.is_zero() {
        return tr!(language, "for {span}", "{span}");
    }

    let hours = length.0 as f64 / 3_600_000.0;
    let per_hour = removal_wait.hourly_saving;
    let amount = format!("{:.2}", per_hour.0 as f64 / 1e6 * hours);
    tr!(
        language,
        "for {span}, which has wasted {amount} at {per_hour} per hour",
        "{span}(1 時間あたり {per_hour}、これまでの無駄は {amount})"
    )
}

/// Compares what a node has cost so far beyond the cheapest way to run its pods with the cost of moving those pods.
fn overspend_text(overspend: Overspend, status: &WorkloadStatus, language: Language) -> String {
    let now = status.report.as_ref().map_or(overspend.at, |report| report.at);
    // The amounts are in millionths of the currency unit.
    let total = overspend.total_at(now) as f64 / 1e6;
    let per_hour = overspend.per_hour as f64 / 1e6;
    let move_cost = overspend.move_cost as f64 / 1e6;
    tr!(
        language,
        "{total:.3} so far, {per_hour:+.3} per hour; moving its pods costs {move_cost:.3}",
        "これまでに {total:.3}、1 時間あたり {per_hour:+.3}(Pod の移動コストは {move_cost:.3})"
    )
}

/// Adds what the workload reports about a node.
fn add_node_facts(node: &NodeView, facts: &mut FactList) {
    let head = if node.head { facts.language.pick([" (head node)", "(ヘッドノード)"]) } else { "" };
    facts.add(["node", "ノード"], &node.node);
    facts.add(["node status", "ノードの状態"], &format!("{}{head}", node.status));
    facts.add(["idle for", "アイドル時間"], node.idle.as_deref().unwrap_or_default());
    facts.add(["address", "アドレス"], &node.address);
    facts.add(["machine type", "マシンタイプ"], &node.instance_type);
    facts.add(["used", "使用量"], &node.used.join(", "));
    for activity in &node.activity {
        facts.add(["activity", "動作状況"], activity);
    }
    facts.add(["details", "詳細"], node.details.as_deref().unwrap_or_default());
}

/// Explains an entry of demand: why no pool can satisfy it, or else which machines are starting.
fn explain_demand(
    demand: &DemandView,
    status: &WorkloadStatus,
    workload: &WorkloadView,
    mut facts: FactList,
) -> Explanation {
    let language = facts.language;
    facts.add(["count", "件数"], &demand.count.to_string());
    let mut reasons = hold_reasons(workload, language);
    if demand.unplaced > 0 {
        let code = if demand.kind == "pod" { "pod_ignored" } else { "infeasible" };
        let why = ReasonText { code: code.to_owned(), text: demand.why.join(language.pick(["; ", "。"])) };
        let mut unplaced = status.report.iter().flat_map(|report| &report.unplaced);
        let report = unplaced.find(|report| report.demand == demand.what);
        let vocabulary = Vocabulary::from_kind(&workload.kind);
        reasons.push(ExplainedReason::new(why, language).with_demand_advice(report, vocabulary, language));

        // A pool's backoff or failed launch may be why the demand is unplaced.
        facts.add_list(
            workload.pools.iter().filter_map(|pool| Some((pool.name.clone(), pool.problem.clone()?))),
        );
    } else {
        add_starting_machines(status, workload, &mut facts);
    }
    Explanation {
        kind: demand.kind,
        term: "demand",
        name: demand.what.clone(),
        workload: Some(workload.name.clone()),
        summary: demand.state.clone(),
        reasons,
        facts: facts.items,
        journal: Vec::new(),
        pods: Vec::new(),
        log: None,
        details: None,
    }
}

/// Adds the machines that are starting, on which the pending demand may soon run.
fn add_starting_machines(status: &WorkloadStatus, workload: &WorkloadView, facts: &mut FactList) {
    use ostler_lifecycle::StateName as S;
    let language = facts.language;
    let starting = workload
        .machines
        .iter()
        .filter(|machine| matches!(machine.state, S::Queued | S::Requested | S::Allocated | S::Installing));
    facts.add_list(starting.map(|machine| {
        let details = status.details.get(machine.instance.as_str());
        let details = details.map_or_else(String::new, |details| format!("; {details}"));
        (
            tr!(language, "starting", "起動中"),
            format!(
                "{} ({}), {}{details}",
                machine.instance,
                machine.pool,
                state_with_reason(machine, language)
            ),
        )
    }));
}

/// A machine's state and the time spent in it, such as `running for 3 min`.
pub(super) fn state_with_age(machine: &MachineView, language: Language) -> String {
    let state = language.state(machine.state);
    let since = &machine.since;
    tr!(language, "{state} for {since}", "{state}({since}前から)")
}

/// A machine's state followed by the reason, such as `running for 3 min: in use`.
pub(super) fn state_with_reason(machine: &MachineView, language: Language) -> String {
    let reason = machine.why.as_ref().map_or_else(String::new, |why| format!(": {}", why.text));
    state_with_age(machine, language) + &reason
}

/// Explains whether a provider can list its machines.
fn explain_provider(provider: &ProviderStatus, status: &Status, mut facts: FactList) -> Explanation {
    let language = facts.language;
    facts.add(["last listed", "一覧の取得"], &language.ago(status.at, last_listed(provider)));
    facts.add(["machines", "マシン"], &provider.machines.to_string());

    let mut reasons = Vec::new();
    if let Some(failure) = &provider.failure {
        let reason =
            Reason::ProviderHeld { provider: provider.provider.to_string(), failure: failure.clone() };
        reasons.push(ExplainedReason::new(
            language.reason_with_code(&reason, Vocabulary::Ray, status.at),
            language,
        ));
    }
    Explanation {
        kind: "provider",
        term: "provider",
        name: provider.provider.to_string(),
        workload: None,
        summary: match provider.failure {
            Some(_) => {
                tr!(language, "nothing is launched or removed there", "ここでは追加も削除もしていない")
            }
            None => tr!(language, "lists its machines", "マシンの一覧を取得できている"),
        },
        reasons,
        facts: facts.items,
        journal: Vec::new(),
        pods: Vec::new(),
        log: None,
        details: None,
    }
}

/// The reason why scaling is suspended for the workload, as a list of at most one element.
pub(super) fn hold_reasons(workload: &WorkloadView, language: Language) -> Vec<ExplainedReason> {
    workload.hold.iter().map(|why| ExplainedReason::new(why.clone(), language)).collect()
}

/// Collects the facts of one explanation in order. Facts with an empty value are skipped.
#[derive(Debug)]
pub(super) struct FactList {
    pub(super) language: Language,
    pub(super) items: Vec<Fact>,
}

impl FactList {
    /// Adds a fact whose `name` is given as `[English, Japanese]`.
    pub(super) fn add(&mut self, name: [&'static str; 2], value: &str) {
        self.add_untranslated(self.language.pick(name), value);
    }

    /// Adds a fact whose `name` needs no translation.
    fn add_untranslated(&mut self, name: &str, value: &str) {
        if !value.is_empty() {
            self.items.push(Fact::new(name, value.to_owned()));
        }
    }

    /// Adds the first [`LISTED_MAX`] pairs of name and value, and a count of the rest.
    pub(super) fn add_list(&mut self, mut facts: impl Iterator<Item = (String, String)>) {
        for (name, value) in facts.by_ref().take(LISTED_MAX) {
            self.add_untranslated(&name, &value);
        }
        let more = facts.count();
        if more > 0 {
            self.add(["and", "ほか"], &tr!(self.language, "{more} more", "{more} 件"));
        }
    }
}
