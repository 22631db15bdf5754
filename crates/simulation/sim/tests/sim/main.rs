//! Scenarios, crashes and bad days, played around the real engine.

mod bad_days;
mod cheapest;
mod cost;
mod crash;
mod former_pools;
mod headroom;
mod kube;
mod kube_changes;
mod kube_labels;
mod kube_reports;
mod kube_world;
mod launch_faults;
mod manifests;
mod mistakes;
mod moves;
mod pairs;
mod predictions;
mod recorded;
mod renewal_pace;
mod repair;
mod reports;
mod requirements;
mod savings;
mod scenario;
mod setbacks;
mod settings;
mod spot_claims;
mod starting;
mod waste;

/// As in `ostler`. The simulator spends much of its time allocating.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
