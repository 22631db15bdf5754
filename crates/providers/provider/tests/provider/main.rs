//! Tests of the provider contract's types, and of the fake cloud.

mod contract;
mod fake;
