//! Lets `ostler explain` find pods and nodes that no longer exist, by searching the archive of disruptions.
//!
//! A *disruption* is the drain or the loss of one or more Kubernetes nodes, with their pods and replacements. The
//! *archive* keeps each disruption for [`RETENTION`].

use super::find::{ExplainQuery, SearchResult, find, find_exactly, pod_name_matches};
use super::{ExplainedReason, Explanation, Fact, SHOWN_MAX};
use crate::disruptions::{pod_label, removal_reason, replacement_label};
use crate::humanize::format_utc;
use crate::language::{Language, tr};
use crate::node_table::short_node_name;
use ostler_model::{Millis, Timestamp, pluralize};
use ostler_wire::archive::{Archive, RETENTION};
use ostler_wire::{DisruptedNode, DisruptedPod, Disruption, NodeOutcome, Status};
use serde::{Deserialize, Serialize};

/// The maximum length of each list of nodes, replacements or pods in an explanation. The API returns all of them.
const LISTED_MAX: usize = 30;

/// The archived disruptions that involve a pod or node with a given name.
#[derive(Debug, Serialize, Deserialize)]
pub struct PastDisruptions {
    /// The archive has every disruption since this time.
    pub since: Timestamp,
    /// Whether the disruptions match the name exactly. Otherwise, they only match it as a prefix.
    pub exact: bool,
    /// The newest matching disruptions, newest first.
    pub disruptions: Vec<Disruption>,
}

/// A pod or node that was involved in a disruption.
enum Participant<'d> {
    /// A pod, with the drained node on which it ran.
    Pod(&'d DisruptedNode, &'d DisruptedPod),
    /// A node that was chosen for removal.
    Node(&'d DisruptedNode),
    /// The name of a node that was launched as a replacement.
    Replacement(&'d str),
}

/// How a name is compared with the queried one.
#[derive(Clone, Copy)]
enum NameMatch {
    Exact,
    /// The name begins with the queried one.
    Prefix,
}

impl PastDisruptions {
    /// Whether the archive can have results for the query. It only records pods and nodes.
    pub fn applies_to(query: &ExplainQuery<'_>) -> bool {
        query.includes_kind("pod") || query.includes_kind("node")
    }

    /// Finds up to [`SHOWN_MAX`] disruptions. Prefix matches are returned only if there is no exact match.
    pub(crate) fn search(archive: &Archive, query: &ExplainQuery<'_>, now: Timestamp) -> Self {
        let mut exact = Vec::new();
        let mut by_prefix = Vec::new();
        for disruption in archive.search(query.name(), now) {
            if !query.includes_workload(disruption.workload.as_str()) {
                continue;
            }
            if !matching_participants(&disruption, query, NameMatch::Exact).is_empty() {
                exact.push(disruption);
            } else if by_prefix.len() < SHOWN_MAX
                && !matching_participants(&disruption, query, NameMatch::Prefix).is_empty()
            {
                by_prefix.push(disruption);
            }

            // With enough prefix matches, the search goes on for an exact one, which an empty name cannot have.
            if exact.len() == SHOWN_MAX || query.name().is_empty() && by_prefix.len() == SHOWN_MAX {
                break;
            }
        }

        let is_exact = !exact.is_empty();
        let mut disruptions = if is_exact { exact } else { by_prefix };
        disruptions.sort_by_key(|disruption| std::cmp::Reverse(disruption.began_at));
        Self { since: archive.complete_since(now), exact: is_exact, disruptions }
    }

    /// Describes the period that was searched, such as "the last 30 days of disruptions, which are recorded since …".
    pub fn searched_period(&self, now: Timestamp) -> String {
        let span = now.since(self.since).min(RETENTION);
        let days = pluralize(span.0.div_ceil(Millis::DAY.0).max(1), "day");
        format!("the last {days} of disruptions, which are recorded since {}", format_utc(self.since))
    }

    /// How the disruptions have matched the queried name.
    const fn name_match(&self) -> NameMatch {
        if self.exact { NameMatch::Exact } else { NameMatch::Prefix }
    }

    /// Whether the query matches a pod in any of the disruptions.
    pub fn matches_pod(&self, query: &ExplainQuery<'_>) -> bool {
        self.disruptions
            .iter()
            .flat_map(|disruption| matching_participants(disruption, query, self.name_match()))
            .any(|participant| matches!(participant, Participant::Pod(..)))
    }
}

/// Returns the current objects that match the query, and English explanations of the matches in `past`.
/// An exact match in either place suppresses the prefix matches in both.
pub fn find_with_past<'s>(
    status: &'s Status,
    past: Option<&PastDisruptions>,
    query: &ExplainQuery<'_>,
) -> (Vec<SearchResult<'s>>, Vec<Explanation>) {
    find_with_past_in(status, past, query, Language::English)
}

/// Like [`find_with_past`], in the given language.
pub(super) fn find_with_past_in<'s>(
    status: &'s Status,
    past: Option<&PastDisruptions>,
    query: &ExplainQuery<'_>,
    language: Language,
) -> (Vec<SearchResult<'s>>, Vec<Explanation>) {
    let exact = find_exactly(status, query);
    let allows_prefix = exact.is_empty() && !query.name().is_empty();
    let Some(past) = past.filter(|past| past.exact || allows_prefix) else {
        return (find(status, query), Vec::new());
    };

    let mut explanations = Vec::new();
    for disruption in &past.disruptions {
        let remaining = SHOWN_MAX - explanations.len();
        for participant in matching_participants(disruption, query, past.name_match()).iter().take(remaining)
        {
            explanations.push(explain_participant(disruption, participant, status.at, language));
        }
    }
    let current = if past.exact { exact } else { find(status, query) };
    (current, explanations)
}

/// The pods and nodes of a disruption whose name matches the queried one.
fn matching_participants<'d>(
    disruption: &'d Disruption,
    query: &ExplainQuery<'_>,
    name_match: NameMatch,
) -> Vec<Participant<'d>> {
    let name_matches = |name: &str| match name_match {
        NameMatch::Exact => name == query.name(),
        NameMatch::Prefix => name.starts_with(query.name()),
    };
    let node_matches = |name: &str| name_matches(name) || name_matches(short_node_name(name));
    let mut found = Vec::new();

    if query.includes_kind("node") {
        found.extend(
            disruption.nodes.iter().filter(|node| node_matches(node.name.as_str())).map(Participant::Node),
        );
        let new_nodes =
            disruption.replacements.iter().filter_map(|machine| Some(machine.node.as_ref()?.as_str()));
        found.extend(new_nodes.filter(|name| node_matches(name)).map(Participant::Replacement));
    }
    if query.includes_kind("pod") {
        for node in &disruption.nodes {
            let pods = node.pods.iter().filter(|pod| pod_name_matches(&pod.name, &name_matches));
            found.extend(pods.map(|pod| Participant::Pod(node, pod)));
        }
    }
    found
}

/// Explains what a disruption has done to one pod or node.
fn explain_participant(
    disruption: &Disruption,
    participant: &Participant<'_>,
    now: Timestamp,
    language: Language,
) -> Explanation {
    let (term, name) = match participant {
        Participant::Pod(_, pod) => ("pod", pod.name.as_str()),
        Participant::Node(node) => ("node", node.name.as_str()),
        Participant::Replacement(name) => ("node", *name),
    };
    let notice = match participant {
        Participant::Pod(node, _) | Participant::Node(node) => node.notice.as_deref(),
        Participant::Replacement(_) => None,
    };
    let why = removal_reason(disruption.reason, notice, language);
    Explanation {
        kind: "disruption",
        term,
        name: name.to_owned(),
        workload: Some(disruption.workload.to_string()),
        summary: summary(disruption, participant, now, language),
        reasons: vec![ExplainedReason::new(why, language)],
        facts: disruption_facts(disruption, participant, language),
        journal: Vec::new(),
        pods: Vec::new(),
        log: None,
        details: None,
    }
}

/// One sentence on what happened to a pod or node in the disruption, and when.
fn summary(
    disruption: &Disruption,
    participant: &Participant<'_>,
    now: Timestamp,
    language: Language,
) -> String {
    let when = |at: Option<Timestamp>| {
        let at = at.unwrap_or(disruption.began_at);
        format!("{} ({})", language.ago(now, Some(at)), format_utc(at))
    };
    match participant {
        Participant::Pod(DisruptedNode { name, .. }, DisruptedPod { evicted_at: Some(at), .. }) => {
            let when = when(Some(*at));
            tr!(
                language,
                "evicted by Ostler {when} from node {name}",
                "{when}に Ostler がノード {name} から退避"
            )
        }
        Participant::Pod(DisruptedNode { name, .. }, DisruptedPod { left_at: Some(at), .. }) => {
            let when = when(Some(*at));
            tr!(
                language,
                "left node {name} {when}, as that node was removed; no eviction by Ostler is recorded",
                "{when}に、ノード {name} の削除に伴ってなくなった。Ostler による退避の記録はない"
            )
        }
        Participant::Node(DisruptedNode { drained_at: None, outcome: NodeOutcome::Removed, .. }) => {
            let when = when(None);
            tr!(
                language,
                "removed {when}, without a drain by Ostler",
                "{when}に、Ostler のドレインなしで削除された"
            )
        }
        Participant::Pod(DisruptedNode { name, drained_at, .. }, _) => {
            let when = when(*drained_at);
            tr!(
                language,
                "ran on node {name} when Ostler began to drain it {when}; no eviction is recorded",
                "{when}に Ostler がドレインを始めたノード {name} で動いていた。退避の記録はない"
            )
        }
        Participant::Node(node) => {
            let when = when(node.drained_at);
            let outcome = outcome_text(node, language);
            tr!(language, "chosen for removal {when}: {outcome}", "{when}に削除の対象となった: {outcome}")
        }
        Participant::Replacement(_) => {
            let when = when(None);
            tr!(
                language,
                "launched to replace nodes that Ostler began to drain {when}",
                "{when}にドレインが始まったノードの代わりに起動"
            )
        }
    }
}

const fn outcome_text(node: &DisruptedNode, language: Language) -> &'static str {
    language.pick(match node.outcome {
        NodeOutcome::Waiting => ["waits for its drain", "ドレイン待ち"],
        NodeOutcome::Draining => ["draining", "ドレイン中"],
        NodeOutcome::Removed => ["removed", "削除済み"],
        NodeOutcome::Kept => ["kept after all", "削除は取りやめ"],
    })
}

/// The details of the whole disruption: its nodes, replacements, expected saving and pods.
fn disruption_facts(disruption: &Disruption, participant: &Participant<'_>, language: Language) -> Vec<Fact> {
    let mut facts = Vec::new();
    if let Participant::Pod(_, pod) = participant
        && let Some(owner) = &pod.owner
    {
        facts.push(Fact::new(language.pick(["owner", "オーナー"]), owner.clone()));
    }

    let nodes = disruption
        .nodes
        .iter()
        .map(|node| format!("{} ({}), {}", node.name, node.offering, outcome_text(node, language)));
    facts.extend(fact_list(["node", "ノード"], nodes, language));
    let replacements = disruption.replacements.iter().map(replacement_label);
    facts.extend(fact_list(["replaced by", "代わりのノード"], replacements, language));
    if let Some(saving) = disruption.saving {
        let value = tr!(language, "{saving} per hour", "1時間あたり {saving}");
        facts.push(Fact::new(language.pick(["expected saving", "節約の見込み"]), value));
    }

    let pods = disruption.nodes.iter().flat_map(|node| &node.pods);
    let (evicted, others): (Vec<_>, Vec<_>) = pods.partition(|pod| pod.evicted_at.is_some());
    let label = |pod: &DisruptedPod| pod_label(&pod.name, pod.owner.as_deref());
    facts.extend(fact_list(["evicted", "退避した Pod"], evicted.into_iter().map(label), language));
    facts.extend(fact_list(["other pod", "その他の Pod"], others.into_iter().map(label), language));
    facts
}

/// One fact for each of the first [`LISTED_MAX`] values, and a count of the rest. `name` is `[English, Japanese]`.
fn fact_list(name: [&'static str; 2], values: impl Iterator<Item = String>, language: Language) -> Vec<Fact> {
    let mut values: Vec<String> = values.collect();
    if values.len() > LISTED_MAX {
        let more = values.len() - LISTED_MAX;
        values.truncate(LISTED_MAX);
        values.push(tr!(language, "… and {more} more", "… ほか {more} 件"));
    }
    values.into_iter().map(|value| Fact::new(language.pick(name), value)).collect()
}
