//! Scripts of the command line: the real binary with arguments → stdout, stderr and exit code, as golden text.

mod acting;
mod api_server;
mod asking;
mod background;
mod calling;
mod check;
mod clusters;
mod convert;
mod converted_savings;
mod days;
mod encodings;
mod hostile;
mod hung_plan;
mod japanese;
mod journal;
mod kuberay;
mod kubernetes;
mod launch_hashes;
mod leaks;
mod newcomers;
mod offerings;
mod ownership;
mod past;
mod polars;
mod recordings;
mod released;
mod replays;
mod sim;
mod site;
mod starting;
mod store_owner;
mod terminal;
mod world;

#[path = "../../../app/console/tests/fixture/mod.rs"]
mod fixture;
