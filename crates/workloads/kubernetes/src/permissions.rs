//! Asks the API server for every permission that Ostler will need. `deploy/rbac.yaml` grants the same.

use crate::config::Config;
use crate::error::{explain, translate};
use crate::object::{self, Kind};
use crate::publish::STATUS;
use crate::watch::{KINDS, known};
use k8s_openapi::api::coordination::v1::Lease;
use ostler_kube_client::{Permission, require, try_create};
use ostler_workload::WorkloadError;

/// `lease` is the name of the Lease, if there is one.
///
/// # Errors
/// `kubernetes.forbidden` with all permissions that are missing, or why the API server cannot be asked.
pub async fn check_permissions(config: &Config, lease: Option<&str>) -> Result<(), WorkloadError> {
    let client = config.connection.client().map_err(translate)?;
    let everywhere = |verb, kind: Kind| Permission::new(verb, kind.group, kind.plural, None);
    let own = |verb, group, resource| Permission::new(verb, group, resource, Some(&config.namespace));
    let mut wanted = Vec::new();
    for &kind in KINDS {
        let is_buffers = kind == object::BUFFERS[0];
        let versions = if is_buffers { &object::BUFFERS[..] } else { &[kind] };
        // The core group has no discovery document under `/apis`, and every cluster has it.
        if !kind.group.is_empty()
            && known(&client, versions)
                .await
                .map_err(|error| explain("list its API groups", &error))?
                .is_none()
        {
            continue;
        }
        wanted.extend(["list", "watch"].map(|verb| everywhere(verb, kind)));
        if is_buffers {
            wanted.extend(object::SCALABLES.map(|kind| everywhere("get", kind)));
        }
        if kind == object::REQUESTS && !config.shadow {
            wanted.push(Permission::new("patch", kind.group, "provisioningrequests/status", None));
        }
    }
    let lease = lease.filter(|_| !config.shadow);
    if !config.shadow {
        wanted.extend([
            everywhere("get", object::NODES),
            everywhere("patch", object::NODES),
            Permission::new("create", "", "pods/eviction", None),
            Permission::new("create", "events.k8s.io", "events", None),
            own("create", "", "configmaps").named(STATUS),
            own("patch", "", "configmaps").named(STATUS),
        ]);
    }
    if let Some(name) = lease {
        wanted.push(own("create", "coordination.k8s.io", "leases"));
        wanted.extend(["get", "update"].map(|verb| own(verb, "coordination.k8s.io", "leases").named(name)));
    }
    require(&client, wanted, "deploy/rbac.yaml").await.map_err(translate)?;
    let Some(name) = lease else { return Ok(()) };
    let created = try_create::<Lease>(&client, &config.namespace, name).await;
    created.map_err(|error| explain(&format!("create Lease {}/{name}", config.namespace), &error))
}
