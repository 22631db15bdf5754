//! Parses the scenario lines that give the current and former locations of Ostler and of the Ray head.

use super::Words;
use ostler_model::location::{FormerHead, Head, ObserverLocation, PortState};
use ostler_model::{ClusterMark, WorkloadState};
use ostler_planner::Snapshot;

pub(super) fn line(snapshot: &mut Snapshot, state: &mut WorkloadState, verb: &str, words: &Words<'_>) {
    let identity = &mut snapshot.memory.identity;
    let head = |raylet: &str| Head { raylet: raylet.into(), is_local: false };
    let vantage = || ObserverLocation {
        host: ClusterMark::from_identity(words.at(0)),
        endpoint: words.at(1).into(),
        store: words.get("store").map(ClusterMark::from_identity),
    };
    match verb {
        "vantage" => snapshot.policy.ownership.observer = Some(vantage()),
        "was" => (identity.observer, identity.head) = (Some(vantage()), words.get("raylet").map(head)),
        _ => {
            state.head = Some(head(words.at(0)));
            let ports =
                [("open", PortState::Open), ("closed", PortState::Closed), ("silent", PortState::Silent)];
            let answer = ports.into_iter().find(|(word, _)| words.has(word)).zip(identity.head.clone());
            state.former_head = answer.map(|((_, port), former)| FormerHead { raylet: former.raylet, port });
        }
    }
}
