//! The tags that identify a machine as Ostler's and link it to its *instance record*, which is Ostler's stored state of
//! that machine. They are set at launch.
//!
//! The keys consist of lower-case letters and dashes, which every cloud and Kubernetes accept unchanged.

use crate::contract::LaunchSpec;
use crate::error::ProviderError;
use ostler_model::{FailureClass, InstanceId, LaunchToken, NodeKind, OfferingId, WorkloadId};
use std::collections::BTreeMap;

pub use ostler_model::TAG_PREFIX as PREFIX;
/// The tag for the installation of Ostler that launched the machine. It separates installations that share an account.
pub const SITE: &str = "ostler-site";
/// The tag for the id of the machine's workload: the cluster that it joins.
pub const WORKLOAD: &str = "ostler-workload";
/// The tag for the id of the machine's offering: its kind of machine within a pool.
pub const POOL: &str = "ostler-pool";
/// The tag for the id of the instance record that the machine was launched for.
pub const INSTANCE: &str = "ostler-instance";
/// The tag for the number of the launch attempt.
pub const ATTEMPT: &str = "ostler-attempt";
/// The tag for the node kind: `head` or `worker`.
pub const KIND: &str = "ostler-kind";
/// The tag for the launch token, by which a retried launch finds the machine.
pub const TOKEN: &str = "ostler-token";

/// The parsed values of Ostler's tags on one machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MachineTags {
    /// The workload that the machine belongs to.
    pub workload: WorkloadId,
    /// The offering that the machine was launched from.
    pub offering: OfferingId,
    /// The instance record and the number of its launch attempt.
    pub launched_for: (InstanceId, u32),
    /// Whether the machine is a head or a worker.
    pub kind: NodeKind,
    /// The idempotency token of the launch.
    pub token: LaunchToken,
}

/// Builds the tags of a new machine: Ostler's and the user's.
///
/// # Errors
/// `OSTLER-P001` if one of the user's tags begins with the reserved [`PREFIX`].
pub fn write(
    site: &str,
    spec: &LaunchSpec,
    token: &LaunchToken,
) -> Result<BTreeMap<String, String>, ProviderError> {
    if let Some(key) = spec.tags.keys().find(|key| key.starts_with(PREFIX)) {
        let message = format!(
            "pool {}: rename tag {key:?}. Ostler reserves names that begin with {PREFIX:?}",
            spec.offering
        );
        return Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P001", message));
    }
    let kind = if spec.kind == NodeKind::Head { "head" } else { "worker" };
    let reserved = [
        (SITE, site),
        (WORKLOAD, spec.workload.as_str()),
        (POOL, spec.offering.as_str()),
        (INSTANCE, spec.instance.as_str()),
        (ATTEMPT, &spec.attempt.to_string()),
        (KIND, kind),
        (TOKEN, token.as_str()),
    ];
    let mut tags = spec.tags.clone();
    tags.extend(reserved.map(|(key, value)| (key.to_owned(), value.to_owned())));
    Ok(tags)
}

/// Parses the tags of one machine. Returns `None` if the machine does not belong to `site`, and `Some(Err)` with a
/// message if it does but a tag is missing or invalid.
pub fn read(site: &str, tags: &BTreeMap<String, String>) -> Option<Result<MachineTags, String>> {
    if tags.get(SITE)? != site {
        return None;
    }
    Some(parse(tags))
}

fn parse(tags: &BTreeMap<String, String>) -> Result<MachineTags, String> {
    let get = |key| tags.get(key).map(String::as_str).ok_or_else(|| format!("tag {key:?} is missing"));
    let attempt = get(ATTEMPT)?;
    Ok(MachineTags {
        workload: get(WORKLOAD)?.into(),
        offering: get(POOL)?.into(),
        launched_for: (
            get(INSTANCE)?.into(),
            attempt.parse().map_err(|_| format!("tag {ATTEMPT:?} is {attempt:?}, not a number"))?,
        ),
        kind: match get(KIND)? {
            "head" => NodeKind::Head,
            "worker" => NodeKind::Worker,
            other => return Err(format!("tag {KIND:?} is {other:?}, neither \"head\" nor \"worker\"")),
        },
        token: get(TOKEN)?.into(),
    })
}
