//! Tests each rule of the Polars policy. A test describes a cluster as text, and compares the decision as text.

use super::*;
use crate::fleet::Stage;
use alloc::string::String;
use alloc::{format, vec};

/// Parses the description of a cluster.
///
/// An offering is `min..max`, followed by `!` if it is unavailable, `?` if it failed recently, and `~` if its provider
/// chooses which machine to terminate. A worker is the index of its offering (`x` for none), then its stage (`a`
/// queued, `s` starting, `r` running), then `k` if it is protected, `d` if it is to be deleted, and `u` if it is
/// unreachable.
fn parse_input(amount: Option<u32>, offerings: &str, workers: &str) -> ScalingInput {
    let offerings = offerings.split_whitespace().map(|text| {
        let plain = text.trim_end_matches(['!', '?', '~']);
        let (min, max) = plain.split_once("..").expect("min..max");
        Offering {
            min: min.parse().expect("a number"),
            max: max.parse().expect("a number"),
            is_launch_paused: text.contains('!'),
            recently_failed: text.contains('?'),
            terminating: 0,
            provider_chooses_machine: text.contains('~'),
        }
    });
    let workers = workers.split_whitespace().map(|text| Worker {
        offering: text[..1].parse().ok().map(ostler_model::OfferingIx),
        may_be_busy: false,
        stage: match &text[1..2] {
            "a" => Stage::Queued,
            "s" => Stage::Allocated,
            _ => Stage::Running,
        },
        protected: text[2..].contains('k'),
        delete_requested: text[2..].contains('d'),
        cannot_be_terminated: text[2..].contains('u'),
    });
    ScalingInput {
        requested: amount,
        offerings: offerings.collect(),
        workers: workers.collect(),
        ..ScalingInput::default()
    }
}

fn decide_as_text(input: &ScalingInput) -> String {
    let decision = decide(input);
    let mut words = vec![format!("goal {}", decision.goal)];
    words.extend(
        decision
            .launches
            .iter()
            .map(|launch| format!("+{} in {} for {}", launch.count, launch.offering.0, launch.cause)),
    );
    words.extend(decision.removals.iter().map(|(n, cause)| format!("-{n} {cause:?}")));
    words.extend((decision.shortfall > 0).then(|| format!("short {}", decision.shortfall)));
    words
        .extend((decision.unremovable_surplus > 0).then(|| format!("held {}", decision.unremovable_surplus)));
    words.join(", ")
}

fn check(amount: u32, offerings: &str, workers: &str, expected: &str) {
    assert_eq!(
        decide_as_text(&parse_input(Some(amount), offerings, workers)),
        expected,
        "{amount} of {offerings} with {workers}"
    );
}

#[test]
fn grows_in_order_of_preference_within_bounds() {
    check(3, "0..8", "", "goal 3, +3 in 0 for target");
    check(5, "0..2 0..8", "0r", "goal 5, +1 in 0 for target, +3 in 1 for target");
    check(5, "0..2! 0..8", "", "goal 5, +5 in 1 for target");
    check(5, "0..8? 0..2", "", "goal 5, +2 in 1 for target, +3 in 0 for target");
    check(12, "0..8", "", "goal 8, +8 in 0 for target");
    check(3, "0..8!", "", "goal 3, short 3");
    check(0, "1..4 2..4", "", "goal 3, +1 in 0 for min, +2 in 1 for min");
    check(0, "2..8", "0r 0r", "goal 2");
}

/// Workers that are still terminating occupy room under their offering's maximum.
#[test]
fn free_room_is_used_before_that_of_terminating_workers() {
    let mut input = parse_input(Some(5), "0..4 0..4", "0r");
    input.offerings[0].terminating = 2;
    assert_eq!(decide_as_text(&input), "goal 5, +1 in 0 for target, +3 in 1 for target");
    input.offerings[1].max = 2;
    assert_eq!(decide_as_text(&input), "goal 5, +1 in 0 for target, +2 in 1 for target, +1 in 0 for target");
}

#[test]
fn the_least_advanced_worker_is_removed_first_then_the_newest() {
    check(2, "0..8", "0r 0a 0s 0r", "goal 2, -1 Surplus, -2 Surplus");
    check(1, "0..8", "0r 0r 0r", "goal 1, -1 Surplus, -2 Surplus");
    check(1, "0..8 0..8", "0r 1r", "goal 1, -1 Surplus");
    check(0, "1..8 0..8", "0r 1r", "goal 1, -1 Surplus");
}

#[test]
fn protected_workers_stay_whatever_is_requested() {
    check(0, "0..8", "0rk 0rk 0r", "goal 2, -2 Surplus");
    check(1, "0..8", "0rkd 0r", "goal 1, -1 Surplus");
    check(1, "0..1", "0rk 0rk", "goal 2");
    check(0, "0..8", "xrk xr", "goal 1, -1 RemovedFromConfig");
}

#[test]
fn workers_to_delete_are_removed_and_replaced() {
    check(2, "0..2", "0rd 0r", "goal 2, +1 in 0 for target, -0 Requested");
    check(1, "0..2", "0rd 0r", "goal 1, -0 Requested");
    check(0, "1..2", "0rd", "goal 1, +1 in 0 for min, -0 Requested");
}

#[test]
fn providers_that_cannot_choose_remove_nothing_while_workers_are_protected() {
    check(1, "0..8~", "0rk 0r", "goal 1, held 1");
    check(1, "0..8~", "0r 0r", "goal 1, -1 Surplus");
    check(2, "0..8~", "0rd 0r", "goal 2");
    check(1, "0..8~ 0..8", "0rk 1r", "goal 1, -1 Surplus");
}

#[test]
fn workers_of_unreachable_providers_are_left_alone() {
    check(0, "0..8", "0ru 0r", "goal 0, -1 Surplus, held 1");
}

#[test]
fn lower_limits_remove_ready_workers_only_when_fewer_are_requested() {
    check(4, "0..2 0..8", "0r 0r 0r 0r", "goal 4");
    check(4, "0..2", "0r 0r 0r 0r", "goal 2, held 2");
    check(4, "0..2", "0r 0r 0s 0a", "goal 2, -2 MaxPerPool, -3 MaxPerPool");
    check(3, "0..2", "0r 0r 0r 0r", "goal 2, -3 MaxPerPool, held 1");
    check(2, "0..8", "xr 0r", "goal 2");
    assert_eq!(decide_as_text(&parse_input(None, "0..1", "0r xr")), "goal 1, held 1");
}

#[test]
fn before_the_first_request_existing_workers_stay() {
    assert_eq!(decide_as_text(&parse_input(None, "0..8", "0r 0r")), "goal 2");
    assert_eq!(decide_as_text(&parse_input(None, "3..8", "0r")), "goal 3, +2 in 0 for min");
}

/// Checks every input of a small cluster: the goal is met or reported as missed, protected workers stay, no maximum is
/// exceeded, and deciding again after applying the decision changes nothing.
#[test]
fn properties_hold_for_all_small_clusters() {
    let marks = ["r", "a", "s", "rk", "rd", "ru", "rkd"];
    for bounds in ["0..3", "1..2", "2..3!", "0..3~", "0..3?"] {
        for other in ["", "0..1", "1..2!"] {
            for amount in [None, Some(0), Some(1), Some(2), Some(3), Some(9)] {
                for code in 0..marks.len().pow(3) {
                    let of = |n: u32| marks[code / marks.len().pow(n) % marks.len()];
                    let second = if other.is_empty() { "x" } else { "1" };
                    let workers = format!("0{} {second}{} 0{}", of(0), of(1), of(2));
                    check_properties(&parse_input(amount, &format!("{bounds} {other}"), &workers));
                }
            }
        }
    }
}

fn check_properties(input: &ScalingInput) {
    let decision = decide(input);
    let words = || format!("{input:?}\n{decision:?}");
    assert!(
        decision
            .removals
            .keys()
            .all(|&n| !input.workers[n].protected && !input.workers[n].cannot_be_terminated),
        "{}",
        words()
    );
    for (n, offering) in OfferingIx::enumerate(&input.offerings) {
        let new: u64 =
            decision.launches.iter().filter(|launch| launch.offering == n).map(|launch| launch.count).sum();
        assert!(
            new == 0 || u64::from(retained_by_offering(input, &decision)[n]) + new <= offering.max.into(),
            "{}",
            words()
        );
        assert!(new == 0 || !offering.is_launch_paused, "{}", words());
    }
    let launched: u64 = decision.launches.iter().map(|launch| launch.count).sum();
    let after = (input.workers.len() - decision.removals.len()) as u64 + launched;
    assert_eq!(
        after + u64::from(decision.shortfall),
        u64::from(decision.goal) + u64::from(decision.unremovable_surplus),
        "{}",
        words()
    );
    let mut next = input.clone();
    let (mut n, removed) = (0, decision.removals.clone());
    next.workers.retain(|_| {
        n += 1;
        !removed.contains_key(&(n - 1))
    });
    for launch in &decision.launches {
        let new = Worker {
            offering: Some(launch.offering),
            stage: Stage::Queued,
            protected: false,
            may_be_busy: false,
            delete_requested: false,
            cannot_be_terminated: false,
        };
        next.workers.extend((0..launch.count).map(|_| new));
    }
    let again = decide(&next);
    assert!(again.launches.is_empty() && again.removals.is_empty(), "{}\nagain {again:?}", words());
}
