//! The client of Ray's GCS, against a scripted server.

mod map;
mod scripted;
