//! A small cluster with tight limits, one request, and whether any fleet holds it.

use ostler_kube_sim::random::Random;
use ostler_model::kube::INSTANCE_TYPE;
use std::fmt::Write;

/// When the request arrives, in seconds. Earlier work is over by then.
pub(super) const ASKED_AT: u64 = 300;

/// Whose days are played.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Workload {
    Ray,
    Polars,
}

#[derive(Clone, Copy)]
pub(super) struct Pool {
    pub(super) cpus: u64,
    pub(super) gpus: u64,
    pub(super) cents: u64,
    pub(super) min: u64,
    pub(super) max: u64,
}

/// Ray tasks, a placement group if it has a strategy, or a Polars query for `count` workers.
#[derive(Clone, Copy)]
pub(super) struct Request {
    pub(super) cpus: u64,
    pub(super) gpus: u64,
    pub(super) count: u64,
    pub(super) strategy: Option<&'static str>,
}

#[derive(Clone)]
pub(super) struct Day {
    pub(super) workload: Workload,
    pub(super) pools: Vec<Pool>,
    /// The pools are written as the offerings of one pool, which share the sum of their minimums and maximums.
    pub(super) has_requirements: bool,
    /// The most machines, cents for an hour, and CPUs.
    pub(super) limits: [Option<u64>; 3],
    /// It runs until the end of the day.
    pub(super) request: Request,
    /// The CPUs of a standing `request_resources`.
    pub(super) standing: u64,
    pub(super) events: Vec<String>,
    pub(super) idle_minutes: u64,
    pub(super) minutes: u64,
}

impl Pool {
    /// What one machine takes of each limit.
    const fn takes(&self) -> [u64; 3] {
        [1, self.cents, self.cpus]
    }
}

impl Request {
    /// One that at least one of the pools suits.
    pub(super) fn draw(random: &mut Random, pools: &[Pool]) -> Self {
        let pool = random.pick(pools);
        let strategies =
            [None, Some("PACK"), Some("PACK"), Some("SPREAD"), Some("STRICT_SPREAD"), Some("STRICT_PACK")];
        let (cpus, gpus) =
            ((*random.pick(&[1, 2, 3, 4, 8])).min(pool.cpus), random.between(0, pool.gpus.min(1)));
        Self { cpus, gpus, count: random.between(1, 12), strategy: *random.pick(&strategies) }
    }

    pub(super) fn event(&self, at: u64, lasts: u64) -> String {
        let Self { cpus, gpus, count, strategy } = self;
        let event =
            strategy.map_or_else(|| "tasks".to_owned(), |one| format!("placement_group, strategy: {one}"));
        format!(
            "at: {at}s, event: {event}, count: {count}, shape: {}, lasts: {lasts}s",
            resources(*cpus, *gpus)
        )
    }

    /// How many of its parts one machine holds.
    fn places(&self, workload: Workload, pool: &Pool) -> u64 {
        let places = (pool.cpus / self.cpus).min(pool.gpus.checked_div(self.gpus).unwrap_or(u64::MAX));
        match self.strategy {
            _ if workload == Workload::Polars => 1,
            Some("STRICT_SPREAD") => places.min(1),
            Some("STRICT_PACK") if places < self.count => 0,
            _ => places,
        }
    }
}

impl Day {
    /// The limits are near what some fleet takes, and the request is near what that fleet holds.
    pub(super) fn draw(workload: Workload, seed: u64) -> Self {
        let random = &mut Random::stream(seed, "ray pairs");
        let pool = |random: &mut Random| {
            let (cpus, gpus) = (*random.pick(&[2, 4, 8, 16, 32]), *random.pick(&[0, 0, 1, 4]));
            let cents = cpus * random.between(3, 8) + gpus * random.between(20, 60);
            Pool { cpus, gpus, cents, min: 0, max: random.between(1, 5) }
        };
        let pools: Vec<Pool> = (0..random.between(2, 4)).map(|_| pool(random)).collect();
        let fleet: Vec<(&Pool, u64)> = pools.iter().map(|pool| (pool, random.between(0, pool.max))).collect();
        let limits = [0, 1, 2].map(|n| {
            let taken: u64 = fleet.iter().map(|(pool, count)| pool.takes()[n] * count).sum();
            let applies = random.chance(50) && (workload == Workload::Ray || n == 1);
            applies.then(|| taken.max(1) + random.between(0, taken / 10))
        });
        let mut request = Request::draw(random, &pools);
        if request.strategy != Some("STRICT_PACK") {
            let places: u64 = fleet.iter().map(|(pool, count)| request.places(workload, pool) * count).sum();
            request.count = (places + 1).saturating_sub(random.between(0, 2 + places / 4)).max(1);
        }
        Self {
            workload,
            pools,
            has_requirements: seed % 2 == 1,
            limits,
            request,
            standing: 0,
            events: Vec::new(),
            idle_minutes: 60,
            minutes: 10,
        }
    }

    /// A minimum that the limits do not allow is an error in the configuration.
    pub(super) fn allows_one(&self, pool: &Pool) -> bool {
        self.limits.iter().zip(pool.takes()).all(|(limit, takes)| limit.is_none_or(|most| takes <= most))
    }

    /// Does any fleet within the minimums, maximums and limits hold the request and the standing one? Tries all.
    pub(super) fn fits(&self) -> bool {
        self.fleets().iter().any(|fleet| {
            let sum = |each: &dyn Fn(&Pool) -> u64| -> u64 {
                self.pools.iter().zip(fleet).map(|(pool, count)| each(pool) * count).sum()
            };
            (0..3).all(|n| self.limits[n].is_none_or(|most| sum(&|pool| pool.takes()[n]) <= most))
                && sum(&|pool| self.request.places(self.workload, pool)) >= self.request.count
                && sum(&|pool| pool.cpus) >= self.standing
        })
    }

    /// Every count of machines for each pool that the minimums and maximums allow.
    fn fleets(&self) -> Vec<Vec<u64>> {
        let (least, most) = self.bounds();
        let mut fleets: Vec<Vec<u64>> = vec![Vec::new()];
        for pool in &self.pools {
            let with = |fleet: Vec<u64>| {
                let left = most - fleet.iter().sum::<u64>();
                let counts = if self.has_requirements { 0..=left } else { pool.min..=pool.max };
                counts.map(move |count| [&fleet[..], &[count]].concat())
            };
            fleets = fleets.into_iter().flat_map(with).collect();
        }
        fleets.retain(|fleet| fleet.iter().sum::<u64>() >= least);
        fleets
    }

    /// The fewest and the most machines of all pools.
    fn bounds(&self) -> (u64, u64) {
        self.pools.iter().fold((0, 0), |(least, most), pool| (least + pool.min, most + pool.max))
    }

    pub(super) fn scenario(&self) -> String {
        let is_ray = self.workload == Workload::Ray;
        let mut text = format!(
            "end: {}min\nspeed: {{poll: 10s}}\nproviders: {{cloud: {{boots: 30s, stops: 10s{}}}}}\nworkloads:\n  main:\n    kind: {}\n",
            self.minutes,
            if self.has_requirements { self.price_table() } else { String::new() },
            if is_ray { "ray" } else { "polars" }
        );
        let [machines, cents, cpus] = self.limits;
        if is_ray {
            let machines = machines.map_or_else(String::new, |most| format!(", max_workers: {most}"));
            _ = writeln!(text, "    policy: {{idle_timeout: {}min{machines}}}", self.idle_minutes);
        }
        let per_hour = cents.map(|most| format!("per_hour: {}", price(most)));
        let limits: Vec<String> =
            per_hour.into_iter().chain(cpus.map(|most| format!("resources: {{CPU: {most}}}"))).collect();
        if !limits.is_empty() {
            _ = writeln!(text, "    limits: {{{}}}", limits.join(", "));
        }
        text += "    pools:\n";
        text += &if self.has_requirements { self.pool_with_requirements() } else { self.plain_pools() };
        let request = match self.workload {
            Workload::Ray => self.request.event(ASKED_AT, 3600),
            Workload::Polars => {
                format!("at: {ASKED_AT}s, event: query, workers: {}, lasts: 1h", self.request.count)
            }
        };
        let standing = (self.standing > 0).then(|| {
            format!(
                "at: 200s, event: request_resources, count: {}, shape: {{CPU: 1}}, lasts: 1h",
                self.standing
            )
        });
        text += "timeline:\n";
        for event in self.events.iter().chain(&standing).chain([&request]) {
            _ = writeln!(text, "  - {{{event}}}");
        }
        text
    }

    fn plain_pools(&self) -> String {
        let mut text = String::new();
        for (n, Pool { cpus, gpus, cents, min, max }) in self.pools.iter().enumerate() {
            let size = match self.workload {
                Workload::Ray => format!("resources: {}, ", resources(*cpus, *gpus)),
                Workload::Polars => String::new(),
            };
            let price = price(*cents);
            _ = writeln!(
                text,
                "      p{n}: {{provider: cloud, {size}price: {price}, min: {min}, max: {max}}}"
            );
        }
        text
    }

    fn pool_with_requirements(&self) -> String {
        let (min, max) = self.bounds();
        let types: Vec<String> = (0..self.pools.len()).map(|n| format!("type{n}")).collect();
        let rule = format!("{{key: {INSTANCE_TYPE}, operator: In, values: [{}]}}", types.join(", "));
        format!("      p0: {{provider: cloud, min: {min}, max: {max}, requirements: [{rule}]}}\n")
    }

    /// The provider's setting that describes the offerings.
    fn price_table(&self) -> String {
        let line = |(n, Pool { cpus, gpus, cents, .. }): (usize, &Pool)| {
            let devices = if *gpus > 0 { format!(" nvidia.com/gpu={gpus}") } else { String::new() };
            format!("type{n} {cpus} {}Gi {}{devices}", 4 * cpus, price(*cents))
        };
        let lines: Vec<String> = self.pools.iter().enumerate().map(line).collect();
        format!(", prices: {:?}", lines.join("\n"))
    }
}

fn price(cents: u64) -> String {
    format!("{}.{:02}", cents / 100, cents % 100)
}

fn resources(cpus: u64, gpus: u64) -> String {
    if gpus == 0 { format!("{{CPU: {cpus}}}") } else { format!("{{CPU: {cpus}, GPU: {gpus}}}") }
}
