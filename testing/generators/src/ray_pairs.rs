//! Random days of a small Ray or Polars cluster, each played twice with one difference, or held against a search through
//! all fleets. More choice must never hurt, and whatever fits is served.

mod day;
mod setbacks;

use crate::pairs::Pair;
use day::{Day, Request};
use ostler_config::scenario::load_scenario;
use ostler_kube_sim::random::Random;
use ostler_model::Millis;
use ostler_sim::Score;
use ostler_sim::Simulation;
use std::path::Path;

pub use day::Workload;

/// Time to make room, and for two boots.
const SOON: Millis = Millis::secs(180);

/// What must hold between the two days of a pair.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Law {
    /// A request is served if any fleet within the maximums and limits holds it. On the second day of a Ray cluster,
    /// idle machines, a minimum and an explicit request are in its way.
    Fits,
    /// A request that was served still is with more types, a higher maximum or a higher limit.
    Served,
    /// Restarts of Ostler keep the limits, and buy nothing twice.
    Restarts,
    /// So does a new name for a pool.
    Renames,
    /// Tasks that all ran at once are served as one placement group too.
    Group,
    /// More machine types do not raise the bill.
    Types,
    /// With short refusals and spot notices, the policy `ray` costs no more than `ray-exact`.
    Setbacks,
}

impl Law {
    /// Those that apply to a workload. Polars has no groups, and takes its pools in the order of the configuration.
    pub const fn of(workload: Workload) -> &'static [Self] {
        match workload {
            Workload::Ray => &[
                Self::Fits,
                Self::Served,
                Self::Restarts,
                Self::Renames,
                Self::Group,
                Self::Types,
                Self::Setbacks,
            ],
            Workload::Polars => &[Self::Fits, Self::Served, Self::Restarts, Self::Renames],
        }
    }
}

/// Plays the pair of a seed.
///
/// # Errors
/// What did not hold, and the scenario that shows it.
pub fn play(workload: Workload, law: Law, seed: u64) -> Result<Pair, String> {
    let Some(days) = days(law, Day::draw(workload, seed), &mut Random::stream(seed, "difference")) else {
        return setbacks::pair(seed);
    };
    let texts = days.each_ref().map(Day::scenario);
    let scores = [run(&texts[0])?, run(&texts[1])?];
    let is_served = |n: usize| {
        // A Polars query starts with fewer workers if its scheduler is told that there cannot be more.
        let has_workers = workload == Workload::Ray || scores[n].machines >= days[n].request.count;
        scores[n].waiting == 0 && scores[n].wait_max <= SOON && has_workers
    };
    let broken = match law {
        Law::Fits => {
            (0..2).find(|&n| days[n].fits() && !is_served(n)).map(|n| ("a request that fits waits", n))
        }
        Law::Served | Law::Group => (is_served(0) && !is_served(1)).then_some(("it is no longer served", 1)),
        Law::Restarts | Law::Renames => {
            let is_worse = !is_served(1) || scores[1].machines > scores[0].machines;
            (is_served(0) && is_worse).then_some(("machines are bought twice, or come late", 1))
        }
        Law::Types | Law::Setbacks => None,
    };
    if let Some((what, n)) = broken {
        return Err(format!("{what}\n{}", texts[n]));
    }
    let ratio = (law == Law::Types).then(|| scores[1].cost.0 as f64 / scores[0].cost.0.max(1) as f64);
    Ok(Pair { ratio, days: texts })
}

/// `None` for the law that has days of its own.
fn days(law: Law, mut first: Day, random: &mut Random) -> Option<[Day; 2]> {
    let mut second = first.clone();
    match law {
        Law::Setbacks => return None,
        Law::Fits => second.put_in_the_way(random),
        Law::Served => match random.between(0, 2) {
            0 => drop(first.pools.remove(random.between(0, first.pools.len() as u64 - 1) as usize)),
            1 => second.pools.iter_mut().for_each(|pool| pool.max += random.between(0, 2)),
            _ => second
                .limits
                .iter_mut()
                .flatten()
                .for_each(|limit| *limit += random.between(0, *limit / 4 + 1)),
        },
        Law::Restarts => {
            second
                .events
                .push(format!("at: {}s, event: restart, every: 2min", day::ASKED_AT + random.between(0, 40)));
        }
        Law::Renames => {
            // A scenario can rename only a plain pool.
            (first.has_requirements, second.has_requirements) = (false, false);
            let (at, pool) = (day::ASKED_AT + random.between(0, 90), random.between(0, 1));
            second.events.push(format!("at: {at}s, event: remove_pool, pool: p{pool}, rename: renamed"));
        }
        Law::Group => (first.request.strategy, second.request.strategy) = (None, Some("PACK")),
        Law::Types => {
            second.widen(random);
            first = Day { pools: second.pools[..1].to_vec(), ..second.clone() };
        }
    }
    Some([first, second])
}

impl Day {
    /// Adds earlier work that leaves idle machines behind, and sometimes a minimum or an explicit request.
    fn put_in_the_way(&mut self, random: &mut Random) {
        if random.chance(30) && self.allows_one(&self.pools[0]) {
            self.pools[0].min = 1;
        }
        if self.workload == Workload::Polars {
            return;
        }
        // Tasks would start on the idle machines at once, and so decide the fleet.
        self.request.strategy.get_or_insert("PACK");
        let earlier = Request { strategy: None, count: 1, ..Request::draw(random, &self.pools) };
        let pool = random.pick(&self.pools);
        let filler =
            Request { cpus: pool.cpus, gpus: pool.gpus, count: random.between(1, 3), strategy: None };
        // Earlier work that does not fit would wait, whatever becomes of the request.
        for (at, request) in [(0, earlier), (100, filler)] {
            if (Self { request, ..self.clone() }).fits() {
                self.events.push(request.event(at, 10));
            }
        }
        self.standing = if random.chance(30) { random.between(1, 32) } else { 0 };
    }

    /// Lifts the limits, lets the first pool hold every request, and adds work throughout the day.
    fn widen(&mut self, random: &mut Random) {
        self.limits = [None; 3];
        self.pools.iter_mut().for_each(|pool| (pool.gpus, pool.max, pool.cents) = (0, 200, 5 * pool.cpus));
        (self.pools[0].cpus, self.pools[0].cents, self.idle_minutes, self.minutes) = (32, 160, 2, 60);
        self.request = Request { cpus: 1, gpus: 0, count: 1, strategy: None };
        for _ in 0..random.between(4, 12) {
            let strategy = *random.pick(&[None, None, Some("PACK")]);
            let request = Request { strategy, ..Request::draw(random, &self.pools) };
            self.events.push(request.event(random.between(0, 3000), random.between(30, 900)));
        }
    }
}

fn run(text: &str) -> Result<Score, String> {
    let scenario =
        load_scenario(text, Path::new("scenario")).map_err(|problems| format!("{problems}\n{text}"))?;
    let mut simulation = Simulation::new(scenario);
    simulation.run().map_err(|broken| format!("{broken}\n{text}"))?;
    Ok(Score::from_environment(&simulation.env))
}
