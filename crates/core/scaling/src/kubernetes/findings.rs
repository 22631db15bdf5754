//! What a search for savings has found out about each node, for the plans that follow it.
//!
//! Trying to remove or replace every node is most of the work of a decision, and the result is rarely needed before a
//! wait of some minutes has ended. So a decision that is given [`Findings`] does not search. It skips the nodes whose
//! pods had no room elsewhere, and continues only with the removals and replacements that a search has chosen.
//!
//! Findings only say where to look. Every drain and every launch is still simulated on the present cluster, so an
//! outdated finding can delay a saving, but cannot cause a change.

use super::simulation::Simulation;
use super::types::KeepReason;
use crate::fleet::MachineIx;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use ostler_model::Price;
use serde::{Deserialize, Serialize};

/// The findings by node name. A node has none if the search did not try to remove it.
pub type Findings = BTreeMap<Arc<str>, Finding>;

/// What the search found out about one node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Finding {
    /// Whether the node is one of those that the cluster could do without, if pods were packed tightly.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_selected: bool,
    /// Why the node's pods had no room on the other nodes, even when packed tightly.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub no_room: Option<KeepReason>,
    /// Set if the node is one of those that the search chose to replace by cheaper ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replacement: Option<ReplacementShare>,
}

/// One node's part in a replacement that saves money. It determines how long the node waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplacementShare {
    /// The node's share of what the replacement saves per hour.
    pub hourly_saving: Price,
    /// Whether the node is one of those that have overspent, which wait together.
    pub has_overspent: bool,
}

impl<'a> Simulation<'a> {
    /// What the last search found out about the machine. Always `None` in a decision that searches.
    pub(super) fn finding(&self, machine: MachineIx) -> Option<&'a Finding> {
        self.input.findings?.get(&self.machine(machine).name)
    }

    /// Whether this decision may select the machine for a removal that saves money.
    ///
    /// Only a search makes a new choice among nodes with pods. Other decisions skip most nodes, so they would choose a
    /// worse one, and its timer would then keep the better ones out.
    pub(super) fn may_select(&self, machine: MachineIx) -> bool {
        self.input.findings.is_none()
            || !self.has_movable_pods(machine)
            || self
                .finding(machine)
                .map_or(self.machine(machine).unneeded_since.is_some(), |found| found.is_selected)
    }

    /// Why the last search found no room for the machine's pods. `None` once the pod that had no room has left.
    pub(super) fn known_lack_of_room(&self, machine: MachineIx) -> Option<&'a KeepReason> {
        let reason = self.finding(machine)?.no_room.as_ref()?;
        let still_applies = match reason {
            KeepReason::PodFitsNowhere { pod: name, .. } | KeepReason::WouldCollapseSpread { pod: name } => {
                self.movable_pods(machine).any(|pod| pod.full_pod(self.input).name == *name)
            }
            // An empty node is tried in every plan, because that is cheap and its wait is short.
            KeepReason::Headroom | KeepReason::NotExamined => self.has_movable_pods(machine),
            _ => false,
        };
        still_applies.then_some(reason)
    }
}
