//! How launches fail, and how long a suspect waits after each kind of failure.

use super::Suspect;
use ostler_model::{Backoff, FailureClass, Millis, Policy, Timestamp};
use serde::{Deserialize, Serialize};

/// Asking for a sold-out machine costs nothing, so work that has no other place asks this often.
pub(super) const SHORTAGE_PROBE: Millis = Millis::secs(3 * 60);
/// The longest wait for trouble that does not pass soon, and that costs money each time it is tried.
pub(crate) const LONG_WAIT: Millis = Millis::secs(2 * 3600);
const DAY: Millis = Millis::secs(24 * 3600);
/// A trial costs a machine that probably stays empty.
pub(crate) const TRIALS: Backoff = Backoff { first: Millis::secs(10 * 60), most: DAY };
/// A machine that is taken away sooner than this after its launch was hardly worth starting.
pub(super) const SHORT_LIFE: Millis = Millis::secs(30 * 60);
/// So many losses in a row are bad luck.
const TOLERATED_LOSSES: u32 = 2;

/// Why the work that a launch was meant for could not run there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LaunchFault {
    /// The provider gave no machine.
    Refused,
    /// The machine ended by itself during startup.
    Crashed,
    /// The machine could not be set up.
    SetupFailed,
    /// Its node did not come up in time.
    Late,
    /// Its node came up without something that the work needs.
    Unusable,
    /// The machine was taken away soon after its launch, like most others of its offering.
    Lost,
    /// A spot market took the machine back.
    Reclaimed,
}

impl LaunchFault {
    /// Whether a machine was paid for and never became a node that stayed.
    pub(crate) const fn is_during_startup(self) -> bool {
        matches!(self, Self::Crashed | Self::SetupFailed | Self::Late)
    }
}

impl Suspect {
    pub(crate) fn is_shortage(&self) -> bool {
        self.refusal.as_ref().is_some_and(|refusal| refusal.class == FailureClass::OutOfCapacity)
    }

    /// When the next round of attempts may begin.
    pub(crate) fn retry_at(&self, policy: &Policy) -> Timestamp {
        // A provider may name the time, but its clock may be wrong.
        if let Some(until) = self.refusal.as_ref().and_then(|refusal| refusal.scope.as_ref()?.until) {
            return until.min(self.at + DAY).max(self.at + policy.launch_backoff);
        }

        let doubled = policy.launch_retries().after(self.in_a_row.max(1));
        let is_probed = self.is_shortage() && policy.probes_shortages && !policy.is_ray_exact();
        self.at
            + match self.fault {
                LaunchFault::Unusable => TRIALS.after(self.in_a_row),
                LaunchFault::Lost | LaunchFault::Reclaimed => Millis(0),
                _ if self.is_accident(policy) => Millis(0),
                _ if is_probed => doubled.min(SHORTAGE_PROBE),
                _ => doubled,
            }
    }

    /// One odd machine causes no wait. A Polars scheduler waits for all of its workers anyway, so there a crash does.
    const fn is_accident(&self, policy: &Policy) -> bool {
        match self.fault {
            LaunchFault::Crashed => self.failures < 2 && policy.polars().is_none(),
            LaunchFault::Late => self.failures < 2,
            _ => false,
        }
    }

    /// Until when work goes elsewhere if it can.
    pub(crate) fn avoided_until(&self, policy: &Policy) -> Timestamp {
        let recovery = Backoff {
            first: policy.availability_recovery,
            most: LONG_WAIT.max(policy.availability_recovery),
        };
        self.at
            + match self.fault {
                LaunchFault::Refused if self.is_shortage() => policy.launch_retries().after(self.in_a_row),
                LaunchFault::Lost => recovery.after(self.in_a_row.saturating_sub(TOLERATED_LOSSES)),
                LaunchFault::Reclaimed => recovery.first,
                // Such nodes may suit other work, so they are avoided only in favour of better ones of their pool.
                LaunchFault::Unusable if self.is_wide() && !self.working.is_empty() => LONG_WAIT,
                fault if fault.is_during_startup() && self.is_wide() => {
                    recovery.after(self.in_a_row.saturating_add(1))
                }
                LaunchFault::Late => recovery.after(self.in_a_row),
                _ => Millis(0),
            }
    }

    /// How long after its waits a failure is still evidence.
    pub(super) fn remembered_for(&self) -> Millis {
        match self.fault {
            LaunchFault::Refused if self.is_shortage() => LONG_WAIT,
            // Finding the few types that a policy allows takes many rounds, so the result outlasts a quiet night.
            LaunchFault::Refused | LaunchFault::Unusable => DAY,
            LaunchFault::Late => LONG_WAIT,
            LaunchFault::Crashed | LaunchFault::SetupFailed | LaunchFault::Lost => Millis(2 * SHORT_LIFE.0),
            LaunchFault::Reclaimed => Millis(0),
        }
    }

    pub(super) fn forgotten_at(&self, policy: &Policy) -> Timestamp {
        self.retry_at(policy).max(self.avoided_until(policy)) + self.remembered_for()
    }
}
