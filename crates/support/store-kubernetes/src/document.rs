//! One text that a provider must remember, for the leader of a store.

use crate::config_maps::ConfigMaps;
use crate::format::{OBJECT_MAX, body, object, pack, unpack};
use crate::store::{KubernetesStore, failed, unreadable};
use k8s_openapi::api::core::v1::ConfigMap;
use ostler_kube_client::{Cause, KubeError, object_name};
use ostler_store::{LeaderError, StoreError};
use parking_lot::Mutex;
use std::path::PathBuf;

const OWNER: &str = "owner";

/// A text in a ConfigMap. It belongs to the leader of the store: what an earlier one saves is refused once it was loaded.
#[derive(Debug)]
pub struct Document {
    objects: ConfigMaps,
    name: String,
    place: PathBuf,
    owner: String,
    /// The version that we have written last.
    version: Mutex<Option<String>>,
}

impl Document {
    /// The document of one provider. `owner` must be the leader of `store`, unless that has none.
    ///
    /// # Errors
    /// Another Ostler leads, or the cluster does not answer or refuses.
    pub fn open(store: &KubernetesStore, provider: &str, owner: &str) -> Result<Self, LeaderError> {
        if let Some((holder, until)) = store.leader()?.filter(|(holder, _)| holder != owner) {
            return Err(LeaderError::HeldBy { holder, until, elsewhere: true });
        }
        let name = object_name(&format!("{}-provider-{provider}", store.name()));
        let (objects, place) = (store.objects().clone(), store.place().to_owned());
        Ok(Self { objects, name, place, owner: owner.to_owned(), version: Mutex::default() })
    }

    /// Where it is, for people.
    pub fn place(&self) -> PathBuf {
        self.place.with_file_name(&self.name)
    }

    /// Takes it over; `None` if it is new.
    ///
    /// # Errors
    /// The cluster does not answer or refuses, or another Ostler takes it over at the same time.
    pub fn load(&self) -> Result<Option<String>, StoreError> {
        let Some(found) = self.get()? else { return Ok(None) };
        *self.version.lock() = found.metadata.resource_version.clone();
        let packed = body(found).map_err(|error| unreadable(self.place(), error))?;
        self.write(packed.clone())?;
        let texts = unpack(&packed).map_err(|error| unreadable(self.place(), error))?;
        Ok(texts.into_iter().next())
    }

    /// Keeps this text in place of the one that is there.
    ///
    /// # Errors
    /// Another Ostler has taken it over, it is too long, or the cluster does not answer: then it may be kept or not.
    pub fn save(&self, text: &str) -> Result<(), StoreError> {
        let packed = pack(&text);
        if packed.len() > OBJECT_MAX {
            return Err(self.refused(format!("{} bytes are too much for a ConfigMap", packed.len())));
        }
        self.write(packed)
    }

    fn write(&self, packed: Vec<u8>) -> Result<(), StoreError> {
        for _ in 0..2 {
            let version = self.version.lock().clone();
            let mut new = object(&self.name, version, packed.clone());
            new.data.get_or_insert_default().insert(OWNER.to_owned(), self.owner.clone());
            let written = self.objects.write(new).map_err(|error| failed(&self.place(), error))?;
            if let Some(written) = written {
                *self.version.lock() = written.metadata.resource_version;
                return Ok(());
            }
            // The answer to our last write may have been lost.
            let Some(found) = self.get()? else { break };
            if found.data.as_ref().and_then(|data| data.get(OWNER)) != Some(&self.owner) {
                break;
            }
            *self.version.lock() = found.metadata.resource_version;
        }
        Err(self.refused(format!("another Ostler has taken over ConfigMap {}", self.name)))
    }

    fn get(&self) -> Result<Option<ConfigMap>, StoreError> {
        self.objects.get(&self.name).map_err(|error| failed(&self.place(), error))
    }

    fn refused(&self, message: String) -> StoreError {
        failed(&self.place(), KubeError { cause: Cause::Rejected, message })
    }
}
