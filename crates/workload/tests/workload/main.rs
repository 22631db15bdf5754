//! The contract of workloads, and the fake that keeps it.

mod fake;
mod scale_requests;
