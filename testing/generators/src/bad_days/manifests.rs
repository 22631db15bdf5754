//! Apps from manifests, with spreads, affinities, host ports, zonal volumes and preferences.

use super::{Facts, TROUBLE_S, line};
use crate::manifests::apps::{self, Offered, Size};
use ostler_config::scenario::to_flow_yaml;
use ostler_kube_sim::random::Random;
use serde_json::json;

const SHARE: u64 = 30;

pub(super) fn write(text: &mut String, seed: u64, facts: &Facts) {
    let random = &mut Random::stream(seed, "manifests");
    if facts.of("kubernetes").is_empty() || !random.chance(SHARE) {
        return;
    }
    if random.chance(30) {
        *text = text.replace("kind: kubernetes,", "kind: kubernetes, buy_for_preferences: true,");
    }

    // On many days no pool has these labels, so that some pods can run nowhere.
    let offered = Offered {
        zone: "zone",
        zones: &["a", "b"],
        labels: vec![("zone", "a")],
        has_spot: false,
        has_taint: false,
    };
    let at = random.between(0, TROUBLE_S / 2);
    for number in 0..random.between(2, 4) {
        let size = Size {
            replicas: random.between(1, 3),
            millicores: *random.pick(&[100, 250, 500]),
            mebibytes: 256,
        };
        let rules = random.between(1, 2);
        let mut objects = apps::app(random, &offered, number, size, rules);
        if random.chance(30) {
            apps::soften(&mut objects[0]);
        }

        let at = at + random.pick(&[0, 0, 40]);
        line(
            text,
            format_args!("  - {{at: {at}s, event: apply, manifests: {}}}", to_flow_yaml(&json!(objects))),
        );
    }
}
