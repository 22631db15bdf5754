//! What operators and programs see of a running Ostler: its status, journal, events and archive.

pub(crate) mod admin;
pub(crate) mod admin_token;
pub(crate) mod archive;
pub(crate) mod notices;
pub(crate) mod shadow;
pub(crate) mod standby;
pub(crate) mod status_store;
pub(crate) mod words;
