//! Tests that run the real engine in the simulator: scenarios, crash points and fault-injection runs.

mod app_availability;
mod cheapest_offering;
mod cost;
mod crash;
mod fault_injection;
mod headroom;
mod kube;
mod kube_changes;
mod kube_harness;
mod kube_labels;
mod kube_user_reports;
mod launch_faults;
mod manifests;
mod operator_mistakes;
mod pairs;
mod pod_moves;
mod predictions;
mod ray_waste;
mod recorded;
mod removal_times;
mod removed_pools;
mod renewal_pace;
mod repair;
mod requirements;
mod retry_backoff;
mod savings;
mod scenario;
mod scenario_expectations;
mod settings;
mod spot_claims;
mod starting_nodes;

/// As in `ostler`. The simulator spends much of its time allocating.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
