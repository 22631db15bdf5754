//! Reads the journal, the log of Ostler's decisions, either directly from the state store or through the API of a
//! running Ostler, behind one interface.

use crate::api::{Api, Archive};
use crate::exit::CliError;
use ostler_store::{JournalQuery, JournalRecord, Store};

/// Where journal entries are read from.
#[derive(Debug)]
pub(crate) enum JournalSource<'a> {
    Store(&'a dyn Store),
    Api(&'a Api),
}

impl JournalSource<'_> {
    /// Queries the journal. A running Ostler adds older drains and evictions, which it keeps in a separate archive.
    pub(crate) fn read(&self, query: &JournalQuery) -> Result<Vec<JournalRecord>, CliError> {
        match self {
            Self::Store(store) => Ok(store.journal(query)?),
            Self::Api(api) => api.journal(query, Archive::Include),
        }
    }

    /// Queries the journal without the archive, for a command that can do without the entries. Returns none if the API
    /// cannot serve them, as on an older Ostler or a standby.
    pub(crate) fn read_if_served(&self, query: &JournalQuery) -> Result<Vec<JournalRecord>, CliError> {
        let Self::Api(api) = self else { return self.read(query) };
        match api.journal(query, Archive::Exclude) {
            Err(CliError::NotOstler { .. } | CliError::Unavailable { .. }) => Ok(Vec::new()),
            read => read,
        }
    }
}
