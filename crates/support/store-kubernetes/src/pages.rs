//! The pages of the archive, one ConfigMap each.

use crate::config_maps::ConfigMaps;
use crate::format::{body, object};
use crate::store::{failed, place, unreadable};
use ostler_kube_client::{Cause, Connection, KubeError};
use ostler_store::{Pages, StoreError};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The ConfigMaps `NAME-archive-0`, `-1` and so on.
#[derive(Debug)]
pub struct ClusterPages {
    objects: ConfigMaps,
    name: String,
    place: PathBuf,
    /// The `resourceVersion` of each page when it was last read or written.
    versions: BTreeMap<usize, String>,
}

impl ClusterPages {
    /// The pages of the store with this name.
    ///
    /// # Errors
    /// The connection is unusable.
    pub fn open(connection: &Connection, namespace: &str, name: &str) -> Result<Self, StoreError> {
        let name = format!("{name}-archive");
        let place = place(namespace, &name);
        let objects = ConfigMaps::open(connection, namespace).map_err(|error| failed(&place, error))?;
        Ok(Self { objects, name, place, versions: BTreeMap::new() })
    }

    fn note(&mut self, number: usize, version: Option<String>) {
        self.versions.remove(&number);
        self.versions.extend(version.map(|version| (number, version)));
    }
}

impl Pages for ClusterPages {
    fn read(&mut self, number: usize) -> Result<Vec<u8>, StoreError> {
        let found = self.objects.get(&format!("{}-{number}", self.name));
        let found = found.map_err(|error| failed(&self.place, error))?;
        self.note(number, found.as_ref().and_then(|found| found.metadata.resource_version.clone()));
        found.map_or(Ok(Vec::new()), body).map_err(|error| unreadable(self.place.clone(), error))
    }

    fn write(&mut self, number: usize, content: &[u8]) -> Result<(), StoreError> {
        let name = format!("{}-{number}", self.name);
        let new = object(&name, self.versions.get(&number).cloned(), content.to_vec());
        if let Some(written) = self.objects.write(new).map_err(|error| failed(&self.place, error))? {
            self.note(number, written.metadata.resource_version);
            return Ok(());
        }

        // The caller makes sure that it still leads before it tries again.
        self.read(number)?;
        let message = format!("ConfigMap {name} has changed");
        Err(failed(&self.place, KubeError { cause: Cause::Unreachable, message }))
    }
}
