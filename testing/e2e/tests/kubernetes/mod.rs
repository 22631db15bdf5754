//! The `ostler` binary in front of a real Kubernetes control plane: pods are bound by the real scheduler, made by
//! the real controllers, and run by a simulated kubelet. After each scenario: no pod is lost, none waits that
//! could run, no disruption budget was ever broken, no pool was ever over its bound.

mod actions;
mod admission;
mod adoption;
mod chart;
mod choice;
mod claims;
mod demand;
pub(crate) mod deploy;
mod distance;
mod down;
mod drains;
mod external;
mod eye;
mod faults;
pub(crate) mod faulty_proxy;
mod growth;
mod headroom;
mod leaders;
pub(crate) mod make;
mod manifests;
mod moves;
pub(crate) mod ostler;
mod provisioning;
mod removal;
mod replica_set;
mod rights;
mod savings;
mod setbacks;
mod settling;
mod shadow;
mod struggling;
mod told;
mod upgrade;
pub(crate) mod watch;
pub(crate) mod world;
