//! Machines that are EC2 instances, from a stand-in for AWS whose instances really run their user data.

mod cloud;
mod contract;
mod faults;
mod groups;
mod models;
mod neighbours;
#[allow(dead_code, reason = "the tests of Kubernetes nodes use all of it")]
#[path = "../kubernetes/ostler.rs"]
mod ostler;
mod queries;
mod ray;
mod stand_in_group;
