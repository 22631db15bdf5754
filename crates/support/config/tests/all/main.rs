//! Text in, configuration or errors out.

mod any_text;
mod common;
mod conflicts;
mod errors;
mod examples;
mod general;
mod generated;
mod headroom;
mod hostile;
mod kuberay;
mod kubernetes;
mod polars;
mod ray_files;
mod ray_options;
mod ray_up;
mod requirements;
mod scenarios;
mod typed;
