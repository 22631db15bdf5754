//! Checks in advance that Ostler has every RBAC permission that it will need. `deploy/rbac.yaml` grants the same ones.

use crate::config::Config;
use crate::error::{request_error, to_workload_error};
use crate::object::{self, Kind};
use crate::publish::STATUS_CONFIG_MAP;
use crate::watch::{KINDS, served_version};
use k8s_openapi::api::coordination::v1::Lease;
use ostler_kube_client::{Permission, require_permissions, try_create};
use ostler_workload::WorkloadError;

/// Checks the permissions for this configuration. `lease` is the name of the Lease, if leader election uses one. Its
/// creation is also tried as a dry run. In shadow (read-only) mode, only the permissions to read are checked.
///
/// # Errors
/// `kubernetes.forbidden` with all missing permissions, or the error of a failed request.
pub async fn check_permissions(config: &Config, lease: Option<&str>) -> Result<(), WorkloadError> {
    let client = config.connection.client().map_err(to_workload_error)?;
    let cluster_wide = |verb, kind: Kind| Permission::new(verb, kind.group, kind.plural, None);
    let namespaced = |verb, group, resource| Permission::new(verb, group, resource, Some(&config.namespace));
    let mut required = Vec::new();

    // Ostler reads each watched kind that the cluster has.
    for &kind in KINDS {
        // CapacityBuffers have several API versions, and Ostler also reads the objects that their `scalableRef` names.
        let is_buffers = kind == object::CAPACITY_BUFFERS[0];
        let versions = if is_buffers { &object::CAPACITY_BUFFERS[..] } else { &[kind] };
        // The core group has no discovery document under `/apis`, but every cluster has it.
        if !kind.group.is_empty() {
            let served = served_version(&client, versions).await;
            if served.map_err(|error| request_error("list its API groups", &error))?.is_none() {
                continue;
            }
        }
        required.extend(["list", "watch"].map(|verb| cluster_wide(verb, kind)));
        if is_buffers {
            required.extend(object::SCALABLES.map(|kind| cluster_wide("get", kind)));
        }
        if kind == object::PROVISIONING_REQUESTS && !config.shadow {
            required.push(Permission::new("patch", kind.group, "provisioningrequests/status", None));
        }
    }

    // Shadow mode writes nothing, and takes no Lease.
    let lease = if config.shadow { None } else { lease };
    if !config.shadow {
        required.extend([
            cluster_wide("get", object::NODES),
            cluster_wide("patch", object::NODES),
            Permission::new("create", "", "pods/eviction", None),
            Permission::new("create", "events.k8s.io", "events", None),
            namespaced("create", "", "configmaps").named(STATUS_CONFIG_MAP),
            namespaced("patch", "", "configmaps").named(STATUS_CONFIG_MAP),
        ]);
    }
    if let Some(name) = lease {
        required.push(namespaced("create", "coordination.k8s.io", "leases"));
        required.extend(
            ["get", "update"].map(|verb| namespaced(verb, "coordination.k8s.io", "leases").named(name)),
        );
    }
    require_permissions(&client, required, "deploy/rbac.yaml").await.map_err(to_workload_error)?;

    // A dry run also finds a missing namespace, a quota or an admission rule that would block the Lease.
    let Some(name) = lease else { return Ok(()) };
    let created = try_create::<Lease>(&client, &config.namespace, name).await;
    created.map_err(|error| request_error(&format!("create Lease {}/{name}", config.namespace), &error))
}
