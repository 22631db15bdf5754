//! `ostler check --live`: is the observed cluster the one that the machines belong to? The planner answers that, on a plan
//! that is thrown away.

use crate::clients::sites;
use crate::clock::now;
use crate::run::store_writer::decode;
use ostler_config::{Configuration, WorkloadConfig};
use ostler_model::{CloudInstance, Observed, Policy, ProviderId, Timestamp, WorkloadState};
use ostler_planner::{HoldReason, Report, Snapshot, Vocabulary, plan};
use ostler_store::Store;
use ostler_workload_ray::ask_former_head;
use std::collections::BTreeMap;

/// A sign that the observed cluster is the wrong one.
pub(crate) enum Sign {
    /// Ostler would leave machines alone.
    Held(String),
    /// Ostler would go on, as it must in a cluster that was made anew.
    Switched(String),
}

/// `listed` has the providers that can be listed without a change.
pub(crate) async fn find(
    config: &Configuration,
    workload: &WorkloadConfig,
    mut state: WorkloadState,
    listed: &BTreeMap<ProviderId, Vec<CloudInstance>>,
    store: Option<&dyn Store>,
) -> Option<Sign> {
    let stored = store.and_then(|store| store.load(&workload.id).ok()).unwrap_or_default();
    let (instances, memory) = decode(&workload.id, &stored);
    if let Some(head) = memory.identity.head.as_ref().filter(|_| memory.session != state.session) {
        state.former_head = Some(ask_former_head(&head.raylet).await);
    }
    let is_other = state.cluster.is_some() && !memory.session.is_empty() && memory.session != state.session;
    let switched = is_other.then(|| {
        format!(
            "this is another cluster ({}) than the one that the store was last used with ({}); check the workload's \
             kubeconfig [OSTLER-D019]",
            state.session, memory.session
        )
    });
    let at = now();
    let listing = |(provider, machines): (&ProviderId, &Vec<CloudInstance>)| {
        let own = machines.iter().filter(|machine| machine.workload == workload.id).map(dated);
        (provider.clone(), Observed { at, result: Ok(own.collect()) })
    };
    let snapshot = Snapshot {
        now: at,
        workload: workload.id.clone(),
        policy: Policy { ownership: sites::ownership(config, workload), ..workload.policy.clone() },
        offerings: workload.offerings.iter().map(|one| one.offering.clone()).collect(),
        state: Some(Observed { at, result: Ok(state) }),
        listings: listed.iter().map(listing).collect(),
        reports: Vec::new(),
        instances,
        memory,
    };
    verdict(&plan(&snapshot.shortlisted()).report, Vocabulary::of(&snapshot.policy))
        .map(|text| Sign::Held(format!("{text} [OSTLER-D019]")))
        .or(switched.map(Sign::Switched))
}

/// A check cannot wait for a node to join, so a machine of unknown age that no Ostler has launched counts as old.
fn dated(machine: &CloudInstance) -> CloudInstance {
    let old = machine.launched_for.is_none().then_some(Timestamp(0));
    CloudInstance { created_at: machine.created_at.or(old), ..machine.clone() }
}

fn verdict(report: &Report, words: Vocabulary) -> Option<String> {
    let first = report.held.iter().find(|machine| machine.is_adoptable())?;
    match report.hold.as_ref() {
        Some(HoldReason::NoHead) => None,
        Some(
            why @ (HoldReason::OtherCluster { .. }
            | HoldReason::NodesElsewhere { .. }
            | HoldReason::StoreCopied),
        ) => Some(why.text(words, report.at)),
        _ => Some(format!(
            "machine {} of pool {} would be {}. Check that the workload and the pool name the same cluster, and that no \
             other cluster has the same `site`",
            first.cloud,
            first.pool,
            first.reason.text(words, report.at)
        )),
    }
}
