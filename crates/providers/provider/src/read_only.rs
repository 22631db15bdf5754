//! A wrapper that blocks all mutating calls of a provider, for commands that must change nothing.

use crate::contract::{
    Capabilities, CheckFailure, DryRun, LaunchSpec, Listing, Offer, OpenLaunch, Provider, ServedPool,
};
use crate::error::ProviderError;
use async_trait::async_trait;
use ostler_model::{CloudId, CloudInstance, InstanceId, LaunchToken};
use std::path::PathBuf;
use std::sync::Arc;

/// Forwards queries to the inner provider, and rejects mutating calls. A method that is added to [`Provider`] does not
/// reach the inner provider until it is added here. The wrapper also hides the inner provider's type, so a caller
/// cannot downcast to it and call its own methods.
///
/// [`Provider::observe_nodes`] is not forwarded, because it makes the KubeRay provider annotate pods.
#[derive(Debug)]
pub struct ReadOnlyProvider(Arc<dyn Provider>);

impl ReadOnlyProvider {
    /// Wraps `inner`, whose API clients must be read-only too, because some providers clean up while they list.
    pub fn new(inner: Arc<dyn Provider>) -> Self {
        Self(inner)
    }
}

#[async_trait]
impl Provider for ReadOnlyProvider {
    async fn launch(&self, _: &LaunchSpec, _: &LaunchToken) -> Result<CloudId, ProviderError> {
        Err(ProviderError::read_only("launch"))
    }

    async fn cancel(&self, _: &OpenLaunch) -> Result<(), ProviderError> {
        Err(ProviderError::read_only("cancel"))
    }

    async fn terminate(&self, _: &CloudId) -> Result<(), ProviderError> {
        Err(ProviderError::read_only("terminate"))
    }

    async fn install(&self, _: &CloudId, _: &LaunchSpec) -> Result<(), ProviderError> {
        Err(ProviderError::read_only("install"))
    }

    fn capabilities(&self) -> Capabilities {
        self.0.capabilities()
    }

    fn configure(&self, pools: &[ServedPool]) -> Result<(), ProviderError> {
        self.0.configure(pools)
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        self.0.list().await
    }

    async fn check(&self, pools: &[ServedPool]) -> Vec<CheckFailure> {
        self.0.check(pools).await
    }

    async fn check_warnings(&self, pool: &ServedPool) -> Vec<String> {
        self.0.check_warnings(pool).await
    }

    async fn list_read_only(&self, pools: &[ServedPool]) -> Option<Vec<CloudInstance>> {
        self.0.list_read_only(pools).await
    }

    async fn dry_run(&self, spec: &LaunchSpec) -> Result<DryRun, ProviderError> {
        self.0.dry_run(spec).await
    }

    async fn offer(&self, spec: &LaunchSpec) -> Result<Offer, ProviderError> {
        self.0.offer(spec).await
    }

    fn details(&self, id: &CloudId) -> Option<String> {
        self.0.details(id)
    }

    fn launch_details(&self, instance: &InstanceId) -> Option<String> {
        self.0.launch_details(instance)
    }

    fn log_file(&self, id: &CloudId) -> Option<PathBuf> {
        self.0.log_file(id)
    }
}
