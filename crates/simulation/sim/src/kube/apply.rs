//! Implements the `apply` event, which turns Kubernetes manifests into the apps and DaemonSets of the simulated
//! cluster. Scenarios are loaded through this file, so that invalid manifests are rejected before the run.

use super::{App, SimKube};
use ostler_config::Diagnostics;
use ostler_config::scenario::{Change, Objects, Scenario, app_name, load_checked_scenario};
use ostler_model::kube::PodSpec;
use ostler_workload_kubernetes::map::manifests::{Demand, Manifests, Workload};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

/// Parses a scenario file, and validates its manifests.
///
/// # Errors
/// All problems, if at least one is an error.
pub fn load_scenario(text: &str, path: &Path) -> Result<Scenario, Diagnostics> {
    load_changed_scenario(text, path, &[])
}

/// Like [`load_scenario`], but first overrides values of the file with `changes`.
///
/// # Errors
/// All problems, if at least one is an error.
pub fn load_changed_scenario(text: &str, path: &Path, changes: &[Change]) -> Result<Scenario, Diagnostics> {
    load_checked_scenario(text, path, changes, |objects| {
        add_manifests(&mut Manifests::default(), objects).map(drop)
    })
}

/// Adds `objects` to `manifests`, and parses all of the manifests. The returned [`Demand`] has their Kubernetes
/// workloads (such as Deployments), their DaemonSets and their device classes.
fn add_manifests(manifests: &mut Manifests, objects: &Objects) -> Result<Demand, String> {
    for object in objects.0.iter() {
        manifests.apply(object.clone())?;
    }
    manifests.demand()
}

impl SimKube {
    /// Applies manifests, like `kubectl apply`. Workloads that are not among `objects` keep their replica counts, but
    /// get any new volume claims and PodDisruptionBudgets.
    pub(crate) fn apply(&mut self, objects: &Objects) {
        const CHECKED: &str = "manifests are checked when the scenario is loaded";
        let from_event = add_manifests(&mut Manifests::default(), objects).expect(CHECKED);
        let applied: BTreeSet<_> = from_event.workloads.into_iter().map(|workload| workload.key).collect();
        let all = add_manifests(&mut self.manifests, objects).expect(CHECKED);

        self.device_classes = all.device_classes;
        for workload in all.workloads {
            self.apply_workload(&workload, applied.contains(&workload.key));
        }
        for (key, spec) in all.daemon_sets {
            let index = *self.daemon_set_indexes.entry(key).or_insert(self.daemon_sets.len());
            match self.daemon_sets.get_mut(index) {
                Some(existing) => *existing = spec,
                None => self.daemon_sets.push(spec),
            }
        }
    }

    /// Creates or updates the app for a workload. `is_applied` is whether the current event has the workload's own
    /// manifest. If so, a changed pod template starts a rolling update.
    fn apply_workload(&mut self, workload: &Workload, is_applied: bool) {
        // The key is the workload's namespace and name.
        let name: Arc<str> = app_name(&workload.key.0, &workload.key.1).into();
        // There is one spec, unless the replicas have their own volume claims, as in a StatefulSet. Then there is one
        // for each ordinal, and the first serves as the pod template.
        let spec = PodSpec::clone(&workload.specs[0]);
        if is_applied && self.apps.get(&name).is_some_and(|app| app.spec != spec) {
            self.begin_rollout(&name);
        }

        // A new app begins with zero replicas, CPU and memory. The manifest's values are set below.
        let app = self.apps.entry(name).or_insert_with_key(|name| App::new(name, 0, 0, 0));
        app.min_available = workload.min_available.or(app.min_available);
        app.ordinal_specs = workload.specs[1..].to_vec();
        if !is_applied {
            app.spec.volumes = spec.volumes;
            return;
        }

        app.spec = spec;
        app.replicas = workload.replicas;
        app.owner_kind = workload.owner;
        app.eviction = workload.pod.eviction.clone();
        app.surges = workload.pod.surge.is_some();
        // The pods have a scheduling gate, or an annotation that tells autoscalers not to scale up for them.
        app.unschedulable_reason = if workload.pod.hold_reason.is_some() {
            Some("it has a scheduling gate, or asks for no node")
        } else {
            None
        };
    }
}
