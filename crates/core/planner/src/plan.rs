//! The planner's entry point, [`plan()`], and its result, the [`Plan`].
//!
//! Planning is one pass of a reconciliation loop. It works on a [`Draft`], which is a copy of the instance records
//! (Ostler's stored state of each machine) and of the planner's memory (its other stored state):
//!
//! 1. Prepare the snapshot: drop the offerings (kinds of machine of a pool) that are not worth considering, hide the
//!    machines that may belong to another cluster, and match nodes to machines.
//! 2. Update the records from what was observed: the providers' machines, the workload's nodes, the results of earlier
//!    calls, and timeouts.
//! 3. Ask the workload's scaling policy what to launch and remove, and change the states of the records accordingly.
//! 4. Move records into the states that trigger calls: a queued launch becomes `Requested` once the limits allow it,
//!    and a drained machine becomes `Terminating`.
//! 5. Report problems, and delete old records.
//!
//! The planner calls no provider. After the plan is committed, the engine derives the calls from the states of the
//! records: a record in `Requested` causes a launch, and one in `Terminating` a termination.

use crate::attempts::recheck;
use crate::draft::Draft;
use crate::evidence::cluster::{self, ClusterMatch};
use crate::evidence::ownership;
use crate::kubernetes;
use crate::memory::former_offerings;
use crate::memory::{KubeMemory, Memory};
use crate::ray::closing;
use crate::ray::sizes::MeasuredSizes;
use crate::reason::Reason;
use crate::report::Report;
use crate::report::pool_rows;
use crate::search::SearchResult;
use crate::shortlist;
use crate::snapshot::Snapshot;
use crate::snapshot::addresses;
use crate::steps;
use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance};
use ostler_model::{InstanceId, NodeId, OfferingId, PoolRef, ProviderId, Timestamp, WorkloadState};
use serde::{Deserialize, Serialize};

/// The changes that the planner has decided on for one workload. A plan is committed atomically.
#[must_use]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// Every change to an instance record, in the order in which it was made.
    pub steps: Vec<Step>,
    /// New and changed records, as they are after the steps.
    pub changed: Vec<Instance>,
    /// Records of terminated machines and failed launches that are to be deleted from the store.
    pub forgotten: Vec<InstanceId>,
    /// The planner's new state. `None` if it is unchanged.
    pub memory: Option<Memory>,
    /// New messages for the log and the journal.
    pub notes: Vec<Note>,
    /// The complete status of the workload, which is shown to users and published to the workload.
    pub report: Report,
}

impl Plan {
    /// Whether the plan has nothing to commit: no changed or deleted record, and no new memory. It may still have notes
    /// and a report.
    pub fn is_empty(&self) -> bool {
        self.changed.is_empty() && self.forgotten.is_empty() && self.memory.is_none()
    }

    /// Whether the plan changes nothing except for the cursor at which the next plan resumes its scan of Kubernetes
    /// nodes. `before` is the memory of the snapshot.
    pub fn is_quiet(&self, before: &Memory) -> bool {
        if !self.changed.is_empty() || !self.forgotten.is_empty() {
            return false;
        }
        let Some(after) = &self.memory else { return true };

        let kube = KubeMemory { last_scan: before.kube.last_scan.clone(), ..after.kube.clone() };
        Memory { kube, ..after.clone() } == *before
    }
}

/// One change to an instance record: its creation, or a state transition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    pub instance: InstanceId,
    #[serde(rename = "pool")]
    pub offering: OfferingId,
    /// The lifecycle event that was applied. `None` if the step creates the record.
    pub event: Option<Event>,
    pub reason: Reason,
}

/// A message for the log and the journal that is not tied to a state transition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    pub subject: Subject,
    pub severity: Severity,
    /// The reason code and the values from which the message is formatted.
    pub reason: Reason,
}

/// The object that a [`Note`] is about.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    /// The workload as a whole.
    Workload,
    Provider(ProviderId),
    /// A pool, or one offering of a pool.
    Pool(PoolRef),
    Instance(InstanceId),
    Node(NodeId),
    /// A description of pending work, such as `{"CPU": 1}`.
    Demand(String),
    /// A description of an invalid or unreadable entry in an observation, such as `pod web`.
    Record(String),
}

impl Subject {
    /// The key under which [`Memory::reported`] stores the subject. The format must stay stable, or every note would
    /// be logged again after an upgrade.
    pub(crate) fn stored_key(&self) -> String {
        let (kind, name) = match self {
            Self::Workload => return "Workload".into(),
            Self::Provider(provider) => ("Provider", provider.as_str()),
            Self::Pool(pool) => ("Pool", pool.as_str()),
            Self::Instance(instance) => ("Instance", instance.as_str()),
            Self::Node(node) => ("Node", node.as_str()),
            Self::Demand(demand) => ("Demand", demand.as_str()),
            Self::Record(record) => ("Record", record.as_str()),
        };
        alloc::format!("{kind}({name:?})")
    }
}

/// The log level of a [`Note`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// Needs no action.
    Info,
    /// Needs attention, but not at once.
    Warning,
    /// Something does not work.
    Error,
}

/// Plans one workload.
///
/// Planning is idempotent: planning again after a plan was applied changes nothing. The exception is a plan that ran
/// into a limit, to which the next plan may add. The order of the lists in the snapshot does not matter.
///
/// The function never fails, but decides less when it knows less:
///
/// - If the workload cannot be observed, no record changes.
/// - If the observed cluster may be a different one than before (it is *disputed*), records only follow the providers'
///   lists of machines.
/// - If a provider cannot be listed, its offerings stay as they are.
pub fn plan(snapshot: &Snapshot) -> Plan {
    // A pool can have thousands of offerings, so plan with a shortlist of those that could be the best choice.
    let shortlisted = shortlist::narrow_listed_offerings(snapshot);
    let mut plan = run_steps(&shortlisted, snapshot.last_search.as_deref()).plan;

    // Shadow mode is a dry run: its decisions are reported, but not carried out.
    if shortlisted.policy.is_shadow() {
        plan = steps::discard_changes(plan, &shortlisted.memory);
    }

    // The report also covers the offerings that were left off the shortlist.
    if shortlisted.offerings.len() < snapshot.offerings.len() {
        shortlist::restore_report_rows(&mut plan.report, &snapshot.offerings);
    }
    let memory = plan.memory.as_ref().unwrap_or(&snapshot.memory);
    pool_rows::group_rows_by_pool(&mut plan.report, &snapshot.offerings, memory);
    plan
}

/// The results of one run of the planner's steps.
pub(crate) struct Outcome {
    pub(crate) plan: Plan,
    /// Empty unless the run has searched for savings.
    pub(crate) search: SearchResult,
}

/// Prepares the snapshot, and runs the steps that the state of the workload allows. Searches for savings unless
/// `last_search` is given.
pub(crate) fn run_steps(snapshot: &Snapshot, last_search: Option<&SearchResult>) -> Outcome {
    // Hide the machines without proof of ownership first, so that no step can adopt or terminate them.
    let cluster_match = cluster::identify(snapshot);
    let (snapshot, unowned) = ownership::hide_unowned(snapshot, &cluster_match);
    let mut snapshot = addresses::match_nodes(snapshot);

    // In shadow mode, another autoscaler has launched the Ray or Polars workers, so they have no records.
    if snapshot.policy.is_shadow() && snapshot.policy.kubernetes().is_none() {
        snapshot = Cow::Owned(snapshot.into_owned().with_assumed_workers());
    }

    // Ray node types that declare no resources get the resources that were measured on their nodes.
    let sizes = MeasuredSizes::from_snapshot(&snapshot);
    let snapshot = &*sizes.apply_to_snapshot(snapshot);

    let mut draft = Draft::new(snapshot);
    draft.report.unowned = unowned;
    draft.last_search = last_search;
    if snapshot.policy.shutdown.is_some() {
        return Outcome { plan: plan_shutdown(draft, &cluster_match), search: SearchResult::default() };
    }
    let Some((state, observed_at)) = snapshot.observed_state() else {
        return Outcome { plan: draft.finish_unobserved(), search: SearchResult::default() };
    };

    // Remember which cluster was observed, and update the records from the providers' listings.
    steps::sync_session(&mut draft, state, &cluster_match);
    steps::sync_machines(&mut draft, state);
    if let ClusterMatch::Disputed(dispute) = &cluster_match {
        // The nodes of a different cluster are no evidence about the recorded machines.
        steps::hold_disputed_workload(&mut draft, dispute);
    } else {
        steps::confirm_membership(&mut draft, &cluster_match);
        reconcile(&mut draft, state, observed_at, sizes);
    }
    let search = core::mem::take(&mut draft.search);
    Outcome { plan: clean_up_and_finish(draft), search }
}

/// Runs the steps that rely on the observed cluster being the one that the records belong to.
fn reconcile(draft: &mut Draft<'_>, state: &WorkloadState, observed_at: Timestamp, sizes: MeasuredSizes) {
    // Bring the records up to date, so that the scaling policy sees the real capacity.
    steps::sync_nodes(draft, state, observed_at);
    steps::apply_effect_outcomes(draft);
    steps::handle_timeouts(draft);
    if draft.has_cancelled_a_drain() {
        // Another node may have started on the machine while the drain was pending.
        steps::sync_nodes(draft, state, observed_at);
    }
    steps::cancel_failed_terminations(draft);

    // Decide which machines to add and remove. The drains that operators have requested come first, and so does the
    // removal of an expensive fallback machine whose cheaper offering has become available again.
    let launches_before_draining = draft.snapshot.policy.kubernetes().is_some();
    if !launches_before_draining {
        steps::start_requested_drains(draft, observed_at);
    }
    // See `attempts::recheck`, which also starts the retry of that cheaper offering below.
    recheck::remove_needless_fallbacks(draft, observed_at);
    // This calls `kubernetes::scale`, `ray::scale` or `polars::scale`, which call the policies in `ostler_scaling`.
    steps::scale(draft, state, observed_at);
    // On Kubernetes, a requested drain waits for the nodes that scaling has launched for its pods.
    if launches_before_draining {
        steps::start_requested_drains(draft, observed_at);
        kubernetes::track_drains(draft);
    }
    sizes.store_and_report(draft);

    // Move records into the states that trigger calls to the providers and the workload.
    steps::terminate_machines(draft);
    steps::request_launches(draft);
    recheck::retry_cheapest_offering(draft);
    steps::drain_reclaimed_machines(draft, observed_at);
    steps::start_installs(draft);
    closing::close_nodes(draft);

    // Report the result.
    steps::report_shadow_decisions(draft);
    steps::prune_and_report_overrides(draft);
    steps::report_problems(draft);
    steps::report_idle_cluster(draft, state, observed_at);
}

/// Plans `ostler down`, which removes all machines. If the cluster cannot be observed, its nodes cannot be drained, so
/// the machines are left running until the deadline of the shutdown.
fn plan_shutdown(mut draft: Draft<'_>, cluster_match: &ClusterMatch) -> Plan {
    let snapshot = draft.snapshot;
    let is_past_deadline = snapshot.policy.shutdown_is_due(snapshot.now);
    if let Some((state, _)) = snapshot.observed_state() {
        steps::sync_session(&mut draft, state, cluster_match);
    }

    // An observation of what may be a different cluster is treated like no observation.
    let trusted_state =
        if matches!(cluster_match, ClusterMatch::Disputed(_)) { None } else { snapshot.observed_state() };
    if let Some((state, observed_at)) = trusted_state {
        steps::sync_machines(&mut draft, state);
        steps::confirm_membership(&mut draft, cluster_match);
        steps::sync_nodes(&mut draft, state, observed_at);
    } else {
        steps::sync_machines(&mut draft, &WorkloadState::default());
        if let ClusterMatch::Disputed(dispute) = cluster_match {
            draft.report.hold = Some(dispute.why.clone());
        }
    }

    steps::apply_effect_outcomes(&mut draft);
    // Skip the timeouts in a disputed cluster, where working machines would look as if they had never joined. If the
    // cluster merely cannot be observed, they apply again after the deadline.
    if trusted_state.is_some() || (is_past_deadline && !draft.memory.identity.disputed) {
        steps::handle_timeouts(&mut draft);
    }

    steps::remove_all_machines(&mut draft, is_past_deadline);
    steps::terminate_machines(&mut draft);
    clean_up_and_finish(draft)
}

/// Runs the bookkeeping steps with which both a normal plan and a shutdown end.
fn clean_up_and_finish(mut draft: Draft<'_>) -> Plan {
    steps::report_holds(&mut draft);
    steps::update_monthly_spend(&mut draft);
    steps::prune_records(&mut draft);
    former_offerings::store_offerings_in_use(&mut draft);
    draft.finish()
}

#[cfg(test)]
mod tests {
    use super::Subject;

    #[test]
    fn subjects_keep_their_stored_keys() {
        for (subject, key) in [
            (Subject::Workload, "Workload"),
            (Subject::Provider("aws".into()), r#"Provider("aws")"#),
            (Subject::Pool("gpu/spot".into()), r#"Pool("gpu/spot")"#),
            (Subject::Instance("i-1".into()), r#"Instance("i-1")"#),
            (Subject::Node("node-1".into()), r#"Node("node-1")"#),
            (Subject::Demand(r#"{"CPU": 1}"#.into()), r#"Demand("{\"CPU\": 1}")"#),
            (Subject::Record("pod web".into()), r#"Record("pod web")"#),
        ] {
            assert_eq!(subject.stored_key(), key);
        }
    }
}
