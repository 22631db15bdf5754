//! The error for stored data that cannot be decoded.

/// Why data that Ostler has written cannot be decoded: a machine's record, a recording of a cluster, or the archive of
/// drains and costs.
#[derive(Debug, thiserror::Error)]
pub enum WireError {
    /// The data is not valid JSON, or does not match the format's schema.
    #[error("{what} cannot be read: {reason}. Was it written by Ostler, and is it complete? [OSTLER-W001]")]
    Unreadable {
        /// What was being read, such as "the recording".
        what: &'static str,
        /// The decoder's error message.
        reason: String,
    },
    /// The data has a format number that this version does not support.
    #[error(
        "{what} has format {found}, this Ostler reads format {known}. Use the Ostler that wrote it [OSTLER-W002]"
    )]
    OtherFormat {
        /// What was being read, such as "the recording".
        what: &'static str,
        /// The format number in the data.
        found: u32,
        /// The format number that this version writes.
        known: u32,
    },
}
