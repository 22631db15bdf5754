//! Asks the API server for every permission that the store will need.

use crate::store::{PARTS, failed, place};
use k8s_openapi::api::core::v1::ConfigMap;
use ostler_kube_client::{Connection, KubeError, Permission, object_name, require, try_create};
use ostler_store::StoreError;

/// `providers` are those that keep a [`Document`](crate::Document).
///
/// # Errors
/// `OSTLER-S009` with all permissions that are missing, or why no ConfigMap can be created.
pub async fn check_permissions(
    connection: &Connection,
    namespace: &str,
    name: &str,
    providers: &[&str],
) -> Result<(), StoreError> {
    let failed = |error| failed(&place(namespace, name), error);
    let client = connection.client().map_err(failed)?;
    let head = format!("{name}-records");
    let parts = (0..2 * PARTS).map(|n| format!("{head}-{n}"));
    let documents = providers.iter().map(|provider| object_name(&format!("{name}-provider-{provider}")));
    let needs = |verb| Permission::new(verb, "", "configmaps", Some(namespace));
    let mut wanted = vec![needs("create")];
    for object in parts.chain(documents).chain([head.clone()]) {
        wanted.extend(["get", "update"].map(|verb| needs(verb).named(&object)));
    }
    require(&client, wanted, "deploy/rbac.yaml").await.map_err(failed)?;
    let created = try_create::<ConfigMap>(&client, namespace, &head).await;
    created.map_err(|error| {
        failed(KubeError::new(&format!("create ConfigMap {head}"), &error, "to create ConfigMaps"))
    })
}
