//! Where the machines of a workload are, and how it tells them from those of other clusters.

use crate::error::DaemonError;
use crate::run::store_writer::{decode, host_name};
use ostler_config::{Configuration, OfferingConfig, PolarsConfig, WorkloadConfig, WorkloadKind};
use ostler_lifecycle::StateName;
use ostler_model::whereabouts::Vantage;
use ostler_model::{ClusterMark, OfferingId, Ownership, ProviderId, counted};
use ostler_store::Store;
use std::os::unix::fs::MetadataExt;
use std::time::UNIX_EPOCH;

/// What the planner needs to tell the workload's machines from those of other clusters.
pub(crate) fn ownership(config: &Configuration, workload: &WorkloadConfig) -> Ownership {
    let shared = config.providers.keys().filter(|id| is_shared(config, id));
    let reachable =
        config.providers.iter().filter(|(_, provider)| provider.machines().are_reachable_from_other_hosts);
    let vantage = |endpoint: String| Vantage {
        host: ClusterMark::of(&this_host()),
        endpoint,
        store: store_file(config),
    };
    // The thousands of offerings of a pool with `requirements` share its provider, and each commit writes this list.
    let site = |OfferingConfig { offering, .. }: &OfferingConfig| {
        let name = if offering.is_from_catalogue() {
            offering.pool.name.as_str().into()
        } else {
            (&offering.id).into()
        };
        Some((name, site(config, &offering.pool.provider)?))
    };
    Ownership {
        sites: workload.offerings.iter().filter_map(site).collect(),
        shared: shared.cloned().collect(),
        reachable: reachable.map(|(id, _)| id.clone()).collect(),
        vantage: match &workload.kind {
            WorkloadKind::Ray(ray) => Some(vantage(ray.address.clone())),
            WorkloadKind::Polars(service, _) => Some(vantage(service_address(service))),
            WorkloadKind::Kubernetes(_) => None,
        },
        mark: match &workload.kind {
            WorkloadKind::Polars(service, _) => Some(service_mark(service)),
            WorkloadKind::Ray(_) | WorkloadKind::Kubernetes(_) => None,
        },
    }
}

/// Would Ostler still find the machines in this store with this configuration?
///
/// # Errors
/// [`DaemonError::Unusable`] if it would take them for gone and replace them; or the store cannot be read.
pub fn check_sites(store: &dyn Store, config: &Configuration) -> Result<(), DaemonError> {
    for workload in config.workloads.iter().filter(|workload| !workload.policy.is_shadow()) {
        let (records, memory) = decode(&workload.id, &store.load(&workload.id)?);
        for (pool, before) in &memory.sites {
            let is_named = |id: &OfferingId| match memory.known_offerings.get(id) {
                Some(known) => pool.selects(known),
                None => pool.is_either(id, &id.presumed_pool().into()),
            };
            let states = records.iter().filter(|one| is_named(one.offering())).map(|one| one.state().name());
            let count = states.filter(|state| !state.is_final() && *state != StateName::Queued).count();
            // Any provider can terminate the machines of a pool that was taken out.
            let provider = workload
                .offerings
                .iter()
                .find(|one| pool.selects(&one.offering))
                .map(|one| &one.offering.pool.provider);
            let mut providers = config.providers.keys().filter(|id| provider.is_none_or(|own| own == *id));
            if count > 0 && !providers.any(|id| site(config, id).as_ref() == Some(before)) {
                let lost = counted(count, "machine");
                return Err(DaemonError::Unusable(format!(
                    "this configuration would lose the {lost} that pool {pool} of workload {} has at the provider \
                     with {before}. Restore that (`site` defaults to the provider's name), or first run `ostler down` with \
                     the earlier configuration [OSTLER-D015]",
                    workload.id
                )));
            }
        }
    }
    Ok(())
}

/// What decides which machines a provider lists, in the words that stores keep.
fn site(config: &Configuration, id: &ProviderId) -> Option<String> {
    Some(config.providers.get(id)?.stored_identity(id, &config.store.path))
}

/// Could another cluster, made from the same example, have machines with the same tags there?
fn is_shared(config: &Configuration, id: &ProviderId) -> bool {
    config.providers[id].machines().may_be_shared && !config.chosen_sites.contains(id)
}

/// Polars' protocol has no cluster id, but only one service can listen on a port of a host.
fn service_mark(service: &PolarsConfig) -> ClusterMark {
    ClusterMark::of(&format!("{} {}", this_host(), service_address(service)))
}

fn service_address(service: &PolarsConfig) -> String {
    let rest = service.rest.as_ref().map(|rest| rest.listen);
    rest.or(service.grpc.as_ref().map(|grpc| grpc.listen))
        .map(|address| address.to_string())
        .unwrap_or_default()
}

/// Host names repeat, so the machine id and the network namespace are part of the host's identity.
fn this_host() -> String {
    let machine = std::fs::read_to_string("/etc/machine-id").unwrap_or_default();
    let network = std::fs::read_link("/proc/self/ns/net").unwrap_or_default();
    format!("{} {} {}", host_name(), machine.trim(), network.display())
}

/// A file keeps its inode and its time of birth when it is renamed or its volume is mounted elsewhere. A copy does not.
fn store_file(config: &Configuration) -> Option<ClusterMark> {
    let file = std::fs::metadata(&config.store.path).ok().filter(|_| config.store.kubernetes.is_none())?;
    let born = file.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
    Some(ClusterMark::of(&format!("{} {}", file.ino(), born.as_nanos())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::configuration::reload::tests::configuration;

    #[test]
    fn only_machines_at_a_default_site_need_proof() {
        let config = configuration(
            "workloads: {w: {kind: polars, rest: {listen: '127.0.0.1:1'}, pools: {\
               group: {provider: aws, max: 1, template: {auto_scaling_group: g}}, plain: {provider: default, max: 1}}}}\n\
             providers: {aws: {type: aws, region: us-west-2}, default: {type: exec, command: x}, \
               same: {type: exec, command: x, site: same}, chosen: {type: exec, command: x, site: staging}, \
               here: {type: process, command: x}}",
        );
        let ownership = ownership(&config, &config.workloads[0]);
        assert_eq!(ownership.shared, ["aws".into(), "default".into(), "same".into()].into());
        assert_eq!(
            ownership.reachable,
            ["aws".into(), "chosen".into(), "default".into(), "same".into()].into()
        );
    }
}
