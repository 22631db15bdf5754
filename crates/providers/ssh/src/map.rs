//! Who uses a host, and which machine that is. Pure.

use ostler_install::Workers;
use ostler_model::{CloudId, CloudInstance, CloudPhase, EndNotice, LaunchToken, NodeId};
use ostler_provider::tags::{self, Tagged};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// Who uses a host: one line of JSON on the host itself.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Claim {
    pub(crate) id: CloudId,
    pub(crate) tags: BTreeMap<String, String>,
    /// Ends what a search for processes would not find.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) stop: Option<String>,
    /// The address of a node that ran before the claim, which is all that such a node may say about its machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) address: Option<String>,
}

impl Claim {
    pub(crate) fn token(&self) -> Option<LaunchToken> {
        self.tags.get(tags::TOKEN).map(|token| LaunchToken::from(token.as_str()))
    }

    /// The machine that uses a host. `None`: it belongs to another site.
    pub(crate) fn machine(
        &self,
        site: &str,
        host: &str,
        address: &str,
        phase: CloudPhase,
        notice: Option<EndNotice>,
    ) -> Option<Result<CloudInstance, String>> {
        let machine = |tagged: Tagged| CloudInstance {
            id: self.id.clone(),
            workload: tagged.workload,
            pool: tagged.pool,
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
            cannot_end: None,
        };
        Some(tags::read(site, &self.tags)?.map(machine).map_err(|why| format!("host {host}: {why}")))
    }
}

/// Our claim of a host, also on disk here: it counts while the host cannot be reached.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Record {
    pub(crate) claim: Claim,
    /// Its machine was terminated, but the host does not know yet.
    pub(crate) ended: bool,
    /// The host as the configuration names it. Earlier releases have it only in the id.
    #[serde(default)]
    pub(crate) host: Option<String>,
    /// The Ray nodes that the cluster has reported for the machine.
    #[serde(default)]
    pub(crate) nodes: BTreeSet<NodeId>,
}

impl Record {
    pub(crate) fn new(claim: Claim, host: &str) -> Self {
        Self { claim, ended: false, host: Some(host.to_owned()), nodes: BTreeSet::new() }
    }
}

/// What `host.sh look` has printed.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) claim: Option<Claim>,
    pub(crate) ending: bool,
    /// The worker of the machine that we asked about was started since the host's last restart.
    pub(crate) started: bool,
    /// The address at which the host has received our connection, unless that came through a tunnel.
    pub(crate) address: Option<String>,
    pub(crate) workers: Workers,
}

impl Answer {
    pub(crate) fn read(output: &str) -> Self {
        let has = |word| output.lines().any(|line| line == word);
        let address = output.lines().find_map(|line| line.strip_prefix("address ")?.parse::<IpAddr>().ok());
        let address = address.map(|address| address.to_canonical().to_string());
        Self {
            claim: output.lines().next().and_then(|line| serde_json::from_str(line).ok()),
            ending: has("ending"),
            started: has("started"),
            address: address.filter(|address| !matches!(address.as_str(), "127.0.0.1" | "::1")),
            workers: Workers::read(output),
        }
    }
}
