//! Against a real control plane (`make kube-lab`): what is seen, how nodes are let go, what is told; with
//! no more rights than `deploy/rbac.yaml` gives.
#![allow(clippy::print_stdout, reason = "how long things took, for people")]

mod drains;
mod gate;
mod lease;
mod looks;
mod outage;
mod store;
mod tells;
mod world;
