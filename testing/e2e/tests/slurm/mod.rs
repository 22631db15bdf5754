//! Machines that are jobs of a real Slurm.

mod contract;
mod lab;
mod queries;
mod ray;
mod wrappers;
