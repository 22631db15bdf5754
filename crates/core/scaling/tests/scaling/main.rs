//! The policies for Ray and for pods, without a planner around them.

mod pods_decide;
mod pods_filters;
mod pods_ledger;
mod pods_world;
mod ray_brute;
mod ray_choices;
mod ray_compare;
mod ray_exact_oracle;
mod ray_fits;
mod ray_laws;
