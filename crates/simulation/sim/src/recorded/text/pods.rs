//! The pods of a history as events. A manifest says where the pods of an app may run, and `pods` how many there are.

use super::{Draft, manifests};
use crate::recorded::events::whole_seconds;
use crate::recorded::script::{Change, RecordedApp, Script};
use crate::recorded::trial::Trial;
use ostler_config::scenario::{app_name, flow, write_span};
use ostler_model::Millis;
use ostler_model::kube::{Budget, PodSpec};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Arc;

/// What has been written so far. Apps are known by their place in the history.
#[derive(Debug, Default)]
struct Written {
    replicas: BTreeMap<usize, u32>,
    budgets: BTreeMap<String, Budget>,
    daemons: BTreeMap<Arc<str>, PodSpec>,
    /// The last event of each app, without what only its first one says.
    last: BTreeMap<usize, String>,
}

pub(super) fn write(trial: &Trial<'_>, draft: &mut Draft) {
    let script = Script::of(trial);
    if trial.history.pods.lives.iter().any(|pod| !trial.counts(pod)) {
        draft.left_out.insert("the pods of nodes that are in no pool");
    }

    if script.copied.usage.weight() > 0.0 {
        draft.left_out.insert("the pods of nodes that are cordoned, protected or not ready");
    }

    let mut written = Written::default();
    for changes in script.changes.chunk_by(|(a, _), (b, _)| a == b) {
        let at = changes[0].0;
        let mut changed_apps = BTreeSet::new();
        for (_, change) in changes {
            changed_apps.extend(written.apply(at, change, draft));
        }
        for app in changed_apps {
            written.scale(at, app, &script.apps[app], trial, draft);
        }
    }
}

impl Written {
    /// Returns the apps whose events may have changed.
    fn apply(&mut self, at: Millis, change: &Change, draft: &mut Draft) -> Vec<usize> {
        match change {
            Change::Arrive { app, .. } => {
                *self.replicas.entry(*app).or_default() += 1;
                return vec![*app];
            }
            Change::Update { from, to, .. } => {
                self.replicas.entry(*from).and_modify(|count| *count = count.saturating_sub(1));
                *self.replicas.entry(*to).or_default() += 1;
                return vec![*from, *to];
            }
            Change::Leave { app, .. } => {
                self.replicas.entry(*app).and_modify(|count| *count = count.saturating_sub(1));
                return vec![*app];
            }
            Change::Budget(name, Some(budget)) => {
                self.budgets.insert(name.clone(), budget.clone());
                return self.replicas.iter().filter(|(_, count)| **count > 0).map(|(app, _)| *app).collect();
            }
            Change::Budget(name, None) => _ = self.budgets.remove(name),
            Change::Daemons(daemons) => self.write_daemons(at, daemons, draft),
            Change::Headroom(_) => _ = draft.left_out.insert("CapacityBuffers"),
        }
        Vec::new()
    }

    fn write_daemons(&mut self, at: Millis, daemons: &[(Arc<str>, PodSpec)], draft: &mut Draft) {
        if self.daemons.keys().any(|known| daemons.iter().all(|(name, _)| name != known)) {
            draft.left_out.insert("the removal of DaemonSets");
        }
        for (name, spec) in daemons {
            if self.daemons.insert(name.clone(), spec.clone()).as_ref() != Some(spec) {
                let manifest = manifests::daemon_set(&draft.names.of("daemon", name), spec, draft);
                draft.events.push((at, format!("apply, manifests: [{}]", flow(&manifest))));
            }
        }
    }

    fn scale(&mut self, at: Millis, number: usize, app: &RecordedApp, trial: &Trial<'_>, draft: &mut Draft) {
        let name = draft.names.of("app", &format!("{} {number}", trial.history.workload));
        let manifest = manifests::deployment(&name, app, draft);
        let namespace = manifest.as_ref().and_then(|manifest| manifest["metadata"]["namespace"].as_str());
        let name = app_name(namespace.unwrap_or("default"), &name);

        let replicas = self.replicas[&number];
        let mut event = format!("pods, app: {name}, replicas: {replicas}");
        if app.owner.as_ref().is_some_and(|owner| &*owner.kind == "Job") {
            event += ", job: true";
        } else if app.completes || app.eviction.runs_once {
            event += ", runs_once: true";
        }
        if app.spec.group.is_some() {
            event += ", gang: true";
        }
        if let Some(budget) = self.budgets.values().find(|budget| budget.covers(&app.spec)) {
            let _ = write!(event, ", min_available: {}", replicas.saturating_sub(budget.allowed));
        }

        match self.last.insert(number, event.clone()) {
            Some(last) if last == event => return,
            Some(_) => {}
            None => {
                draft.events.extend(manifest.map(|one| (at, format!("apply, manifests: [{}]", flow(&one)))));
                event += &lasting_settings(app, draft);
            }
        }
        draft.events.push((at, event));
    }
}

fn lasting_settings(app: &RecordedApp, draft: &mut Draft) -> String {
    let mut text = format!(", requests: {}", flow(&manifests::requests(&app.spec, &mut draft.names)));
    if app.spec.priority != 0 {
        let _ = write!(text, ", priority: {}", app.spec.priority);
    }
    if app.grace_period > Millis(0) {
        let _ = write!(text, ", grace_period: {}", write_span(whole_seconds(app.grace_period)));
    }
    if app.eviction.surge.is_some() {
        text += ", surge: true";
    }
    text
}
