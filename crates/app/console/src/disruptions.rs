//! The journal entries for the drains and evictions of Kubernetes nodes.
//!
//! The *journal* is the log of Ostler's decisions. A *disruption* is the drain of one or more nodes, with their evicted
//! pods and their replacements. Disruptions are also kept in an *archive* that reaches further back than the journal,
//! so this module can rebuild entries from it.

use crate::humanize::ReasonText;
use crate::language::{Language, tr};
use crate::read_model::{JournalLine, ReadModel};
use crate::search::journal_line;
use ostler_model::{NodeId, OfferingId, Price, RemovalCause, Timestamp, WorkloadId};
use ostler_planner::{Reason, Vocabulary};
use ostler_store::{JournalEntry, JournalQuery, JournalRecord, MAX_QUERY_LIMIT, Order, StoreError, Subject};
use ostler_wire::{DisruptedNode, DisruptedPod, Disruption, Replacement};
use serde::{Deserialize, Serialize};

/// The maximum number of replacement nodes that one message names.
const NAMED_MAX: usize = 5;

/// A drain, or the end of a pod on a disrupted node. Its JSON form is the `data` of its journal entry.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "moment", rename_all = "snake_case")]
pub enum DisruptionEvent {
    /// The drain of a node has begun.
    Drain {
        node: NodeId,
        /// The node's kind of machine, as `POOL` or `POOL/OFFERING`.
        offering: OfferingId,
        cause: RemovalCause,
        /// The provider's reason, if it has announced the end of the machine.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        notice: Option<String>,
        /// The machines that were launched for the pods, each as `NAME (OFFERING)`.
        replacements: Vec<String>,
        /// The expected hourly saving of the whole disruption, if it is known.
        saving: Option<Price>,
    },
    /// The API server has accepted the eviction of a pod.
    Eviction {
        node: NodeId,
        cause: RemovalCause,
        /// `NAMESPACE/NAME`.
        pod: String,
        /// The pod's controller, as `KIND/NAME`.
        owner: Option<String>,
    },
    /// A pod has left a node whose removal was not Ostler's choice, or was lost with its node.
    Departure {
        node: NodeId,
        cause: RemovalCause,
        /// The provider's reason, if it has announced the end of the machine.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        notice: Option<String>,
        /// `NAMESPACE/NAME`.
        pod: String,
        /// The pod's controller, as `KIND/NAME`.
        owner: Option<String>,
    },
}

impl DisruptionEvent {
    /// The event for the start of the drain of `node`, which is one of the nodes of `disruption`.
    pub fn drain(disruption: &Disruption, node: &DisruptedNode) -> Self {
        let mut replacements: Vec<String> = disruption.replacements.iter().map(replacement_label).collect();
        if replacements.len() > NAMED_MAX {
            replacements.splice(NAMED_MAX.., ["…".to_owned()]);
        }
        Self::Drain {
            node: node.name.clone(),
            offering: node.offering.clone(),
            cause: disruption.reason,
            notice: node.notice.clone(),
            replacements,
            saving: disruption.saving,
        }
    }

    /// The event for a pod that has left `node` without an eviction by Ostler.
    pub fn departure(cause: RemovalCause, node: &DisruptedNode, pod: &DisruptedPod) -> Self {
        Self::Departure {
            node: node.name.clone(),
            cause,
            notice: node.notice.clone(),
            pod: pod.name.clone(),
            owner: pod.owner.clone(),
        }
    }

    /// The journal entry that records this event.
    pub fn entry(&self, at: Timestamp) -> JournalEntry {
        let (kind, id, code) = match self {
            Self::Drain { node, .. } => ("node", node.to_string(), "disruption"),
            Self::Eviction { pod, .. } => ("pod", pod.clone(), "evicted"),
            Self::Departure { pod, .. } => ("pod", pod.clone(), "pod_left"),
        };
        JournalEntry {
            at,
            subject: Subject { kind: kind.to_owned(), id },
            code: code.to_owned(),
            message: self.text(Language::English).replace(char::is_control, " "),
            data: serde_json::to_string(self).unwrap_or_default(),
        }
    }

    /// The journal entry in the form that the web console shows, with its Japanese translation.
    pub fn line(&self, workload: &WorkloadId, at: Timestamp) -> JournalLine {
        let line = journal_line(JournalRecord { seq: 0, workload: workload.clone(), entry: self.entry(at) });
        JournalLine { ja: self.text(Language::Japanese), ..line }
    }

    /// The message for this event.
    pub(crate) fn text(&self, language: Language) -> String {
        let reason_text = match self {
            Self::Drain { cause, notice, .. } | Self::Departure { cause, notice, .. } => {
                removal_reason(*cause, notice.as_deref(), language).text
            }
            Self::Eviction { cause, .. } => removal_reason(*cause, None, language).text,
        };
        match self {
            Self::Drain { node, offering, replacements, saving, .. } => {
                let mut text = tr!(
                    language,
                    "draining node {node} of {offering}: {reason_text}",
                    "{offering} のノード {node} をドレイン: {reason_text}"
                );
                if !replacements.is_empty() {
                    let names = replacements.join(", ");
                    text += &tr!(language, "; replaced by {names}", "。代わりのノードは {names}");
                }
                if let Some(saving) = saving {
                    text += &tr!(
                        language,
                        "; expected saving {saving} per hour",
                        "。節約の見込みは1時間あたり {saving}"
                    );
                }
                text
            }
            Self::Eviction { node, pod, owner, .. } => {
                let pod = pod_label(pod, owner.as_deref());
                tr!(
                    language,
                    "evicted pod {pod} from node {node}: {reason_text}",
                    "Pod {pod} をノード {node} から退避: {reason_text}"
                )
            }
            Self::Departure { node, pod, owner, .. } => {
                let pod = pod_label(pod, owner.as_deref());
                tr!(
                    language,
                    "pod {pod} left node {node}: {reason_text}",
                    "Pod {pod} がノード {node} からなくなった: {reason_text}"
                )
            }
        }
    }
}

/// Why a node was removed. The provider's `notice` is more exact than the general sentence for a reclaimed machine.
pub(crate) fn removal_reason(cause: RemovalCause, notice: Option<&str>, language: Language) -> ReasonText {
    let mut reason =
        language.reason_with_code(&Reason::Removed { cause }, Vocabulary::Kubernetes, Timestamp(0));
    if cause == RemovalCause::Reclaimed
        && let Some(notice) = notice
    {
        notice.clone_into(&mut reason.text);
    }
    reason
}

/// A pod's name, followed by its controller in parentheses.
pub(crate) fn pod_label(name: &str, owner: Option<&str>) -> String {
    match owner {
        Some(owner) => format!("{name} ({owner})"),
        None => name.to_owned(),
    }
}

/// `NAME (OFFERING)`. Until the node has joined, its instance id serves as the name.
pub(crate) fn replacement_label(Replacement { instance, offering, node }: &Replacement) -> String {
    format!("{} ({offering})", node.as_ref().map_or(instance.as_str(), NodeId::as_str))
}

/// Queries the journal. A newest-first search for a pod, a node or some text continues in the archive of disruptions.
pub(crate) fn query_with_archive(
    model: &dyn ReadModel,
    query: &JournalQuery,
) -> Result<Vec<JournalRecord>, StoreError> {
    let Some(journal) = model.journal() else { return Ok(Vec::new()) };
    let mut found = journal(query)?;

    let remaining = (query.limit.min(MAX_QUERY_LIMIT) as usize).saturating_sub(found.len());
    if remaining == 0 || query.order != Order::NewestFirst {
        return Ok(found);
    }
    let subject = query.subject.as_ref().filter(|subject| ["pod", "node"].contains(&&*subject.kind));
    let Some(name) = subject.map(|subject| &subject.id).or(query.text.as_ref()) else { return Ok(found) };
    let Some((archive, now)) = model.archive() else { return Ok(found) };

    // To avoid duplicates, take only what is older than the journal's oldest entry.
    let oldest = journal(&JournalQuery { order: Order::OldestFirst, limit: 1, ..JournalQuery::default() })?;
    let archived = archive
        .search(name, now)
        .flat_map(|disruption| rebuild_entries(&disruption))
        .filter(|record| oldest.first().is_none_or(|oldest| record.entry.at < oldest.entry.at))
        .filter(|record| query.selects(&record.workload, &record.entry));
    found.extend(archived.take(remaining));
    Ok(found)
}

/// Rebuilds the journal entries of an archived disruption, newest first. Their sequence numbers are 0.
fn rebuild_entries(disruption: &Disruption) -> Vec<JournalRecord> {
    let mut events = Vec::new();
    for node in &disruption.nodes {
        if let Some(at) = node.drained_at {
            events.push(DisruptionEvent::drain(disruption, node).entry(at));
        }
        for pod in &node.pods {
            if let Some(at) = pod.left_at {
                events.push(DisruptionEvent::departure(disruption.reason, node, pod).entry(at));
            }
            let Some(at) = pod.evicted_at else { continue };
            let eviction = DisruptionEvent::Eviction {
                node: node.name.clone(),
                cause: disruption.reason,
                pod: pod.name.clone(),
                owner: pod.owner.clone(),
            };
            events.push(eviction.entry(at));
        }
    }
    events.sort_by_key(|entry| entry.at);
    events
        .into_iter()
        .rev()
        .map(|entry| JournalRecord { seq: 0, workload: disruption.workload.clone(), entry })
        .collect()
}
