//! The simulator's `cancelled` invariant check: a launch that Ostler gives up leaves no machine behind.
//!
//! A launch is *open* while the provider may still carry it out, and the provider's listings report it as such. If
//! Ostler knows that a launch is open, it must cancel the launch before it reports it to its engine as failed or
//! cancelled.

use super::{Check, LISTINGS_UNTIL_KNOWN};
use crate::environment::Environment;
use ostler_engine::Input;
use ostler_lifecycle::Instance;
use ostler_model::{EffectOutcome, FailureClass, InstanceId, LaunchToken, ProviderId, Timestamp};
use ostler_provider::OpenLaunch;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct CancelledLaunchCheck {
    open: BTreeMap<OpenLaunch, TrackedLaunch>,
}

/// A launch that is still open at its provider, and that belongs to an instance record (Ostler's stored state of one
/// machine).
#[derive(Debug)]
struct TrackedLaunch {
    provider: ProviderId,
    record: InstanceId,
    /// The record's state-change counter. The report of the launch's outcome carries the same number.
    epoch: u32,
    /// The successful listings that Ostler has received while the launch was open.
    listings: u32,
    /// Whether Ostler has given the launch up although it must have known that it was open.
    is_given_up: bool,
}

impl Check for CancelledLaunchCheck {
    fn name(&self) -> &'static str {
        "cancelled"
    }

    fn after_event(&mut self, env: &Environment) -> Result<(), String> {
        // Launches that are no longer open at their provider are dropped.
        let mut before = std::mem::take(&mut self.open);
        for (provider, cloud) in &env.clouds {
            for launch in cloud.open_launches() {
                let Some(tracked) = before.remove(&launch).or_else(|| track(env, provider, &launch)) else {
                    continue;
                };
                if tracked.is_given_up {
                    let OpenLaunch { token, offering, .. } = launch;
                    return Err(format!(
                        "launch {token} of {offering} was given up, but its machine will still come"
                    ));
                }
                self.open.insert(launch, tracked);
            }
        }
        Ok(())
    }

    fn on_input(&mut self, _: Timestamp, input: &Input) -> Result<(), String> {
        match input {
            // After a restart, Ostler has forgotten the earlier listings.
            Input::Loaded { workload, .. } => self.open.retain(|launch, _| launch.workload != *workload),
            Input::Listed { provider, listing, .. } if listing.result.is_ok() => {
                for tracked in self.open.values_mut().filter(|tracked| tracked.provider == *provider) {
                    tracked.listings += 1;
                }
            }
            Input::EffectEnded { workload, report } if gives_up(&report.outcome) => {
                for (launch, tracked) in &mut self.open {
                    let is_this_launch = launch.workload == *workload
                        && tracked.record == report.instance
                        && tracked.epoch == report.epoch;
                    tracked.is_given_up |= is_this_launch && tracked.listings >= LISTINGS_UNTIL_KNOWN;
                }
            }
            _ => {}
        }
        Ok(())
    }
}

/// Starts tracking an open launch. Returns `None` if it is not the current attempt of any record.
fn track(env: &Environment, provider: &ProviderId, launch: &OpenLaunch) -> Option<TrackedLaunch> {
    let has_requested = |record: &&Instance| {
        *record.offering() == launch.offering
            && LaunchToken::from_attempt(record.id(), record.attempt()) == launch.token
    };
    let record = env.workloads.get(&launch.workload)?.records.values().find(has_requested)?;
    Some(TrackedLaunch {
        provider: provider.clone(),
        record: record.id().clone(),
        epoch: record.epoch(),
        listings: 0,
        is_given_up: false,
    })
}

/// Whether the outcome ends a launch that the provider may still carry out. With any other failure, the provider itself
/// guarantees that no machine will be created.
const fn gives_up(outcome: &EffectOutcome) -> bool {
    match outcome {
        EffectOutcome::LaunchCancelled => true,
        EffectOutcome::Failed(failure) => {
            matches!(failure.class, FailureClass::Transient | FailureClass::Throttled)
        }
        _ => false,
    }
}
