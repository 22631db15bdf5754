//! Checks in advance that Ostler has all the RBAC permissions that it needs to keep its state in ConfigMaps (the
//! Kubernetes store).

use crate::store::{PARTS, kube_error, location};
use k8s_openapi::api::core::v1::ConfigMap;
use ostler_kube_client::{Connection, KubeError, Permission, object_name, require_permissions, try_create};
use ostler_store::StoreError;

/// Checks the permissions on the ConfigMaps of the store `name`, and of the `providers` that keep a
/// [`Document`](crate::Document).
///
/// # Errors
/// `OSTLER-S009`, with all missing permissions or with the reason why no ConfigMap can be created.
pub async fn check_permissions(
    connection: &Connection,
    namespace: &str,
    name: &str,
    providers: &[&str],
) -> Result<(), StoreError> {
    let to_error = |error| kube_error(&location(namespace, name), error);
    let client = connection.client().map_err(to_error)?;

    // The head ConfigMap holds the latest commits. Snapshots alternate between two sets of `PARTS` ConfigMaps.
    let head = format!("{name}-records");
    let parts = (0..2 * PARTS).map(|n| format!("{head}-{n}"));
    let documents = providers.iter().map(|provider| object_name(&format!("{name}-provider-{provider}")));
    let permission = |verb| Permission::new(verb, "", "configmaps", Some(namespace));
    // RBAC cannot restrict `create` to certain names, but it can restrict `get` and `update`.
    let mut required = vec![permission("create")];
    for object in parts.chain(documents).chain([head.clone()]) {
        required.extend(["get", "update"].map(|verb| permission(verb).named(&object)));
    }
    require_permissions(&client, required, "deploy/rbac.yaml").await.map_err(to_error)?;

    // Even with the permissions, a quota or an admission policy may forbid new ConfigMaps.
    let created = try_create::<ConfigMap>(&client, namespace, &head).await;
    created.map_err(|error| {
        to_error(KubeError::new(&format!("create ConfigMap {head}"), &error, "to create ConfigMaps"))
    })
}
