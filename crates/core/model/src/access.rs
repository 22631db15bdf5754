//! Whether a client may change what it is connected to.

/// What a client may do. It is fixed when the client is made, and checked where its requests leave Ostler.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Access {
    /// Reads, and dry runs that the other side documents as such.
    #[default]
    ReadOnly,
    /// Everything.
    ReadWrite,
}

impl Access {
    /// May the client change anything?
    pub const fn may_write(self) -> bool {
        matches!(self, Self::ReadWrite)
    }
}

/// Why a read-only client has not sent a request.
pub const READ_ONLY: &str = "the request was not sent, because this command only reads";
