//! The simulator's `cancelled` invariant check: a launch that Ostler gives up leaves no machine behind.
//!
//! A launch is *open* while the provider may still create its machine. The provider's listings include open launches.
//! Once Ostler has seen an open launch in a listing, Ostler must cancel the launch at the provider before recording it
//! as failed or cancelled.

use super::{Check, LISTINGS_UNTIL_KNOWN};
use crate::environment::Environment;
use ostler_engine::Input;
use ostler_lifecycle::Instance;
use ostler_model::{EffectOutcome, FailureClass, InstanceId, LaunchToken, ProviderId, Timestamp};
use ostler_provider::OpenLaunch;
use std::collections::BTreeMap;

/// Fails if a launch is still open at its provider after Ostler has recorded it as failed or cancelled.
#[derive(Debug, Default)]
pub(super) struct CancelledLaunchCheck {
    /// The launches that were open after the last simulated event.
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
    /// Whether Ostler has recorded the launch as failed or cancelled after at least [`LISTINGS_UNTIL_KNOWN`] listings,
    /// one of which must have shown it as open.
    is_given_up: bool,
}

impl Check for CancelledLaunchCheck {
    fn name(&self) -> &'static str {
        "cancelled"
    }

    fn after_event(&mut self, env: &Environment) -> Result<(), String> {
        // Launches that are no longer open at their provider are dropped.
        let mut previously_open = std::mem::take(&mut self.open);
        for (provider, cloud) in &env.clouds {
            for launch in cloud.open_launches() {
                let Some(tracked) = previously_open.remove(&launch).or_else(|| track(env, provider, &launch))
                else {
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
                    if is_this_launch && tracked.listings >= LISTINGS_UNTIL_KNOWN {
                        tracked.is_given_up = true;
                    }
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
