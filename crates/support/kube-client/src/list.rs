//! Lists that are read page by page.

use kube::api::{Api, ListParams};
use serde::de::DeserializeOwned;
use std::fmt::Debug;

const PAGE: u32 = 500;

/// Visits all objects, without holding more than a page of them.
///
/// # Errors
/// A page cannot be read.
pub async fn for_each_object<K: Clone + DeserializeOwned + Debug>(
    api: &Api<K>,
    params: ListParams,
    mut visit: impl FnMut(K),
) -> Result<(), kube::Error> {
    let mut params = params.limit(PAGE);
    loop {
        let page = api.list(&params).await?;
        page.items.into_iter().for_each(&mut visit);

        params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if params.continue_token.is_none() {
            return Ok(());
        }
    }
}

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
