//! The ways in which a launch can fail, and the length of the backoff after each of them.
//!
//! A group of related failures (a [`Suspect`]) goes through three periods. Its offerings (kinds of machine of a pool)
//! are blocked until `retry_at`. Until `avoided_until` they are a *last resort*, launched only if no other suits the
//! work. The failures are remembered until `expires_at`.
//!
//! A suspect is *widened* once several offerings have failed, so that it also applies to similar ones. Its
//! `backoff_level` rises as the failure recurs. `Backoff::delay_after(level)` is zero for level 0, the initial delay
//! for level 1, and twice as long for each further level, up to a maximum.

use super::Suspect;
use ostler_model::{Backoff, FailureClass, Millis, Policy, Timestamp};
use serde::{Deserialize, Serialize};

/// The longest wait before a sold-out offering is tried again for work that fits nowhere else. A refusal costs nothing.
pub(super) const SHORTAGE_RETRY_INTERVAL: Millis = Millis::secs(3 * 60);
/// The longest backoff for lasting faults where each attempt costs money.
pub(crate) const LONG_WAIT: Millis = Millis::secs(2 * 3600);
const DAY: Millis = Millis::secs(24 * 3600);
/// The backoff between trial launches. A trial is one machine that tests whether an offering's nodes are still
/// unusable, and will probably stay empty.
pub(crate) const TRIAL_BACKOFF: Backoff = Backoff { initial: Millis::secs(10 * 60), max: DAY };
/// A machine that the provider terminates, or that dies, sooner than this after its node joined is an *early loss*.
pub(super) const SHORT_LIFE: Millis = Millis::secs(30 * 60);
/// How many early losses in a row are put down to chance, and have no effect.
const TOLERATED_LOSSES: u32 = 2;

/// Why a launch did not produce a node that its work could use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LaunchFault {
    /// The provider did not create a machine.
    Refused,
    /// The machine ended by itself during startup.
    Crashed,
    /// The machine could not be set up.
    SetupFailed,
    /// The machine's node did not join in time.
    Late,
    /// The node joined, but lacks something that the work needs.
    Unusable,
    /// The machine was preempted or died soon after its node joined, like at least half of its offering's machines.
    Lost,
    /// The provider reclaimed a spot machine.
    Reclaimed,
}

impl LaunchFault {
    /// Whether the fault occurs after a machine has been created, and before its node is stable.
    pub(crate) const fn is_during_startup(self) -> bool {
        matches!(self, Self::Crashed | Self::SetupFailed | Self::Late)
    }
}

impl Suspect {
    /// Whether the provider refused the launches because it is out of capacity.
    pub(crate) fn is_shortage(&self) -> bool {
        self.refusal.as_ref().is_some_and(|refusal| refusal.class == FailureClass::OutOfCapacity)
    }

    /// When the backoff ends, and the next round of attempts may begin.
    pub(crate) fn retry_at(&self, policy: &Policy) -> Timestamp {
        // A provider may say when to retry. Its clock may be wrong, so the backoff lasts at most a day, and at least
        // `launch_backoff`.
        if let Some(until) = self.refusal.as_ref().and_then(|refusal| refusal.scope.as_ref()?.until) {
            let earliest = self.backoff_started_at + policy.launch_backoff;
            let latest = self.backoff_started_at + DAY;
            return until.min(latest).max(earliest);
        }

        let exponential = policy.launch_retry_backoff().delay_after(self.backoff_level.max(1));
        // Unless the user has configured the backoff (which clears `probes_shortages`), a sold-out offering is retried
        // every few minutes. `ray-exact`, the policy that reproduces Ray's own autoscaler, never does that.
        let retries_shortage_early = self.is_shortage() && policy.probes_shortages && !policy.is_ray_exact();
        let backoff = match self.fault {
            LaunchFault::Unusable => TRIAL_BACKOFF.delay_after(self.backoff_level),
            // These offerings are never blocked. They only become a last resort, in `avoided_until`.
            LaunchFault::Lost | LaunchFault::Reclaimed => Millis(0),
            _ if self.is_isolated_failure(policy) => Millis(0),
            _ if retries_shortage_early => exponential.min(SHORTAGE_RETRY_INTERVAL),
            _ => exponential,
        };
        self.backoff_started_at + backoff
    }

    /// Whether only one machine has crashed or been late, which causes no backoff. For Polars, one crash does, because
    /// the scheduler waits for all of its workers anyway.
    const fn is_isolated_failure(&self, policy: &Policy) -> bool {
        match self.fault {
            LaunchFault::Crashed => self.total_failures < 2 && policy.polars().is_none(),
            LaunchFault::Late => self.total_failures < 2,
            _ => false,
        }
    }

    /// Until when the suspected offerings are a last resort. For most faults, the period starts at the setting
    /// `availability_recovery`, and doubles as the failure recurs. A period of zero means that they are not avoided.
    pub(crate) fn avoided_until(&self, policy: &Policy) -> Timestamp {
        let recovery = Backoff {
            initial: policy.availability_recovery,
            max: LONG_WAIT.max(policy.availability_recovery),
        };
        let duration = match self.fault {
            // A sold-out offering may be retried every few minutes, but is avoided for the full exponential backoff.
            LaunchFault::Refused if self.is_shortage() => {
                policy.launch_retry_backoff().delay_after(self.backoff_level)
            }
            LaunchFault::Lost => recovery.delay_after(self.backoff_level.saturating_sub(TOLERATED_LOSSES)),
            LaunchFault::Reclaimed => recovery.initial,
            // Unusable nodes may suit other work, so they are avoided only if their pool has offerings that work.
            LaunchFault::Unusable if self.is_widened() && !self.working.is_empty() => LONG_WAIT,
            // If machines of several offerings fail to start, the period is twice that for a single late offering.
            fault if fault.is_during_startup() && self.is_widened() => {
                recovery.delay_after(self.backoff_level.saturating_add(1))
            }
            LaunchFault::Late => recovery.delay_after(self.backoff_level),
            _ => Millis(0),
        };
        self.backoff_started_at + duration
    }

    /// How long the failures are remembered after they have stopped restricting launches.
    pub(super) fn retention(&self) -> Millis {
        match self.fault {
            LaunchFault::Refused if self.is_shortage() => LONG_WAIT,
            // Finding the few types that an account policy allows takes many rounds, so keep the result overnight.
            LaunchFault::Refused | LaunchFault::Unusable => DAY,
            LaunchFault::Late => LONG_WAIT,
            LaunchFault::Crashed | LaunchFault::SetupFailed | LaunchFault::Lost => Millis(2 * SHORT_LIFE.0),
            LaunchFault::Reclaimed => Millis(0),
        }
    }

    /// When the suspect is deleted from the memory.
    pub(super) fn expires_at(&self, policy: &Policy) -> Timestamp {
        self.retry_at(policy).max(self.avoided_until(policy)) + self.retention()
    }
}
