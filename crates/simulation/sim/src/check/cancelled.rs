//! `cancelled`: a launch that Ostler gives up leaves no machine behind. If Ostler knows that the provider may still
//! carry it out, it cancels the launch before it reports it as failed or cancelled.

use super::{Check, LISTINGS_UNTIL_KNOWN};
use crate::world::World;
use ostler_engine::Input;
use ostler_lifecycle::Instance;
use ostler_model::{EffectOutcome, FailureClass, InstanceId, LaunchToken, ProviderId, Timestamp};
use ostler_provider::OpenLaunch;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Cancelled {
    open: BTreeMap<OpenLaunch, Tracked>,
}

/// An open launch that a record has asked for.
#[derive(Debug)]
struct Tracked {
    provider: ProviderId,
    record: InstanceId,
    epoch: u32,
    /// Successful listings that Ostler has heard while the launch was open.
    listings: u32,
    is_given_up: bool,
}

impl Check for Cancelled {
    fn name(&self) -> &'static str {
        "cancelled"
    }

    fn after(&mut self, world: &World) -> Result<(), String> {
        let mut before = std::mem::take(&mut self.open);
        for (provider, cloud) in &world.clouds {
            for launch in cloud.open_launches() {
                let Some(tracked) = before.remove(&launch).or_else(|| track(world, provider, &launch)) else {
                    continue;
                };
                if tracked.is_given_up {
                    let OpenLaunch { token, pool, .. } = launch;
                    return Err(format!(
                        "launch {token} of {pool} was given up, but its machine will still come"
                    ));
                }
                self.open.insert(launch, tracked);
            }
        }
        Ok(())
    }

    fn heard(&mut self, _: Timestamp, input: &Input) -> Result<(), String> {
        match input {
            // After a restart, Ostler has forgotten the earlier listings.
            Input::Loaded { workload, .. } => self.open.retain(|launch, _| launch.workload != *workload),
            Input::Listed { provider, look, .. } if look.result.is_ok() => {
                for tracked in self.open.values_mut().filter(|tracked| tracked.provider == *provider) {
                    tracked.listings += 1;
                }
            }
            Input::EffectEnded { workload, report } if gives_up(&report.outcome) => {
                for (launch, tracked) in &mut self.open {
                    let is_meant = launch.workload == *workload
                        && tracked.record == report.instance
                        && tracked.epoch == report.epoch;
                    tracked.is_given_up |= is_meant && tracked.listings >= LISTINGS_UNTIL_KNOWN;
                }
            }
            _ => {}
        }
        Ok(())
    }
}

fn track(world: &World, provider: &ProviderId, launch: &OpenLaunch) -> Option<Tracked> {
    let has_asked = |record: &&Instance| {
        *record.offering() == launch.pool && LaunchToken::of(record.id(), record.attempt()) == launch.token
    };
    let record = world.sites.get(&launch.workload)?.records.values().find(has_asked)?;
    Some(Tracked {
        provider: provider.clone(),
        record: record.id().clone(),
        epoch: record.epoch(),
        listings: 0,
        is_given_up: false,
    })
}

/// With any other failure, the provider itself says that no machine will come.
const fn gives_up(outcome: &EffectOutcome) -> bool {
    match outcome {
        EffectOutcome::LaunchCancelled => true,
        EffectOutcome::Failed(failure) => {
            matches!(failure.class, FailureClass::Transient | FailureClass::Throttled)
        }
        _ => false,
    }
}
