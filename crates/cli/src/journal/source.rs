//! Where the journal is read: in a store, or through a running Ostler.

use crate::api::Api;
use crate::exit::Trouble;
use ostler_store::{JournalQuery, JournalRecord, Store};

#[derive(Debug)]
pub(crate) enum Source<'a> {
    Store(&'a dyn Store),
    Api(&'a Api),
}

impl Source<'_> {
    /// A running Ostler adds older entries from its archive of disruptions.
    pub(crate) fn read(&self, query: &JournalQuery) -> Result<Vec<JournalRecord>, Trouble> {
        match self {
            Self::Store(store) => Ok(store.journal(query)?),
            Self::Api(api) => api.journal(query, true),
        }
    }

    /// Only the journal itself, for a command that can do without it, because an older Ostler does not serve it.
    pub(crate) fn read_if_served(&self, query: &JournalQuery) -> Result<Vec<JournalRecord>, Trouble> {
        let Self::Api(api) = self else { return self.read(query) };
        match api.journal(query, false) {
            Err(Trouble::NotOstler { .. } | Trouble::DoesNotKnow { .. }) => Ok(Vec::new()),
            read => read,
        }
    }
}
