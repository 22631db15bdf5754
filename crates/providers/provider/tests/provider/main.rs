//! The contract of providers, and the fake cloud that keeps it.

mod contract;
mod fake;
