//! Pools that give no machines: for how long, why, and which others are concerned.

use crate::crash_loop::rests_until;
use crate::memory::Memory;
use ostler_lifecycle::Instance;
use ostler_model::{Failure, Millis, Policy, Pool, ProviderId, Timestamp};
use serde::{Deserialize, Serialize};

/// A provider may name a later time, but its clock may be wrong.
const LONGEST: Millis = Millis::secs(24 * 3600);

/// A provider's refusal to launch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// When.
    pub at: Timestamp,
    /// How many in a row.
    pub in_a_row: u32,
    /// What it said, and what else that concerns.
    pub failure: Failure,
    /// Who refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provider: Option<ProviderId>,
}

impl Refusal {
    /// When the pool may be asked again: as the provider says, or after a wait that doubles with each refusal in a row.
    pub fn until(&self, policy: &Policy) -> Timestamp {
        let doublings = self.in_a_row.saturating_sub(1).min(20);
        let wait = Millis(policy.launch_backoff.0.saturating_mul(1 << doublings));
        match self.failure.scope.as_ref().and_then(|scope| scope.until) {
            Some(until) => until.min(self.at + LONGEST).max(self.at + policy.launch_backoff),
            None => self.at + wait.min(policy.launch_backoff_max),
        }
    }

    /// Does it concern this pool too, although another one was asked for?
    pub(crate) fn covers(&self, pool: &Pool) -> bool {
        let scope = self.failure.scope.as_ref().filter(|_| self.provider.as_ref() == Some(&pool.provider));
        scope.is_some_and(|scope| scope.covers(pool))
    }
}

/// The most machines that a pool could be had of. Placement groups that need more are not begun anew for a while.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shortage {
    /// Machines that it had when it was refused more.
    pub had: u32,
    /// When that was the last time.
    pub at: Timestamp,
    /// How many attempts in a row ended so.
    pub attempts: u32,
}

impl Shortage {
    /// After so many attempts, which is more than half an hour, it is no trouble that passes soon.
    const MANY: u32 = 8;
    /// From then on, a placement group that can never be had costs its other nodes once in this time.
    const LONG_WAIT: Millis = Millis::secs(2 * 3600);

    /// After another refusal. Those that come together are one attempt.
    pub(crate) fn after(before: Option<&Self>, had: u32, policy: &Policy, now: Timestamp) -> Self {
        let attempts = match before {
            Some(before) if now.since(before.at) < policy.launch_backoff => before.attempts,
            Some(before) if had <= before.had => before.attempts + 1,
            _ => 1,
        };
        Self { had, at: now, attempts }
    }

    /// Until when the machines that could be had are not launched again for the sake of those that could not.
    pub(crate) fn until(&self, policy: &Policy) -> Timestamp {
        if self.attempts > Self::MANY {
            return self.at + Self::LONG_WAIT;
        }
        self.at + Millis(policy.launch_backoff.0 << self.attempts).min(policy.launch_backoff_max)
    }
}

/// A pool that is not asked for machines.
pub(crate) struct Unavailable<'m> {
    pub(crate) until: Timestamp,
    /// What the provider said; `None`: it launches machines, but they fail during startup.
    pub(crate) refusal: Option<&'m Failure>,
}

impl Memory {
    /// Is the pool not to be asked for machines just now?
    pub(crate) fn unavailable<'m, 'i>(
        &'m self,
        pool: &'m Pool,
        instances: impl Iterator<Item = &'i Instance> + Clone,
        policy: &Policy,
        now: Timestamp,
    ) -> Option<Unavailable<'m>> {
        let crashes = rests_until(instances, &pool.id, policy, now);
        let crashes = crashes.map(|until| Unavailable { until, refusal: None });
        let refused = self
            .refusals(pool)
            .map(|refusal| Unavailable { until: refusal.until(policy), refusal: Some(&refusal.failure) });
        refused.filter(|one| now < one.until).chain(crashes).max_by_key(|one| one.until)
    }

    /// What was refused to the pool, and to others if that concerns it, until a machine came.
    pub(crate) fn refusals<'m>(&'m self, pool: &'m Pool) -> impl Iterator<Item = &'m Refusal> {
        let all = self.pools.iter().filter_map(|(id, memory)| Some((id, memory.refusal.as_ref()?)));
        all.filter(move |(id, refusal)| **id == pool.id || refusal.covers(pool)).map(|(_, refusal)| refusal)
    }
}
