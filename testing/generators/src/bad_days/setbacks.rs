//! Trouble after which Ostler must try again, but not too often: slow successors, odd nodes, queued launches and denied
//! writes. Each kind has its own random numbers, so that the rest of a day stays as it is.

use super::{Facts, TROUBLE_S, line};
use ostler_kube_sim::random::Random;

pub(super) struct Setbacks {
    /// `None` on a day without any.
    seed: Option<u64>,
}

impl Setbacks {
    pub(super) const fn of(seed: u64) -> Self {
        Self { seed: Some(seed) }
    }

    /// The random numbers of a kind, on its share of the days in percent.
    fn sometimes(&self, kind: &str, share: u64) -> Option<Random> {
        let mut random = Random::stream(self.seed?, kind);
        random.chance(share).then_some(random)
    }

    fn slow_successors(&self) -> Option<Random> {
        self.sometimes("slow successor", 15)
    }

    /// Such a day needs outdated nodes to be replaced, and drains that end within it.
    pub(super) fn has_a_slow_successor(&self) -> bool {
        self.slow_successors().is_some()
    }

    pub(super) fn write(&self, text: &mut String, facts: &Facts) {
        if let Some(mut random) = self.sometimes("queued launches", 25) {
            queue_launches(text, &mut random);
        }
        if let Some(mut random) = self.sometimes("odd nodes", 25) {
            odd_nodes(text, &mut random, facts);
        }
        if facts.of("kubernetes").is_empty() {
            return;
        }
        if let Some(mut random) = self.slow_successors() {
            slow_successor(text, &mut random, facts);
        }
        if let Some(mut random) = self.sometimes("denied writes", 20) {
            let (at, lasts) = (random.between(1, TROUBLE_S), random.between(10, 180));
            line(text, format_args!("  - {{at: {at}s, event: deny_writes, lasts: {lasts}s}}"));
        }
    }
}

/// Launches time out after 30 seconds, so some of these get their machine in time and most do not.
fn queue_launches(text: &mut String, random: &mut Random) {
    for _ in 0..random.between(1, 3) {
        let (at, by, times) =
            (random.between(0, TROUBLE_S - 100), random.between(5, 120), random.between(1, 4));
        line(text, format_args!("  - {{at: {at}s, event: calls, fault: queued, by: {by}s, times: {times}}}"));
    }
}

fn odd_nodes(text: &mut String, random: &mut Random, facts: &Facts) {
    let pool = random.pick(&facts.pools);
    let half = pool.cpus as f64 / 2.0;
    let taint = "taints: [\"example.com/maintenance:NoSchedule\"]";
    let oddity = match (pool.workload, random.between(0, 2)) {
        ("ray", _) | ("kubernetes", 0) => format!("resources: {{cpu: {half}}}"),
        ("kubernetes", 1) => taint.to_owned(),
        ("kubernetes", _) => format!("{taint}, running: true"),
        _ => return,
    };

    // After a third odd node in a row, work rightly waits for longer than the checks allow.
    let (at, count) = (random.between(0, TROUBLE_S - 100), random.between(1, 2));
    line(
        text,
        format_args!("  - {{at: {at}s, event: odd_nodes, pool: {}, count: {count}, {oddity}}}", pool.name),
    );
}

/// A lone replica starts at once, but its successors need longer than a drain may take.
fn slow_successor(text: &mut String, random: &mut Random, facts: &Facts) {
    let app = "event: pods, app: slow, replicas: 1";
    let (at, startup) = (random.between(60, TROUBLE_S - 60), random.between(20, 90));
    line(text, format_args!("  - {{at: 0s, {app}, requests: {{cpu: 600m}}, surge: true}}"));
    line(text, format_args!("  - {{at: {at}s, {app}, startup: {startup}s}}"));
    for pool in facts.of("kubernetes") {
        line(text, format_args!("  - {{at: {at}s, event: outdate, pool: {}}}", pool.name));
    }
}
