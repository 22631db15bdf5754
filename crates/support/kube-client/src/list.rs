//! Lists Kubernetes objects with pagination, so that no single response is too large.

use kube::api::{Api, ListParams};
use serde::de::DeserializeOwned;
use std::fmt::Debug;

const PAGE_SIZE: u32 = 500;

/// Calls `visit` for each matching object. Only one page is in memory at a time.
///
/// # Errors
/// A page cannot be read.
pub async fn for_each_object<K: Clone + DeserializeOwned + Debug>(
    api: &Api<K>,
    params: ListParams,
    mut visit: impl FnMut(K),
) -> Result<(), kube::Error> {
    let mut params = params.limit(PAGE_SIZE);
    loop {
        let page = api.list(&params).await?;
        for object in page.items {
            visit(object);
        }

        params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if params.continue_token.is_none() {
            return Ok(());
        }
    }
}

/// Returns all matching objects.
///
/// # Errors
/// A page cannot be read.
pub async fn list_all<K: Clone + DeserializeOwned + Debug>(
    api: &Api<K>,
    params: ListParams,
) -> Result<Vec<K>, kube::Error> {
    let mut objects = Vec::new();
    for_each_object(api, params, |object| objects.push(object)).await?;
    Ok(objects)
}
