//! The errors of a store, which holds Ostler's state in an SQLite file or in ConfigMaps. Each message ends with a
//! stable code that `docs/reference/errors.md` documents.
//!
//! Only one process, the leader, may write. Its *term* is a fencing token that each new leader increments.

use crate::contract::Term;
use ostler_model::Timestamp;
use std::path::PathBuf;

/// A failure of the underlying storage. No existing data was overwritten.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The file or its directory cannot be opened or created.
    #[error(
        "cannot open the store {}: {reason}. Check that its directory can be written [OSTLER-S001]",
        path.display()
    )]
    Open {
        /// The file that was being opened.
        path: PathBuf,
        /// The error from the operating system or SQLite.
        reason: String,
    },
    /// The path exists, but is not an Ostler store that can be opened.
    #[error(
        "{} is not a store of Ostler ({found}). It was left as it is: choose another `store.path` [OSTLER-S002]",
        path.display()
    )]
    NotAStore {
        /// The configured path.
        path: PathBuf,
        /// A description of what is at the path, such as "a directory".
        found: String,
    },
    /// The store has a newer format, and the version of Ostler that wrote it is unknown.
    #[error(
        "the store {} was written by a newer version of Ostler (format {found}; this version reads up to {known}). \
         Use that version, or choose another `store.path` [OSTLER-S003]",
        path.display()
    )]
    NewerFormat {
        /// The store's file.
        path: PathBuf,
        /// The store's format.
        found: u32,
        /// The newest format that this version supports.
        known: u32,
    },
    /// The store has a newer format, and names the version of Ostler that wrote it.
    #[error(
        "the store {} was written by Ostler {version}, which is newer than this one. Use that version, or choose \
         another `store` [OSTLER-S003]",
        path.display()
    )]
    NewerVersion {
        /// The store's file, or `kubernetes:NAMESPACE/NAME`.
        path: PathBuf,
        /// The version of Ostler that wrote the store.
        version: String,
    },
    /// The store failed an integrity check, or cannot be decoded.
    #[error(
        "the store {} is damaged: {detail}. Ostler did not change it. Restore a backup, or move the file away: with \
         an empty store, Ostler adopts the machines that carry its tags [OSTLER-S004]",
        path.display()
    )]
    Corrupt {
        /// The store's file, or `kubernetes:NAMESPACE/NAME`.
        path: PathBuf,
        /// The error from SQLite or the decoder.
        detail: String,
    },
    /// The file is not writable.
    #[error("the store {} is read-only [OSTLER-S005]", path.display())]
    ReadOnly {
        /// The store's file.
        path: PathBuf,
    },
    /// The disk is full.
    #[error("the disk of the store {} is full. Make room; Ostler tries again [OSTLER-S006]", path.display())]
    Full {
        /// The store's file.
        path: PathBuf,
    },
    /// Another program held a lock on the database for longer than the busy timeout.
    #[error(
        "the store {} was locked by another program for more than {waited_s} s. End that program (a backup, an \
         SQLite shell); Ostler tries again [OSTLER-S007]",
        path.display()
    )]
    Busy {
        /// The store's file.
        path: PathBuf,
        /// The busy timeout, in seconds.
        waited_s: u64,
    },
    /// Any other SQLite error.
    #[error("the store {} failed: {detail} [OSTLER-S008]", path.display())]
    Other {
        /// The store's file.
        path: PathBuf,
        /// SQLite's error message.
        detail: String,
    },
    /// The Kubernetes store could not read or write its ConfigMaps.
    #[error("the store {} cannot be used: {reason} [OSTLER-S009]", path.display())]
    Cluster {
        /// The store's location, as `kubernetes:NAMESPACE/NAME`.
        path: PathBuf,
        /// The error message, usually from the API server.
        reason: String,
        /// Whether a retry may succeed.
        is_transient: bool,
    },
}

impl StoreError {
    /// Whether a retry may succeed without reconfiguring or restarting Ostler.
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Full { .. } | Self::Busy { .. } | Self::Cluster { is_transient: true, .. })
    }

    /// The stable error code.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Open { .. } => "OSTLER-S001",
            Self::NotAStore { .. } => "OSTLER-S002",
            Self::NewerFormat { .. } | Self::NewerVersion { .. } => "OSTLER-S003",
            Self::Corrupt { .. } => "OSTLER-S004",
            Self::ReadOnly { .. } => "OSTLER-S005",
            Self::Full { .. } => "OSTLER-S006",
            Self::Busy { .. } => "OSTLER-S007",
            Self::Other { .. } => "OSTLER-S008",
            Self::Cluster { .. } => "OSTLER-S009",
        }
    }
}

/// Why a commit failed.
#[derive(Debug, thiserror::Error)]
pub enum CommitError {
    /// The records have changed since they were read. The caller must discard its plan and observe again.
    #[error("the records have changed since they were read; they are now at version {found} [OSTLER-S010]")]
    Stale {
        /// The current version of the workload's records.
        found: u64,
    },
    /// The caller is no longer the leader, and must stop.
    #[error("another Ostler has taken over this store: its term is {current} [OSTLER-S011]")]
    TermLost {
        /// The store's current term.
        current: Term,
    },
    /// The underlying storage failed. The commit may have been written anyway.
    #[error(transparent)]
    Failed(#[from] StoreError),
}

impl CommitError {
    /// The stable error code.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Stale { .. } => "OSTLER-S010",
            Self::TermLost { .. } => "OSTLER-S011",
            Self::Failed(error) => error.code(),
        }
    }
}

/// Why leadership could not be acquired, renewed or released.
#[derive(Debug, thiserror::Error)]
pub enum LeaderError {
    /// Another Ostler process is the leader.
    #[error(
        "this store is in use by {holder}. Stop that Ostler first, or give this one another `store.path` [OSTLER-S012]"
    )]
    HeldBy {
        /// The leader's name.
        holder: String,
        /// When the lease expires. A live leader on the same host keeps the store even after that.
        until: Timestamp,
        /// Whether the leader is on another host, where only the expiry of its lease shows that it has died.
        is_remote: bool,
    },
    /// The caller is no longer the leader, and must stop.
    #[error("another Ostler has taken over this store: its term is {current} [OSTLER-S011]")]
    TermLost {
        /// The store's current term.
        current: Term,
    },
    /// The underlying storage failed.
    #[error(transparent)]
    Failed(#[from] StoreError),
}

impl LeaderError {
    /// The stable error code.
    pub fn code(&self) -> &'static str {
        match self {
            Self::HeldBy { .. } => "OSTLER-S012",
            Self::TermLost { .. } => "OSTLER-S011",
            Self::Failed(error) => error.code(),
        }
    }
}
