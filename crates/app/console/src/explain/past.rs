//! Pods and nodes of past disruptions, found by their names in Kubernetes.

use super::find::{Found, Wanted, find, find_exactly};
use super::{Because, Explanation, Fact, SHOWN_MAX};
use crate::disruptions::replacement;
use crate::language::{Language, tr};
use crate::words::utc;
use ostler_model::{Millis, Timestamp, counted};
use ostler_planner::{Reason, Vocabulary};
use ostler_wire::archive::{Archive, KEPT};
use ostler_wire::{DisruptedNode, DisruptedPod, Disruption, NodeOutcome, Status};
use serde::{Deserialize, Serialize};

/// Nodes, replacements and pods of one disruption that are listed. The API has all of them.
const LISTED_MAX: usize = 30;

/// The disruptions that a name may mean.
#[derive(Debug, Serialize, Deserialize)]
pub struct Past {
    /// No disruption after this time is missing from the archive.
    pub since: Timestamp,
    /// Whether they have the name itself, and not only names that begin with it.
    pub exact: bool,
    /// The newest ones, newest first.
    pub disruptions: Vec<Disruption>,
}

/// The part that something named had in a disruption.
enum Part<'d> {
    Pod(&'d DisruptedNode, &'d DisruptedPod),
    Node(&'d DisruptedNode),
    Replacement(&'d str),
}

impl Past {
    /// Whether a search for this is worth the time.
    pub fn may_have(wanted: &Wanted<'_>) -> bool {
        wanted.kind("pod") || wanted.kind("node")
    }

    pub(crate) fn search(archive: &Archive, wanted: &Wanted<'_>, now: Timestamp) -> Self {
        let (mut exact, mut similar) = (Vec::new(), Vec::new());
        for one in archive.containing(wanted.name(), now).filter(|one| wanted.searches(one.workload.as_str()))
        {
            if !parts(&one, wanted, true).is_empty() {
                exact.push(one);
            } else if similar.len() < SHOWN_MAX && !parts(&one, wanted, false).is_empty() {
                similar.push(one);
            }
            if exact.len() == SHOWN_MAX || wanted.name().is_empty() && similar.len() == SHOWN_MAX {
                break;
            }
        }

        let is_exact = !exact.is_empty();
        let mut disruptions = if is_exact { exact } else { similar };
        disruptions.sort_by_key(|one| std::cmp::Reverse(one.began_at));
        Self { since: archive.reach(now), exact: is_exact, disruptions }
    }

    /// How far back the search went, as in "the last 30 days of disruptions".
    pub fn reach(&self, now: Timestamp) -> String {
        let span = now.since(self.since).min(KEPT);
        let days = counted(span.0.div_ceil(Millis::DAY.0).max(1), "day");
        format!("the last {days} of disruptions, which are recorded since {}", utc(self.since))
    }

    /// Whether the name has turned out to be a pod's.
    pub fn has_a_pod(&self, wanted: &Wanted<'_>) -> bool {
        let mut all = self.disruptions.iter().flat_map(|one| parts(one, wanted, self.exact));
        all.any(|part| matches!(part, Part::Pod(..)))
    }
}

/// What a name means now, and what it meant in the past. An exact name in either rules out similar names in both.
pub fn find_with_past<'s>(
    status: &'s Status,
    past: Option<&Past>,
    wanted: &Wanted<'_>,
) -> (Vec<Found<'s>>, Vec<Explanation>) {
    find_with_past_in(status, past, wanted, Language::English)
}

pub(super) fn find_with_past_in<'s>(
    status: &'s Status,
    past: Option<&Past>,
    wanted: &Wanted<'_>,
    language: Language,
) -> (Vec<Found<'s>>, Vec<Explanation>) {
    let exact = find_exactly(status, wanted);
    let Some(past) = past.filter(|past| past.exact || exact.is_empty() && !wanted.name().is_empty()) else {
        return (find(status, wanted), Vec::new());
    };

    let mut explanations = Vec::new();
    for one in &past.disruptions {
        let parts = parts(one, wanted, past.exact).into_iter().take(SHOWN_MAX - explanations.len());
        explanations.extend(parts.map(|part| explanation(one, &part, status.at, language)));
    }
    (if past.exact { exact } else { find(status, wanted) }, explanations)
}

fn parts<'d>(disruption: &'d Disruption, wanted: &Wanted<'_>, is_exact: bool) -> Vec<Part<'d>> {
    let named = |name: &str| if is_exact { name == wanted.name() } else { name.starts_with(wanted.name()) };
    let mut parts = Vec::new();

    if wanted.kind("node") {
        parts.extend(disruption.nodes.iter().filter(|node| named(node.name.as_str())).map(Part::Node));
        let new = disruption.replacements.iter().filter_map(|one| Some(one.node.as_ref()?.as_str()));
        parts.extend(new.filter(|name| named(name)).map(Part::Replacement));
    }
    if wanted.kind("pod") {
        let is_named = |pod: &&DisruptedPod| {
            named(&pod.name) || pod.name.split_once('/').is_some_and(|(_, name)| named(name))
        };
        for node in &disruption.nodes {
            parts.extend(node.pods.iter().filter(is_named).map(|pod| Part::Pod(node, pod)));
        }
    }
    parts
}

fn explanation(disruption: &Disruption, part: &Part<'_>, now: Timestamp, language: Language) -> Explanation {
    let (term, name) = match part {
        Part::Pod(_, pod) => ("pod", pod.name.as_str()),
        Part::Node(node) => ("node", node.name.as_str()),
        Part::Replacement(name) => ("node", *name),
    };
    let why = language.why(&Reason::Removed { cause: disruption.reason }, Vocabulary::Kubernetes, now);
    Explanation {
        kind: "disruption",
        term,
        name: name.to_owned(),
        workload: Some(disruption.workload.to_string()),
        summary: summary(disruption, part, now, language),
        reasons: vec![Because::new(why, language)],
        facts: facts(disruption, part, language),
        journal: Vec::new(),
        log: None,
        details: None,
    }
}

fn summary(disruption: &Disruption, part: &Part<'_>, now: Timestamp, language: Language) -> String {
    let when = |at: Option<Timestamp>| {
        let at = at.unwrap_or(disruption.began_at);
        format!("{} ({})", language.ago(now, Some(at)), utc(at))
    };
    match part {
        Part::Pod(DisruptedNode { name, .. }, DisruptedPod { evicted_at: Some(at), .. }) => {
            let when = when(Some(*at));
            tr!(
                language,
                "evicted by Ostler {when} from node {name}",
                "{when}に Ostler がノード {name} から退避"
            )
        }
        Part::Pod(DisruptedNode { name, drained_at, .. }, _) => {
            let when = when(*drained_at);
            tr!(
                language,
                "ran on node {name} when Ostler began to drain it {when}; no eviction is recorded",
                "{when}に Ostler がドレインを始めたノード {name} で動いていた。退避の記録はない"
            )
        }
        Part::Node(node) => {
            let (when, outcome) = (when(node.drained_at), outcome(node, language));
            tr!(language, "chosen for removal {when}: {outcome}", "{when}に削除の対象となった: {outcome}")
        }
        Part::Replacement(_) => {
            let when = when(None);
            tr!(
                language,
                "launched to replace nodes that Ostler began to drain {when}",
                "{when}にドレインが始まったノードの代わりに起動"
            )
        }
    }
}

const fn outcome(node: &DisruptedNode, language: Language) -> &'static str {
    language.pick(match node.outcome {
        NodeOutcome::Waiting => ["waits for its drain", "ドレイン待ち"],
        NodeOutcome::Draining => ["draining", "ドレイン中"],
        NodeOutcome::Removed => ["removed", "削除済み"],
        NodeOutcome::Kept => ["kept after all", "削除は取りやめ"],
    })
}

fn facts(disruption: &Disruption, part: &Part<'_>, language: Language) -> Vec<Fact> {
    let mut facts = Vec::new();
    let mut list = |name: [&'static str; 2], mut values: Vec<String>| {
        if let Some(more @ 1..) = values.len().checked_sub(LISTED_MAX) {
            values.splice(LISTED_MAX.., [tr!(language, "… and {more} more", "… ほか {more} 件")]);
        }
        facts.extend(values.into_iter().map(|value| Fact::new(language.pick(name), value)));
    };

    if let Part::Pod(_, pod) = part {
        list(["owner", "オーナー"], pod.owner.iter().cloned().collect());
    }
    let node =
        |node: &DisruptedNode| format!("{} ({}), {}", node.name, node.offering, outcome(node, language));
    list(["node", "ノード"], disruption.nodes.iter().map(node).collect());
    list(["replaced by", "代わりのノード"], disruption.replacements.iter().map(replacement).collect());
    let saving = disruption.saving.map(|saving| tr!(language, "{saving} per hour", "1時間あたり {saving}"));
    list(["expected saving", "節約の見込み"], saving.into_iter().collect());

    let pods = disruption.nodes.iter().flat_map(|node| &node.pods);
    let (evicted, others): (Vec<_>, Vec<_>) = pods.partition(|pod| pod.evicted_at.is_some());
    let pod = |pod: &DisruptedPod| {
        pod.owner.as_ref().map_or_else(|| pod.name.clone(), |owner| format!("{} ({owner})", pod.name))
    };
    list(["evicted", "退避した Pod"], evicted.into_iter().map(pod).collect());
    list(["other pod", "その他の Pod"], others.into_iter().map(pod).collect());
    facts
}
