//! Which providers a workload may share with other clusters, and how it tells its own machines apart there.

use crate::store_writer::host_name;
use ostler_config::{Configuration, PolarsConfig, ProviderConfig, WorkloadConfig, WorkloadKind};
use ostler_model::{ClusterMark, Ownership, ProviderId};

/// What the planner needs to tell the workload's machines from those of other clusters.
pub(crate) fn ownership(config: &Configuration, workload: &WorkloadConfig) -> Ownership {
    let shared = config.providers.keys().filter(|id| is_shared(config, id));
    let groups = workload.pools.iter().filter(|pool| {
        matches!(config.providers.get(&pool.pool.provider), Some(ProviderConfig::Aws(_)))
            && pool.template["auto_scaling_group"].is_string()
    });
    Ownership {
        shared: shared.cloned().collect(),
        exclusive_pools: groups.map(|pool| pool.pool.id.clone()).collect(),
        mark: match &workload.kind {
            WorkloadKind::Polars(service, _) => Some(service_mark(service)),
            WorkloadKind::Ray(_) | WorkloadKind::Kubernetes(_) => None,
        },
    }
}

/// Could another cluster, made from the same example, have machines with the same tags there?
fn is_shared(config: &Configuration, id: &ProviderId) -> bool {
    use ProviderConfig as P;
    match config.providers[id] {
        P::Aws(_) | P::Exec(_) | P::Pods(_) | P::Ray(_) | P::Slurm(_) | P::Ssh(_) | P::Webhook(_) => {
            !config.chosen_sites.contains(id)
        }
        // Their machines are in a group that the configuration names, in the cluster itself, or in a locked directory.
        P::ClusterApi(_)
        | P::ExternalGrpc(_)
        | P::KubeRay(_)
        | P::Kwok(_)
        | P::NodeClaims(_)
        | P::Process(_) => false,
    }
}

/// Polars' protocol has no cluster id, but only one service can listen on a port of a host. Host names repeat, so the
/// machine id and the network namespace are part of the host's identity.
fn service_mark(service: &PolarsConfig) -> ClusterMark {
    let machine = std::fs::read_to_string("/etc/machine-id").unwrap_or_default();
    let network = std::fs::read_link("/proc/self/ns/net").unwrap_or_default();
    let rest = service.rest.as_ref().map(|rest| rest.listen);
    let address = rest.or(service.grpc.as_ref().map(|grpc| grpc.listen)).map(|address| address.to_string());
    let (host, machine, network) = (host_name(), machine.trim(), network.display());
    ClusterMark::of(&format!("{host} {machine} {network} {}", address.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reload::tests::configuration;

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
        assert_eq!(ownership.exclusive_pools, ["group".into()].into());
    }
}
