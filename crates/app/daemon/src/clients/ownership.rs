//! Collects the facts by which the planner tells a workload's machines from those of other clusters, and checks at
//! startup that the configuration still finds the machines in the store.
//!
//! Both depend on each provider's *location*: the settings that decide which machines it lists, such as its `site`,
//! which is the name that it tags its machines with. The planner stores the location of each pool with its own state,
//! in [`Memory::sites`].
//!
//! An instance record is Ostler's stored state of one machine, an offering is one kind of machine of a pool, and a
//! [`ClusterMark`] is a short hash that identifies a cluster, host or file.

use crate::error::DaemonError;
use crate::process::host_name;
use crate::run::store_writer::decode_records;
use ostler_config::{Configuration, OfferingConfig, PolarsConfig, WorkloadConfig, WorkloadKind};
use ostler_lifecycle::{Instance, StateName};
use ostler_model::location::ObserverLocation;
use ostler_model::{ClusterMark, Ownership, PoolRef, ProviderId, pluralize};
use ostler_planner::Memory;
use ostler_store::Store;
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::time::UNIX_EPOCH;

/// Builds the part of a workload's policy with which the planner decides whether a machine belongs to the workload.
pub(crate) fn for_workload(config: &Configuration, workload: &WorkloadConfig) -> Ownership {
    // The thousands of offerings of a pool with `requirements` share one provider, and each commit writes this map. So
    // they get one entry, under the name of their pool.
    let mut sites = BTreeMap::new();
    for OfferingConfig { offering, .. } in &workload.offerings {
        let name: PoolRef = if offering.is_from_catalogue() {
            offering.pool.name.as_str().into()
        } else {
            (&offering.id).into()
        };
        if let Some(location) = provider_location(config, &offering.pool.provider) {
            sites.insert(name, location);
        }
    }

    // `shared` providers may list another cluster's machines under the same tags. `reachable` ones can also be called
    // by an Ostler on another host, so a copied configuration would list this cluster's machines.
    let shared = config.providers.keys().filter(|id| may_list_other_clusters(config, id));
    let reachable = config
        .providers
        .iter()
        .filter(|(_, provider)| provider.listing_properties().are_reachable_from_other_hosts);
    Ownership {
        sites,
        shared_providers: shared.cloned().collect(),
        reachable_providers: reachable.map(|(id, _)| id.clone()).collect(),
        observer: match &workload.kind {
            WorkloadKind::Ray(ray) => Some(observer(config, ray.address.clone())),
            WorkloadKind::Polars(service, _) => Some(observer(config, polars_address(service))),
            // A Kubernetes cluster reports its own id.
            WorkloadKind::Kubernetes(_) => None,
        },
        mark: match &workload.kind {
            WorkloadKind::Polars(service, _) => Some(polars_cluster_mark(service)),
            WorkloadKind::Ray(_) | WorkloadKind::Kubernetes(_) => None,
        },
    }
}

/// Checks that with this configuration, Ostler would still find the machines that the store has records of.
///
/// # Errors
/// [`DaemonError::Unusable`] if a provider's location has changed, so that Ostler would consider its machines lost and
/// replace them. [`DaemonError::Store`] if the store cannot be read.
pub fn check_provider_locations(store: &dyn Store, config: &Configuration) -> Result<(), DaemonError> {
    for workload in config.workloads.iter().filter(|workload| !workload.policy.is_shadow()) {
        let (records, memory) = decode_records(&workload.id, &store.load(&workload.id)?);
        for (pool, location) in &memory.sites {
            let count = count_machines(&records, &memory, pool);
            if count > 0 && !provider_has_location(config, workload, pool, location) {
                let lost = pluralize(count, "machine");
                return Err(DaemonError::Unusable(format!(
                    "this configuration would lose the {lost} that pool {pool} of workload {} has at the provider \
                     with {location}. Restore that (`site` defaults to the provider's name), or first run `ostler down` with \
                     the earlier configuration [OSTLER-D015]",
                    workload.id
                )));
            }
        }
    }
    Ok(())
}

/// Counts the instance records of a pool whose machine exists or has been requested.
fn count_machines(records: &[Instance], memory: &Memory, pool: &PoolRef) -> usize {
    let mut count = 0;
    for record in records {
        // If the planner does not remember the offering, its id is the only hint of its pool.
        let id = record.offering();
        let is_in_pool = match memory.known_offerings.get(id) {
            Some(offering) => pool.selects(offering),
            None => pool.names_offering_or_pool(id, &id.presumed_pool().into()),
        };
        let state = record.state().name();
        if is_in_pool && !state.is_final() && state != StateName::Queued {
            count += 1;
        }
    }
    count
}

/// Whether the provider that would now be asked for the machines of `pool` has the stored `location`.
fn provider_has_location(
    config: &Configuration,
    workload: &WorkloadConfig,
    pool: &PoolRef,
    location: &str,
) -> bool {
    let has_location = |id: &ProviderId| provider_location(config, id).as_deref() == Some(location);
    let selected = workload.offerings.iter().find(|configured| pool.selects(&configured.offering));
    match selected.cloned().or_else(|| workload.offering(&pool.as_str().into())) {
        Some(configured) => has_location(&configured.offering.pool.provider),
        // The machines of a pool that was removed from the configuration can be terminated through any provider.
        None => config.providers.keys().any(has_location),
    }
}

/// The settings that decide which machines a provider lists, as the text that stores keep. `None` if the provider is
/// not configured.
fn provider_location(config: &Configuration, id: &ProviderId) -> Option<String> {
    Some(config.providers.get(id)?.stored_identity(id, &config.store.path))
}

/// Whether the provider could list machines of another cluster under the same tags. That can happen if the user has
/// kept the default `site`, and set up two clusters from the same example.
fn may_list_other_clusters(config: &Configuration, id: &ProviderId) -> bool {
    config.providers[id].listing_properties().may_be_shared && !config.providers_with_custom_site.contains(id)
}

/// Describes from which host, and with which store, this process observes the cluster at `endpoint`. From a change of
/// these, the planner can tell that a store was copied, or is used for another cluster.
fn observer(config: &Configuration, endpoint: String) -> ObserverLocation {
    ObserverLocation {
        host: ClusterMark::from_identity(&host_identity()),
        endpoint,
        store: store_file_identity(config),
    }
}

/// A substitute for the cluster id that Polars' protocol does not have. The host and the address identify a scaling
/// service, because only one can listen there.
fn polars_cluster_mark(service: &PolarsConfig) -> ClusterMark {
    ClusterMark::from_identity(&format!("{} {}", host_identity(), polars_address(service)))
}

/// The address of a Polars scaling service: that of its REST endpoint, or else of its gRPC endpoint, or else empty.
fn polars_address(service: &PolarsConfig) -> String {
    match (&service.rest, &service.grpc) {
        (Some(rest), _) => rest.listen.to_string(),
        (None, Some(grpc)) => grpc.listen.to_string(),
        (None, None) => String::new(),
    }
}

/// Identifies this host. Host names are not unique, so the machine id and the network namespace are included.
fn host_identity() -> String {
    let machine = std::fs::read_to_string("/etc/machine-id").unwrap_or_default();
    let network = std::fs::read_link("/proc/self/ns/net").unwrap_or_default();
    format!("{} {} {}", host_name(), machine.trim(), network.display())
}

/// Identifies the store's file by its inode and creation time. Both survive a rename, and mounting the volume
/// elsewhere, but a copy gets new ones. `None` if the store is in Kubernetes, or the file cannot be found.
fn store_file_identity(config: &Configuration) -> Option<ClusterMark> {
    if config.store.kubernetes.is_some() {
        return None;
    }
    let file = std::fs::metadata(&config.store.path).ok()?;
    let created = file.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
    Some(ClusterMark::from_identity(&format!("{} {}", file.ino(), created.as_nanos())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::configuration::reload::tests::configuration;

    #[test]
    fn only_machines_at_a_default_site_need_proof_of_ownership() {
        let config = configuration(
            "workloads: {w: {kind: polars, rest: {listen: '127.0.0.1:1'}, pools: {\
               group: {provider: aws, max: 1, template: {auto_scaling_group: g}}, plain: {provider: default, max: 1}}}}\n\
             providers: {aws: {type: aws, region: us-west-2}, default: {type: exec, command: x}, \
               same: {type: exec, command: x, site: same}, chosen: {type: exec, command: x, site: staging}, \
               here: {type: process, command: x}}",
        );
        let ownership = for_workload(&config, &config.workloads[0]);
        assert_eq!(ownership.shared_providers, ["aws".into(), "default".into(), "same".into()].into());
        assert_eq!(
            ownership.reachable_providers,
            ["aws".into(), "chosen".into(), "default".into(), "same".into()].into()
        );
    }
}
