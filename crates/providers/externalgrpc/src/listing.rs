//! Validates the list of a node group's machines from a Cluster Autoscaler `externalgrpc` server, and converts their
//! states and errors to Ostler's types.

use crate::error::{RESPONSE_TOO_LARGE, classify_creation_error, sanitize};
use crate::proto::Instance;
use crate::proto::instance_status::InstanceState;
use ostler_model::{CloudId, CloudPhase, FailureClass};
use ostler_provider::ProviderError;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// A group with more machines than this is rejected. The largest Kubernetes clusters have a tenth as many nodes.
pub(crate) const MACHINES_MAX: usize = 50_000;
/// The longest accepted machine id, in bytes.
const ID_MAX: usize = 1_024;

/// The machines of one node group, from one `NodeGroupNodes` call.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct GroupListing {
    pub(crate) machines: BTreeMap<CloudId, MachineStatus>,
    /// One message for each entry that was ignored because its id is invalid or a duplicate.
    pub(crate) skipped: Vec<String>,
}

/// The state of one machine, as the server reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MachineStatus {
    pub(crate) phase: CloudPhase,
    /// Set if the cloud failed to create the machine.
    pub(crate) creation_error: Option<CreationError>,
}

/// Why a machine could not be created.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CreationError {
    pub(crate) class: FailureClass,
    pub(crate) message: String,
}

impl MachineStatus {
    pub(crate) fn is_deleting(&self) -> bool {
        self.phase == CloudPhase::Stopping
    }
}

/// Converts the response of `NodeGroupNodes` for `group`.
pub(crate) fn parse_listing(group: &str, instances: Vec<Instance>) -> Result<GroupListing, ProviderError> {
    if instances.len() > MACHINES_MAX {
        let message = format!(
            "group {group}: {} machines are listed, more than {MACHINES_MAX}; split the group",
            instances.len()
        );
        return Err(ProviderError::new(FailureClass::Permanent, RESPONSE_TOO_LARGE, message));
    }
    let mut listing = GroupListing::default();
    for instance in instances {
        let id = &instance.id;
        if id.is_empty() || id.len() > ID_MAX || id.chars().any(char::is_control) {
            listing
                .skipped
                .push(format!("group {group}: ignoring {:?}, which is not a valid machine id", sanitize(id)));
        } else if let Entry::Vacant(entry) = listing.machines.entry(CloudId::from(id.as_str())) {
            entry.insert(parse_status(&instance));
        } else {
            listing.skipped.push(format!("group {group}: {id} is listed twice; using the first entry"));
        }
    }
    Ok(listing)
}

fn parse_status(instance: &Instance) -> MachineStatus {
    let Some(status) = &instance.status else {
        return MachineStatus { phase: CloudPhase::Running, creation_error: None };
    };
    let phase = match status.instance_state() {
        InstanceState::InstanceCreating => CloudPhase::Pending,
        InstanceState::InstanceDeleting => CloudPhase::Stopping,
        // If the server reports no state, assume that the machine is running.
        InstanceState::InstanceRunning | InstanceState::Unspecified => CloudPhase::Running,
    };

    // An error only counts while the machine is being created.
    if phase == CloudPhase::Pending
        && let Some(info) = &status.error_info
        && !info.error_code.is_empty()
    {
        let message = format!("{}: {}", sanitize(&info.error_code), sanitize(&info.error_message));
        return MachineStatus {
            phase,
            creation_error: Some(CreationError { class: classify_creation_error(info), message }),
        };
    }
    MachineStatus { phase, creation_error: None }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::{InstanceErrorInfo, InstanceStatus};
    use expect_test::expect;

    fn instance(id: &str, state: i32, code: &str) -> Instance {
        let error_info = (!code.is_empty()).then(|| InstanceErrorInfo {
            error_code: code.into(),
            error_message: "why\nit failed".into(),
            instance_error_class: 1,
        });
        Instance { id: id.into(), status: Some(InstanceStatus { instance_state: state, error_info }) }
    }

    #[test]
    fn states_and_errors_are_understood() {
        let empty = InstanceErrorInfo { instance_error_class: 1, ..InstanceErrorInfo::default() };
        let status = InstanceStatus { instance_state: 2, error_info: Some(empty) };
        // The protocol numbers its states: 0 is unspecified, 1 running, 2 creating and 3 deleting. Error class 1 is
        // "out of resources".
        let instances = vec![
            Instance { id: "a-no-status".into(), status: None },
            instance("b-unspecified", 0, ""),
            instance("c-running", 1, "OLD"),
            instance("d-creating", 2, ""),
            instance("e-failed", 2, "STOCKOUT"),
            instance("f-deleting", 3, "OLD"),
            instance("g-unknown", 77, ""),
            Instance { id: "h-empty-code".into(), status: Some(status) },
        ];
        let listing = parse_listing("g", instances).expect("not too many");
        let lines = listing.machines.iter().map(|(id, status)| {
            let creation_error =
                status.creation_error.as_ref().map(|error| format!(" {:?} {}", error.class, error.message));
            format!("{id}: {:?}{}\n", status.phase, creation_error.unwrap_or_default())
        });
        expect![[r#"
            a-no-status: Running
            b-unspecified: Running
            c-running: Running
            d-creating: Pending
            e-failed: Pending OutOfCapacity STOCKOUT: why it failed
            f-deleting: Stopping
            g-unknown: Running
            h-empty-code: Pending
        "#]]
        .assert_eq(&lines.collect::<String>());
    }
}
