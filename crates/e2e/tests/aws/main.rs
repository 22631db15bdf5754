//! Machines that are EC2 instances, from a stand-in for AWS whose instances really run their user data.

mod cloud;
mod contract;
mod faults;
mod groups;
mod queries;
mod ray;
