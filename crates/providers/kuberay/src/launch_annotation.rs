//! The RayCluster annotation in which Ostler stores a [`Ledger`] for each worker group: which launches wait for a pod,
//! and which launch each pod belongs to. A pod that Ostler manages although no launch has requested it is *adopted*.
//!
//! The annotation is written in the same patch as `replicas`, so a crash cannot leave the two inconsistent.

use crate::workers::Worker;
use ostler_model::{CloudId, LaunchToken, Timestamp};
use ostler_replicas::{Ledger, RemovalState, RemovedMachine, WaitingLaunch};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub(crate) const ANNOTATION: &str = "ostler.dev/launches";
/// The version of the JSON format that is written. Format 1 is still read.
const FORMAT: u32 = 2;
/// The key in [`Annotation::groups`] for deleted pods that were migrated from format 1, which did not record their
/// group.
pub(crate) const UNKNOWN_GROUP: &str = "";

/// The JSON value of the annotation [`ANNOTATION`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Annotation {
    format: u32,
    /// The Ostler process that wrote the annotation. Only the process that started last may write.
    pub(crate) writer: String,
    /// The ledgers, by the name of their worker group.
    pub(crate) groups: BTreeMap<String, Ledger>,
}

impl Annotation {
    /// Creates the first annotation of a RayCluster. Every scheduled pod is adopted, since it may be running work.
    pub(crate) fn from_existing_workers(workers: &[Worker]) -> Self {
        let mut annotation = Self { format: FORMAT, writer: String::new(), groups: BTreeMap::new() };
        for worker in workers.iter().filter(|worker| worker.is_up()) {
            annotation.ledger_mut(&worker.group).machines.insert(worker.name.as_str().into(), None);
        }
        annotation
    }

    /// Parses the annotation. `workers` is needed only to migrate format 1.
    pub(crate) fn parse(text: &str, workers: &[Worker]) -> Result<Self, String> {
        let value: serde_json::Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
        let parsed = match value["format"].as_u64() {
            // Format 1 had no version field.
            None => Format1::deserialize(value).map(|old| old.migrate(workers)),
            Some(format) if format == u64::from(FORMAT) => Self::deserialize(value),
            Some(format) => return Err(format!("its format is {format}, and this Ostler knows {FORMAT}")),
        };
        parsed.map_err(|error| error.to_string())
    }

    /// Returns the ledger of a worker group, and creates it if necessary.
    pub(crate) fn ledger_mut(&mut self, group: &str) -> &mut Ledger {
        self.groups.entry(group.to_owned()).or_default()
    }
}

/// The annotation in format 1, which had one ledger for all worker groups.
#[derive(Deserialize)]
struct Format1 {
    writer: String,
    #[serde(default)]
    waiting: Vec<Waiting1>,
    /// The launch token of each pod, by worker group and pod name. The token is empty for an adopted pod.
    #[serde(default)]
    pods: BTreeMap<String, BTreeMap<CloudId, String>>,
    #[serde(default)]
    ended: Vec<Ended1>,
}

/// A launch without a pod, in format 1.
#[derive(Deserialize)]
struct Waiting1 {
    launch: LaunchToken,
    group: String,
    since: Timestamp,
}

/// A pod that was removed or is being removed, in format 1.
#[derive(Deserialize)]
struct Ended1 {
    pod: CloudId,
    #[serde(default)]
    launch: String,
    at: Timestamp,
}

impl Format1 {
    /// Converts the annotation to the current format, with one ledger for each worker group.
    fn migrate(self, workers: &[Worker]) -> Annotation {
        let mut annotation = Annotation { format: FORMAT, writer: self.writer, groups: BTreeMap::new() };
        for Waiting1 { launch, group, since } in self.waiting {
            annotation.ledger_mut(&group).waiting.push(WaitingLaunch { launch, since });
        }
        for (group, pods) in self.pods {
            let machines = pods.into_iter().map(|(pod, launch)| (pod, optional_token(launch)));
            annotation.ledger_mut(&group).machines.extend(machines);
        }
        for Ended1 { pod, launch, at } in self.ended {
            // The group of a removed pod is known only while the pod still exists.
            let worker = workers.iter().find(|worker| worker.name == pod.as_str());
            let group = worker.map_or(UNKNOWN_GROUP, |worker| &worker.group);
            let removed =
                RemovedMachine { id: pod, launch: optional_token(launch), at, state: RemovalState::Lost };
            annotation.ledger_mut(group).removed.push(removed);
        }
        annotation
    }
}

/// Reads a launch token of format 1, where an empty string means that there is none.
fn optional_token(launch: String) -> Option<LaunchToken> {
    (!launch.is_empty()).then(|| LaunchToken::new(launch))
}
