//! Gives Karpenter's scheduling package and Ostler the same pending pods, and compares their plans.

mod cluster;
mod peer;

use clap::Args;
use cluster::Seen;
use ostler_generators::manifests::Case;
use peer::{Answer, Karpenter};
use std::path::{Path, PathBuf};

/// The goals for Ostler's price over Karpenter's. Fewer than one case in a hundred may be a loss.
const MEAN: f64 = 0.92;
const LOSS: f64 = 1.05;
const WORST: f64 = 1.25;

#[derive(Debug, Args)]
pub(crate) struct Oracle {
    /// The program `karpenter-oracle`.
    program: PathBuf,
    /// How many cases.
    #[arg(long, default_value_t = 2000)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// A further seed, such as that of an earlier loss. It may be repeated.
    #[arg(long)]
    also: Vec<u64>,
    /// Keep Karpenter's answers in this file, and use those that it has.
    #[arg(long)]
    answers: Option<PathBuf>,
    /// Print one line for each loss, and no scenario.
    #[arg(long)]
    brief: bool,
    /// Write the scenario of each case into this directory. It expects all pods to run that Ostler has planned.
    #[arg(long)]
    save: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct Bench {
    /// The program `karpenter-oracle`.
    program: PathBuf,
    /// How many apps of 20 replicas.
    #[arg(long, default_value_t = 500)]
    apps: u64,
}

struct Comparison {
    ours: Answer,
    theirs: Answer,
    /// How many pods only Karpenter serves, and how many only Ostler does.
    lost: usize,
    won: usize,
    /// Ostler's price over Karpenter's, for the pods that Karpenter serves. `None` if it buys nothing.
    ratio: Option<f64>,
}

impl Comparison {
    fn of(case: &Case, karpenter: &mut Karpenter) -> Result<Self, String> {
        let mut seen = Seen::of(case)?;
        let mut theirs = karpenter.ask(&seen.question()?)?;
        theirs.pending.extend(seen.impossible_pods());
        let mut ours = seen.ask_ostler();
        let lost = pending_only_in(&ours, &theirs);
        let won = pending_only_in(&theirs, &ours);

        if won > 0 && lost == 0 {
            seen.leave_out(&theirs.pending);
            ours = seen.ask_ostler();
        }
        let ratio = (!theirs.bought.is_empty()).then(|| seen.price(&ours) / seen.price(&theirs));
        Ok(Self { ours, theirs, lost, won, ratio })
    }

    fn is_loss(&self) -> bool {
        self.lost > 0 || self.ratio > Some(LOSS)
    }
}

/// The replicas of an app stand for each other.
fn pending_only_in(one: &Answer, other: &Answer) -> usize {
    let app = |pod: &String| pod.trim_end_matches(|c: char| c.is_ascii_digit()).to_owned();
    let mut apps: Vec<String> = one.pending.iter().map(app).collect();
    for excused in other.pending.iter().map(app) {
        if let Some(at) = apps.iter().position(|app| *app == excused) {
            apps.swap_remove(at);
        }
    }
    apps.len()
}

/// Whether the goals are met.
pub(crate) fn oracle(args: &Oracle) -> Result<bool, String> {
    let mut karpenter = Karpenter::start(&args.program)?;
    if let Some(file) = &args.answers {
        karpenter.recall(file).map_err(|error| format!("cannot read {}: {error}", file.display()))?;
    }

    let mut all = Vec::new();
    for seed in (args.from..=u64::MAX).take(args.seeds as usize).chain(args.also.iter().copied()) {
        let case = Case::small(seed);
        let found = Comparison::of(&case, &mut karpenter).map_err(|why| format!("seed {seed}: {why}"))?;
        if found.is_loss() {
            let ratio = found.ratio.unwrap_or(1.0);
            println!(
                "# seed {seed}: {} pods that only Karpenter serves, {ratio:.3} times its price",
                found.lost
            );
            if !args.brief {
                print_smallest(case.clone(), &mut karpenter)?;
            }
        }
        if let Some(directory) = &args.save {
            save(&case, &directory.join(format!("{seed}.yaml")))?;
        }
        all.push(found);
    }

    if let Some(file) = &args.answers {
        karpenter.save(file).map_err(|error| format!("cannot write {}: {error}", file.display()))?;
    }
    Ok(summarize(&all))
}

fn save(case: &Case, file: &Path) -> Result<(), String> {
    let seen = Seen::of(case)?;
    let plan = seen.ask_ostler();
    let text = format!(
        "# The plan costs {:.3} an hour: {}\n{}expect: {{waiting: {}}}\n",
        seen.price(&plan),
        plan.bought.join(" "),
        case.scenario(),
        plan.pending.len()
    );
    std::fs::write(file, text).map_err(|error| format!("cannot write {}: {error}", file.display()))
}

/// Leaves out each app and each offering that the loss does not need.
fn print_smallest(mut case: Case, karpenter: &mut Karpenter) -> Result<(), String> {
    let mut found = Comparison::of(&case, karpenter)?;
    for app in (0..case.apps.len()).rev() {
        let mut smaller = case.clone();
        smaller.apps.remove(app);
        let again = Comparison::of(&smaller, karpenter)?;
        if again.is_loss() && (again.lost > 0) == (found.lost > 0) {
            case = smaller;
            found = again;
        }
    }

    let narrow =
        case.with_only(|name| found.ours.bought.contains(name) || found.theirs.bought.contains(name));
    let again = Comparison::of(&narrow, karpenter)?;
    if again.is_loss() {
        case = narrow;
        found = again;
    }

    for (who, Answer { bought, pending, .. }) in [("Karpenter", &found.theirs), ("Ostler", &found.ours)] {
        println!("# {who} buys {bought:?}, and leaves {pending:?} pending.");
    }
    println!("{}---", case.scenario());
    Ok(())
}

fn summarize(all: &[Comparison]) -> bool {
    let lost: usize = all.iter().map(|one| one.lost).sum();
    let won: usize = all.iter().map(|one| one.won).sum();
    println!(
        "{} cases: {lost} pods that only Karpenter serves (goal 0), {won} that only Ostler serves",
        all.len()
    );

    let ratios: Vec<f64> = all.iter().filter_map(|one| one.ratio).collect();
    let mean = ratios.iter().sum::<f64>() / ratios.len().max(1) as f64;
    let worst = ratios.iter().copied().fold(0.0, f64::max);
    let losses = ratios.iter().filter(|&&ratio| ratio > LOSS).count();
    println!("price over Karpenter's: mean {mean:.3} (goal {MEAN}), worst {worst:.3} (goal {WORST})");
    println!("above {LOSS} in {losses} of {} purchases (goal under 1 %)", ratios.len());

    let is_met = lost == 0 && mean <= MEAN && worst <= WORST && losses * 100 < ratios.len().max(1);
    println!("{}", if is_met { "all goals are met" } else { "a goal is missed" });
    is_met
}

pub(crate) fn bench(args: &Bench) -> Result<bool, String> {
    let case = Case::large(args.apps);
    let seen = Seen::of(&case)?;
    let ours = seen.ask_ostler();
    let megabytes = peak_megabytes().ok_or("cannot read /proc/self/status")?;
    let theirs = Karpenter::start(&args.program)?.ask(&seen.question()?)?;

    println!("{} pending pods of {} apps, {} offerings", args.apps * 20, args.apps, case.offerings.len());
    for (who, answer) in [("Ostler", &ours), ("Karpenter", &theirs)] {
        let Answer { bought, pending, seconds } = answer;
        let price = seen.price(answer);
        println!(
            "{who:<10} {seconds:.2} s, {} nodes for {price:.2} an hour, {} pods left",
            bought.len(),
            pending.len()
        );
    }

    let is_met = ours.seconds < theirs.seconds.min(1.0) && megabytes < 500;
    let verdict = if is_met { "met" } else { "missed" };
    println!(
        "Ostler used {megabytes} MB. The goal of under 1 s, under 500 MB and faster than Karpenter is {verdict}."
    );
    Ok(true)
}

fn peak_megabytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let kibibytes: u64 = status.split_once("VmHWM:")?.1.split_whitespace().next()?.parse().ok()?;
    Some(kibibytes * 1024 / 1_000_000)
}
