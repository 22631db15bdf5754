//! Tests that the example providers in `examples/custom-provider` keep the provider contract, and that a misbehaving
//! command or webhook does no harm.

mod command;
mod fixture;
mod launch_journal;
mod webhook;
