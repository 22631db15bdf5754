//! Fetches the first notices (general warnings in the status) of a newly started Ostler, such as about machines that
//! may belong to another cluster. `ostler start` prints them, because the user is unlikely to read the log at that
//! moment.

use crate::api::Api;
use crate::args::ApiArgs;
use crate::processes::POLL_INTERVAL;
use ostler_config::Configuration;
use ostler_wire::Status;
use std::time::{Duration, Instant};

/// How long to wait for the providers' first listings. Notices that appear later are shown by `ostler status`.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Polls the status until a plan has included the machines of every provider, or until [`TIMEOUT`], and returns its
/// notices. Returns none if the API cannot be reached.
pub(super) fn wait_for_notices(configuration: &Configuration) -> Vec<String> {
    let address = crate::local_config::api_address(configuration);
    let args = ApiArgs { api: format!("http://{address}"), token_file: configuration.api.token_file.clone() };
    let Ok(api) = Api::new(&args) else { return Vec::new() };

    let started = Instant::now();
    let mut all_listed_at = None;
    while let Ok(status) = api.status() {
        let listed = status.providers.iter().filter(|provider| provider.listed_at.is_some()).count();
        if listed >= configuration.providers.len() {
            all_listed_at.get_or_insert(status.at);
        }
        // A workload is missing from the status until it has been observed once.
        let has_all_workloads = status.workloads.len() >= configuration.workloads.len();
        let is_planned = has_all_workloads && all_listed_at.is_some_and(|at| has_planned_since(&status, at));
        if is_planned || started.elapsed() > TIMEOUT {
            // The configuration's own warnings were already printed when it was read.
            let is_new = |notice: &String| !configuration.warnings.contains(notice);
            return status.notices.into_iter().filter(is_new).collect();
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Vec::new()
}

/// Whether every workload that can be observed has a plan from `at` or later.
fn has_planned_since(status: &Status, at: ostler_model::Timestamp) -> bool {
    let mut observed = status.workloads.iter().filter(|workload| workload.failure.is_none());
    observed.all(|workload| workload.report.as_ref().is_some_and(|report| report.at >= at))
}
