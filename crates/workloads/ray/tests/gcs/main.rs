//! Tests of the client for Ray's GCS, against a mock server.

mod client;
mod closing;
mod map;
