//! Decides when a Kubernetes cluster is searched for savings, and keeps the result for the plans in between.
//!
//! A search tries to remove or replace every node, which takes much longer than the rest of a plan. So it runs beside
//! the plans, and a launch never waits for it. At most one search of a workload runs at a time.

use alloc::sync::Arc;
use ostler_model::kube::KubePolicy;
use ostler_model::{Millis, Timestamp};
use ostler_planner::SearchResult;

/// The usual pause between two searches. It is short next to the minutes for which a node must be unneeded.
const PAUSE: Millis = Millis::secs(30);
/// Where the wait before a removal is short, the pause is shortened so that this many searches fit into it.
const SEARCHES_PER_WAIT: u64 = 10;
/// The pause is at least this many times as long as the search took, so searches use at most 5 % of a core.
const THROTTLE_FACTOR: u64 = 20;
/// Replaces [`THROTTLE_FACTOR`] while the cluster does not change, and only timers can lead to another result.
const THROTTLE_FACTOR_AT_REST: u64 = 500;
/// The longest pause, so that one slow search on a busy host does not delay the next by an hour.
const PAUSE_MAX: Millis = Millis::secs(300);
/// If a search runs for longer than this, plans stop relying on searches. They then search by themselves, where a
/// planner that hangs is noticed and reported.
const SEARCH_TIMEOUT: Millis = Millis::secs(600);

/// The searches of one workload.
#[derive(Debug, Default)]
pub(crate) struct SearchSchedule {
    /// The result of the last search that succeeded. Empty before the first.
    result: Arc<SearchResult>,
    /// The time of the snapshot that is being searched. `None` if no search is running.
    running_since: Option<Timestamp>,
    last_search: Option<FinishedSearch>,
    /// Whether the cluster or the configuration has changed since the last search began.
    has_changed: bool,
}

#[derive(Debug, Clone, Copy)]
struct FinishedSearch {
    ended_at: Timestamp,
    duration: Millis,
}

impl SearchSchedule {
    /// The result that a plan starts from. `None` if the plan has to search by itself.
    pub(crate) fn result(&self, now: Timestamp) -> Option<Arc<SearchResult>> {
        let has_timed_out = self.running_since.is_some_and(|since| now.since(since) > SEARCH_TIMEOUT);
        if has_timed_out { None } else { Some(self.result.clone()) }
    }

    pub(crate) const fn record_change(&mut self) {
        self.has_changed = true;
    }

    /// Begins a search of the snapshot that was taken at `now`, if one is due. Returns whether it has.
    pub(crate) fn begin_if_due(&mut self, now: Timestamp, policy: &KubePolicy) -> bool {
        if self.running_since.is_some() || !policy.scale_down {
            return false;
        }
        if self.last_search.is_some_and(|last| now < last.ended_at + self.pause_after(last, policy)) {
            return false;
        }

        self.running_since = Some(now);
        self.has_changed = false;
        true
    }

    fn pause_after(&self, search: FinishedSearch, policy: &KubePolicy) -> Millis {
        let wait = shortest_wait(policy);
        let steady = Millis(wait.0 / SEARCHES_PER_WAIT).min(PAUSE);
        let times_duration = |factor: u64| Millis(search.duration.0.saturating_mul(factor));

        let mut pause = times_duration(THROTTLE_FACTOR).max(steady);
        // A timer can end in an unchanged cluster too, so the longer pause must not exceed the wait itself.
        if !self.has_changed {
            pause = pause.max(times_duration(THROTTLE_FACTOR_AT_REST).min(wait));
        }
        pause.min(PAUSE_MAX)
    }

    /// Ends the search that began at `began_at`. `result` is `None` if it has failed, and the previous result then
    /// stays in use. Returns whether plans get another result from now on.
    pub(crate) fn finish(
        &mut self,
        now: Timestamp,
        began_at: Timestamp,
        result: Option<SearchResult>,
    ) -> bool {
        // A search that began before a clock jump has been abandoned.
        if self.running_since != Some(began_at) {
            return false;
        }
        self.running_since = None;
        self.last_search = Some(FinishedSearch { ended_at: now, duration: now.since(began_at) });

        let Some(result) = result else { return false };
        let is_new = result != *self.result;
        self.result = Arc::new(result);
        is_new
    }
}

/// The shortest time for which a node with pods must be unneeded before it is removed, in any pool.
fn shortest_wait(policy: &KubePolicy) -> Millis {
    let of_pools = policy.pools.values().filter_map(|rules| rules.unneeded.or(rules.unneeded_with_pods));
    of_pools.fold(policy.unneeded, Millis::min)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ostler_planner::ScanProgress;

    fn at(seconds: u64) -> Timestamp {
        Timestamp(seconds * 1000)
    }

    /// The seconds from the end of a search that took `duration` to the beginning of the next.
    fn pause(duration: Millis, policy: &KubePolicy, has_changed: bool) -> u64 {
        let mut searches = SearchSchedule::default();
        let began_at = at(1000) - duration;
        assert!(searches.begin_if_due(began_at, policy), "the first search begins at once");
        searches.finish(at(1000), began_at, Some(SearchResult::default()));
        if has_changed {
            searches.record_change();
        }
        (0..=1000).find(|&seconds| searches.begin_if_due(at(1000 + seconds), policy)).expect("another search")
    }

    #[test]
    fn slow_searches_and_unchanged_clusters_get_longer_pauses() {
        let policy = KubePolicy::default();
        assert_eq!(pause(Millis(10), &policy, true), 30);
        assert_eq!(pause(Millis(10), &policy, false), 30);
        assert_eq!(pause(Millis(400), &policy, true), 30);
        assert_eq!(pause(Millis(400), &policy, false), 200);
        assert_eq!(pause(Millis::secs(4), &policy, true), 80);
        assert_eq!(pause(Millis::secs(100), &policy, true), 300);
    }

    #[test]
    fn a_short_wait_shortens_the_pause() {
        let policy = KubePolicy { unneeded: Millis::secs(20), ..KubePolicy::default() };
        assert_eq!(pause(Millis(10), &policy, true), 2);
        assert_eq!(pause(Millis(400), &policy, false), 20);
    }

    #[test]
    fn one_search_runs_at_a_time_and_a_failure_keeps_the_last_result() {
        let policy = KubePolicy::default();
        let scan = ScanProgress { at: at(0), from: Default::default(), next: Default::default() };
        let result = SearchResult { scan: Some(scan), ..SearchResult::default() };
        let mut searches = SearchSchedule::default();

        assert!(searches.begin_if_due(at(0), &policy));
        assert!(!searches.begin_if_due(at(100), &policy));
        assert!(!searches.finish(at(1), at(50), Some(result.clone())), "the result of another search");
        assert!(searches.finish(at(1), at(0), Some(result.clone())));

        assert!(searches.begin_if_due(at(400), &policy));
        assert!(!searches.finish(at(401), at(400), None));
        assert_eq!(searches.result(at(402)).as_deref(), Some(&result));
    }

    #[test]
    fn plans_search_by_themselves_if_a_search_hangs() {
        let mut searches = SearchSchedule::default();
        assert!(searches.begin_if_due(at(0), &KubePolicy::default()));
        assert!(searches.result(at(600)).is_some());
        assert!(searches.result(at(601)).is_none());
    }
}
