//! The sentences at the top of the page.

use super::Problem;
use crate::language::{Coded, Text};
use crate::view::{target_text, warning};
use ostler_model::{Price, Timestamp};
use ostler_planner::{HeadroomReport, HoldReason, Reason, Report, Vocabulary};
use ostler_scaling::quote::{Caveat, Quote};
use ostler_wire::{Status, WorkloadStatus};

/// What somebody should look at, the most serious first.
pub(super) fn problems(status: &Status) -> impl Iterator<Item = Problem> {
    let notices = status.notices.iter().map(|notice| Problem {
        workload: String::new(),
        why: Coded { code: "notice", text: Text::new(|_| notice.clone()) },
    });
    let providers = status.providers.iter().filter_map(|one| {
        let reason =
            Reason::ProviderHeld { provider: one.provider.to_string(), failure: one.failure.clone()? };
        let text = Text::new(|language| {
            format!("{}: {}", one.provider, language.reason(&reason, Vocabulary::Ray, status.at))
        });
        Some(Problem { workload: String::new(), why: Coded { code: reason.code(), text } })
    });
    let workloads = status.workloads.iter().flat_map(|one| {
        of_workload(one, status.at).map(|why| Problem { workload: one.workload.to_string(), why })
    });
    notices.chain(providers).chain(workloads)
}

fn of_workload(workload: &WorkloadStatus, now: Timestamp) -> impl Iterator<Item = Coded> {
    let words = Vocabulary::of_kind(&workload.kind);
    let report = workload.report.as_ref();
    let unobserved =
        || workload.failure.clone().map(|failure| HoldReason::Unobserved { failure: Some(failure) });
    let hold = report.and_then(|report| report.hold.clone()).or_else(unobserved);
    let faults = report.into_iter().flat_map(|report| report.faults.iter().cloned());
    let reasons = hold.map(|why| Reason::WorkloadHeld { why }).into_iter();
    let reasons = reasons.chain(faults.map(|fault| Reason::BadRecord { fault }));
    let warnings = report.into_iter().flat_map(|report| &report.warnings).map(move |note| Coded {
        code: note.reason.code(),
        text: Text::new(|language| warning(note, words, now, language)),
    });
    reasons.map(move |reason| Coded::new(&reason, words, now)).chain(warnings)
}

/// What a workload was asked for, what its last launch and its headroom cost, and what would be done outside shadow
/// mode. A line that is empty in a language is not shown in it.
pub(super) fn of(report: &Report, words: Vocabulary, now: Timestamp) -> impl Iterator<Item = Text> {
    let target =
        report.target.as_ref().map(|target| Text::new(|language| target_text(target, now, language)));
    let launch =
        report.last_launch.map(|last| Text { text: last.text(words), ja: quote_in_japanese(last.quote) });
    let headroom =
        report.headroom.as_ref().map(|one| Text { text: one.text(words), ja: headroom_in_japanese(one) });
    let mut japanese = report.pods.iter().flat_map(|pods| {
        let launches = pods
            .would_launch
            .iter()
            .map(|(pool, count)| format!("実運用なら、プール {pool} に {count} 台を追加する"));
        launches.chain(pods.would_remove.keys().map(|node| format!("実運用なら、ノード {node} を削除する")))
    });
    let mut english = report.would.iter().cloned();
    let would = std::iter::from_fn(move || match (english.next(), japanese.next()) {
        (None, None) => None,
        (text, ja) => Some(Text { text: text.unwrap_or_default(), ja: ja.unwrap_or_default() }),
    });
    target.into_iter().chain(launch).chain(headroom).chain(would)
}

fn headroom_in_japanese(headroom: &HeadroomReport) -> String {
    let HeadroomReport { machines, price, .. } = headroom;
    let places = headroom.list().unwrap_or_else(|| "なし".to_owned());
    let cost = if price.is_zero() { String::new() } else { format!("、1時間あたり {price}") };
    format!("余裕: {places}。予備のノードは {machines} 台{cost}")
}

fn quote_in_japanese(Quote { machines, cost, bound, caveat }: Quote) -> String {
    let gap = if bound.is_zero() {
        "最安との差は不明".to_owned()
    } else if bound >= cost {
        "これより安い組み合わせはない".to_owned()
    } else {
        let tenths = (u128::from((cost - bound).0) * 1000).div_ceil(bound.0.into());
        format!("最安との差は {}.{}% 以内", tenths / 10, tenths % 10)
    };
    let caveat = caveat.map_or("", |caveat| match caveat {
        Caveat::MissingPrice => "(価格のないプールがあるため最適化していない)",
        Caveat::AbsurdPrice => "(価格が極端に高いプールがあるため最適化していない)",
        Caveat::TooLarge => "(要求の種類が多すぎるため最適化していない)",
        Caveat::OutOfTime => "(探索が時間切れになった)",
    });
    let cost = Price(cost.0.saturating_add(50) / 100 * 100);
    format!("直近の起動計画: {machines} 台、1時間あたり {cost}。{gap}{caveat}")
}
