//! Who uses a host, and which machine that is. Pure.

use ostler_model::{CloudId, CloudInstance, CloudPhase, EndNotice, LaunchToken};
use ostler_provider::tags::{self, Tagged};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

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
            address: self.address.clone().unwrap_or_else(|| host.to_owned()),
            notice,
            slice: None,
            in_named_group: false,
            joined_as: None,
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
}
