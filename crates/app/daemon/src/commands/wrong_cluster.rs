//! Detects, for `ostler check --live`, that a workload points at another cluster than the one that its machines have
//! joined, for example because of a wrong kubeconfig context. The planner already has that logic, so this module runs
//! the planner once, and discards the plan.
//!
//! A cluster is recognized by its *session*: Ray's session name, or the id of a Kubernetes cluster. The planner keeps
//! the last session that it saw in the store, as part of its state (`memory`).

use crate::clients::ownership;
use crate::clock::now;
use crate::run::store_writer::decode_records;
use ostler_config::{Configuration, WorkloadConfig};
use ostler_effective_config::{Restrictions, restricted_setup};
use ostler_model::{CloudInstance, Observed, Policy, ProviderId, Timestamp, WorkloadState};
use ostler_planner::{HoldReason, Listings, Report, Snapshot, Vocabulary, plan};
use ostler_store::Store;
use ostler_workload_ray::probe_former_head;
use std::collections::BTreeMap;

/// Evidence that the observed cluster is the wrong one. Each variant holds the message for the user.
pub(crate) enum Mismatch {
    /// The planner would refuse to manage some of the machines.
    Error(String),
    /// The store was last used with another Kubernetes cluster. Ostler would carry on, as it must if the cluster was
    /// recreated.
    Warning(String),
}

/// Compares the observed `state` of a workload with its machines and its stored records. `listings` has the machines of
/// each provider that can be listed without side effects. Returns `None` if nothing suggests a wrong cluster.
pub(crate) async fn detect(
    config: &Configuration,
    workload: &WorkloadConfig,
    mut state: WorkloadState,
    listings: &BTreeMap<ProviderId, Vec<CloudInstance>>,
    store: Option<&dyn Store>,
) -> Option<Mismatch> {
    let stored = store.and_then(|store| store.load(&workload.id).ok()).unwrap_or_default();
    let (instances, memory) = decode_records(&workload.id, &stored);
    let session_has_changed = memory.session != state.session;

    // A Ray cluster also gets a new session when it is restarted. The planner tells that from a second cluster by
    // whether the previous head node is still running.
    if session_has_changed && let Some(head) = &memory.identity.head {
        state.former_head = Some(probe_former_head(&head.raylet).await);
    }

    // Only a Kubernetes workload has `cluster`. Its session changes only if the cluster is another one.
    let mut warning = None;
    if session_has_changed && state.cluster.is_some() && !memory.session.is_empty() {
        warning = Some(format!(
            "this is another cluster ({}) than the one that the store was last used with ({}); check the workload's \
             kubeconfig [OSTLER-D019]",
            state.session, memory.session
        ));
    }

    let at = now();
    let mut own_listings = Listings::new();
    for (provider, machines) in listings {
        let own_machines =
            machines.iter().filter(|machine| machine.workload == workload.id).map(with_assumed_age);
        own_listings.insert(provider.clone(), Observed { at, result: Ok(own_machines.collect()) });
    }
    let mut snapshot = Snapshot {
        now: at,
        workload: workload.id.clone(),
        policy: Policy { ownership: ownership::for_workload(config, workload), ..workload.policy.clone() },
        offerings: Vec::new(),
        state: Some(Observed { at, result: Ok(state) }),
        listings: own_listings,
        reports: Vec::new(),
        instances,
        memory,
        last_search: None,
    };

    // Like the daemon, first drop the catalogue's machine types that are no better than a cheaper one.
    snapshot.offerings = restricted_setup(workload, &Restrictions::default()).shortlist(&snapshot);
    let report = plan(&snapshot).report;
    if let Some(text) = why_machines_are_held(&report, Vocabulary::from_policy(&snapshot.policy)) {
        return Some(Mismatch::Error(format!("{text} [OSTLER-D019]")));
    }
    warning.map(Mismatch::Warning)
}

/// Copies a machine. If its age is unknown and no Ostler has launched it, the copy counts as very old, because the
/// planner gives a new machine time to join, and a check cannot wait for that.
fn with_assumed_age(machine: &CloudInstance) -> CloudInstance {
    let mut machine = machine.clone();
    if machine.created_at.is_none() && machine.launched_for.is_none() {
        machine.created_at = Some(Timestamp(0));
    }
    machine
}

/// Explains why a plan *holds* machines: it neither terminates them nor sets them up again, because they may be working
/// in another cluster, until an operator runs `ostler adopt`. `None` if there are no such machines, or if the cause is
/// only that the cluster has no head node.
fn why_machines_are_held(report: &Report, vocabulary: Vocabulary) -> Option<String> {
    let machine = report.held.iter().find(|machine| machine.is_adoptable())?;
    // `hold` is the reason why the whole workload is not being scaled, if there is one.
    match report.hold.as_ref() {
        Some(HoldReason::NoHead) => None,
        Some(
            why @ (HoldReason::OtherCluster { .. }
            | HoldReason::NodesElsewhere { .. }
            | HoldReason::StoreCopied),
        ) => Some(why.text(vocabulary, report.at)),
        _ => Some(format!(
            "machine {} of pool {} would be {}. Check that the workload and the pool name the same cluster, and that no \
             other cluster has the same `site`",
            machine.cloud,
            machine.offering,
            machine.reason.text(vocabulary, report.at)
        )),
    }
}
