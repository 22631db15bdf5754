//! What the journal and the log say of disruptions.

use crate::language::{Language, tr};
use crate::read_model::{JournalLine, ReadModel};
use crate::search::journal_line;
use ostler_model::{EndCause, NodeId, OfferingId, Price, Timestamp, WorkloadId};
use ostler_planner::{Reason, Vocabulary};
use ostler_store::{JournalEntry, JournalQuery, JournalRecord, MAX_QUERY_LIMIT, Order, StoreError, Subject};
use ostler_wire::archive::Archive;
use ostler_wire::{DisruptedNode, Disruption, Replacement};
use serde::{Deserialize, Serialize};

/// Replacements that one sentence names.
const NAMED_MAX: usize = 5;

/// One moment of a disruption. It is the `data` of its journal entry.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "moment", rename_all = "snake_case")]
pub enum Moment {
    Drain {
        node: NodeId,
        offering: OfferingId,
        cause: EndCause,
        replacements: Vec<String>,
        saving: Option<Price>,
    },
    Eviction {
        node: NodeId,
        cause: EndCause,
        pod: String,
        owner: Option<String>,
    },
}

impl Moment {
    /// The beginning of the drain of one of a disruption's nodes.
    pub fn drain(disruption: &Disruption, node: &DisruptedNode) -> Self {
        let mut replacements: Vec<String> = disruption.replacements.iter().map(replacement).collect();
        if replacements.len() > NAMED_MAX {
            replacements.splice(NAMED_MAX.., ["…".to_owned()]);
        }
        Self::Drain {
            node: node.name.clone(),
            offering: node.offering.clone(),
            cause: disruption.reason,
            replacements,
            saving: disruption.saving,
        }
    }

    pub fn entry(&self, at: Timestamp) -> JournalEntry {
        let (kind, id, code) = match self {
            Self::Drain { node, .. } => ("node", node.to_string(), "disruption"),
            Self::Eviction { pod, .. } => ("pod", pod.clone(), "evicted"),
        };
        JournalEntry {
            at,
            subject: Subject { kind: kind.to_owned(), id },
            code: code.to_owned(),
            message: self.text(Language::English).replace(char::is_control, " "),
            data: serde_json::to_string(self).unwrap_or_default(),
        }
    }

    /// The same as the web console shows it.
    pub fn line(&self, workload: &WorkloadId, at: Timestamp) -> JournalLine {
        let line = journal_line(JournalRecord { seq: 0, workload: workload.clone(), entry: self.entry(at) });
        JournalLine { ja: self.text(Language::Japanese), ..line }
    }

    pub(crate) fn text(&self, language: Language) -> String {
        let (Self::Drain { cause, .. } | Self::Eviction { cause, .. }) = self;
        let why = language.reason(&Reason::Removed { cause: *cause }, Vocabulary::Kubernetes, Timestamp(0));
        match self {
            Self::Drain { node, offering, replacements, saving, .. } => {
                let mut text = tr!(
                    language,
                    "draining node {node} of {offering}: {why}",
                    "{offering} のノード {node} をドレイン: {why}"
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
                let owner = owner.as_ref().map(|owner| format!(" ({owner})")).unwrap_or_default();
                tr!(
                    language,
                    "evicted pod {pod}{owner} from node {node}: {why}",
                    "Pod {pod}{owner} をノード {node} から退避: {why}"
                )
            }
        }
    }
}

pub(crate) fn replacement(Replacement { instance, offering, node }: &Replacement) -> String {
    format!("{} ({offering})", node.as_ref().map_or(instance.as_str(), NodeId::as_str))
}

/// Reads the journal. The archive reaches further back, so a search for a name goes on there where the journal ends.
pub(crate) fn entries(model: &dyn ReadModel, query: &JournalQuery) -> Result<Vec<JournalRecord>, StoreError> {
    let Some(journal) = model.journal() else { return Ok(Vec::new()) };
    let mut found = journal(query)?;

    let subject = query.subject.as_ref().filter(|subject| ["pod", "node"].contains(&&*subject.kind));
    let name = subject.map(|subject| &subject.id).or(query.text.as_ref());
    let room = (query.limit.min(MAX_QUERY_LIMIT) as usize).saturating_sub(found.len());
    let Some(name) = name.filter(|_| room > 0 && query.order == Order::NewestFirst) else { return Ok(found) };
    let Some((archive, now)) = model.archive() else { return Ok(found) };

    let oldest = journal(&JournalQuery { order: Order::OldestFirst, limit: 1, ..JournalQuery::default() })?;
    let is_older =
        |record: &JournalRecord| oldest.first().is_none_or(|first| record.entry.at < first.entry.at);
    let older = archived(&archive, name, now).filter(is_older);
    found.extend(older.filter(|record| query.selects(&record.workload, &record.entry)).take(room));
    Ok(found)
}

/// The entries that the journal once had of the disruptions with this name, newest first.
fn archived<'a>(
    archive: &'a Archive,
    name: &'a str,
    now: Timestamp,
) -> impl Iterator<Item = JournalRecord> + 'a {
    archive.containing(name, now).flat_map(|disruption| {
        let mut entries = Vec::new();
        for node in &disruption.nodes {
            entries.extend(node.drained_at.map(|at| Moment::drain(&disruption, node).entry(at)));
            for pod in &node.pods {
                let (node, cause) = (node.name.clone(), disruption.reason);
                let eviction =
                    Moment::Eviction { node, cause, pod: pod.name.clone(), owner: pod.owner.clone() };
                entries.extend(pod.evicted_at.map(|at| eviction.entry(at)));
            }
        }
        entries.sort_by_key(|entry| entry.at);
        entries.into_iter().rev().map(move |entry| JournalRecord {
            seq: 0,
            workload: disruption.workload.clone(),
            entry,
        })
    })
}
