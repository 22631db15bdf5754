//! What operators and programs can see of a running Ostler: its status and metrics, the messages in the journal and the
//! log, Kubernetes Events, and the archive of costs and disruptions. Also implements the actions of the admin API.

pub(crate) mod admin;
pub(crate) mod admin_token;
pub(crate) mod archive;
pub(crate) mod counters;
pub(crate) mod kubernetes_status;
pub(crate) mod messages;
pub(crate) mod shadow;
pub(crate) mod standby;
pub(crate) mod status_store;
