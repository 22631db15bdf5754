//! Tests of the scaling policies for Ray and Kubernetes, called directly without the planner.

mod cluster_fixture;
mod kubernetes;
mod ray_brute_force;
mod ray_comparison;
mod ray_exact_oracle;
mod ray_feasible_inputs;
mod ray_generated;
mod ray_properties;
mod scheduler_filters;
mod simulated_cluster;
