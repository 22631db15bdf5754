//! Optional features. Each day uses a few of them, and they have their own random numbers, so that the rest of the day
//! stays the same without them.

use super::requirements::Requirements;
use super::{Facts, PoolFacts, Setbacks, TROUBLE_S, line};
use ostler_kube_sim::random::Random;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Feature {
    Prices,
    Limits,
    Schedule,
    MaxAge,
    Budgets,
    Offerings,
    Placement,
    Headroom,
    Operators,
    Fractions,
    Large,
}

use Feature::{
    Budgets, Fractions, Headroom, Large, Limits, MaxAge, Offerings, Operators, Placement, Prices, Schedule,
};

/// Each with its share of the days, in percent.
const SHARES: [(Feature, u64); 11] = [
    (Prices, 30),
    (Limits, 30),
    (Schedule, 15),
    (MaxAge, 10),
    (Budgets, 20),
    (Offerings, 15),
    (Placement, 20),
    (Headroom, 25),
    (Operators, 20),
    (Fractions, 20),
    (Large, 3),
];

pub(super) struct Features {
    used: Vec<Feature>,
    random: Random,
    pub(super) setbacks: Setbacks,
    pub(super) requirements: Requirements,
    /// Set on days with pods that take time to stop.
    grace_periods: Option<Random>,
    /// Set on days on which Ray's node types have priorities.
    priorities: Option<Random>,
    listings: Random,
    pub(super) consolidates_tasks: bool,
}

impl Features {
    pub(super) fn of(seed: u64) -> Self {
        let mut random = Random::stream(seed, "features");
        let used =
            SHARES.into_iter().filter(|(_, share)| random.chance(*share)).map(|(one, _)| one).collect();
        let mut own = Random::stream(seed, "grace periods");
        let mut priorities = Random::stream(seed, "priorities");
        Self {
            used,
            random,
            setbacks: Setbacks::of(seed),
            requirements: Requirements::of(seed),
            grace_periods: own.chance(40).then_some(own),
            priorities: priorities.chance(25).then_some(priorities),
            listings: Random::stream(seed, "listings"),
            consolidates_tasks: Random::stream(seed, "consolidation").chance(40),
        }
    }

    fn has(&self, feature: Feature) -> bool {
        self.used.contains(&feature)
    }

    /// The text of a feature for one of several pools or events, of which about half get it.
    fn sometimes(&mut self, feature: Feature, text: impl FnOnce(&mut Random) -> String) -> String {
        if self.has(feature) && self.random.chance(50) { text(&mut self.random) } else { String::new() }
    }

    /// The setting of an app, after a comma.
    pub(super) fn grace_period(&mut self) -> String {
        let seconds = self.grace_periods.as_mut().map(|random| *random.pick(&[5, 30, 90]));
        seconds.map_or_else(String::new, |seconds| format!(", grace_period: {seconds}s"))
    }

    /// The setting of a provider, after a comma.
    pub(super) fn provider(&mut self) -> &'static str {
        if self.listings.chance(40) { ", may_omit_machines: true" } else { "" }
    }

    /// By how much maximums and demand are multiplied.
    pub(super) fn size(&self) -> u64 {
        if self.has(Large) { 6 } else { 1 }
    }

    /// Settings of a pool, each after a comma. A pool with offerings is known by its first one from here on.
    pub(super) fn pool(&mut self, pool: &mut PoolFacts, number: u64) -> String {
        let mut text = String::new();
        let zone = ["a", "b"][number as usize % 2];
        if pool.workload == "kubernetes" {
            let offerings = self.sometimes(Offerings, |random| {
                let other = format!("labels: {{zone: c}}, price: 0.{}", random.between(10, 49));
                format!(", offerings: {{a: {{}}, b: {{{other}, max: {}}}}}", random.between(1, pool.max))
            });
            if !offerings.is_empty() {
                pool.name += "/a";
            }
            text += &offerings;
            text += &format!(", labels: {{zone: {zone}}}").repeat(self.has(Placement).into());
            // Nodes are renewed one at a time, so a large cluster needs longer between two rounds to be quiet at all.
            let size = self.size();
            text +=
                &self.sometimes(MaxAge, |random| format!(", max_age: {}s", size * random.between(400, 600)));
            text += &self.sometimes(Headroom, |_| ", headroom: {count: 1, shape: {cpu: 500m}}".to_owned());
        } else if self.has(Prices) || self.has(Limits) {
            text += &format!(", price: 0.{}", self.random.between(10, 49));
        }
        if let Some(random) = self.priorities.as_mut().filter(|_| pool.workload == "ray") {
            text += &format!(", priority: {}", random.between(0, 2));
        }
        let schedule = self.sometimes(Schedule, |random| {
            format!(", schedule: {{peak: {{min: 2, from: \"13:{}\", lasts: 2min}}}}", random.between(47, 49))
        });
        pool.min = if schedule.is_empty() { pool.min } else { 2 };
        text + &schedule
    }

    /// Limits that leave room for the minimums and a few more machines.
    pub(super) fn limits(&mut self, pools: &[&PoolFacts]) -> String {
        if !self.has(Limits) {
            return String::new();
        }
        let more = self.random.between(1, 6) * self.size();
        let cpus = pools.iter().map(|pool| pool.min * pool.cpus).sum::<u64>() + 2 * more;
        let cents = pools.iter().map(|pool| pool.min * 50).sum::<u64>() + 25 * more + 25;
        match (pools[0].workload, self.random.chance(50)) {
            ("ray", true) => format!(", limits: {{resources: {{CPU: {cpus}}}}}"),
            ("kubernetes", true) => format!(", limits: {{resources: {{cpu: {cpus}}}}}"),
            _ => format!(", limits: {{per_hour: {}.{:02}}}", cents / 100, cents % 100),
        }
    }

    pub(super) fn budgets(&mut self) -> &'static str {
        const BUDGETS: [&str; 3] = [
            ", budgets: {few: {nodes: 1}}",
            ", budgets: {slow: {nodes: 1, within: 60s}}",
            ", budgets: {zones: {nodes: 50%, per: zone}}",
        ];
        if self.has(Budgets) { self.random.pick::<&str>(&BUDGETS) } else { "" }
    }

    /// Where the pods of an app may run.
    pub(super) fn placement(&mut self) -> String {
        self.sometimes(Placement, |random| {
            let rules = ["spread: zone", "anti_affinity: kubernetes.io/hostname", "node_selector: {zone: a}"];
            format!(", {}", random.pick(&rules))
        })
    }

    /// How much of a GPU a request asks for.
    pub(super) fn gpu(&mut self) -> &'static str {
        if self.has(Fractions) { self.random.pick::<&str>(&["0.3", "0.5", "0.6", "1"]) } else { "1" }
    }

    /// How many GPUs a machine has.
    pub(super) fn gpus(&self) -> u64 {
        1 + u64::from(self.has(Fractions))
    }

    pub(super) fn operators(&mut self, text: &mut String, facts: &Facts) {
        for _ in 0..if self.has(Operators) { self.random.between(1, 4) } else { 0 } {
            let random = &mut self.random;
            let (at, lasts) = (random.between(1, TROUBLE_S - 60), random.between(5, 60));
            let (action, pool) =
                (random.pick(&["pause", "protect", "drain", "cap"]), random.pick(&facts.pools));
            let what = format!("action: {action}, pool: {}, max: {}", pool.name, random.between(0, 2));
            line(text, format_args!("  - {{at: {at}s, event: operator, {what}, lasts: {lasts}s}}"));
        }
    }
}
