//! The ledgers of all worker groups, in an annotation of the RayCluster. It is written in the same patch as `replicas`, so a crash never
//! separates the two.

use crate::map::Worker;
use ostler_model::{CloudId, LaunchToken, Timestamp};
use ostler_replicas::{End, Ended, Ledger, Waiting};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub(crate) const ANNOTATION: &str = "ostler.dev/launches";
const FORMAT: u32 = 2;
/// Format 1 did not record the group of a pod that is gone. Such pods are kept under this name until they are forgotten.
pub(crate) const UNKNOWN_GROUP: &str = "";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Annotation {
    format: u32,
    /// The Ostler that writes. Only the newest one may.
    pub(crate) writer: String,
    pub(crate) groups: BTreeMap<String, Ledger>,
}

impl Annotation {
    /// Without an annotation, every pod that has a node may be at work.
    pub(crate) fn adopting(workers: &[Worker]) -> Self {
        let mut new = Self { format: FORMAT, writer: String::new(), groups: BTreeMap::new() };
        for worker in workers.iter().filter(|worker| worker.is_up()) {
            new.group(&worker.group).machines.insert(worker.name.as_str().into(), None);
        }
        new
    }

    pub(crate) fn read(text: &str, workers: &[Worker]) -> Result<Self, String> {
        let value: serde_json::Value = serde_json::from_str(text).map_err(|why| why.to_string())?;
        match value["format"].as_u64() {
            None => Format1::deserialize(value).map(|old| old.migrate(workers)),
            Some(format) if format == u64::from(FORMAT) => Self::deserialize(value),
            Some(format) => return Err(format!("its format is {format}, and this Ostler knows {FORMAT}")),
        }
        .map_err(|why| why.to_string())
    }

    pub(crate) fn group(&mut self, name: &str) -> &mut Ledger {
        self.groups.entry(name.to_owned()).or_default()
    }
}

#[derive(Deserialize)]
struct Format1 {
    writer: String,
    #[serde(default)]
    waiting: Vec<Waiting1>,
    /// By group and pod, the launch; empty if there is none.
    #[serde(default)]
    pods: BTreeMap<String, BTreeMap<CloudId, String>>,
    #[serde(default)]
    ended: Vec<Ended1>,
}

#[derive(Deserialize)]
struct Waiting1 {
    launch: LaunchToken,
    group: String,
    since: Timestamp,
}

#[derive(Deserialize)]
struct Ended1 {
    pod: CloudId,
    #[serde(default)]
    launch: String,
    at: Timestamp,
}

impl Format1 {
    fn migrate(self, workers: &[Worker]) -> Annotation {
        let token = |launch: String| (!launch.is_empty()).then(|| LaunchToken::new(launch));
        let mut new = Annotation { format: FORMAT, writer: self.writer, groups: BTreeMap::new() };
        for Waiting1 { launch, group, since } in self.waiting {
            new.group(&group).waiting.push(Waiting { launch, since });
        }
        for (group, pods) in self.pods {
            new.group(&group).machines.extend(pods.into_iter().map(|(pod, launch)| (pod, token(launch))));
        }
        for Ended1 { pod, launch, at } in self.ended {
            let worker = workers.iter().find(|worker| worker.name == pod.as_str());
            let ended = Ended { id: pod, launch: token(launch), at, how: End::Lost };
            new.group(worker.map_or(UNKNOWN_GROUP, |worker| &worker.group)).ended.push(ended);
        }
        new
    }
}
