//! Machines that are EC2 instances, from a stand-in for AWS whose instances really run their user data.

pub(crate) mod cloud;
mod contract;
mod faults;
mod groups;
mod mock_group;
mod models;
mod neighbours;
mod queries;
mod ray;
