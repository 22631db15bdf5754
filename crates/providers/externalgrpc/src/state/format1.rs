//! Migrates state files from format 1, which earlier releases wrote, to the current format.
//!
//! Format 1 kept a group's launches and machines in fields of its own. The current format keeps them in the ledger of a
//! [`GroupRecord`], which also documents the three fields that are copied unchanged.

use super::{Deletion, GroupRecord, RecordedIncrease, Stage, State, UnconfirmedDecrease};
use crate::group::now;
use ostler_model::{CloudId, LaunchToken, Timestamp};
use ostler_replicas::{RemovalState, RemovedMachine, WaitingLaunch};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Deserialize)]
struct File {
    #[serde(default)]
    groups: BTreeMap<String, Group>,
}

/// A node group in format 1. Format 1 also stored the errors of refused launches until a retry fetched them. They are
/// not read, so those launches are tried again.
#[derive(Deserialize)]
struct Group {
    outstanding: Vec<Outstanding>,
    machines: BTreeMap<CloudId, Machine>,
    ended: Vec<EndedMachine>,
    #[serde(rename = "raised")]
    last_increase: Option<RecordedIncrease>,
    #[serde(rename = "lowering")]
    pending_decrease: Option<UnconfirmedDecrease>,
    #[serde(rename = "moved")]
    total_delta: i64,
}

#[derive(Deserialize)]
struct Launch {
    token: LaunchToken,
    /// Whether the launch is for a head node.
    head: bool,
}

/// A launch that waits for its machine.
#[derive(Deserialize)]
struct Outstanding {
    launch: Launch,
    since: Timestamp,
}

#[derive(Deserialize)]
struct Machine {
    launch: Option<Launch>,
    /// The call to delete the machine, if one was made.
    ending: Option<Deletion>,
}

/// A machine that is no longer listed.
#[derive(Deserialize)]
struct EndedMachine {
    id: CloudId,
    machine: Machine,
}

pub(super) fn migrate(value: serde_json::Value) -> Result<State, serde_json::Error> {
    let groups =
        File::deserialize(value)?.groups.into_iter().map(|(id, group)| (id, Arc::new(migrate_group(group))));
    Ok(State { groups: groups.collect(), ..State::default() })
}

fn migrate_group(
    Group { outstanding, machines, ended, last_increase, pending_decrease, total_delta }: Group,
) -> GroupRecord {
    let mut migrated = GroupRecord { last_increase, pending_decrease, total_delta, ..GroupRecord::default() };
    for Outstanding { launch, since } in outstanding {
        let launch = launch.migrate(&mut migrated.heads);
        migrated.ledger.waiting.push(WaitingLaunch { launch, since });
    }

    for EndedMachine { id, machine } in ended {
        let state = if machine.deletion().is_some() { RemovalState::Terminated } else { RemovalState::Lost };
        let launch = machine.launch.map(|launch| launch.migrate(&mut migrated.heads));
        migrated.ledger.removed.push(RemovedMachine { id, launch, at: now(), state });
    }

    for (id, machine) in machines {
        let deletion = machine.deletion();
        let launch = machine.launch.map(|launch| launch.migrate(&mut migrated.heads));
        if let Some(deletion) = deletion {
            migrated.deletions.insert(id.clone(), deletion);
            migrated.ledger.removed.push(RemovedMachine {
                id,
                launch,
                at: deletion.at,
                state: RemovalState::Terminating,
            });
        } else {
            migrated.ledger.machines.insert(id, launch);
        }
    }
    migrated
}

impl Launch {
    /// Returns the launch's token, and adds it to `heads` if the launch is for a head node.
    fn migrate(self, heads: &mut BTreeSet<LaunchToken>) -> LaunchToken {
        if self.head {
            heads.insert(self.token.clone());
        }
        self.token
    }
}

impl Machine {
    /// The call to delete the machine, unless the server refused it.
    fn deletion(&self) -> Option<Deletion> {
        self.ending.filter(|deletion| deletion.stage != Stage::Refused)
    }
}
