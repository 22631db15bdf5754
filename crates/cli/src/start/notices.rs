//! What a new Ostler leaves alone, such as machines without proof of ownership. Nobody reads its log at that moment.

use crate::api::Api;
use crate::args::ApiArgs;
use crate::processes::POLL;
use ostler_config::Configuration;
use ostler_wire::Status;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

/// How long to wait for the first listings. `ostler status` shows later what they have found.
const PATIENCE: Duration = Duration::from_secs(20);

/// The notices of `ostler status`, once a plan has seen the machines of every provider.
pub(super) fn first(configuration: &Configuration) -> Vec<String> {
    let mut address = configuration.api.listen;
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    let args = ApiArgs { api: format!("http://{address}"), token_file: configuration.api.token_file.clone() };
    let Ok(api) = Api::new(&args) else { return Vec::new() };
    let (begun, mut listed_by) = (Instant::now(), None);
    while let Ok(status) = api.status() {
        let listed = status.providers.iter().filter(|provider| provider.listed_at.is_some()).count();
        if listed >= configuration.providers.len() {
            listed_by.get_or_insert(status.at);
        }
        // A workload is missing from the status until it has been observed once.
        let has_all = status.workloads.len() >= configuration.workloads.len();
        let is_planned = has_all && listed_by.is_some_and(|at| has_planned_since(&status, at));
        if is_planned || begun.elapsed() > PATIENCE {
            // Those about the configuration were printed when it was read.
            let is_new = |notice: &String| !configuration.warnings.contains(notice);
            return status.notices.into_iter().filter(is_new).collect();
        }
        std::thread::sleep(POLL);
    }
    Vec::new()
}

fn has_planned_since(status: &Status, at: ostler_model::Timestamp) -> bool {
    let mut observed = status.workloads.iter().filter(|workload| workload.failure.is_none());
    observed.all(|workload| workload.report.as_ref().is_some_and(|report| report.at >= at))
}
