//! Integration tests that load configuration texts, and check the resulting configuration or diagnostics.

mod common;
mod conflicts;
mod errors;
mod examples;
mod fuzz;
mod generated;
mod headroom;
mod kuberay;
mod kubernetes;
mod malformed_input;
mod ostler_yaml;
mod polars;
mod ray_files;
mod ray_options;
mod ray_up;
mod requirements;
mod scenarios;
mod typos;
