//! Writes the pods in a recording of a Kubernetes cluster as events of a simulator scenario. An app is a set of equal
//! pods of one controller. An `apply` event has its constraints, and `pods` events set its number of replicas.

use super::{ScenarioWriter, manifests};
use crate::recorded::case::ReplayCase;
use crate::recorded::demand_script::{DemandChange, DemandScript, RecordedApp};
use crate::recorded::events::whole_seconds;
use ostler_config::scenario::{app_name, format_duration, to_flow_yaml};
use ostler_model::Millis;
use ostler_model::kube::{DisruptionBudget, PodSpec};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Arc;

/// The state of the cluster after the events that were written so far. An app is an index in the demand script.
#[derive(Debug, Default)]
struct WrittenState {
    replicas: BTreeMap<usize, u32>,
    budgets: BTreeMap<String, DisruptionBudget>,
    daemons: BTreeMap<Arc<str>, PodSpec>,
    /// The last `pods` event of each app, without the settings that only its first event has.
    last_events: BTreeMap<usize, String>,
}

/// Adds the events for the pods of the case's history.
pub(super) fn write(case: &ReplayCase<'_>, writer: &mut ScenarioWriter) {
    let script = DemandScript::new(case);
    if case.history.pods.entries.iter().any(|pod| !case.is_compared(pod)) {
        writer.left_out.insert("the pods of nodes that are in no pool");
    }

    // The script has no pods for work on nodes that no autoscaler could remove, only their total usage.
    if script.copied.usage.weight() > 0.0 {
        writer.left_out.insert("the pods of nodes that are cordoned, protected or not ready");
    }

    // Changes at the same time become one event for each app.
    let mut written = WrittenState::default();
    for changes in script.changes.chunk_by(|(a, _), (b, _)| a == b) {
        let at = changes[0].0;
        let mut changed_apps = BTreeSet::new();
        for (_, change) in changes {
            changed_apps.extend(written.apply(at, change, writer));
        }
        for app in changed_apps {
            written.write_replicas(at, app, &script.apps[app], case, writer);
        }
    }
}

impl WrittenState {
    /// Applies a change. Returns the apps that may need a new `pods` event.
    fn apply(&mut self, at: Millis, change: &DemandChange, writer: &mut ScenarioWriter) -> Vec<usize> {
        match change {
            DemandChange::AddPod { app, .. } => {
                *self.replicas.entry(*app).or_default() += 1;
                return vec![*app];
            }
            DemandChange::UpdatePod { from, to, .. } => {
                self.replicas.entry(*from).and_modify(|count| *count = count.saturating_sub(1));
                *self.replicas.entry(*to).or_default() += 1;
                return vec![*from, *to];
            }
            DemandChange::RemovePod { app, .. } => {
                self.replicas.entry(*app).and_modify(|count| *count = count.saturating_sub(1));
                return vec![*app];
            }
            DemandChange::Budget(name, Some(budget)) => {
                self.budgets.insert(name.clone(), budget.clone());
                return self.replicas.iter().filter(|(_, count)| **count > 0).map(|(app, _)| *app).collect();
            }
            DemandChange::Budget(name, None) => _ = self.budgets.remove(name),
            DemandChange::DaemonSets(daemons) => self.write_daemons(at, daemons, writer),
            DemandChange::Headroom(_) => _ = writer.left_out.insert("CapacityBuffers"),
        }
        Vec::new()
    }

    /// Adds an `apply` event for each DaemonSet that is new or has changed.
    fn write_daemons(&mut self, at: Millis, daemons: &[(Arc<str>, PodSpec)], writer: &mut ScenarioWriter) {
        if self.daemons.keys().any(|known| daemons.iter().all(|(name, _)| name != known)) {
            writer.left_out.insert("the removal of DaemonSets");
        }
        for (name, spec) in daemons {
            if self.daemons.insert(name.clone(), spec.clone()).as_ref() != Some(spec) {
                let manifest = manifests::daemon_set(&writer.names.alias("daemon", name), spec, writer);
                writer.events.push((at, format!("apply, manifests: [{}]", to_flow_yaml(&manifest))));
            }
        }
    }

    /// Adds a `pods` event for the app, unless it equals the last one. The first comes after the app's manifest.
    fn write_replicas(
        &mut self,
        at: Millis,
        number: usize,
        app: &RecordedApp,
        case: &ReplayCase<'_>,
        writer: &mut ScenarioWriter,
    ) {
        let name = writer.names.alias("app", &format!("{} {number}", case.history.workload));
        let manifest = manifests::deployment(&name, app, writer);
        let namespace = manifest.as_ref().and_then(|manifest| manifest["metadata"]["namespace"].as_str());
        let name = app_name(namespace.unwrap_or("default"), &name);

        let replicas = self.replicas[&number];
        let mut event = format!("pods, app: {name}, replicas: {replicas}");
        if app.owner.as_ref().is_some_and(|owner| &*owner.kind == "Job") {
            event += ", job: true";
        } else if app.completes || app.eviction.runs_once {
            event += ", runs_once: true";
        }
        if app.spec.pod_group.is_some() {
            event += ", gang: true";
        }
        if let Some(budget) = self.budgets.values().find(|budget| budget.covers(&app.spec)) {
            let _ = write!(event, ", min_available: {}", replicas.saturating_sub(budget.allowed));
        }

        match self.last_events.insert(number, event.clone()) {
            Some(last) if last == event => return,
            Some(_) => {}
            None => {
                if let Some(manifest) = manifest {
                    writer.events.push((at, format!("apply, manifests: [{}]", to_flow_yaml(&manifest))));
                }
                event += &initial_settings(app, writer);
            }
        }
        writer.events.push((at, event));
    }
}

/// The settings that only the first `pods` event of an app needs, since they last.
fn initial_settings(app: &RecordedApp, writer: &mut ScenarioWriter) -> String {
    let mut text =
        format!(", requests: {}", to_flow_yaml(&manifests::requests(&app.spec, &mut writer.names)));
    if app.spec.priority != 0 {
        let _ = write!(text, ", priority: {}", app.spec.priority);
    }
    if app.grace_period > Millis(0) {
        let _ = write!(text, ", grace_period: {}", format_duration(whole_seconds(app.grace_period)));
    }
    if app.eviction.surge.is_some() {
        text += ", surge: true";
    }
    text
}
