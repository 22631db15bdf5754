//! Generates the inputs of tests from a seed, so that every failure can be repeated.
//!
//! [`app_days`] checks what apps notice of drains, and [`bad_days`] injects faults. [`pairs`] and [`ray_pairs`] compare
//! two days that differ in one thing. [`manifests`] makes the clusters on which Ostler is compared with Karpenter.

pub mod app_days;
pub mod bad_days;
pub mod manifests;
pub mod pairs;
pub mod ray_pairs;
