//! What shadow mode means for a whole configuration: which clients may write, and where the records are.

use crate::configuration::{Configuration, StoreConfig, WorkloadConfig};
use ostler_model::{Access, ProviderId};
use std::path::{Path, PathBuf};

const EXTENSION: &str = "shadow.db";

impl Configuration {
    /// Is every workload in shadow mode?
    pub fn is_shadow(&self) -> bool {
        !self.workloads.is_empty() && self.workloads.iter().all(|workload| workload.policy.is_shadow())
    }

    /// The store that `ostler run` opens.
    pub fn store_to_run(&self) -> StoreConfig {
        if self.is_shadow() { self.store.of_shadow() } else { self.store.clone() }
    }

    /// A provider is read-only if it serves only shadows. One without pools may still have machines to terminate.
    pub fn access_to(&self, provider: &ProviderId) -> Access {
        let uses = |workload: &&WorkloadConfig| {
            workload.offerings.iter().any(|one| one.offering.pool.provider == *provider)
        };
        let mut users = self.workloads.iter().filter(uses).peekable();
        let serves_only_shadows = users.peek().is_some() && users.all(|workload| workload.policy.is_shadow());
        if serves_only_shadows || self.is_shadow() { Access::ReadOnly } else { Access::ReadWrite }
    }
}

impl WorkloadConfig {
    /// A shadow only reads its cluster.
    pub fn access(&self) -> Access {
        if self.policy.is_shadow() { Access::ReadOnly } else { Access::ReadWrite }
    }
}

impl StoreConfig {
    /// A shadow keeps its records in a file of its own, so that a live Ostler with the same settings never meets them.
    #[must_use]
    pub fn of_shadow(&self) -> Self {
        Self { path: shadow_store(&self.path), kubernetes: None, ..self.clone() }
    }
}

/// `NAME.shadow.db` for `NAME.db`.
pub fn shadow_store(path: &Path) -> PathBuf {
    if path.to_string_lossy().ends_with(&format!(".{EXTENSION}")) {
        return path.to_owned();
    }
    path.with_extension(EXTENSION)
}
