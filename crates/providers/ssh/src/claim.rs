//! The claim that marks an SSH host as being in use by one machine, its local record, and the host's response to a
//! poll. There is no IO here.
//!
//! The SSH provider creates no machines: a *machine* is one use of a host, from its launch until its termination. A
//! *site* is one installation of Ostler, and `TOKEN` is the launch token, the idempotency key of a launch. A worker
//! that was *taken over* was already running when Ostler claimed its host.

use ostler_install::Workers;
use ostler_model::{CloudId, CloudInstance, CloudPhase, LaunchToken, NodeId, TerminationNotice};
use ostler_provider::tags::{self, MachineTags};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// Marks a host as being in use by one machine. It is stored on the host itself, as one line of JSON.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Claim {
    /// The machine's id, usually `TOKEN@HOST`.
    pub(crate) id: CloudId,
    /// The machine's tags, which name its site, workload, pool and launch token.
    pub(crate) tags: BTreeMap<String, String>,
    /// The shell command that stops the machine's container, whose processes cannot be found from the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) stop: Option<String>,
    /// The address of a Ray node that was taken over. Such a node may report no machine id, and is matched by this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) address: Option<String>,
}

impl Claim {
    pub(crate) fn token(&self) -> Option<LaunchToken> {
        self.tags.get(tags::TOKEN).map(|token| LaunchToken::from(token.as_str()))
    }

    /// Converts the claim to a machine for a listing. Returns `None` if the claim belongs to another site, and an error
    /// if its tags are invalid. `address` applies unless the claim has its own.
    pub(crate) fn to_instance(
        &self,
        site: &str,
        host: &str,
        address: &str,
        phase: CloudPhase,
        notice: Option<TerminationNotice>,
    ) -> Option<Result<CloudInstance, String>> {
        let machine = |tagged: MachineTags| CloudInstance {
            id: self.id.clone(),
            workload: tagged.workload,
            offering: tagged.offering,
            launched_for: Some(tagged.launched_for),
            kind: tagged.kind,
            phase,
            created_at: None,
            address: self.address.clone().unwrap_or_else(|| address.to_owned()),
            notice,
            slice: None,
            in_named_group: false,
            joined_as: None,
            outdated: None,
            termination_blocker: None,
        };
        Some(tags::read(site, &self.tags)?.map(machine).map_err(|reason| format!("host {host}: {reason}")))
    }
}

/// A claim of this Ostler, which is also saved locally so that the machine stays listed while its host is unreachable.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct ClaimRecord {
    pub(crate) claim: Claim,
    /// The machine counts as terminated, but the host may still hold the claim. The next successful poll releases it.
    #[serde(rename = "ended")]
    pub(crate) terminated: bool,
    /// The host's name in the configuration. `None` in records of earlier releases, which have it only in the id.
    #[serde(default)]
    pub(crate) host: Option<String>,
    /// The Ray nodes that the cluster has reported for the machine.
    #[serde(default)]
    pub(crate) nodes: BTreeSet<NodeId>,
}

impl ClaimRecord {
    pub(crate) fn new(claim: Claim, host: &str) -> Self {
        Self { claim, terminated: false, host: Some(host.to_owned()), nodes: BTreeSet::new() }
    }
}

/// The parsed output of a poll of the host: the operation `look` of `host.sh`, or its read-only variant `peek`.
#[derive(Debug)]
pub(crate) struct HostReport {
    /// The claim on the host, which may belong to any Ostler.
    pub(crate) claim: Option<Claim>,
    /// Whether the host is stopping the processes of its machine.
    pub(crate) is_terminating: bool,
    /// Whether the worker of the queried machine has been started since the host's last boot.
    pub(crate) started: bool,
    /// The address on which the host accepted the SSH connection. `None` for loopback, as with a tunnel.
    pub(crate) address: Option<String>,
    pub(crate) workers: Workers,
}

impl HostReport {
    pub(crate) fn parse(output: &str) -> Self {
        let has_line = |word| output.lines().any(|line| line == word);
        let address = output.lines().find_map(|line| line.strip_prefix("address ")?.parse::<IpAddr>().ok());
        let address = address.map(|address| address.to_canonical().to_string());
        Self {
            claim: output.lines().next().and_then(|line| serde_json::from_str(line).ok()),
            is_terminating: has_line("ending"),
            started: has_line("started"),
            address: address.filter(|address| !matches!(address.as_str(), "127.0.0.1" | "::1")),
            workers: Workers::parse(output),
        }
    }
}
