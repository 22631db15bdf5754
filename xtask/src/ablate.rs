//! Measures what each rule of the Kubernetes planner is worth, by simulating the same days with and without it.

use crate::seeds;
use clap::Args;
use ostler_model::{Millis, WorkloadPolicy};
use ostler_scaling::kubernetes::tuning::RULES;
use ostler_sim::{START, Scenario, Score, Simulation, load_scenario};
use std::path::{Path, PathBuf};

const SKEW_INTERVAL: Millis = Millis::secs(600);

#[derive(Debug, Args)]
pub(crate) struct Ablate {
    /// Scenario files. `make bench-day KEEP=1` leaves those of its days.
    #[arg(required = true)]
    files: Vec<PathBuf>,
    /// The rules to turn off in turn; all by default. `a+b` turns off two together.
    #[arg(long, value_delimiter = ',')]
    rules: Vec<String>,
    /// List the files whose `expect` is not met, instead of comparing days.
    #[arg(long)]
    expectations: bool,
    /// Only print the figures of each file with all rules.
    #[arg(long, conflicts_with_all = ["rules", "expectations"])]
    baseline_only: bool,
    /// Seconds between two plans. Fewer plans make the days faster, and the waits longer.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=3600))]
    poll: Option<u64>,
    /// How many files to simulate at a time.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
}

struct Day {
    score: Score,
    /// For which share of the time a hard topology spread was exceeded.
    skewed: f64,
    cost_writes: usize,
}

pub(crate) fn run(args: &Ablate) -> Result<bool, String> {
    let scenarios: Vec<Scenario> =
        args.files.iter().map(|file| load(file, args.poll)).collect::<Result<_, _>>()?;
    let rules = chosen_rules(args)?;

    if args.expectations {
        for rule in rules {
            let passed = each_without(&scenarios, rule, args.jobs, meets_expectations);
            let failed = args.files.iter().zip(passed).filter(|(_, passed)| !passed);
            let failed: Vec<_> = failed.map(|(file, _)| file.display().to_string()).collect();
            println!("without {rule}, {} fail: {}", failed.len(), failed.join(" "));
        }
        return Ok(true);
    }

    let days = |rule| each_without(&scenarios, rule, args.jobs, simulate);
    let usual = days("");
    for (file, Day { score, skewed, cost_writes }) in args.files.iter().zip(&usual) {
        let (file, bill, skewed) = (file.display(), score.rounded_cost(), skewed * 100.0);
        let Score { evictions, wait_mean, .. } = score;
        println!(
            "{file}: bill {bill}, {evictions} evictions, mean wait {wait_mean}, skewed {skewed:.1} %, {cost_writes} cost writes"
        );
    }

    if rules.is_empty() {
        return Ok(true);
    }

    println!("\nThe change in percent, and its standard error:");
    println!("{:24}{:>16}{:>16}{:>16}", "without", "bill", "evictions", "mean wait");
    for rule in rules {
        let ablated = days(rule);
        let figures: [fn(&Score) -> u64; 3] =
            [|score| score.cost.0, |score| score.evictions, |score| score.wait_mean.0];
        let [bill, evictions, wait] = figures.map(|figure| change(&usual, &ablated, figure));
        println!("{rule:24}{bill:>16}{evictions:>16}{wait:>16}");
    }
    Ok(true)
}

fn chosen_rules(args: &Ablate) -> Result<Vec<&str>, String> {
    let known: Vec<&str> = RULES.iter().map(|&(name, _)| name).collect();
    if args.baseline_only {
        return Ok(Vec::new());
    }
    if args.rules.is_empty() {
        return Ok(known);
    }
    if let Some(unknown) =
        args.rules.iter().flat_map(|rules| rules.split('+')).find(|name| !known.contains(name))
    {
        return Err(format!("there is no rule `{unknown}`; choose from {}", known.join(", ")));
    }
    Ok(args.rules.iter().map(String::as_str).collect())
}

fn load(file: &Path, poll: Option<u64>) -> Result<Scenario, String> {
    let text = std::fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))?;
    let mut scenario = load_scenario(&text, file).map_err(|problems| problems.to_string())?;
    scenario.speed.poll = poll.map_or(scenario.speed.poll, Millis::secs);
    Ok(scenario)
}

fn each_without<T: Send>(scenarios: &[Scenario], rules: &str, jobs: usize, run: fn(Scenario) -> T) -> Vec<T> {
    let results =
        seeds::play(0, scenarios.len() as u64, jobs, |index| run(without(&scenarios[index as usize], rules)));
    results.into_values().collect()
}

fn without(scenario: &Scenario, rules: &str) -> Scenario {
    let mut scenario = scenario.clone();
    for workload in &mut scenario.workloads {
        if let WorkloadPolicy::Kubernetes(policy) = &mut workload.policy.workload {
            policy.ablated_rules = rules.split_terminator('+').map(Into::into).collect();
        }
    }
    scenario
}

fn meets_expectations(scenario: Scenario) -> bool {
    let mut simulation = Simulation::new(scenario);
    simulation.run().is_ok() && simulation.unmet_expectations().is_empty()
}

fn simulate(scenario: Scenario) -> Day {
    let end = START + scenario.end;
    let mut simulation = Simulation::new(scenario).without_statistics();
    let mut samples = Vec::new();
    while simulation.env.now < end {
        if let Err(broken) = simulation.run_until(end.min(simulation.env.now + SKEW_INTERVAL)) {
            println!("a promise is broken {broken}");
            simulation.take_violation();
        }
        let clusters = simulation.env.workloads.values().filter_map(|site| site.cluster.kube());
        samples.extend(clusters.flat_map(|cluster| cluster.skewed_apps()));
    }

    let clusters = simulation.env.workloads.values().filter_map(|site| site.cluster.kube());
    Day {
        score: Score::from_environment(&simulation.env),
        skewed: samples.iter().filter(|&&is_skewed| is_skewed).count() as f64 / samples.len().max(1) as f64,
        cost_writes: clusters.map(|cluster| cluster.cost_writes).sum(),
    }
}

/// The mean difference between the days of a pair, in percent of the usual mean.
fn change(usual: &[Day], ablated: &[Day], figure: fn(&Score) -> u64) -> String {
    let days = usual.len() as f64;
    let value = |day: &Day| figure(&day.score) as f64;
    let percent = (usual.iter().map(value).sum::<f64>() / days).max(1.0) / 100.0;
    let changes: Vec<f64> =
        usual.iter().zip(ablated).map(|(before, after)| (value(after) - value(before)) / percent).collect();

    let mean = changes.iter().sum::<f64>() / days;
    let variance = changes.iter().map(|one| (one - mean).powi(2)).sum::<f64>() / (days - 1.0).max(1.0);
    format!("{mean:+.1} ± {:.1}", (variance / days).sqrt())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scenario_of(rule: &str) -> String {
        match rule {
            "bounces" => "constraints/recurring-follower-moves-its-leader".into(),
            "foresight" => "pools/small-nodes-fill-the-maximum".into(),
            "more-machines" => "consolidation/tight-replacement-buys-one-more".into(),
            "reserved" => "consolidation/small-jobs-leave-the-large-node-alone".into(),
            "steady-wait" => "constraints/full-node-pins-a-host-spread".into(),
            "tight-fit" => "scaling/kubernetes-last-nodes-have-room-to-spare".into(),
            _ => format!("rules/{rule}"),
        }
    }

    #[test]
    fn each_rule_has_a_scenario_that_fails_without_it() {
        let is_needless = |rule: &&str| {
            let file = format!("../scenarios/{}.yaml", scenario_of(rule));
            meets_expectations(without(&load(file.as_ref(), None).unwrap(), rule))
        };
        assert_eq!(RULES.iter().map(|&(name, _)| name).filter(is_needless).collect::<Vec<_>>(), [""; 0]);
    }
}
