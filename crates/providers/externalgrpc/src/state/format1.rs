//! State files of format 1.

use super::{Deletion, Lowering, Raised, Record, Stage, State};
use crate::group::now;
use ostler_model::{CloudId, LaunchToken, Timestamp};
use ostler_replicas::{End, Ended, Waiting};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Deserialize)]
struct File {
    #[serde(default)]
    groups: BTreeMap<String, Group>,
}

/// Refusals that nobody had fetched are left out: such a launch is tried again.
#[derive(Deserialize)]
struct Group {
    outstanding: Vec<Outstanding>,
    machines: BTreeMap<CloudId, Machine>,
    ended: Vec<Gone>,
    raised: Option<Raised>,
    lowering: Option<Lowering>,
    moved: i64,
}

#[derive(Deserialize)]
struct Launch {
    token: LaunchToken,
    head: bool,
}

#[derive(Deserialize)]
struct Outstanding {
    launch: Launch,
    since: Timestamp,
}

#[derive(Deserialize)]
struct Machine {
    launch: Option<Launch>,
    ending: Option<Deletion>,
}

#[derive(Deserialize)]
struct Gone {
    id: CloudId,
    machine: Machine,
}

pub(super) fn migrate(value: serde_json::Value) -> Result<State, serde_json::Error> {
    let groups =
        File::deserialize(value)?.groups.into_iter().map(|(id, group)| (id, Arc::new(record(group))));
    Ok(State { groups: groups.collect(), ..State::default() })
}

fn record(Group { outstanding, machines, ended, raised, lowering, moved }: Group) -> Record {
    let mut new = Record { raised, lowering, moved, ..Record::default() };
    let mut token = |launch: Launch| {
        new.heads.extend(launch.head.then(|| launch.token.clone()));
        launch.token
    };
    let deletion = |machine: &Machine| machine.ending.filter(|deletion| deletion.stage != Stage::Refused);
    for Outstanding { launch, since } in outstanding {
        new.ledger.waiting.push(Waiting { launch: token(launch), since });
    }
    for Gone { id, machine } in ended {
        let how = if deletion(&machine).is_some() { End::Terminated } else { End::Lost };
        new.ledger.ended.push(Ended { id, launch: machine.launch.map(&mut token), at: now(), how });
    }
    for (id, machine) in machines {
        let (deletion, launch) = (deletion(&machine), machine.launch.map(&mut token));
        if let Some(deletion) = deletion {
            new.deletions.insert(id.clone(), deletion);
            new.ledger.ended.push(Ended { id, launch, at: deletion.at, how: End::Terminating });
        } else {
            new.ledger.machines.insert(id, launch);
        }
    }
    new
}
