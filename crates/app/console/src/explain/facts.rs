//! What there is to say about each kind of thing.

use super::find::Found;
use super::{Because, Explanation, Fact};
use crate::language::{Language, tr};
use crate::view::{DemandView, MachineView, NodeView, PoolView, WorkloadView, last_listed, workload_view};
use crate::words::Why;
use ostler_model::{InstanceId, Scale, Target, Timestamp};
use ostler_planner::{InstanceReport, Overspend, PoolReport, Reason, Vocabulary, Waste};
use ostler_wire::{NodeStatusLine, ProviderStatus, Status, WorkloadStatus};
use std::collections::BTreeSet;

/// Facts of one kind that are listed; the rest are counted. More would bury what matters.
const LISTED_MAX: usize = 20;

/// Explains one thing.
pub fn explanation(found: &Found<'_>, status: &Status) -> Explanation {
    explanation_in(found, status, Language::English)
}

pub(super) fn explanation_in(found: &Found<'_>, status: &Status, language: Language) -> Explanation {
    let of = |workload: &WorkloadStatus| workload_view(workload, status.at, language);
    let facts = Facts { language, all: Vec::new() };
    match found {
        Found::Workload(workload) => about_workload(workload, &of(workload), facts),
        Found::Pool(workload, pool) => about_pool(pool, workload, &of(workload), facts),
        Found::Machine(workload, instance, node) => {
            about_machine(*instance, *node, workload, &of(workload), facts)
        }
        Found::Demand(workload, demand) => {
            let view = of(workload);
            let is_same = |one: &&DemandView| {
                (one.kind, one.index, &one.what) == (demand.kind, demand.index, &demand.what)
            };
            about_demand(view.demand.iter().find(is_same).unwrap_or(demand), workload, &view, facts)
        }
        Found::Pod(workload, pod) => super::pod::about_pod(pod, workload, &of(workload), status.at, facts),
        Found::Provider(provider) => about_provider(provider, status, facts),
    }
}

fn about_workload(status: &WorkloadStatus, workload: &WorkloadView, mut facts: Facts) -> Explanation {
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
    facts.add(["observed", "状態の取得"], &workload.seen);
    facts.add(["planned", "計画"], &workload.planned);
    facts.add(["nodes", "ノード"], &workload.nodes.len().to_string());
    facts.add(["machines", "マシン"], &workload.machines.len().to_string());
    target_facts(status, &mut facts);
    workload.faults.iter().for_each(|fault| facts.add(["warning", "警告"], fault));
    let reasons = workload.hold.iter().chain(&workload.warnings);
    Explanation {
        kind: "workload",
        term: "workload",
        name: workload.name.clone(),
        workload: None,
        summary,
        reasons: reasons.map(|why| Because::new(why.clone(), language)).collect(),
        facts: facts.all,
        journal: Vec::new(),
        log: None,
        details: None,
    }
}

fn about_pool(
    pool: &PoolReport,
    status: &WorkloadStatus,
    workload: &WorkloadView,
    mut facts: Facts,
) -> Explanation {
    let (words, language) = (Vocabulary::of_kind(&workload.kind), facts.language);
    let name = pool.pool.to_string();
    let shown = pool_view(workload, &name);
    if !pool.resources.0.is_empty() {
        let node = words.node();
        facts.named(&tr!(language, "each {node}", "1 台あたり"), &words.resources(&pool.resources));
    }
    facts.add(["minimum", "最小"], &pool.min.to_string());
    facts.add(["maximum", "最大"], &pool.max.to_string());
    if let Some(cap) = status.report.as_ref().and_then(|report| report.overrides.caps.get(pool.pool.as_str()))
    {
        facts.add(["cap", "制限"], &tr!(language, "{cap}, set by an operator", "{cap} 台(管理者が設定)"));
    }
    target_facts(status, &mut facts);
    let is_ours = |id: &str| status.report.as_ref().is_some_and(|report| report.counts_in(&id.into(), pool));
    let offerings = workload.pools.iter().filter(|one| one.name != name && is_ours(&one.name));
    facts.list(offerings.map(|one| {
        (one.name.clone(), one.trouble.clone().unwrap_or_else(|| states(Some(one), words, language)))
    }));
    let ours = workload.machines.iter().filter(|machine| is_ours(&machine.pool));
    facts.list(ours.map(|machine| (machine.instance.clone(), state(machine, language))));
    let unplaced = status.report.iter().flat_map(|report| &report.unplaced);
    facts.list(unplaced.flat_map(|demand| {
        let ours = demand.why.iter().rfind(|(of, _)| is_ours(of.as_str()));
        ours.map(move |(_, why)| {
            let text = format!("{} × {}: {}", demand.count, demand.demand, language.unfit(why, words));
            (tr!(language, "cannot run", "動かせない"), text)
        })
    }));
    let at = status.report.as_ref().map(|report| report.at).unwrap_or_default();
    let own = pool.reasons.iter().map(|reason| Because::new(language.why(reason, words, at), language));
    Explanation {
        kind: "pool",
        term: words.pool(),
        summary: shown
            .and_then(|shown| shown.trouble.clone())
            .unwrap_or_else(|| states(shown, words, language)),
        name,
        workload: Some(workload.name.clone()),
        reasons: held(workload, language).into_iter().chain(own).collect(),
        facts: facts.all,
        journal: Vec::new(),
        log: None,
        details: None,
    }
}

/// What the scheduler requested last, and what became of it.
fn target_facts(status: &WorkloadStatus, facts: &mut Facts) {
    const LAST_REQUEST: [&str; 2] = ["last request", "直近の要求"];
    let Some((report, asked)) =
        status.report.as_ref().and_then(|report| Some((report, report.target.as_ref()?)))
    else {
        return;
    };
    let language = facts.language;
    let workers = |count: u32| language.nodes(count.into(), Vocabulary::Polars);
    let Scale { desired, available, min, max } = asked.scale;
    match &asked.target {
        None => facts.add(
            LAST_REQUEST,
            language.pick(["none yet, so existing workers stay", "まだないので、今あるワーカーは残す"]),
        ),
        Some(Target { request, seq, accepted_at, .. }) => {
            let (amount, since) = (workers(request.amount), language.ago(report.at, Some(*accepted_at)));
            facts.add(
                LAST_REQUEST,
                &tr!(language, "{amount}, {since} (request {seq})", "{amount}、{since}({seq} 件目)"),
            );
            if request.amount.clamp(min, max) != request.amount {
                facts.add(["limited to", "制限後"], &workers(request.amount.clamp(min, max)));
            }
            facts.add(["to keep", "残す対象"], &names(&request.keep, language));
            facts.add(["to delete", "削除の対象"], &names(&request.delete, language));
            if request.keep.len() as u64 > u64::from(request.amount) {
                let note = [
                    "the scheduler wants to keep more workers than it requested, so all of them stay",
                    "残す対象が要求された台数より多いので、すべて残す",
                ];
                facts.add(["note", "補足"], language.pick(note));
            }
        }
    }
    if let Some(refused) = &asked.refused {
        let pool = &refused.offering;
        let why = match &refused.unknown {
            Some(name) => tr!(language, "no worker is called {name}", "{name} という名前のワーカーはない"),
            None => tr!(
                language,
                "the provider of pool {pool} cannot choose which workers it terminates",
                "プール {pool} のプロバイダは削除するワーカーを選べない"
            ),
        };
        let (amount, kept) = (workers(refused.amount), workers(refused.kept as u32));
        let since = language.ago(report.at, Some(refused.at));
        let text = tr!(
            language,
            "{amount}, {since}: {kept} must be kept, and {why}",
            "{amount}、{since}: {kept}を残す必要があるが、{why}"
        );
        facts.add(["refused request", "拒否した要求"], &text);
    }
    let [desired, short, held] = [desired, asked.short, asked.held].map(workers);
    facts.add(
        ["target", "目標"],
        &tr!(language, "{desired}, {available} ready", "{desired}(準備完了 {available} 台)"),
    );
    facts.add(
        ["limits", "範囲"],
        &tr!(language, "minimum {min}, maximum {max}", "最小 {min} 台、最大 {max} 台"),
    );
    if asked.short > 0 {
        facts.add(
            ["missing", "不足"],
            &tr!(language, "{short} cannot be launched at the moment", "{short}を今は起動できない"),
        );
    }
    if asked.held > 0 {
        facts.add(
            ["surplus", "余剰"],
            &tr!(language, "{held} protected or out of reach", "{held}は保護されているか、接続できない"),
        );
    }
}

fn names(names: &BTreeSet<InstanceId>, language: Language) -> String {
    let mut shown: Vec<&str> = names.iter().take(LISTED_MAX).map(InstanceId::as_str).collect();
    let left_off = names.len() - shown.len();
    let more = tr!(language, "and {left_off} more", "ほか {left_off} 件");
    shown.extend((left_off > 0).then_some(more.as_str()));
    shown.join(", ")
}

fn states(pool: Option<&PoolView>, words: Vocabulary, language: Language) -> String {
    let states = pool.map(|pool| &pool.states).into_iter().flatten();
    let states = states.map(|(state, count)| (language.state(*state), count));
    let each: Vec<String> =
        states.map(|(state, count)| tr!(language, "{count} {state}", "{state} {count} 台")).collect();
    let node = language.node(words);
    if each.is_empty() {
        tr!(language, "no {node}s", "{node}はない")
    } else {
        each.join(language.pick([", ", "、"]))
    }
}

fn about_machine(
    instance: Option<&InstanceReport>,
    node: Option<&NodeStatusLine>,
    status: &WorkloadStatus,
    workload: &WorkloadView,
    mut facts: Facts,
) -> Explanation {
    let language = facts.language;
    let mut reasons = held(workload, language);
    let machine = instance
        .and_then(|one| workload.machines.iter().find(|machine| machine.instance == one.instance.as_str()));
    let summary = match machine {
        Some(machine) => state_for(machine, language),
        None => tr!(
            language,
            "not managed by Ostler, which never removes it",
            "Ostler の管理外なので、削除されることはない"
        ),
    };
    if let Some(machine) = machine {
        reasons
            .extend(machine.why.clone().map(|why| Because::new(why, language).of_node(instance, language)));
        let words = Vocabulary::of_kind(&workload.kind);
        facts.named(language.pool(words), &machine.pool);
        let cause = machine.launched_for.map(|cause| language.launch_cause(cause, words));
        facts.add(["launched", "起動した理由"], &cause.unwrap_or_default());
        let waste = instance.and_then(|one| one.waste);
        facts.add(
            ["unneeded", "不要な時間"],
            &waste.map_or_else(String::new, |waste| wasted(waste, status, language)),
        );
        if let Some(overspend) = instance.and_then(|one| one.overspend) {
            facts.add(["overspent", "超過コスト"], &overspent(overspend, status, language));
        }
        let goes_at = instance.and_then(|one| one.goes_at);
        facts.all.extend(goes_at.map(|at| Fact {
            name: language.pick(["goes", "削除の予定"]).to_owned(),
            label: (language == Language::English).then_some("removal"),
            value: in_time(at, status, language),
        }));
        facts.add(["machine", "マシン"], machine.cloud.as_deref().unwrap_or_default());
    }
    let shown = node.and_then(|line| workload.nodes.iter().find(|view| view.node == line.node.id.as_str()));
    if let Some(node) = shown {
        node_facts(node, &mut facts);
    }
    // A node that has not joined may have failed: its log says more.
    let details = instance.and_then(|one| status.details.get(&one.instance));
    facts.add(["details", "詳細"], details.map_or("", String::as_str));
    let name = instance.map(|one| one.instance.to_string()).or_else(|| shown.map(|node| node.node.clone()));
    Explanation {
        kind: if instance.is_some() { "instance" } else { "node" },
        term: workload.node_term,
        name: name.unwrap_or_default(),
        workload: Some(workload.name.clone()),
        summary,
        reasons,
        facts: facts.all,
        journal: Vec::new(),
        log: None,
        details: details.cloned(),
    }
}

/// When an idle node goes, unless something needs it.
fn in_time(at: Timestamp, status: &WorkloadStatus, language: Language) -> String {
    let left = language.span(at.since(status.report.as_ref().map_or(at, |report| report.at)));
    tr!(language, "in {left}, if nothing needs it until then", "あと {left}(それまでに必要にならなければ)")
}

/// For how long a node has been unneeded, and what that has cost.
fn wasted(waste: Waste, status: &WorkloadStatus, language: Language) -> String {
    let length = status.report.as_ref().map_or(waste.since, |report| report.at).since(waste.since);
    let (span, hours) = (language.span(length), length.0 as f64 / 3_600_000.0);
    if waste.per_hour.is_zero() {
        return tr!(language, "for {span}", "{span}");
    }
    let (per_hour, amount) = (waste.per_hour, format!("{:.2}", waste.per_hour.0 as f64 / 1e6 * hours));
    tr!(
        language,
        "for {span}, which has wasted {amount} at {per_hour} per hour",
        "{span}(1 時間あたり {per_hour}、これまでの無駄は {amount})"
    )
}

fn overspent(account: Overspend, status: &WorkloadStatus, language: Language) -> String {
    let now = status.report.as_ref().map_or(account.at, |report| report.at);
    let [total, per_hour, move_cost] = [account.total_at(now), account.per_hour, account.move_cost]
        .map(|millionths| millionths as f64 / 1e6);
    tr!(
        language,
        "{total:.3} so far, {per_hour:+.3} per hour; moving its pods costs {move_cost:.3}",
        "これまでに {total:.3}、1 時間あたり {per_hour:+.3}(Pod の移動コストは {move_cost:.3})"
    )
}

fn node_facts(node: &NodeView, facts: &mut Facts) {
    let head = if node.head { facts.language.pick([" (head node)", "(ヘッドノード)"]) } else { "" };
    facts.add(["node", "ノード"], &node.node);
    facts.add(["node status", "ノードの状態"], &format!("{}{head}", node.status));
    facts.add(["idle for", "アイドル時間"], node.idle.as_deref().unwrap_or_default());
    facts.add(["address", "アドレス"], &node.address);
    facts.add(["machine type", "マシンタイプ"], &node.instance_type);
    facts.add(["used", "使用量"], &node.used.join(", "));
    node.activity.iter().for_each(|activity| facts.add(["activity", "動作状況"], activity));
    facts.add(["details", "詳細"], node.details.as_deref().unwrap_or_default());
}

fn about_demand(
    demand: &DemandView,
    status: &WorkloadStatus,
    workload: &WorkloadView,
    mut facts: Facts,
) -> Explanation {
    let language = facts.language;
    facts.add(["count", "件数"], &demand.count.to_string());
    let mut reasons = held(workload, language);
    if demand.unplaced > 0 {
        let code = if demand.kind == "pod" { "pod_ignored" } else { "infeasible" };
        let why = Why { code: code.to_owned(), text: demand.why.join(language.pick(["; ", "。"])) };
        let mut unplaced = status.report.iter().flat_map(|report| &report.unplaced);
        reasons.push(Because::new(why, language).of_demand(
            unplaced.find(|one| one.demand == demand.what),
            Vocabulary::of_kind(&workload.kind),
            language,
        ));
        facts.list(
            workload
                .pools
                .iter()
                .filter_map(|offering| Some((offering.name.clone(), offering.trouble.clone()?))),
        );
    } else {
        capacity(status, workload, &mut facts);
    }
    Explanation {
        kind: demand.kind,
        term: "demand",
        name: demand.what.clone(),
        workload: Some(workload.name.clone()),
        summary: demand.state.clone(),
        reasons,
        facts: facts.all,
        journal: Vec::new(),
        log: None,
        details: None,
    }
}

/// Where pending demand will run: nodes that are kept for it, and nodes that are starting.
fn capacity(status: &WorkloadStatus, workload: &WorkloadView, facts: &mut Facts) {
    use ostler_lifecycle::StateName as S;
    let language = facts.language;
    let starting =
        |one: &&MachineView| matches!(one.state, S::Queued | S::Requested | S::Allocated | S::Installing);
    facts.list(workload.machines.iter().filter(starting).map(|one| {
        let details = status.details.get(one.instance.as_str());
        let details = details.map_or_else(String::new, |details| format!("; {details}"));
        (
            tr!(language, "starting", "起動中"),
            format!("{} ({}), {}{details}", one.instance, one.pool, state(one, language)),
        )
    }));
}

/// `running for 3 min`.
pub(super) fn state_for(machine: &MachineView, language: Language) -> String {
    let (state, since) = (language.state(machine.state), &machine.since);
    tr!(language, "{state} for {since}", "{state}({since}前から)")
}

/// `running for 3 min: in use`.
pub(super) fn state(machine: &MachineView, language: Language) -> String {
    let why = machine.why.as_ref().map_or_else(String::new, |why| format!(": {}", why.text));
    state_for(machine, language) + &why
}

fn about_provider(provider: &ProviderStatus, status: &Status, mut facts: Facts) -> Explanation {
    let language = facts.language;
    facts.add(["last listed", "一覧の取得"], &language.ago(status.at, last_listed(provider)));
    facts.add(["machines", "マシン"], &provider.machines.to_string());
    let failure = provider.failure.clone();
    let held =
        failure.map(|failure| Reason::ProviderHeld { provider: provider.provider.to_string(), failure });
    let held = held.map(|reason| Because::new(language.why(&reason, Vocabulary::Ray, status.at), language));
    Explanation {
        kind: "provider",
        term: "provider",
        name: provider.provider.to_string(),
        workload: None,
        summary: match held {
            Some(_) => {
                tr!(language, "nothing is launched or removed there", "ここでは追加も削除もしていない")
            }
            None => tr!(language, "lists its machines", "マシンの一覧を取得できている"),
        },
        reasons: held.into_iter().collect(),
        facts: facts.all,
        journal: Vec::new(),
        log: None,
        details: None,
    }
}

pub(super) fn held(workload: &WorkloadView, language: Language) -> Vec<Because> {
    workload.hold.clone().map(|why| Because::new(why, language)).into_iter().collect()
}

fn pool_view<'w>(workload: &'w WorkloadView, name: &str) -> Option<&'w PoolView> {
    workload.pools.iter().find(|offering| offering.name == name)
}

/// Facts in order, without those that have nothing to say.
#[derive(Debug)]
pub(super) struct Facts {
    pub(super) language: Language,
    pub(super) all: Vec<Fact>,
}

impl Facts {
    /// `label` is in English and in Japanese.
    pub(super) fn add(&mut self, label: [&'static str; 2], value: &str) {
        self.named(self.language.pick(label), value);
    }

    fn named(&mut self, name: &str, value: &str) {
        if !value.is_empty() {
            self.all.push(Fact::new(name, value.to_owned()));
        }
    }

    pub(super) fn list(&mut self, mut facts: impl Iterator<Item = (String, String)>) {
        for (name, value) in facts.by_ref().take(LISTED_MAX) {
            self.named(&name, &value);
        }
        match facts.count() {
            0 => {}
            more => self.add(["and", "ほか"], &tr!(self.language, "{more} more", "{more} 件")),
        }
    }
}
