//! The `ostler` binary in front of a real Kubernetes control plane: pods are bound by the real scheduler, made by
//! the real controllers, and run by a simulated kubelet. After each scenario: no pod is lost, none waits that
//! could run, no disruption budget was ever broken, no pool was ever over its bound.

mod actions;
mod admission;
mod adoption;
mod app_availability;
mod backoff;
mod chart;
mod claims;
pub(crate) mod deploy;
mod down;
mod drains;
mod events_and_status;
mod external_grpc;
mod faults;
pub(crate) mod faulty_proxy;
pub(crate) mod fixture;
mod flaky_api_server;
mod headroom;
mod high_latency;
pub(crate) mod invariant_checker;
mod invariant_checker_tests;
mod leader_election;
mod manifests;
mod moves;
pub(crate) mod objects;
pub(crate) mod ostler;
mod permissions;
mod pod_constraints;
mod pool_choice;
mod provisioning;
mod replica_set;
mod savings;
mod scale_down;
mod scale_up;
mod settling;
mod shadow;
mod upgrade;
