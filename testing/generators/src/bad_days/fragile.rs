//! Work on Kubernetes that does not survive every removal, and faults that make healthy nodes look dead.

use super::{Facts, TROUBLE_S, line};
use ostler_kube_sim::random::Random;

/// Its name, its share of the seeds, and what it adds to the timeline.
type Kind = (&'static str, u64, fn(&mut String, &mut Random));

const KINDS: [Kind; 4] = [
    ("other owners", 20, other_owners),
    ("stuck rollout", 20, stuck_rollout),
    ("uneven healing", 15, uneven_healing),
    ("deleted nodes", 15, deleted_nodes),
];

pub(super) const SMALL: &str = "requests: {cpu: 250m, memory: 1Gi, pods: 1}";

pub(super) fn write(text: &mut String, seed: u64, facts: &Facts) {
    if facts.of("kubernetes").is_empty() {
        return;
    }

    for (name, share, write) in KINDS {
        let random = &mut Random::stream(seed, name);
        if random.chance(share) {
            write(text, random);
        }
    }
}

fn other_owners(text: &mut String, random: &mut Random) {
    let at = random.between(0, TROUBLE_S / 2);
    let replicas = random.between(1, 4);
    let ends_at = random.between(at + 30, TROUBLE_S);
    for (at, replicas) in [(at, replicas), (ends_at, 0)] {
        line(
            text,
            format_args!(
                "  - {{at: {at}s, event: pods, app: steps, replicas: {replicas}, runs_once: true, {SMALL}}}"
            ),
        );
    }
}

/// The new pods do not become ready before the day is over, so the old ones that are left are all that serves.
fn stuck_rollout(text: &mut String, random: &mut Random) {
    let app = format!("event: pods, app: shop, replicas: {}, {SMALL}", random.between(1, 4));
    let at = random.between(0, TROUBLE_S / 4);
    let stuck_at = random.between(at + 30, TROUBLE_S / 2);
    line(text, format_args!("  - {{at: {at}s, {app}}}"));
    line(text, format_args!("  - {{at: {stuck_at}s, {app}, rollout: true, startup: {TROUBLE_S}s}}"));
}

/// All nodes are cut off for longer than `unready`, and some of them come back later than the rest.
fn uneven_healing(text: &mut String, random: &mut Random) {
    let at = random.between(30, TROUBLE_S / 2);
    let lasts = random.between(60, 120);
    let late = lasts + random.between(5, 35);
    let percent = random.pick(&[1, 20, 40]);
    line(text, format_args!("  - {{at: {at}s, event: not_ready, percent: 100, lasts: {lasts}s}}"));
    line(text, format_args!("  - {{at: {}s, event: not_ready, percent: {percent}, lasts: {late}s}}", at + 1));
}

fn deleted_nodes(text: &mut String, random: &mut Random) {
    let at = random.between(30, TROUBLE_S);
    let percent = *random.pick(&[1, 50, 80, 100]);
    let lasts = random.between(5, 150);
    line(text, format_args!("  - {{at: {at}s, event: delete_nodes, percent: {percent}, lasts: {lasts}s}}"));
}
