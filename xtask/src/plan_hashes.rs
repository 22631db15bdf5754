//! Hashes everything that the planner decides, publishes and stores, so that two builds can be compared.

use crate::files::{files, read};
use crate::seeds;
use clap::Args;
use ostler_generators::bad_days::{self, steady};
use ostler_generators::{pairs, ray_pairs};
use ostler_sim::{Simulation, load_scenario};
use ostler_wire::{Recording, memory_to_text};
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};

#[derive(Debug, Args)]
pub(crate) struct PlanHashes {
    /// How many days with faults to simulate.
    #[arg(long, default_value_t = 250)]
    bad_days: u64,
    /// How many days without faults to simulate.
    #[arg(long, default_value_t = 50)]
    steady_days: u64,
    /// How many seeds of each paired property to simulate.
    #[arg(long, default_value_t = 2)]
    pairs: u64,
    /// How many inputs to simulate at a time.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Only the inputs whose name contains this text.
    #[arg(long, default_value = "")]
    only: String,
    /// Also print all that is hashed, to find where two builds differ.
    #[arg(long, conflicts_with = "jobs")]
    print: bool,
}

#[derive(Debug)]
enum Input {
    Scenario(PathBuf),
    Recording(PathBuf),
    BadDay(u64),
    SteadyDay(u64),
    Pairs(u64),
}

pub(crate) fn run(args: &PlanHashes) -> Result<bool, String> {
    let mut inputs: Vec<Input> =
        files("scenarios".as_ref(), "yaml")?.into_iter().map(Input::Scenario).collect();
    for path in files("crates/support/wire/tests/format_1".as_ref(), "json")? {
        if Recording::has_recording_prefix(read(&path)?.as_bytes()) {
            inputs.push(Input::Recording(path));
        }
    }
    inputs.extend((0..args.bad_days).map(Input::BadDay));
    inputs.extend((0..args.steady_days).map(Input::SteadyDay));
    inputs.extend((0..args.pairs).map(Input::Pairs));
    inputs.retain(|input| format!("{input:?}").contains(&args.only));

    let hashes = seeds::play(0, inputs.len() as u64, args.jobs, |n| {
        let mut digest = Digest { hasher: DefaultHasher::new(), prints: args.print };
        digest.add_input(&inputs[n as usize]).map(|()| digest.hasher.finish())
    });
    for (input, hash) in inputs.iter().zip(hashes.into_values()) {
        println!("{:016x}  {input:?}", hash?);
    }
    Ok(true)
}

struct Digest {
    hasher: DefaultHasher,
    prints: bool,
}

impl Digest {
    fn add_input(&mut self, input: &Input) -> Result<(), String> {
        let generated = Path::new("scenario");
        match input {
            Input::Scenario(path) => self.add_day(&read(path)?, path),
            Input::Recording(path) => self.add_recording(&read(path)?),
            Input::BadDay(seed) => self.add_day(&bad_days::scenario(*seed), generated),
            Input::SteadyDay(seed) => self.add_day(&steady::scenario(*seed), generated),
            Input::Pairs(seed) => paired_days(*seed).iter().try_for_each(|day| self.add_day(day, generated)),
        }
    }

    fn add_day(&mut self, text: &str, path: &Path) -> Result<(), String> {
        let scenario = load_scenario(text, path).map_err(|problems| problems.to_string())?;
        let mut simulation = Simulation::unchecked(scenario);
        simulation.published = Some(Vec::new());
        simulation.snapshots = Some(Vec::new());
        self.add(&format!("{:?}", simulation.run()));

        for (_, plan) in simulation.published.iter().flatten() {
            self.add(&Recording::plan_text(plan));
            if let Some(memory) = &plan.memory {
                self.add(&memory_to_text(memory));
            }
        }

        // Snapshots are large, and one shows whether the format of recordings has changed.
        if let Some(snapshot) = simulation.snapshots.iter().flatten().last() {
            self.add_recording(&Recording::new((**snapshot).clone(), None).to_text())?;
        }
        Ok(())
    }

    fn add_recording(&mut self, text: &str) -> Result<(), String> {
        let recording = Recording::from_text(text).map_err(|error| error.to_string())?;
        self.add(text);
        self.add(&recording.to_text());
        self.add(&Recording::plan_text(&ostler_planner::plan(&recording.snapshot)));
        Ok(())
    }

    fn add(&mut self, text: &str) {
        text.hash(&mut self.hasher);
        if self.prints {
            println!("{text}");
        }
    }
}

/// The scenarios of all pairs of this seed whose property holds.
fn paired_days(seed: u64) -> BTreeSet<String> {
    let mut days = pairs::Days::new(seed);
    let mut all = Vec::from(pairs::Law::ALL.map(|law| days.pair(law)));
    for workload in [ray_pairs::Workload::Ray, ray_pairs::Workload::Polars] {
        all.extend(ray_pairs::Law::of(workload).iter().map(|&law| ray_pairs::play(workload, law, seed)));
    }
    all.into_iter().flatten().flat_map(|pair| pair.days).collect()
}
