//! Tests of [`Ledger::reconcile`] against a fake service, which creates members only when the test calls `create`.

use crate::{Decision, Group, Ledger, Member, Refusal, Replacements, Requests, ResizeMode, Rules, Stage};
use ostler_model::{Millis, Timestamp};

struct Fixture {
    ledger: Ledger,
    group: Group,
    rules: Rules,
    now: Timestamp,
}

impl Fixture {
    fn new(members: &[&str]) -> Self {
        let rules = Rules {
            replacements: Replacements::Adopted,
            picks_victims: true,
            adoption_grace: Millis(0),
            launch_timeout: Some(Millis::secs(90)),
            abandon_after: Some(Millis::secs(60)),
            max_removed_entries: 10,
        };
        let group = Group::new(members.len() as i64, Vec::new());
        let mut fixture = Self { ledger: Ledger::default(), group, rules, now: Timestamp(1_000_000) };
        members.iter().for_each(|id| fixture.create(id));
        fixture.pass(0, &[], &[]);
        fixture
    }

    fn create(&mut self, id: &str) {
        self.group.members.push(Member::new(id.into(), self.now, Stage::Up));
    }

    /// Advances the clock by `after` seconds, runs one reconcile pass and applies its decision to the group.
    fn pass(&mut self, after: u64, launches: &[&str], terminations: &[&str]) -> Decision {
        self.now = self.now + Millis::secs(after);
        let requests = Requests {
            launches: launches.iter().map(|&launch| launch.into()).collect(),
            terminations: terminations.iter().map(|&id| id.into()).collect(),
            uptime: Millis::secs(3600),
            ..Requests::default()
        };
        let decision = self.ledger.reconcile(&self.group, &self.rules, &requests, self.now);
        self.group.replicas = decision.replicas;
        let named = self.group.members.iter_mut().filter(|member| decision.remove.contains(&member.id));
        named.for_each(|member| member.stage = Stage::Terminating);
        decision
    }
}

#[test]
fn launches_that_get_nothing_give_their_replicas_back() {
    let mut fixture = Fixture::new(&["a"]);
    assert_eq!(fixture.pass(0, &["i.1", "j.1"], &[]).replicas, 3);
    assert_eq!(
        fixture.pass(30, &["i.2", "j.1"], &[]).replicas,
        3,
        "a new attempt takes the place of the old one"
    );
    assert_eq!(fixture.pass(30, &["i.2", "k.1"], &[]).replicas, 3, "nobody waits for j any more");
    let late = fixture.pass(30, &["i.2"], &[]);
    assert_eq!(late.refused, [("i.2".into(), Refusal::TimedOut(Millis::secs(90)))]);
    assert_eq!(fixture.pass(60, &[], &[]).replicas, 1);
    assert!(fixture.ledger.is_settled());
}

#[test]
fn a_new_launch_takes_over_the_replica_of_an_unattended_one() {
    let mut fixture = Fixture::new(&[]);
    fixture.pass(0, &["i.1"], &[]);
    assert_eq!(fixture.pass(20, &["j.1"], &[]).replicas, 1);
    fixture.create("a");
    assert_eq!(fixture.pass(1, &["j.1"], &[]).assigned, [("a".into(), "j.1".into())]);
}

#[test]
fn an_earlier_attempt_does_not_displace_a_later_one() {
    let mut fixture = Fixture::new(&[]);
    fixture.pass(0, &["i.10"], &[]);
    assert_eq!(fixture.pass(1, &["i.9", "i.10"], &[]).refused, [("i.9".into(), Refusal::Replaced)]);
}

#[test]
fn the_extra_member_of_a_rollout_does_not_raise_the_count() {
    let mut fixture = Fixture::new(&["a", "b"]);
    fixture.group.resize_mode = ResizeMode::Rollout;
    fixture.create("surge");
    assert_eq!(fixture.pass(1, &[], &[]).replicas, 2);
    for _ in 0..3 {
        assert_eq!(fixture.pass(1, &["i.1"], &[]).replicas, 3);
    }
}

#[test]
fn a_machine_that_one_listing_misses_keeps_its_launch() {
    let mut fixture = Fixture::new(&[]);
    fixture.pass(0, &["i.1"], &[]);
    fixture.create("a");
    fixture.pass(1, &["i.1"], &[]);
    let members = std::mem::take(&mut fixture.group.members);
    assert_eq!(fixture.pass(1, &[], &[]).replicas, 1);
    fixture.group.members = members;
    assert_eq!(fixture.pass(1, &["j.1"], &[]).assigned, []);
    assert_eq!(fixture.ledger.machines[&ostler_model::CloudId::from("a")], Some("i.1".into()));
}

#[test]
fn a_replacement_that_may_have_work_is_adopted() {
    for (age, removed) in [(5, 1), (600, 0)] {
        let mut fixture = Fixture::new(&["a"]);
        (fixture.rules.replacements, fixture.rules.adoption_grace) = (Replacements::Removed, Millis::secs(5));
        fixture.group.members.clear();
        fixture.create("b");
        let decision = fixture.pass(age, &[], &[]);
        assert_eq!(
            (decision.remove.len(), decision.replicas),
            (removed, 1 - removed as i64),
            "after {age} s"
        );
        assert_eq!(fixture.pass(1, &[], &[]).replicas, decision.replicas);
        assert!(fixture.ledger.is_settled());
    }
}

#[test]
fn bounds_that_others_have_changed_do_not_move_the_count() {
    let mut fixture = Fixture::new(&["a", "b", "c"]);
    fixture.group.max = 1;
    let decision = fixture.pass(1, &["i.1"], &[]);
    assert_eq!((decision.replicas, decision.refused), (3, vec![("i.1".into(), Refusal::Full)]));
    assert_eq!(fixture.pass(1, &[], &["b"]).replicas, 2);
}

#[test]
fn a_launch_borrows_a_replica_while_an_ending_member_fills_one() {
    for is_terminated_by_ostler in [false, true] {
        let mut fixture = Fixture::new(&["a", "b", "c"]);
        if is_terminated_by_ostler {
            fixture.pass(1, &[], &["c"]);
        }
        (fixture.group.members[2].stage, fixture.group.terminating_replicas) = (Stage::Terminating, 1);
        for _ in 0..2 {
            assert_eq!(fixture.pass(1, &["i.1"], &[]).replicas, 4);
        }
        fixture.create("d");
        let decision = fixture.pass(1, &["i.1"], &[]);
        assert_eq!(decision.assigned, [("d".into(), "i.1".into())]);
        assert_eq!((decision.replicas, decision.remove), (3, vec![]), "nothing comes in place of c");
        assert!(fixture.ledger.is_settled());
    }
}

#[test]
fn a_borrowed_replica_stays_once_the_service_may_be_filling_it() {
    let mut fixture = Fixture::new(&["a", "b"]);
    (fixture.group.members[1].stage, fixture.group.terminating_replicas) = (Stage::Terminating, 1);
    assert_eq!(fixture.pass(1, &["i.1"], &[]).replicas, 3);
    fixture.group.members.pop();
    fixture.group.terminating_replicas = 0;
    fixture.create("c");
    assert_eq!(fixture.pass(1, &["i.1"], &[]).replicas, 3);
    fixture.create("d");
    for _ in 0..2 {
        assert_eq!(fixture.pass(1, &[], &[]).replicas, 3);
    }
    assert!(fixture.ledger.is_settled());
}

#[test]
fn an_ending_member_counts_toward_the_maximum() {
    let mut fixture = Fixture::new(&["a", "b"]);
    (fixture.group.members[1].stage, fixture.group.terminating_replicas, fixture.group.max) =
        (Stage::Terminating, 1, 2);
    let decision = fixture.pass(1, &["i.1"], &[]);
    assert_eq!((decision.replicas, decision.refused), (2, vec![("i.1".into(), Refusal::Full)]));
}
