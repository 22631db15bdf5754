//! What goes wrong.

use super::{Facts, TROUBLE_S, line};
use ostler_kube_sim::random::Random;

/// One kind of trouble: its name, its share of the seeds, and a line of it after `at`. `None`: it cannot happen in this
/// world.
type Kind = (&'static str, u64, fn(&mut Random, &Facts) -> Option<String>);

const KINDS: &[Kind] = &[
    ("refuse", 40, |random, facts| {
        let error = random.pick(&["out_of_capacity", "quota", "denied", "transient"]);
        Some(format!(
            "event: refuse, pool: {}, error: {error}, lasts: {}s",
            pool(random, facts),
            lasts(random)
        ))
    }),
    // Only after more than five refusals in a row does a placement group give up its nodes.
    ("lasting-refusal", 10, |random, facts| {
        let error = random.pick(&["out_of_capacity", "quota"]);
        Some(format!("event: refuse, pool: {}, error: {error}, lasts: {TROUBLE_S}s", pool(random, facts)))
    }),
    ("launch", 40, |random, _| {
        let fault = random.pick(&["lost", "slow", "late", "twice", "failed"]);
        Some(calls(random, "launch", fault))
    }),
    ("terminate", 30, |random, _| {
        let fault = random.pick(&["lost", "slow", "late", "twice", "failed"]);
        Some(calls(random, "terminate", fault))
    }),
    ("list", 30, |random, _| {
        let fault = random.pick(&["slow", "failed", "partial"]);
        Some(calls(random, "list", fault))
    }),
    ("outage", 30, |random, _| Some(format!("event: outage, lasts: {}s", lasts(random)))),
    ("strays", 10, |random, _| Some(format!("event: strays, lasts: {}s", lasts(random)))),
    ("kill", 40, |random, facts| Some(format!("event: kill, pool: {}", pool(random, facts)))),
    ("crash", 15, |random, facts| {
        let pool = pool(random, facts);
        Some(format!("event: kill, pool: {pool}, younger_than: 20s, every: 15s, until: {TROUBLE_S}s"))
    }),
    ("reclaim", 25, |random, facts| {
        Some(format!("event: reclaim, pool: {}, notice: {}s", pool(random, facts), random.between(0, 60)))
    }),
    ("head", 30, |random, facts| {
        let nodes = random.pick(&["same", "new", "never"]);
        let (down, after) = (random.between(1, 10), random.between(0, 8));
        let text = format!("event: replace_head, down: {down}s, nodes: {nodes}, after: {after}s");
        (!facts.of("ray").is_empty()).then_some(text)
    }),
    ("never-join", 30, |random, facts| {
        Some(format!("event: never_join, {}, count: {}", workload(random, facts), random.between(1, 2)))
    }),
    ("reject-drains", 20, |random, facts| {
        Some(format!("event: reject_drains, {}, count: {}", workload(random, facts), random.between(1, 3)))
    }),
    ("silence", 40, |random, facts| {
        Some(format!("event: silence, {}, lasts: {}s", workload(random, facts), lasts(random)))
    }),
    ("not-ready", 40, |random, facts| {
        let (percent, lasts) = (random.pick(&[1, 50, 100]), random.between(1, 180));
        let text = format!("event: not_ready, percent: {percent}, lasts: {lasts}s");
        (!facts.of("kubernetes").is_empty()).then_some(text)
    }),
    ("bad-records", 15, |random, facts| {
        let text = format!("event: bad_records, workload: ray, lasts: {}s", lasts(random));
        (!facts.of("ray").is_empty()).then_some(text)
    }),
    ("bounds", 30, |random, facts| {
        let min = random.between(0, 1);
        Some(format!(
            "event: bounds, pool: {}, min: {min}, max: {}",
            pool(random, facts),
            random.between(min, 5)
        ))
    }),
    ("outdate", 20, |random, facts| Some(format!("event: outdate, pool: {}", pool(random, facts)))),
    ("remove-pool", 10, |random, facts| {
        let (pool, rename) = (pool(random, facts), random.chance(50));
        let rename = if rename { format!(", rename: new-{pool}") } else { String::new() };
        Some(format!("event: remove_pool, pool: {pool}{rename}"))
    }),
    ("store", 30, |random, _| {
        let fault = random.pick(&["full", "locked", "unsure"]);
        Some(format!("event: store, fault: {fault}, lasts: {}s", random.between(1, 30)))
    }),
    ("restart", 50, |random, _| {
        let records = *random.pick(&["all", "all", "nothing", "old"]);
        let age =
            if records == "old" { format!(", age: {}s", random.between(5, 120)) } else { String::new() };
        Some(format!("event: restart, records: {records}{age}, late_calls: {}", random.chance(50)))
    }),
    ("pause", 20, |random, _| Some(format!("event: pause, lasts: {}s", random.between(1, 120)))),
    ("clock", 20, |random, _| {
        let (way, by) = (random.pick(&["forward", "back"]), random.pick(&["5s", "2min", "1h"]));
        Some(format!("event: clock, {way}: {by}"))
    }),
];

fn pool(random: &mut Random, facts: &Facts) -> String {
    random.pick(&facts.pools).name.clone()
}

fn workload(random: &mut Random, facts: &Facts) -> String {
    format!("workload: {}", random.pick(&facts.workloads()))
}

fn calls(random: &mut Random, call: &str, fault: &str) -> String {
    let (by, times) = (random.between(1, 40), random.between(1, 4));
    format!("event: calls, call: {call}, fault: {fault}, by: {by}s, times: {times}")
}

fn lasts(random: &mut Random) -> u64 {
    random.between(1, 60)
}

pub(super) fn write(text: &mut String, seed: u64, facts: &Facts) {
    for (name, share, make) in KINDS {
        // A stream for each kind: a new kind of trouble leaves the others of a seed as they are.
        let random = &mut Random::stream(seed, name);
        if !random.chance(*share) {
            continue;
        }
        for _ in 0..random.between(1, 3) {
            let at = random.between(1000, TROUBLE_S * 1000);
            if let Some(what) = make(random, facts) {
                line(text, format_args!("  - {{at: {at}ms, {what}}}"));
            }
        }
    }
}
