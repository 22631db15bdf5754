//! Opens a provider of type `externalgrpc`, whose ledger is kept beside the store.

use super::{Opened, of_type};
use crate::clients::connections::Providers;
use crate::error::DaemonError;
use crate::run::store_writer::{in_cluster, process_name};
use ostler_config::{ClusterStore, Configuration, ExternalGrpcConfig};
use ostler_model::{Access, ProviderId};
use ostler_provider_externalgrpc::{Config, ExternalGrpcProvider, Storage};
use ostler_store::LeaderError;
use ostler_store_kubernetes::Document;
use std::io;
use std::sync::Arc;

pub(super) fn open(
    all: &Configuration,
    id: &ProviderId,
    settings: ExternalGrpcConfig,
    running: &Providers,
    access: Access,
) -> Opened {
    let mut state_file = all.store.path.with_extension("").into_os_string();
    state_file.push(format!("-{id}.json"));
    let mut config = Config::new(settings, state_file.into(), access)?;

    // Opening a ledger in the cluster takes it over, so a read-only provider does without it.
    let store = all.store.kubernetes.as_ref().filter(|_| access.may_write());
    let ledger = store.map(|store| ledger_in_cluster(id, store)).transpose()?;
    if let Some(ledger) = &ledger {
        config.state_file = ledger.0.place();
    }

    for provider in of_type::<ExternalGrpcProvider>(running) {
        if let Some(provider) = provider.reconfigured(config.clone())? {
            return Ok(Arc::new(provider));
        }
    }
    let opened = match ledger {
        Some(ledger) => ExternalGrpcProvider::open_with(config, Arc::new(ledger)),
        None => wait_here(ExternalGrpcProvider::open(config)),
    };
    Ok(Arc::new(opened?))
}

/// Opening it is async, though it waits for nothing but a file.
fn wait_here<T>(future: impl Future<Output = T>) -> T {
    tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(future))
}

/// What the provider must remember, beside the records.
#[derive(Debug)]
struct Ledger(Document);

impl Storage for Ledger {
    fn load(&self) -> io::Result<Option<Vec<u8>>> {
        Ok(self.0.load().map_err(io::Error::other)?.map(String::into_bytes))
    }

    fn save(&self, bytes: &[u8]) -> io::Result<()> {
        self.0.save(&String::from_utf8_lossy(bytes)).map_err(io::Error::other)
    }
}

fn ledger_in_cluster(id: &ProviderId, store: &ClusterStore) -> Result<Ledger, DaemonError> {
    let opened = in_cluster(store, 1).map_err(LeaderError::from);
    let ledger = opened.and_then(|store| Document::open(&store, id.as_str(), &process_name()));
    ledger.map(Ledger).map_err(|error| match error {
        LeaderError::HeldBy { holder, .. } => {
            DaemonError::Unusable(format!("provider {id}: {holder} uses it [OSTLER-P303]"))
        }
        error => error.into(),
    })
}
