use super::*;
use crate::fleet::Stage;
use alloc::string::String;
use alloc::{format, vec};

/// `pools` as `min..max` with marks (`!` closed, `?` doubtful, `~` blind); workers as pool number and stage
/// (`a`sked, `s`tarting, `r`eady) with marks (`k` kept, `d` listed, `u` unseen).
fn ask(amount: Option<u32>, offerings: &str, workers: &str) -> Question {
    let offerings = offerings.split_whitespace().map(|text| {
        let plain = text.trim_end_matches(['!', '?', '~']);
        let (min, max) = plain.split_once("..").expect("min..max");
        Offering {
            min: min.parse().expect("a number"),
            max: max.parse().expect("a number"),
            unavailable: text.contains('!'),
            recently_failed: text.contains('?'),
            leaving: 0,
            provider_picks_victims: text.contains('~'),
        }
    });
    let workers = workers.split_whitespace().map(|text| Worker {
        offering: text[..1].parse().ok().map(ostler_model::OfferingIx),
        may_be_busy: false,
        stage: match &text[1..2] {
            "a" => Stage::Queued,
            "s" => Stage::Allocated,
            _ => Stage::Up,
        },
        keep: text[2..].contains('k'),
        listed: text[2..].contains('d'),
        unseen: text[2..].contains('u'),
    });
    Question { amount, offerings: offerings.collect(), workers: workers.collect(), ..Question::default() }
}

fn told(question: &Question) -> String {
    let answer = decide(question);
    let mut words = vec![format!("goal {}", answer.goal)];
    words.extend(
        answer.launches.iter().map(|one| format!("+{} in {} for {}", one.count, one.offering.0, one.cause)),
    );
    words.extend(answer.removals.iter().map(|(n, cause)| format!("-{n} {cause:?}")));
    words.extend((answer.short > 0).then(|| format!("short {}", answer.short)));
    words.extend((answer.held > 0).then(|| format!("held {}", answer.held)));
    words.join(", ")
}

fn check(amount: u32, offerings: &str, workers: &str, expected: &str) {
    assert_eq!(
        told(&ask(Some(amount), offerings, workers)),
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

/// Workers that are slow to end keep their room.
#[test]
fn what_is_free_comes_before_what_will_be() {
    let mut question = ask(Some(5), "0..4 0..4", "0r");
    question.offerings[0].leaving = 2;
    assert_eq!(told(&question), "goal 5, +1 in 0 for target, +3 in 1 for target");
    question.offerings[1].max = 2;
    assert_eq!(told(&question), "goal 5, +1 in 0 for target, +2 in 1 for target, +1 in 0 for target");
}

#[test]
fn the_least_advanced_worker_goes_first_then_the_youngest() {
    check(2, "0..8", "0r 0a 0s 0r", "goal 2, -1 Surplus, -2 Surplus");
    check(1, "0..8", "0r 0r 0r", "goal 1, -1 Surplus, -2 Surplus");
    check(1, "0..8 0..8", "0r 1r", "goal 1, -1 Surplus");
    check(0, "1..8 0..8", "0r 1r", "goal 1, -1 Surplus");
}

#[test]
fn kept_workers_stay_whatever_is_asked() {
    check(0, "0..8", "0rk 0rk 0r", "goal 2, -2 Surplus");
    check(1, "0..8", "0rkd 0r", "goal 1, -1 Surplus");
    check(1, "0..1", "0rk 0rk", "goal 2");
    check(0, "0..8", "xrk xr", "goal 1, -1 PoolGone");
}

#[test]
fn listed_workers_go_and_are_replaced() {
    check(2, "0..2", "0rd 0r", "goal 2, +1 in 0 for target, -0 Asked");
    check(1, "0..2", "0rd 0r", "goal 1, -0 Asked");
    check(0, "1..2", "0rd", "goal 1, +1 in 0 for min, -0 Asked");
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
    assert_eq!(told(&ask(None, "0..1", "0r xr")), "goal 1, held 1");
}

#[test]
fn before_the_first_request_existing_workers_stay() {
    assert_eq!(told(&ask(None, "0..8", "0r 0r")), "goal 2");
    assert_eq!(told(&ask(None, "3..8", "0r")), "goal 3, +2 in 0 for min");
}

/// Every question of a small world: the goal is met or said to be missed, kept ones stay, no bound is broken, and
/// the answer applied leaves nothing to do.
#[test]
fn small_worlds() {
    let marks = ["r", "a", "s", "rk", "rd", "ru", "rkd"];
    for bounds in ["0..3", "1..2", "2..3!", "0..3~", "0..3?"] {
        for other in ["", "0..1", "1..2!"] {
            for amount in [None, Some(0), Some(1), Some(2), Some(3), Some(9)] {
                for code in 0..marks.len().pow(3) {
                    let of = |n: u32| marks[code / marks.len().pow(n) % marks.len()];
                    let second = if other.is_empty() { "x" } else { "1" };
                    let workers = format!("0{} {second}{} 0{}", of(0), of(1), of(2));
                    judge(&ask(amount, &format!("{bounds} {other}"), &workers));
                }
            }
        }
    }
}

fn judge(question: &Question) {
    let answer = decide(question);
    let words = || format!("{question:?}\n{answer:?}");
    assert!(
        answer.removals.keys().all(|&n| !question.workers[n].keep && !question.workers[n].unseen),
        "{}",
        words()
    );
    for (n, offering) in OfferingIx::enumerate(&question.offerings) {
        let new: u64 = answer.launches.iter().filter(|one| one.offering == n).map(|one| one.count).sum();
        assert!(
            new == 0 || u64::from(staying(question, &answer)[n]) + new <= offering.max.into(),
            "{}",
            words()
        );
        assert!(new == 0 || !offering.unavailable, "{}", words());
    }
    let launched: u64 = answer.launches.iter().map(|one| one.count).sum();
    let after = (question.workers.len() - answer.removals.len()) as u64 + launched;
    assert_eq!(
        after + u64::from(answer.short),
        u64::from(answer.goal) + u64::from(answer.held),
        "{}",
        words()
    );
    let mut next = question.clone();
    let (mut n, removed) = (0, answer.removals.clone());
    next.workers.retain(|_| {
        n += 1;
        !removed.contains_key(&(n - 1))
    });
    for one in &answer.launches {
        let new = Worker {
            offering: Some(one.offering),
            stage: Stage::Queued,
            keep: false,
            may_be_busy: false,
            listed: false,
            unseen: false,
        };
        next.workers.extend((0..one.count).map(|_| new));
    }
    let again = decide(&next);
    assert!(again.launches.is_empty() && again.removals.is_empty(), "{}\nagain {again:?}", words());
}
