//! Kills Ostler at every output of its engine, in each crash mode, and checks that the final state is the same as
//! without a crash.
#![allow(clippy::print_stdout, reason = "whoever looks into one run wants to see it")]

use ostler_sim::{CrashMode, CrashPoint, FinalState, Simulation, Violation, load_scenario};
use std::fmt::Write as _;
use std::path::Path;

fn simulation(text: &str) -> Simulation {
    Simulation::new(
        load_scenario(text, Path::new("scenario")).unwrap_or_else(|problems| panic!("{problems}")),
    )
}

/// Kills Ostler once at each output of the scenario's undisturbed run.
fn check(text: &str) {
    let mut undisturbed = simulation(text);
    undisturbed.run().unwrap_or_else(|broken| panic!("without a crash: {broken}"));
    let undisturbed = FinalState::from_environment(&undisturbed.env);
    assert_eq!(
        (
            undisturbed.machines_without_record,
            undisturbed.records_without_machine,
            undisturbed.failures_by_ostler
        ),
        (0, 0, 0)
    );
    let mut wrong = String::new();
    let mut crashes = 0;
    let visit = |point: CrashPoint, result: Result<FinalState, Violation>| {
        crashes += 1;
        let what = match result {
            Ok(end) if end == undisturbed => return,
            Ok(end) => end.to_string(),
            Err(broken) => broken.to_string(),
        };
        writeln!(wrong, "CRASH={}:{:?}  {what}", point.output, point.mode).expect("a string takes all");
    };
    let scenario = load_scenario(text, Path::new("scenario")).expect("it was read before");
    let end = Simulation::run_with_each_crash(scenario, visit);
    assert_eq!(end.as_ref(), Ok(&undisturbed), "the same scenario ends in the same way");
    assert!(crashes >= 100, "only {crashes} crashes: the scenario is too short to say anything");
    assert!(wrong.is_empty(), "without a crash: {undisturbed}\nsee `one_crash` below:\n{wrong}");
}

macro_rules! worlds {
    ($($name:ident: $file:literal;)*) => {$(
        #[test]
        fn $name() {
            check(include_str!(concat!("../worlds/", $file, ".yaml")));
        }
    )*};
}

worlds! {
    up_and_down: "up-and-down";
    keeps_minimum: "keeps-minimum";
    stays_up: "stays-up";
    refused: "refused";
    lost_answers: "lost-answers";
    drain_rejected: "drain-rejected";
    machine_killed: "machine-killed";
    machine_reclaimed: "machine-reclaimed";
    head_restart: "head-restart";
    new_bounds: "new-bounds";
}

/// `FILE=world.yaml CRASH=17:Late cargo test -p ostler-sim --test sim one_crash -- --ignored --nocapture`
#[test]
#[ignore = "for looking into one run"]
fn one_crash() {
    let file = std::env::var("FILE").expect("FILE names a scenario");
    let mut simulation = simulation(&std::fs::read_to_string(&file).expect("FILE can be read"));
    simulation.trace.is_enabled = true;
    if let Some((output, mode)) = std::env::var("CRASH").ok().as_deref().and_then(|text| text.split_once(':'))
    {
        let mode =
            CrashMode::ALL.into_iter().find(|known| format!("{known:?}") == mode).expect("a known mode");
        simulation.crash_at(CrashPoint { output: output.parse().expect("a number"), mode });
    }
    let result = simulation.run();
    println!("{}{}", simulation.trace, FinalState::from_environment(&simulation.env));
    result.unwrap_or_else(|broken| panic!("{broken}"));
}
