//! Generated runs with one pending pod in which launches fail, for each combination of failure cause and scope.

use ostler_kube_sim::random::Random;
use ostler_model::{Millis, Offering, Quantity};
use ostler_sim::{START, Score, Simulation, load_scenario};
use std::path::Path;

const ZONE: &str = "topology.kubernetes.io/zone";
const FAMILY: &str = "karpenter.k8s.aws/instance-family";
const CAPACITY_TYPE: &str = "karpenter.sh/capacity-type";
const AGENT: &str = "example.com/agent-not-ready:NoSchedule";
/// The fault begins and the pod arrives after so many seconds, when the older nodes are up.
const BEGINS: u64 = 600;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Cause {
    Shortage,
    Denial,
    Crash,
    NeverReady,
    Taint,
    TooSmall,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Scope {
    Offering,
    Zone,
    Family,
    CapacityType,
    Pool,
}

#[derive(Debug)]
struct Day {
    cause: Cause,
    scope: Scope,
    older_nodes: u64,
    /// The pod can only run within the scope.
    is_tied: bool,
    /// The cheapest comes first.
    families: &'static [&'static str],
    has_spot: bool,
    cpus: u64,
    boot: u64,
    lasts: u64,
}

impl Day {
    fn of(seed: u64) -> Self {
        use Cause::{Crash, Denial, NeverReady, Shortage, Taint, TooSmall};
        let mut random = Random::stream(seed, "launch faults");
        let cause = [Shortage, Denial, Crash, NeverReady, Taint, TooSmall][seed as usize % 6];
        let scope = [Scope::Offering, Scope::Zone, Scope::Family, Scope::CapacityType, Scope::Pool]
            [seed as usize % 5];
        let families: [&[&str]; 3] =
            [&["m6i"], &["c6i", "m6i", "r6i"], &["c6g", "c7g", "m6g", "c6a", "m6i", "r6i"]];
        Self {
            cause,
            scope,
            older_nodes: if (seed / 30).is_multiple_of(2) { 0 } else { random.between(1, 3) },
            is_tied: random.chance(50),
            families: families[random.between(0, 2) as usize],
            has_spot: scope == Scope::CapacityType || random.chance(25),
            cpus: *random.pick(&[3, 7]),
            boot: random.between(30, 120),
            lasts: if cause == Shortage { random.between(30, 2700) } else { 7200 },
        }
    }

    fn labels(&self) -> String {
        let family = self.families[0];
        let size = if self.cpus == 3 { "xlarge" } else { "2xlarge" };
        match self.scope {
            Scope::Offering => format!("{{node.kubernetes.io/instance-type: {family}.{size}, {ZONE}: a}}"),
            Scope::Zone => format!("{{{ZONE}: a}}"),
            Scope::Family => format!("{{{FAMILY}: {family}}}"),
            Scope::CapacityType => format!("{{{CAPACITY_TYPE}: spot}}"),
            Scope::Pool => "{}".into(),
        }
    }

    fn has_no_alternative(&self) -> bool {
        self.is_tied || self.scope == Scope::Pool || self.scope == Scope::Family && self.families.len() == 1
    }

    fn scenario(&self) -> String {
        let Self { cpus, boot, lasts, families, .. } = self;
        let labels = self.labels();
        let fault = match self.cause {
            Cause::Shortage => format!("refuse, lasts: {lasts}s"),
            Cause::Denial => format!("refuse, error: denied, lasts: {lasts}s"),
            Cause::Crash => "kill, younger_than: 4min, every: 40s, until: 70min".into(),
            Cause::NeverReady => format!("odd_nodes, count: 1000, taints: ['{AGENT}']"),
            Cause::Taint => "odd_nodes, count: 1000, taints: ['example.com/odd:NoSchedule']".into(),
            Cause::TooSmall => "odd_nodes, count: 1000, resources: {cpu: 1}".into(),
        };
        let capacity_types = if self.has_spot { "[spot, on-demand]" } else { "[on-demand]" };
        let selector = if self.is_tied { &labels } else { "{}" };
        let pod = format!("event: pods, replicas: 1, job: true, requests: {{cpu: {cpus}, memory: 2Gi}}");

        let mut text = format!(
            "
end: 70min
speed: {{poll: 20s, call: 1s}}
providers: {{cloud: {{boots: {boot}s}}}}
workloads:
  prod:
    kind: kubernetes
    pools:
      general:
        provider: cloud
        max: 100
        startup_taints: ['{AGENT}']
        requirements:
        - {{key: {FAMILY}, operator: In, values: {families:?}}}
        - {{key: {ZONE}, operator: In, values: [a, b, c]}}
        - {{key: {CAPACITY_TYPE}, operator: In, values: {capacity_types}}}
timeline:
  - {{at: {BEGINS}s, pool: general, labels: {labels}, event: {fault}}}
  - {{at: {BEGINS}s, app: new, node_selector: {selector}, {pod}}}
"
        );
        for (n, family) in (0..self.older_nodes).zip(families.iter().cycle()) {
            // Each of these pods needs a node of its own.
            let zone = ["a", "b", "c"][n as usize / families.len()];
            text += &format!(
                "  - {{at: 0s, app: old-{n}, node_selector: {{{FAMILY}: {family}, {ZONE}: {zone}}}, {pod}}}\n"
            );
        }
        text
    }

    fn check(&self) -> Result<(), String> {
        let scenario = load_scenario(&self.scenario(), Path::new("day.yaml"))
            .map_err(|problems| problems.to_string())?;
        let offerings: Vec<Offering> =
            scenario.workloads[0].offerings.iter().map(|one| one.offering.clone()).collect();
        let mut simulation = Simulation::new(scenario);
        for minutes in (5..=60).step_by(5) {
            simulation
                .run_until(START + Millis::secs(BEGINS + minutes * 60))
                .map_err(|broken| broken.to_string())?;
            if Score::from_environment(&simulation.env).waiting == 0 && self.cause != Cause::Crash {
                break;
            }
        }

        let score = Score::from_environment(&simulation.env);
        let wasted = score.machines - self.older_nodes - u64::from(score.waiting == 0);
        if wasted > 10 {
            return Err(format!("{wasted} machines were wasted"));
        }
        if score.waiting > 0 && (self.cause == Cause::Shortage || !self.has_no_alternative()) {
            return Err(format!("the pod still waits, after {wasted} machines"));
        }
        if self.cause != Cause::Shortage {
            return Ok(());
        }

        let may_wait = self.boot + if self.has_no_alternative() { self.lasts + 300 } else { 120 };
        if score.wait_max > Millis::secs(may_wait) {
            return Err(format!("the pod waited for {}", score.wait_max));
        }

        // Every scope includes the cheapest offering that is large enough.
        let suitable =
            offerings.iter().filter(|one| one.resources.cpus() >= Quantity::units(self.cpus as i64));
        let cheapest = suitable.map(|one| one.price).min().expect("an offering");
        let machines = simulation.env.workloads.values().flat_map(|site| &site.machines);
        let newest = machines.max_by_key(|machine| machine.created_at).expect("a machine");
        let price = offerings.iter().find(|one| one.id == newest.offering).expect("its offering").price;
        if self.has_no_alternative() && price.0 > 2 * cheapest.0 {
            return Err(format!(
                "it got {} for {price}, where the cheapest costs {cheapest}",
                newest.offering
            ));
        }
        Ok(())
    }
}

fn check(seeds: impl Iterator<Item = u64>) {
    let mut failures = Vec::new();
    for seed in seeds {
        let day = Day::of(seed);
        if let Err(why) = day.check() {
            failures.push(format!("# seed {seed}: {why}{}", day.scenario()));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn each_cause_wastes_few_machines_beside_older_nodes() {
    check(30..36);
}

#[test]
#[ignore = "long tier: make test-days"]
fn refusals_end_on_cheap_machines() {
    check((0..500).filter(|&seed| matches!(Day::of(seed).cause, Cause::Shortage | Cause::Denial)));
}

#[test]
#[ignore = "long tier: make test-days"]
fn broken_machines_are_few() {
    check((0..500).filter(|&seed| !matches!(Day::of(seed).cause, Cause::Shortage | Cause::Denial)));
}

/// In some of these days, the capacity returns just before a far more expensive offering is asked for.
#[test]
fn a_shortage_may_end_at_any_moment_of_a_round() {
    for lasts in (20..60).step_by(4) {
        let day = Day { lasts, is_tied: true, families: &["m6i"], has_spot: false, boot: 60, ..Day::of(6) };
        assert_eq!(day.check(), Ok(()), "{day:?}");
    }
}
