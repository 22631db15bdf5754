//! Answers the HTTP API from the [`StatusStore`]. The full status is assembled here, when somebody asks for it.

use super::{StatusStore, WorkloadEntry};
use crate::clock::now;
use ostler_console::{Counters, Journal, JournalLine, ReadModel, ownership_notices};
use ostler_engine::Source;
use ostler_model::{InstanceId, Node, Timestamp, WorkloadId};
use ostler_planner::Report;
use ostler_wire::archive::Archive;
use ostler_wire::{NodeStatusLine, ProviderStatus, Status, WorkloadStatus};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Instant;

impl ReadModel for StatusStore {
    fn handover_response(&self) -> serde_json::Value {
        self.handover_response.lock().clone()
    }

    fn status(&self) -> Status {
        let mut notices = self.watchdog.lock().problems();

        // Copy what is needed under the lock, and do the expensive work after releasing it, so that the main loop does
        // not have to wait.
        let state = self.state.lock();
        let entries: Vec<WorkloadEntry> = state.workloads.values().cloned().collect();
        let providers = state.providers.values().cloned().collect();
        notices.extend(state.notices());
        let accepts_actions =
            self.connections.config().is_some_and(|config| config.api.admin_token_file.is_some());
        // Without an admin token, `ostler adopt` writes to the store itself, so this process must be stopped first.
        let must_stop_to_adopt = !accepts_actions;
        for entry in &entries {
            if let Some(plan) = &entry.plan {
                notices.extend(ownership_notices(
                    &entry.status.workload,
                    &plan.report,
                    &state.adopt_options,
                    must_stop_to_adopt,
                ));
            }
        }
        let savings: BTreeMap<_, _> =
            state.savings.iter().map(|(id, history)| (id.clone(), history.lines.clone())).collect();
        drop(state);

        notices.extend(self.archive.notice());
        notices.extend(self.stale_scheduler_warnings());
        notices.extend(self.connections.warnings());

        // Without this, a new leader would seem to have no workload and no problem.
        let config = self.connections.config();
        for workload in config.iter().flat_map(|config| &config.workloads) {
            if entries.iter().all(|entry| entry.status.workload != workload.id) {
                notices.push(format!(
                    "Ostler has just begun to lead, and does not know workload {} yet",
                    workload.id
                ));
            }
        }
        let following = config.as_ref().and_then(|config| config.following.as_ref());

        let mut workloads = Vec::new();
        for entry in entries {
            let savings_lines = savings.get(&entry.status.workload);
            workloads.push(self.workload_status(entry, savings_lines));
        }
        Status {
            format: Status::FORMAT,
            ostler: env!("CARGO_PKG_VERSION").to_owned(),
            configuration: None,
            differences: following.map(|following| following.current_differences()).unwrap_or_default(),
            started_at: self.started_at,
            at: now(),
            notices,
            workloads,
            providers,
            days: self.archive.days(),
        }
    }

    fn counters(&self) -> Counters {
        let plan_delays = self.watchdog.lock().delays(Instant::now());
        let state = self.state.lock();
        let pods = state
            .workloads
            .keys()
            .filter_map(|id| Some((id.to_string(), self.connections.workload(id)?.workload.pod_counts()?)));
        let cache_ages = state
            .workloads
            .keys()
            .filter_map(|id| Some((id.to_string(), self.connections.workload(id)?.workload.cache_ages())));
        Counters {
            pods: pods.collect(),
            cache_ages: cache_ages.collect(),
            plan_delays,
            costs: self.archive.costs(),
            ..state.counters.clone()
        }
    }

    /// The liveness probe fails if the main loop hangs, or if planning is stuck for every workload.
    fn liveness(&self) -> Result<(), String> {
        if let Some(time) = self.heartbeat.hung_for() {
            return Err(format!("the main loop has been stuck for {} s", time.as_secs()));
        }
        // The probe needs no token, so its response must not name the workloads.
        if self.watchdog.lock().is_stuck() {
            return Err("planning has hung or failed for at least 10 minutes".to_owned());
        }
        Ok(())
    }

    fn version(&self) -> u64 {
        self.version.load(Ordering::Relaxed)
    }

    fn recent_entries(&self) -> Vec<JournalLine> {
        self.state.lock().recent_lines.iter().cloned().collect()
    }

    fn archive(&self) -> Option<(Archive, Timestamp)> {
        Some((self.archive.snapshot(), now()))
    }

    fn journal(&self) -> Option<Journal> {
        let reader = self.journal.get()?.clone();
        Some(Box::new(move |query| reader.read(query)))
    }

    /// The readiness probe passes if the latest poll of every workload and provider has succeeded, and every workload
    /// has a plan.
    fn readiness(&self) -> Result<(), String> {
        let state = self.state.lock();
        for (source, _) in self.connections.sources() {
            match source {
                Source::Workload(id) => match state.workloads.get(&id) {
                    Some(WorkloadEntry { status: WorkloadStatus { failure: Some(failure), .. }, .. }) => {
                        return Err(format!("workload {id}: {failure}"));
                    }
                    // Until then, the status after `helm install --wait` would call Karpenter's nodes unmanaged.
                    Some(entry) if entry.awaits_first_preview() => {
                        return Err(format!("workload {id}: the handover is not previewed yet"));
                    }
                    Some(entry) if entry.plan.is_some() => {}
                    _ => return Err(format!("workload {id}: not planned yet")),
                },
                Source::Provider(id) => match state.providers.get(&id) {
                    Some(ProviderStatus { failure: Some(failure), .. }) => {
                        return Err(format!("provider {id}: {failure}"));
                    }
                    Some(_) => {}
                    None => return Err(format!("provider {id}: not listed yet")),
                },
            }
        }
        Ok(())
    }
}

impl StatusStore {
    /// Assembles the full status of a workload. `savings_lines` summarize its savings estimate, in shadow mode.
    fn workload_status(&self, entry: WorkloadEntry, savings_lines: Option<&Vec<String>>) -> WorkloadStatus {
        let WorkloadEntry { status, nodes, cluster, plan, previews, .. } = entry;
        let specs = cluster.as_ref().map_or(&[][..], |cluster| &cluster.specs);
        let mut report = plan.map(|plan| plan.report.published_with(&status.demand, specs));
        if let Some(report) = &mut report
            && let Some(lines) = savings_lines
        {
            // `would` lists what Ostler would do outside shadow mode. The savings come first.
            report.would.splice(..0, lines.iter().cloned());
        }

        // The nodes of a Polars workload are derived from the providers' listings, which may include the workers of
        // other clusters. Leave those out.
        let unowned: BTreeSet<_> =
            report.iter().flat_map(|report| &report.unowned).map(|machine| &machine.cloud).collect();
        let nodes = nodes
            .iter()
            .filter(|node| node.cloud.as_ref().is_none_or(|id| !unowned.contains(id)))
            .map(|node| NodeStatusLine {
                node: node.clone(),
                details: self.node_details(&status.workload, node),
                cordoned: false,
                preview: previews.as_ref().and_then(|previews| previews.get(&node.id)).cloned(),
            })
            .collect();

        let details = self.launch_details(&status.workload, report.as_ref());
        let mut status = WorkloadStatus { nodes, details, report, ..status };
        if let Some(cluster) = cluster {
            status.fill_from_cluster(&cluster);
        }
        status
    }

    /// The provider's hint on where to find out more about a node's machine, if it has one.
    fn node_details(&self, workload: &WorkloadId, node: &Node) -> Option<String> {
        let offering = node.offering.as_ref()?;
        let machine = node.cloud.as_ref()?;
        self.connections
            .providers_for(workload, offering)
            .iter()
            .find_map(|provider| provider.details(machine))
    }

    /// The providers' details on the launches and machines whose nodes have not joined.
    fn launch_details(&self, workload: &WorkloadId, report: Option<&Report>) -> BTreeMap<InstanceId, String> {
        let mut details_by_record = BTreeMap::new();
        let Some(report) = report else { return details_by_record };
        for record in report.instances.iter().filter(|record| record.node.is_none()) {
            let providers = self.connections.providers_for(workload, &record.offering);
            let details = providers.iter().find_map(|provider| match &record.cloud {
                Some(machine) => provider.details(machine),
                None => provider.launch_details(&record.instance),
            });
            if let Some(details) = details {
                details_by_record.insert(record.instance.clone(), details);
            }
        }
        details_by_record
    }

    /// A warning for each Polars scheduler that has stopped reading how many workers it may have.
    fn stale_scheduler_warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for (id, client) in self.connections.workloads() {
            if let Some(requests) = client.workload.scale_requests()
                && let Some(time) = requests.unread_for()
            {
                warnings.push(format!(
                    "The scheduler of workload {id} has not read `scale_config` for {} minutes. It stops after five failures in a \
                     row, and then does not notice new limits: restart it",
                    time.as_secs() / 60
                ));
            }
        }
        warnings
    }
}
