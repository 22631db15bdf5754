//! The access mode of a client. Read-only commands and shadow mode, in which Ostler only reports its decisions, use
//! clients that cannot write. See `docs/internals/adr/0022-read-only-clients.md`.

/// Whether a client may send writes. The mode is fixed when the client is created, and checked before each request is
/// sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Access {
    /// Allows reads, and requests that the server documents as dry runs.
    #[default]
    ReadOnly,
    ReadWrite,
}

impl Access {
    pub const fn may_write(self) -> bool {
        matches!(self, Self::ReadWrite)
    }
}

/// The error message for a write that a read-only client refused to send.
pub const READ_ONLY: &str = "the request was not sent, because this command only reads";
