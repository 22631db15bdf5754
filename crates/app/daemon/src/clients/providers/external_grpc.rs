//! Creates a provider of type `externalgrpc`, which speaks Cluster Autoscaler's gRPC protocol for cloud providers.
//!
//! That provider has state of its own, which must survive a restart. The state is kept beside Ostler's own state store:
//! in a JSON file next to the store's file, or in a ConfigMap (a [`Document`]) if the store is in Kubernetes.

use super::{OpenResult, running_of_type};
use crate::clients::connections::Providers;
use crate::error::DaemonError;
use crate::process::process_name;
use crate::run::store_writer::open_kubernetes_store;
use ostler_config::{ClusterStore, Configuration, ExternalGrpcConfig};
use ostler_model::{Access, ProviderId};
use ostler_provider_externalgrpc::{Config, ExternalGrpcProvider, Storage};
use ostler_store::LeaderError;
use ostler_store_kubernetes::Document;
use std::io;
use std::sync::Arc;

/// Creates the provider `id`. If one of the `running` providers owns its state, the new one continues with that state.
pub(super) fn open(
    config: &Configuration,
    id: &ProviderId,
    settings: ExternalGrpcConfig,
    running: &Providers,
    access: Access,
) -> OpenResult {
    let mut state_file = config.store.path.with_extension("").into_os_string();
    state_file.push(format!("-{id}.json"));
    let mut provider_config = Config::new(settings, state_file.into(), access)?;

    // Opening the state in Kubernetes takes ownership of it, so a read-only provider does without it.
    let storage = match &config.store.kubernetes {
        Some(store) if access.may_write() => Some(KubernetesStorage::open(id, store)?),
        _ => None,
    };
    if let Some(storage) = &storage {
        provider_config.state_file = storage.0.location();
    }

    for provider in running_of_type::<ExternalGrpcProvider>(running) {
        if let Some(provider) = provider.reconfigured(provider_config.clone())? {
            return Ok(Arc::new(provider));
        }
    }

    let provider = match storage {
        Some(storage) => ExternalGrpcProvider::open_with(provider_config, Arc::new(storage))?,
        // This call is async, but waits only for a file, so blocking on it is harmless.
        None => block_on(ExternalGrpcProvider::open(provider_config))?,
    };
    Ok(Arc::new(provider))
}

/// Runs a future to completion from synchronous code on a thread of the Tokio runtime.
fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(future))
}

/// Keeps the provider's state in a document of the store in Kubernetes.
#[derive(Debug)]
struct KubernetesStorage(Document);

impl KubernetesStorage {
    /// Takes ownership of the document of the provider `id`. Fails if another Ostler process holds it.
    fn open(id: &ProviderId, store: &ClusterStore) -> Result<Self, DaemonError> {
        // The 1 is the length of the store's event journal, which is not used here.
        let document = open_kubernetes_store(store, 1)
            .map_err(LeaderError::from)
            .and_then(|store| Document::open(&store, id.as_str(), &process_name()));
        match document {
            Ok(document) => Ok(Self(document)),
            Err(LeaderError::HeldBy { holder, .. }) => {
                Err(DaemonError::Unusable(format!("provider {id}: {holder} uses it [OSTLER-P303]")))
            }
            Err(error) => Err(error.into()),
        }
    }
}

impl Storage for KubernetesStorage {
    fn load(&self) -> io::Result<Option<Vec<u8>>> {
        Ok(self.0.load().map_err(io::Error::other)?.map(String::into_bytes))
    }

    fn save(&self, bytes: &[u8]) -> io::Result<()> {
        self.0.save(&String::from_utf8_lossy(bytes)).map_err(io::Error::other)
    }
}
