//! Shadow mode, in which Ostler only reports what it would do for a workload (a cluster that it scales). This file
//! decides which clients are read-only, and which store (the file with Ostler's saved state) a shadow run uses.

use crate::configuration::{Configuration, StoreConfig, WorkloadConfig};
use ostler_model::{Access, ProviderId};
use std::path::{Path, PathBuf};

const SHADOW_EXTENSION: &str = "shadow.db";

impl Configuration {
    /// Whether there are workloads, and all of them are in shadow mode.
    pub fn is_shadow(&self) -> bool {
        !self.workloads.is_empty() && self.workloads.iter().all(|workload| workload.policy.is_shadow())
    }

    /// The store that `ostler run` opens.
    pub fn store_to_run(&self) -> StoreConfig {
        if self.is_shadow() { self.store.for_shadow_mode() } else { self.store.clone() }
    }

    /// Whether Ostler may write to a provider. It is read-only if all workloads that use it are in shadow mode. A
    /// provider without pools may still have machines to terminate, so it stays writable unless every workload is in
    /// shadow mode.
    pub fn access_to(&self, provider: &ProviderId) -> Access {
        let uses_provider = |workload: &&WorkloadConfig| {
            workload.offerings.iter().any(|config| config.offering.pool.provider == *provider)
        };
        let users: Vec<&WorkloadConfig> = self.workloads.iter().filter(uses_provider).collect();
        let serves_only_shadows =
            !users.is_empty() && users.iter().all(|workload| workload.policy.is_shadow());
        if serves_only_shadows || self.is_shadow() { Access::ReadOnly } else { Access::ReadWrite }
    }
}

impl WorkloadConfig {
    /// Whether Ostler may write to the workload's cluster. In shadow mode it only reads.
    pub fn access(&self) -> Access {
        if self.policy.is_shadow() { Access::ReadOnly } else { Access::ReadWrite }
    }
}

impl StoreConfig {
    /// The store for shadow mode. It is a separate file, so that a live Ostler with the same settings never reads its
    /// records.
    #[must_use]
    pub fn for_shadow_mode(&self) -> Self {
        Self { path: shadow_store_path(&self.path), kubernetes: None, ..self.clone() }
    }
}

/// The path of the shadow store: `NAME.shadow.db` for `NAME.db`. A path that already has this form is returned
/// unchanged.
pub fn shadow_store_path(path: &Path) -> PathBuf {
    if path.to_string_lossy().ends_with(&format!(".{SHADOW_EXTENSION}")) {
        return path.to_owned();
    }
    path.with_extension(SHADOW_EXTENSION)
}
