//! Tests of the command line. They run the real binary, and compare its stdout, stderr and exit code with expected
//! text.

mod actions;
mod api_limits;
mod api_server;
mod check;
mod convert;
mod converted_savings;
mod daily_costs;
mod defaults;
mod encodings;
mod harness;
mod hung_plan;
mod init_and_manual;
mod japanese;
mod journal;
mod kuberay;
mod kubernetes;
mod launch_hashes;
mod machine_leaks;
mod node_table;
mod offerings;
mod ownership;
mod plan_and_replay;
mod polars;
mod recorded_clusters;
mod released;
mod replay_fidelity;
mod running_ostler;
mod savings_from_recording;
mod sim;
mod start_and_stop;
mod status_and_explain;
mod store_owner;
mod terminal;
mod usage;

#[path = "../../../app/console/tests/fixture/mod.rs"]
mod fixture;
