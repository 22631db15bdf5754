//! Random days of a small Kubernetes cluster, each played twice with one difference. More choice must never hurt.

mod fleet;
mod headroom;
mod moves;
mod offerings;
mod steady;
mod unrelated;

use moves::Minute;
use ostler_config::scenario::load_scenario;
use ostler_kube_sim::random::Random;
use ostler_model::{Millis, Price};
use ostler_sim::START;
use ostler_sim::Score;
use ostler_sim::Simulation;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;

const HOURS: u64 = 6;

/// Cores, and GiB for each core. The first type holds every pod, and is the only one on days with one type.
const TYPES: [(u64, u64); 8] = [(8, 4), (2, 4), (4, 2), (4, 4), (8, 8), (16, 2), (16, 4), (32, 4)];

/// The same sizes in EC2's catalogue.
const EC2_TYPES: [&str; 8] = [
    "m6i.2xlarge",
    "m6i.large",
    "c6i.xlarge",
    "m6i.xlarge",
    "r6i.2xlarge",
    "c6i.4xlarge",
    "m6i.4xlarge",
    "m6i.8xlarge",
];

/// What must hold between the two days of a pair.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Law {
    /// Turning consolidation on does not raise the bill.
    Consolidation,
    /// More machine types do not raise the bill.
    Types,
    /// A tiny CronJob raises the bill by no more than the smallest machine costs.
    CronJob,
    /// Restarts of Ostler keep the limits, and do not raise the bill.
    Restarts,
    /// A fixed demand that was served still is with more types and a higher maximum.
    Served,
    /// No steady pod is moved more than twice, unless the bill fell each time.
    Moves,
    /// Pools that share no pods do not delay each other.
    Unrelated,
    /// Where `headroom: auto` raises the bill by a tenth, the mean wait falls by a quarter. Every other seed plays Ray.
    Headroom,
    /// Under a fault of the whole pool, a hundred offerings cause at most three times the launches and attempts of one,
    /// plus three. Some seeds simulate Ray.
    Offerings,
    /// The same steady pods end at nearly the same hourly price, from any first fleet.
    Fleet,
    /// With steady pods and constant prices, a day with consolidation costs at most 1 % more than one without.
    Steady,
}

impl Law {
    /// All of them.
    pub const ALL: [Self; 11] = [
        Self::Consolidation,
        Self::Types,
        Self::CronJob,
        Self::Restarts,
        Self::Served,
        Self::Moves,
        Self::Unrelated,
        Self::Headroom,
        Self::Offerings,
        Self::Fleet,
        Self::Steady,
    ];
}

/// A pair that was played without a broken promise.
#[derive(Debug, Clone)]
pub struct Pair {
    /// The second bill over what it may be, for the laws about bills. Load may return just after a node has gone, so
    /// these hold only for most days.
    pub ratio: Option<f64>,
    /// The scenarios of both days.
    pub days: [String; 2],
}

/// What may differ between the two days.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Choices {
    consolidate: bool,
    has_all_types: bool,
    has_cron_job: bool,
    restarts: bool,
    /// The most nodes, for a demand that never changes.
    max: Option<u64>,
}

/// A day that was played without a broken promise.
#[derive(Debug, Clone)]
struct Day {
    text: String,
    score: Score,
    /// What the machines cost per hour at the end.
    last_price: Price,
    /// For each move of the steady pod, whether the bill was lower once the drains had ended.
    moves: Vec<bool>,
}

/// The days of one seed. Several laws compare with the same day, which is played once.
#[derive(Debug)]
pub struct Days {
    seed: u64,
    has_requirements: bool,
    played: BTreeMap<Choices, Result<Day, String>>,
}

impl Days {
    /// The pool of every other seed has `requirements`.
    pub const fn new(seed: u64) -> Self {
        Self { seed, has_requirements: seed % 2 == 1, played: BTreeMap::new() }
    }

    /// The pool lists its offerings, whatever the seed.
    pub fn with_offerings(seed: u64) -> Self {
        Self { has_requirements: false, ..Self::new(seed) }
    }

    /// Plays the pair of a law.
    ///
    /// # Errors
    /// What did not hold, and the scenario that shows it.
    pub fn pair(&mut self, law: Law) -> Result<Pair, String> {
        let Some(choices) = choices(law, self.seed) else {
            return match law {
                Law::Headroom => headroom::pair(self.seed),
                Law::Offerings => offerings::pair(self.seed),
                Law::Fleet => fleet::pair(self.seed),
                Law::Steady => steady::pair(self.seed),
                _ => unrelated::pair(self.seed),
            };
        };
        let [first, second] = choices.map(|choices| self.day(choices));
        let (first, second) = (first?, second?);
        let allowed = match law {
            Law::Served if first.score.waiting == 0 && second.score.waiting > 0 => {
                let (waiting, text) = (second.score.waiting, second.text);
                return Err(format!("{waiting} pods wait that were served with less choice\n{text}"));
            }
            Law::Moves => {
                let is_restless = |day: &&Day| day.moves.len() > 2 && day.moves.contains(&false);
                if let Some(Day { text, .. }) = [&first, &second].into_iter().find(is_restless) {
                    return Err(format!("the steady pod moved more than twice, not always for less\n{text}"));
                }
                None
            }
            Law::Served | Law::Unrelated | Law::Headroom | Law::Offerings | Law::Fleet | Law::Steady => None,
            Law::CronJob => Some(first.score.cost + price(TYPES[1]).times(HOURS)),
            Law::Consolidation | Law::Types | Law::Restarts => Some(first.score.cost),
        };
        let ratio = allowed.map(|allowed| second.score.cost.0 as f64 / allowed.0.max(1) as f64);
        Ok(Pair { ratio, days: [first.text, second.text] })
    }

    fn day(&mut self, choices: Choices) -> Result<Day, String> {
        self.played
            .entry(choices)
            .or_insert_with(|| play(scenario(self.seed, self.has_requirements, choices)))
            .clone()
    }
}

/// `None` for the laws that have days of their own.
fn choices(law: Law, seed: u64) -> Option<[Choices; 2]> {
    let usual =
        Choices { consolidate: true, has_all_types: true, has_cron_job: false, restarts: false, max: None };
    let max = 1 + seed % 6;
    Some(match law {
        Law::Unrelated | Law::Headroom | Law::Offerings | Law::Fleet | Law::Steady => return None,
        Law::Consolidation => [Choices { consolidate: false, ..usual }, usual],
        Law::Types => [Choices { has_all_types: false, ..usual }, usual],
        Law::CronJob | Law::Moves => [usual, Choices { has_cron_job: true, ..usual }],
        Law::Restarts => [usual, Choices { restarts: true, ..usual }],
        Law::Served => [
            Choices { has_all_types: false, max: Some(max), ..usual },
            Choices { max: Some(max + seed % 2), ..usual },
        ],
    })
}

fn play(text: String) -> Result<Day, String> {
    let scenario =
        load_scenario(&text, Path::new("scenario")).map_err(|problems| format!("{problems}\n{text}"))?;
    let end = scenario.end;
    let mut simulation = Simulation::new(scenario);
    let mut minutes = Vec::new();
    for minute in 1..=end.0 / 60_000 {
        simulation
            .run_until(START + Millis::secs(60 * minute))
            .map_err(|broken| format!("{broken}\n{text}"))?;
        minutes.push(Minute::of(&simulation.env));
    }

    let last_price = minutes.last().map_or(Price::ZERO, |minute| minute.bill);
    let moves = moves::of(&minutes);
    Ok(Day { text, score: Score::from_environment(&simulation.env), last_price, moves })
}

fn price((cores, gib): (u64, u64)) -> Price {
    Price(cores * (36_000 + 3_000 * gib))
}

fn scenario(seed: u64, has_requirements: bool, choices: Choices) -> String {
    let random = &mut Random::stream(seed, "pairs");
    // A demand that never changes has settled long before the end of a day.
    let hours = if choices.max.is_some() { 1 } else { HOURS };
    let mut text = format!(
        "seed: {seed}\nend: {hours}h\nspeed: {{poll: 60s}}\nproviders: {{cloud: {{boots: 60s}}}}\nworkloads:\n  prod:\n    \
         kind: kubernetes\n    scale_down: {{consolidate: {}}}\n    pools:\n      nodes:\n        provider: cloud\n        \
         max: {}\n",
        choices.consolidate,
        choices.max.unwrap_or(100)
    );
    let zones = if choices.max.is_some() { 1 } else { random.between(1, 3) };
    let types = if choices.has_all_types { TYPES.len() } else { 1 };
    let mut events = timeline(random, choices);
    text += &if has_requirements {
        requirements(seed, types, zones, &mut events)
    } else {
        offerings(types, zones)
    };

    text += "timeline:\n";
    for event in events {
        _ = writeln!(text, "  - {{{event}}}");
    }
    text
}

/// The pool may have a minimum, the quota for spot is used up for an hour, and one pod selects a family.
fn requirements(seed: u64, types: usize, zones: u64, events: &mut Vec<String>) -> String {
    let random = &mut Random::stream(seed, "requirements");
    let spot = "labels: {karpenter.sh/capacity-type: spot}";
    events.push(format!(
        "at: {}min, event: refuse, pool: nodes, {spot}, error: quota, lasts: 1h",
        random.between(0, 50)
    ));
    let selector = "node_selector: {karpenter.k8s.aws/instance-family: m6i}";
    events
        .push(format!("at: 0s, event: pods, app: choosy, replicas: 1, requests: {{cpu: 250m}}, {selector}"));

    let allowed = [
        ("node.kubernetes.io/instance-type", EC2_TYPES[..types].join(", ")),
        ("topology.kubernetes.io/zone", ["z0", "z1", "z2"][..zones as usize].join(", ")),
        ("karpenter.sh/capacity-type", (*random.pick(&["on-demand", "spot, on-demand"])).to_owned()),
    ];
    let rules = allowed.map(|(key, values)| format!("{{key: {key}, operator: In, values: [{values}]}}"));
    format!("        min: {}\n        requirements: [{}]\n", random.between(0, 1), rules.join(", "))
}

fn offerings(types: usize, zones: u64) -> String {
    let mut text = "        offerings:\n".to_owned();
    for &(cores, gib) in &TYPES[..types] {
        let (cpu, memory, price) =
            (cores * 1000 - 200, cores * gib * 960 - 300, price((cores, gib)).0 as f64 / 1e6);
        for zone in 0..zones {
            let labels = format!("labels: {{topology.kubernetes.io/zone: z{zone}}}");
            let size = format!("resources: {{cpu: {cpu}m, memory: {memory}Mi}}, price: {price}");
            _ = writeln!(text, "          t{cores}-{gib}-z{zone}: {{{size}, {labels}}}");
        }
    }
    text
}

fn timeline(random: &mut Random, choices: Choices) -> Vec<String> {
    let pods = |at: u64, app: &str, replicas: u64| {
        format!("at: {at}min, event: pods, app: {app}, replicas: {replicas}")
    };
    let mut events = vec![pods(0, "steady", 1) + ", requests: {cpu: 500m, memory: 1Gi}"];
    if random.between(0, 1) == 1 {
        events.insert(0, "at: 0s, event: daemon_set, requests: {cpu: 200m, memory: 400Mi}".to_owned());
    }
    for n in 0..random.between(2, 6) {
        let (app, cpu, size) =
            (format!("app{n}"), *random.pick(&[250, 500, 1000, 2000]), random.between(2, 12));
        let (memory, startup) = (cpu * random.pick(&[1, 2, 4, 6]), random.pick(&[0, 20, 120]));
        let spread = random.pick(&["", "", ", spread: topology.kubernetes.io/zone"]);
        let has_budget = random.between(0, 1) == 1;
        let budget = |replicas: u64| {
            if has_budget { format!(", min_available: {}", replicas - 1) } else { String::new() }
        };
        let requests =
            format!(", requests: {{cpu: {cpu}m, memory: {memory}Mi}}, startup: {startup}s{spread}");
        events.push(pods(0, &app, size) + &requests + &budget(size));
        let changes = if choices.max.is_some() { 0 } else { random.between(0, 4) };
        for _ in 0..changes {
            let (at, replicas) = (random.between(10, HOURS * 60 - 30), random.between(2, 2 * size));
            events.push(
                pods(at, &app, replicas) + &budget(replicas) + *random.pick(&["", "", ", rollout: true"]),
            );
        }
    }
    let job = |app: &str, at: u64, lasts: u64, every: u64, requests: &str| {
        let again = format!(", job: true, every: {every}min");
        [pods(at, app, 1) + requests + &again, pods(at + lasts, app, 0) + &again]
    };
    if choices.max.is_none() && random.between(0, 1) == 1 {
        let (at, lasts, every) = (random.between(5, 60), random.between(3, 25), *random.pick(&[30, 60, 120]));
        events.extend(job("build", at, lasts, every, ", requests: {cpu: 3500m, memory: 6Gi}"));
    }
    if choices.has_cron_job {
        events.extend(job("tick", 3, 1, 10, ", requests: {cpu: 100m, memory: 100Mi}"));
    }
    if choices.restarts {
        events.push(format!("at: 90s, event: restart, every: {}min", random.between(7, 40)));
    }
    events
}
