//! Writes a Kubernetes scaling decision into the plan's report: why each node is kept, why pending pods get no node,
//! and what Ostler would do if it were not in shadow mode.
//!
//! The decision refers to machines, pods and offerings by index. The functions here translate the indexes to names and
//! instance records, and change no record.
//!
//! An *offering* is one kind of machine of a pool, and an *instance record* is Ostler's stored state of one machine.
//! *Shadow mode* is a dry run. An [`Unfit`] is the reason why a pod does not fit an offering.

use super::impossible_pods::can_never_run;
use super::input::PreparedInput;
use super::unscheduled_pods::is_exclusion_label;
use crate::draft::Draft;
use crate::plan::{Severity, Subject};
use crate::reason::{Reason, Vocabulary};
use crate::report::demand_key::DemandKey;
use crate::report::{DemandReport, PodsReport, PoolReport};
use crate::steps::scale::add_declared_amount;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use ostler_model::kube::{Cluster, PODS, Pod};
use ostler_model::{InstanceId, LaunchCause, NodeId, Offering, OfferingIx, RemovalCause, Resources, SpecIx};
use ostler_scaling::decision::Unfit;
use ostler_scaling::fleet::{MachineIx, Stage};
use ostler_scaling::kubernetes::types::{
    BlockedRemoval, Change, Decision, KeepReason, PlannedNode, ScalingInput, UnplacedPods,
};

/// The most pods that each list of the report names. Further pods are only counted.
const NAMED_PODS_MAX: usize = 500;

/// Reports the state of the nodes, the offerings that are no longer configured, and the pending pods.
pub(super) fn report_decision(draft: &mut Draft<'_>, prepared: &PreparedInput<'_>, decision: &Decision) {
    report_nodes(draft, prepared, decision);
    report_former_offerings(draft, &prepared.input);
    report_unschedulable_pods(draft, &prepared.input, decision);
    let due_for_renewal = due_for_renewal(draft, prepared);
    draft.report.pods = Some(PodsReport { due_for_renewal, ..pods_report(&prepared.input, decision) });
}

/// The instances whose nodes are being renewed or wait for that, except where the user has turned scale-down off.
fn due_for_renewal(draft: &Draft<'_>, prepared: &PreparedInput<'_>) -> Vec<InstanceId> {
    let mut due = Vec::new();
    for (machine, serial) in prepared.input.machines.iter().zip(&prepared.serials) {
        let is_renewal = machine.forced_replacement.is_some_and(|cause| cause != RemovalCause::Broken);
        let is_enabled =
            prepared.input.policy.scale_down && machine.keep_reason != Some(KeepReason::ScaleDownDisabled);
        if is_renewal
            && is_enabled
            && machine.node.is_some()
            && let Some(serial) = serial
        {
            due.push(draft.instances[serial].id().clone());
        }
    }
    due
}

/// Reports why each node is kept, which nodes need attention, and what unneeded and overpriced nodes cost.
fn report_nodes(draft: &mut Draft<'_>, prepared: &PreparedInput<'_>, decision: &Decision) {
    // A machine that is already being removed shows the cause of its removal instead.
    for (machine, why) in decision.kept.iter().filter(|(_, why)| *why != KeepReason::BeingRemoved) {
        if let Some(serial) = prepared.serials[*machine] {
            draft.explain(serial, Reason::NodeKept { why: why.clone() });
        }
    }

    for (machine, why) in &decision.drains_waiting_for_apps {
        if let Some(serial) = prepared.serials[*machine] {
            draft.explain(serial, Reason::NodeKept { why: why.clone() });
        }
    }

    warn_of_unready_nodes(draft, &prepared.input);
    // These nodes must be removed regardless of cost, but one of their pods cannot be evicted.
    for BlockedRemoval { machine, cause, pod, blocker } in &decision.overdue {
        let node = NodeId::new(&*prepared.input.machines[*machine].name);
        let reason = Reason::Overdue { cause: *cause, pod: pod.to_string(), by: *blocker };
        draft.warn(Subject::Node(node), reason);
    }

    // For each unneeded node, report its wait and its overspend, which is how much more it has cost than its pods need.
    for &(machine, removal_wait) in &decision.removal_waits {
        if let Some(serial) = prepared.serials[machine] {
            draft.report_removal_wait(serial, removal_wait);
        }
    }
    for &(machine, overspend) in &decision.overspend {
        if let Some(serial) = prepared.serials[machine] {
            draft.report_overspend(serial, overspend);
        }
    }
}

fn warn_of_unready_nodes(draft: &mut Draft<'_>, input: &ScalingInput<'_>) {
    // If too many nodes are unready, there is already one warning for the whole cluster.
    if input.too_many_unready {
        return;
    }

    for machine in &input.machines {
        if machine.stage == Stage::Running && machine.unready_since.is_some() {
            draft.warn(Subject::Node(NodeId::new(&*machine.name)), Reason::NodeUnready);
        }
    }
}

/// Reports the offerings that still have machines but are no longer configured.
fn report_former_offerings(draft: &mut Draft<'_>, input: &ScalingInput<'_>) {
    for offering in input.offerings.iter().filter(|offering| offering.removed_from_config) {
        draft.note(Subject::Pool((&offering.id).into()), Severity::Warning, Reason::PoolGone);
        if let Some(remembered) = draft.memory.known_offerings.get(&offering.id) {
            draft.report.pools.push(PoolReport::new(&Offering { min: 0, max: 0, ..remembered.clone() }));
        }
    }
}

/// Reports the pending pods that fit on no existing or new node, with the reason for each offering.
fn report_unschedulable_pods(draft: &mut Draft<'_>, input: &ScalingInput<'_>, decision: &Decision) {
    let cluster = input.cluster;
    let examples = example_pods(cluster);
    // Keys must match the observed specs. The specs in `cluster` may have constraints that the planner has added.
    let observed_specs = draft.snapshot.kubernetes().map_or(&[][..], |(_, observed)| &observed.specs);

    for mut unplaced in decision.unplaced.iter().cloned().map(hide_exclusion_label) {
        for offering_reason in &mut unplaced.reasons {
            add_declared_amount(draft, offering_reason);
        }
        name_suspended_pools(draft, &mut unplaced);
        let demand = describe_pods(cluster, unplaced.spec, &examples);
        let reason = Reason::Infeasible { why: unplaced.reasons.clone() };
        draft.note(Subject::Demand(demand.clone()), Severity::Warning, reason);
        let observed_spec = observed_specs.get(unplaced.spec.index());
        draft.report.unplaced.push(DemandReport {
            kind: LaunchCause::Demand,
            key: observed_spec.map(DemandKey::from_pod_spec).unwrap_or_default(),
            index: unplaced.spec.index(),
            demand,
            count: unplaced.count,
            impossible: observed_spec.is_some_and(|spec| can_never_run(input, spec, &unplaced.reasons)),
            why: unplaced.reasons,
            remedy: unplaced.remedy,
        });
    }
    draft.report.unplaced.sort_by(|a, b| (&a.demand, a.count).cmp(&(&b.demand, b.count)));
}

/// Replaces the maximum of a pool that another autoscaler scales by that fact. The planner has lowered the maximum only
/// to prevent launches, so raising it would not help.
fn name_suspended_pools(draft: &Draft<'_>, unplaced: &mut UnplacedPods) {
    let is_maximum =
        |unfit: &Unfit| matches!(unfit, Unfit::OfferingAtMax { .. } | Unfit::WholePoolAtMax { .. });

    for (offering, unfit) in &mut unplaced.reasons {
        if is_maximum(unfit) && draft.is_suspended(offering) {
            *unfit = Unfit::Suspended;
        }
    }
    if let Some(remedy) = &mut unplaced.remedy
        && draft.is_suspended(&remedy.offering)
    {
        remedy.obstacles.retain(|obstacle| !is_maximum(obstacle));
        remedy.obstacles.push(Unfit::Suspended);
    }
}

/// Replaces mismatches of the internal label of [`super::unscheduled_pods`], which users cannot see, by their meaning.
fn hide_exclusion_label(mut unplaced: UnplacedPods) -> UnplacedPods {
    let is_exclusion =
        |unfit: &Unfit| matches!(unfit, Unfit::NodeSelector { label, .. } if is_exclusion_label(label));

    for (_, unfit) in &mut unplaced.reasons {
        if is_exclusion(unfit) {
            *unfit = Unfit::NotScheduled;
        }
    }
    // The remedy tells the user what to change so that the pods fit. A user cannot remove this obstacle, so a remedy
    // that includes it would not help.
    unplaced.remedy.take_if(|remedy| remedy.obstacles.iter().any(is_exclusion));
    unplaced
}

/// Counts the pending pods, and lists those that trigger a scale-up and those that are ignored.
fn pods_report(input: &ScalingInput<'_>, decision: &Decision) -> PodsReport {
    let cluster = input.cluster;
    let pending = cluster.pods.iter().filter(|pod| pod.is_pending());

    let triggering_scale_up = decision.placed.iter().filter_map(|&(pod, planned_node)| {
        let offering = input.offerings.get(new_node_offering(input, planned_node)?.0)?;
        Some((cluster.pods.get(pod)?.uid.to_string(), offering.id.clone()))
    });
    let ignored = pending.clone().filter_map(|pod| Some((pod_name(cluster, pod), why_ignored(input, pod)?)));
    let request_uids = cluster.provisioning_requests.iter().map(|request| request.uid.to_string());

    PodsReport {
        pending: pending.count() as u64,
        placed: decision.placed.len() as u64,
        triggering_scale_up: triggering_scale_up.take(NAMED_PODS_MAX).collect(),
        ignored: ignored.take(NAMED_PODS_MAX).collect(),
        unneeded_nodes: decision.unneeded.len() as u64,
        requests: request_uids.zip(decision.provisioning_statuses.iter().copied()).collect(),
        ..PodsReport::default()
    }
}

/// The offering of the planned node, if that node is launched now or is still starting.
fn new_node_offering(input: &ScalingInput<'_>, planned_node: PlannedNode) -> Option<OfferingIx> {
    match planned_node {
        PlannedNode::New(offering, _) => Some(offering),
        PlannedNode::Machine(machine) if input.machines[machine].stage.is_starting() => {
            input.machines[machine].offering
        }
        PlannedNode::Machine(_) => None,
    }
}

/// Why a pending pod does not trigger a scale-up. `None` if it does.
fn why_ignored(input: &ScalingInput<'_>, pod: &Pod) -> Option<String> {
    if let Some(why) = &pod.ignore_reason {
        return Some(why.to_string());
    }
    if pod.is_daemon_or_mirror() {
        return Some("it belongs to a DaemonSet, so it waits for room on its own node".to_string());
    }

    let spec = input.cluster.spec(pod.spec)?;
    if input.policy.is_expendable(spec) {
        let own = spec.priority;
        let bound = input.policy.expendable_below;
        return Some(format!("its priority {own} is below `expendable_below: {bound}`"));
    }
    let has_other_scheduler = !input.policy.serves_scheduler(&spec.scheduler);
    has_other_scheduler.then(|| format!("its scheduler {} is not listed in `schedulers`", spec.scheduler))
}

/// One pending pod of each spec to name in messages: the first in alphabetical order.
fn example_pods(cluster: &Cluster) -> BTreeMap<SpecIx, &Pod> {
    let mut examples: BTreeMap<SpecIx, &Pod> = BTreeMap::new();
    for pod in cluster.pods.iter().filter(|pod| pod.is_pending()) {
        let example = examples.entry(pod.spec).or_insert(pod);
        if pod.name < example.name {
            *example = pod;
        }
    }
    examples
}

/// Describes the pods of a spec, for example as `pods like shop/web-0 {cpu: 2, memory: 4Gi}`.
fn describe_pods(cluster: &Cluster, index: SpecIx, examples: &BTreeMap<SpecIx, &Pod>) -> String {
    let Some(spec) = cluster.spec(index) else { return format!("pods of spec {}", index.index()) };
    let requests: Resources = spec
        .requests
        .iter()
        .filter(|(name, _)| &***name != PODS)
        .map(|(name, amount)| (name.clone(), amount))
        .collect();
    let requests = Vocabulary::Kubernetes.resources(&requests);

    match examples.get(&index) {
        Some(pod) => format!("pods like {} {requests}", pod_name(cluster, pod)),
        None => format!("pods {requests}"),
    }
}

/// The pod's `namespace/name`.
fn pod_name(cluster: &Cluster, pod: &Pod) -> String {
    let namespace = cluster.spec(pod.spec).map_or("", |spec| &*spec.namespace);
    format!("{namespace}/{}", pod.name)
}

/// Reports which nodes are *closed*, so that they should get no new pods, and the order in which nodes should become
/// empty. `workloads/kubernetes` reads both from the report, and taints the closed nodes.
pub(super) fn report_closed_nodes(draft: &mut Draft<'_>, prepared: &PreparedInput<'_>, decision: &Decision) {
    for &(machine, why) in &decision.closed {
        if let Some(serial) = prepared.serials[machine] {
            draft.explain_closed_node(serial, why);
        }
    }

    let machines = &prepared.input.machines;
    draft.report.emptying_order =
        decision.emptying_order.iter().map(|&machine| NodeId::new(machines[machine].name.clone())).collect();
}

/// Reports the nodes that are drained before their replacement is launched, as their pool's setting `drain_first`
/// demands. Does nothing unless some pods are without a node, which these drains would explain.
pub(super) fn report_drain_first_nodes(
    draft: &mut Draft<'_>,
    prepared: &PreparedInput<'_>,
    decision: &Decision,
) {
    if !decision.has_displaced_pods && decision.unplaced.is_empty() {
        return;
    }

    for (index, &serial) in prepared.serials.iter().enumerate() {
        let Some(serial) = serial else { continue };
        if !prepared.input.pool_rules(MachineIx(index)).is_some_and(|rules| rules.drain_first) {
            continue;
        }

        let instance = &draft.instances[&serial];
        if let Some(cause @ (RemovalCause::Outdated | RemovalCause::Expired | RemovalCause::Broken)) =
            instance.state().removal_cause()
        {
            draft.note(
                Subject::Instance(instance.id().clone()),
                Severity::Info,
                Reason::DrainedFirst { cause },
            );
            draft.explain(serial, Reason::DrainedFirst { cause });
        }
    }
}

/// Logs the reason for each machine that its provider reports as outdated.
pub(super) fn report_outdated_machines(draft: &mut Draft<'_>) {
    let outdated: Vec<_> = draft
        .instances
        .values()
        .filter_map(|instance| Some((instance.id().clone(), draft.notices.why_outdated(instance)?)))
        .collect();

    for (id, why) in outdated {
        draft.note(Subject::Instance(id), Severity::Info, Reason::RenewalDue { why: why.into() });
    }
}

/// Reports the launches, removals and replacements that Ostler would make if it were not in shadow mode.
pub(super) fn report_shadow_actions(
    draft: &mut Draft<'_>,
    prepared: &PreparedInput<'_>,
    decision: &Decision,
) {
    let input = &prepared.input;
    if let Some(report) = &mut draft.report.pods {
        add_shadow_totals(report, input, decision);
    }

    for launch in &decision.launches {
        let Some(offering) = input.offerings.get(launch.offering.0) else { continue };
        let nodes = Vocabulary::Kubernetes.nodes(launch.count);
        let action = format!("would launch {nodes} {}", Vocabulary::Kubernetes.launch_cause(launch.cause));
        draft.report_shadow_action(
            Subject::Pool((&offering.id).into()),
            &format!("pool {}", offering.id),
            action,
        );
    }

    for removal in &decision.removals {
        let machine = &input.machines[removal.machine];
        let why = Vocabulary::Kubernetes.removal_cause(removal.cause);
        let action = format!("would be removed: {why}");
        draft.report_shadow_action(
            Subject::Node(NodeId::new(&*machine.name)),
            &format!("node {}", machine.name),
            action,
        );
    }

    for replacement in &decision.replacements {
        let old_nodes: Vec<String> =
            replacement.remove.iter().map(|&machine| input.machines[machine].name.to_string()).collect();
        for (offering, count) in replacement.all_new_machines() {
            let Some(offering) = input.offerings.get(offering.0) else { continue };
            let nodes = Vocabulary::Kubernetes.nodes(count);
            let action = format!("would launch {nodes} to replace {}", old_nodes.join(", "));
            draft.report_shadow_action(
                Subject::Pool((&offering.id).into()),
                &format!("pool {}", offering.id),
                action,
            );
        }
    }
}

/// Fills in the machine-readable form of the shadow actions. A replacement counts as launches and removals.
fn add_shadow_totals(report: &mut PodsReport, input: &ScalingInput<'_>, decision: &Decision) {
    let launches = decision.launches.iter().map(|launch| (launch.offering, launch.count));
    let replacing = decision.replacements.iter().flat_map(Change::all_new_machines);
    for (offering, count) in launches.chain(replacing) {
        *report.would_launch.entry(input.offerings[offering].id.clone()).or_default() += count;
    }

    let removed = decision.removals.iter().map(|removal| &removal.machine);
    let replaced = decision.replacements.iter().flat_map(|replacement| &replacement.remove);
    report.would_remove = removed
        .chain(replaced)
        .map(|&machine| &input.machines[machine])
        .filter_map(|machine| {
            Some((NodeId::new(&*machine.name), input.offerings[machine.offering?].id.clone()))
        })
        .collect();
}
