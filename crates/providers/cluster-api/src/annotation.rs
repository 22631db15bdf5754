//! Stores the ledger of a MachineDeployment or MachineSet, which records the launch that each replica is for. The
//! ledger is an annotation on that object, so that one patch changes both the ledger and the replica count.

use kube::ResourceExt;
use kube::api::DynamicObject;
use ostler_model::{CloudId, LaunchToken, Timestamp};
use ostler_replicas::{Ledger, RemovalState, RemovedMachine, WaitingLaunch};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) const ANNOTATION: &str = "ostler.dev/launches";
/// The current version of the annotation's JSON format. Format 1 has no `format` field.
const FORMAT: u64 = 2;

/// Parses the ledger of `group`, which is empty if the annotation is missing. `id_of` maps a Machine's name to its
/// current id; it and `now` are only needed to migrate format 1.
pub(crate) fn read(
    group: &DynamicObject,
    id_of: impl Fn(&str) -> CloudId,
    now: Timestamp,
) -> Result<Ledger, String> {
    let Some(text) = group.annotations().get(ANNOTATION) else { return Ok(Ledger::default()) };
    let corrupt = |reason: &dyn std::fmt::Display| {
        format!("annotation {ANNOTATION} of {} cannot be read ({reason}); remove it", group.name_any())
    };
    let value: Value = serde_json::from_str(text).map_err(|reason| corrupt(&reason))?;
    match value["format"].as_u64() {
        None => Format1::deserialize(&value).map(|old| old.migrate(id_of, now)),
        Some(FORMAT) => Ledger::deserialize(&value["ledger"]),
        Some(format) => {
            return Err(corrupt(&format!("its format is {format}, and this Ostler knows {FORMAT}")));
        }
    }
    .map_err(|reason| corrupt(&reason))
}

/// The part of the ledger that cannot be rebuilt from the Machines. A launched Machine has its token in its own
/// annotations. An *adopted* Machine, which no launch has requested, has none. It is stored only while launches wait or
/// a decrease is outstanding, so that it is not mistaken for a new Machine and given to a launch.
pub(crate) fn stored_part(ledger: &Ledger) -> Ledger {
    let mut part = ledger.clone();
    part.machines.retain(|_, launch| launch.is_none() && !ledger.is_settled());
    part.removed.retain(|removed| removed.launch.is_some() || removed.state == RemovalState::Terminating);
    part
}

/// The annotation's value for `ledger`, in the current format.
pub(crate) fn serialize(ledger: &Ledger) -> String {
    json!({"format": FORMAT, "ledger": ledger}).to_string()
}

/// The annotation as earlier releases wrote it.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Format1 {
    /// The launches that wait for a Machine, each with its start time.
    asked: BTreeMap<LaunchToken, Timestamp>,
    /// The names of the Machines for which the replica count was lowered.
    ending: BTreeSet<String>,
    /// The launches whose Machines were terminated, each with the Machine and the time.
    ended: BTreeMap<LaunchToken, (CloudId, Timestamp)>,
}

impl Format1 {
    fn migrate(self, id_of: impl Fn(&str) -> CloudId, now: Timestamp) -> Ledger {
        let mut waiting: Vec<_> =
            self.asked.into_iter().map(|(launch, since)| WaitingLaunch { launch, since }).collect();
        waiting.sort_by_key(|waiting| waiting.since);

        let mut terminating: BTreeSet<CloudId> = self.ending.iter().map(|name| id_of(name)).collect();
        let mut removed = Vec::new();
        for (launch, (id, at)) in self.ended {
            let id = id_of(id.as_str());
            let state =
                if terminating.remove(&id) { RemovalState::Terminating } else { RemovalState::Terminated };
            removed.push(RemovedMachine { id, launch: Some(launch), at, state });
        }
        // The annotation names no launch for the remaining Machines.
        removed.extend(terminating.into_iter().map(|id| RemovedMachine {
            id,
            launch: None,
            at: now,
            state: RemovalState::Terminating,
        }));
        removed.sort_by_key(|machine| machine.at);
        Ledger { waiting, removed, ..Ledger::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_1_is_read_whole() {
        let stored = r#"{"asked":{"b.1":20,"c.1":10},"ending":["m1","m2"],"ended":{"a.1":["lab:///m1",7],"z.1":["lab:///m0",5]}}"#;
        let group = |text: &str| {
            DynamicObject::deserialize(json!({"metadata": {"annotations": {(ANNOTATION): text}}}))
                .expect("an object")
        };
        let id_of = |name: &str| CloudId::new(format!("lab:///{}", name.trim_start_matches("lab:///")));
        let ledger = read(&group(stored), id_of, Timestamp(30)).expect("it is read");
        assert_eq!(
            ledger.waiting.iter().map(|waiting| waiting.launch.as_str()).collect::<Vec<_>>(),
            ["c.1", "b.1"]
        );
        assert_eq!(ledger.terminating().map(CloudId::as_str).collect::<Vec<_>>(), ["lab:///m1", "lab:///m2"]);
        assert_eq!(ledger.machine_of(&"z.1".into()), Some(&"lab:///m0".into()));
        assert_eq!(read(&group(&serialize(&ledger)), id_of, Timestamp(40)), Ok(ledger));
    }
}
