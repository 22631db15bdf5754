//! Keeps the persistent state of a provider (a component that launches machines) in a ConfigMap of its own, next to the
//! [`KubernetesStore`] that holds the rest of Ostler's state.

use crate::config_maps::ConfigMaps;
use crate::format::{BODY_BYTES_MAX, new_config_map, pack, read_body, unpack};
use crate::store::{KubernetesStore, decode_error, kube_error};
use k8s_openapi::api::core::v1::ConfigMap;
use ostler_kube_client::{ErrorCause, KubeError, object_name};
use ostler_store::{LeaderError, StoreError};
use parking_lot::Mutex;
use std::path::PathBuf;

/// The key in the ConfigMap's `data` that names the process that wrote it last.
const OWNER_KEY: &str = "owner";

/// A provider's state, stored as text in one ConfigMap.
///
/// Only the replica that is the store's leader may write it. Once a new leader has loaded the document, saves by
/// earlier leaders fail.
#[derive(Debug)]
pub struct Document {
    config_maps: ConfigMaps,
    /// The name of the ConfigMap.
    name: String,
    /// The store's location, `kubernetes:NAMESPACE/NAME`.
    store_location: PathBuf,
    /// This process's name in the store's leader election.
    owner: String,
    /// The `resourceVersion` that the next write expects. `None` if the write should create the ConfigMap.
    version: Mutex<Option<String>>,
}

impl Document {
    /// Opens the document of `provider`. If `store` has a leader, it must be `owner`.
    ///
    /// # Errors
    /// If another process is the leader, or a request to the API server fails.
    pub fn open(store: &KubernetesStore, provider: &str, owner: &str) -> Result<Self, LeaderError> {
        let leader = store.leader()?;
        if let Some(holder) = leader.holder
            && holder != owner
        {
            return Err(LeaderError::HeldBy { holder, until: leader.until, is_remote: true });
        }
        Ok(Self {
            name: object_name(&format!("{}-provider-{provider}", store.name())),
            config_maps: store.config_maps().clone(),
            store_location: store.location().to_owned(),
            owner: owner.to_owned(),
            version: Mutex::default(),
        })
    }

    /// The document's location for messages, as `kubernetes:NAMESPACE/CONFIGMAP`.
    pub fn location(&self) -> PathBuf {
        self.store_location.with_file_name(&self.name)
    }

    /// Reads the text, and takes ownership of the document. Returns `None` if the document does not exist yet.
    ///
    /// # Errors
    /// If a request to the API server fails, or another process takes ownership at the same time.
    pub fn load(&self) -> Result<Option<String>, StoreError> {
        let Some(found) = self.get()? else { return Ok(None) };
        *self.version.lock() = found.metadata.resource_version.clone();
        let packed = read_body(found).map_err(|error| decode_error(self.location(), error))?;
        // Writing the text back changes the owner and the `resourceVersion`, which fences off the previous leader.
        self.write(packed.clone())?;
        let texts = unpack(&packed).map_err(|error| decode_error(self.location(), error))?;
        Ok(texts.into_iter().next())
    }

    /// Replaces the stored text.
    ///
    /// # Errors
    /// If another process has taken ownership, the text is too long, or a request fails. After a timeout, the text may
    /// have been saved anyway.
    pub fn save(&self, text: &str) -> Result<(), StoreError> {
        let packed = pack(&text);
        if packed.len() > BODY_BYTES_MAX {
            return Err(self.rejected_error(format!("{} bytes are too much for a ConfigMap", packed.len())));
        }
        self.write(packed)
    }

    /// Writes the ConfigMap. Retries once after a conflict, if this process is still the owner.
    fn write(&self, packed: Vec<u8>) -> Result<(), StoreError> {
        for _ in 0..2 {
            let version = self.version.lock().clone();
            let mut new = new_config_map(&self.name, version, packed.clone());
            new.data.get_or_insert_default().insert(OWNER_KEY.to_owned(), self.owner.clone());
            let written = self.config_maps.write(new).map_err(|error| kube_error(&self.location(), error))?;
            if let Some(written) = written {
                *self.version.lock() = written.metadata.resource_version;
                return Ok(());
            }

            // The conflict may be with an earlier write of this process whose response was lost.
            let Some(found) = self.get()? else { break };
            if found.data.as_ref().and_then(|data| data.get(OWNER_KEY)) != Some(&self.owner) {
                break;
            }
            *self.version.lock() = found.metadata.resource_version;
        }
        Err(self.rejected_error(format!("another Ostler has taken over ConfigMap {}", self.name)))
    }

    fn get(&self) -> Result<Option<ConfigMap>, StoreError> {
        self.config_maps.get(&self.name).map_err(|error| kube_error(&self.location(), error))
    }

    fn rejected_error(&self, message: String) -> StoreError {
        kube_error(&self.location(), KubeError { cause: ErrorCause::Rejected, message })
    }
}
