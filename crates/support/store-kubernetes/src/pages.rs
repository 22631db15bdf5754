//! Stores the archive, Ostler's history of node drains and daily costs, in Kubernetes. The archive consists of a few
//! numbered blobs, called pages, and each gets one ConfigMap.

use crate::config_maps::ConfigMaps;
use crate::format::{new_config_map, read_body};
use crate::store::{decode_error, kube_error, location};
use ostler_kube_client::{Connection, ErrorCause, KubeError};
use ostler_store::{Pages, StoreError};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Implements [`Pages`] on the ConfigMaps `NAME-archive-0`, `NAME-archive-1` and so on.
#[derive(Debug)]
pub struct ClusterPages {
    config_maps: ConfigMaps,
    /// `NAME-archive`, the prefix of the ConfigMaps' names.
    name: String,
    /// `kubernetes:NAMESPACE/NAME-archive`, for error messages.
    location: PathBuf,
    /// The `resourceVersion` of each page when it was last read or written.
    versions: BTreeMap<usize, String>,
}

impl ClusterPages {
    /// Opens the archive of the store called `name`.
    ///
    /// # Errors
    /// If no client can be created from `connection`.
    pub fn open(connection: &Connection, namespace: &str, name: &str) -> Result<Self, StoreError> {
        let name = format!("{name}-archive");
        let location = location(namespace, &name);
        let config_maps =
            ConfigMaps::open(connection, namespace).map_err(|error| kube_error(&location, error))?;
        Ok(Self { config_maps, name, location, versions: BTreeMap::new() })
    }

    /// Records the `resourceVersion` of a page, which is `None` if its ConfigMap does not exist.
    fn record_version(&mut self, number: usize, version: Option<String>) {
        match version {
            Some(version) => self.versions.insert(number, version),
            None => self.versions.remove(&number),
        };
    }
}

impl Pages for ClusterPages {
    fn read(&mut self, number: usize) -> Result<Vec<u8>, StoreError> {
        let found = self.config_maps.get(&format!("{}-{number}", self.name));
        let found = found.map_err(|error| kube_error(&self.location, error))?;
        self.record_version(number, found.as_ref().and_then(|found| found.metadata.resource_version.clone()));
        let Some(found) = found else { return Ok(Vec::new()) };
        read_body(found).map_err(|error| decode_error(self.location.clone(), error))
    }

    fn write(&mut self, number: usize, content: &[u8]) -> Result<(), StoreError> {
        let name = format!("{}-{number}", self.name);
        let new = new_config_map(&name, self.versions.get(&number).cloned(), content.to_vec());
        if let Some(written) =
            self.config_maps.write(new).map_err(|error| kube_error(&self.location, error))?
        {
            self.record_version(number, written.metadata.resource_version);
            return Ok(());
        }

        // The write conflicted. Fetch the current `resourceVersion`, but leave the retry to the caller, which first
        // checks that it is still the leader.
        self.read(number)?;
        let message = format!("ConfigMap {name} has changed");
        Err(kube_error(&self.location, KubeError { cause: ErrorCause::Unreachable, message }))
    }
}
