//! Releases up to 0.5 store each kind of failed launch in a field of its own. Those fields are read if a memory has no
//! `attempts`. The ones about single offerings are still written, so that their back-offs survive a rollback.

use super::is_default;
use crate::attempts::attributes::Attributes;
use crate::attempts::{Attempt, FailedAttempts, LaunchFault, Suspect};
use crate::memory::{OfferingMemory, Smaller};
use crate::supply::health::Shortage;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{Failure, Offering, OfferingId, Pool, PoolName, ProviderId, Timestamp};
use serde::{Deserialize, Serialize};

#[derive(Default, Serialize, Deserialize)]
pub(super) struct StoredOffering {
    refusal: Option<Refusal>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    shortage: Option<Shortage>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    losses: Option<Losses>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reclaimed_at: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "is_default")]
    late: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    smaller: Option<Smaller>,
    timed_out_at: Option<Timestamp>,
    pending_unneeded_since: Option<Timestamp>,
}

#[derive(Serialize, Deserialize)]
struct Refusal {
    at: Timestamp,
    in_a_row: u32,
    failure: Failure,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    provider: Option<ProviderId>,
}

#[derive(Serialize, Deserialize)]
struct Losses {
    at: Timestamp,
    in_a_row: u32,
    serial: u64,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Trials {
    at: Timestamp,
    in_a_row: u32,
}

#[derive(Deserialize)]
pub(super) struct PoolBackoff {
    pool: PoolName,
    failure: Failure,
    during_startup: bool,
    at: Timestamp,
    rounds: u32,
    failures_in_round: u32,
    failed: Vec<PoolAttempt>,
    working: Vec<PoolAttempt>,
}

#[derive(Deserialize)]
struct PoolAttempt {
    offering: OfferingId,
    attributes: Attributes,
    serial: u64,
}

impl From<StoredOffering> for OfferingMemory {
    fn from(stored: StoredOffering) -> Self {
        let StoredOffering { shortage, late, smaller, timed_out_at, pending_unneeded_since, .. } = stored;
        Self { shortage, late, smaller, timed_out_at, pending_unneeded_since }
    }
}

pub(super) fn write_offerings(
    offerings: BTreeMap<OfferingId, OfferingMemory>,
    attempts: &FailedAttempts,
) -> BTreeMap<OfferingId, StoredOffering> {
    let mut all = BTreeMap::new();
    for (id, OfferingMemory { shortage, late, smaller, timed_out_at, pending_unneeded_since }) in offerings {
        let rest = StoredOffering::default();
        all.insert(
            id,
            StoredOffering { shortage, late, smaller, timed_out_at, pending_unneeded_since, ..rest },
        );
    }

    for suspect in &attempts.suspects {
        let Suspect { at, in_a_row, .. } = *suspect;
        for attempt in &suspect.failed {
            let Some(stored) = all.get_mut(&attempt.offering) else { continue };
            match (suspect.fault, &suspect.refusal) {
                (_, Some(failure)) => {
                    let failure = Failure { scope: attempt.scope.clone(), ..failure.clone() };
                    stored.refusal =
                        Some(Refusal { at, in_a_row, failure, provider: suspect.provider.clone() });
                }
                (LaunchFault::Lost, _) => {
                    stored.losses = Some(Losses { at, in_a_row, serial: attempt.batch.saturating_sub(1) });
                }
                (LaunchFault::Reclaimed, _) => stored.reclaimed_at = Some(at),
                _ => {}
            }
        }
    }
    all
}

pub(super) fn write_trials(attempts: &FailedAttempts) -> BTreeMap<PoolName, Trials> {
    let pacing = attempts.with_fault(LaunchFault::Unusable).filter_map(|one| attempts.on_trial(&one.pool));
    pacing.map(|one| (one.pool.clone(), Trials { at: one.at, in_a_row: one.in_a_row })).collect()
}

impl super::StoredMemory {
    /// The failed attempts of a release up to 0.5. Crashes of single offerings are found again in their records.
    pub(super) fn earlier_attempts(&self) -> FailedAttempts {
        let mut suspects: Vec<Suspect> = self.pool_backoffs.iter().map(|one| self.of_pool(one)).collect();
        for (id, stored) in &self.pools {
            let is_of_pool = |suspect: &Suspect| {
                suspect.refusal.is_some() && suspect.failed.iter().any(|attempt| attempt.offering == *id)
            };
            if let Some(refusal) = stored.refusal.as_ref().filter(|_| !suspects.iter().any(is_of_pool)) {
                let mut suspect = self.of_offering(id, LaunchFault::Refused, refusal.at, refusal.in_a_row);
                suspect.failed[0].scope.clone_from(&refusal.failure.scope);
                suspect.provider.clone_from(&refusal.provider);
                suspects.push(Suspect { refusal: Some(refusal.failure.clone()), ..suspect });
            }
            if let Some(Losses { at, in_a_row, serial }) = stored.losses {
                let mut suspect = self.of_offering(id, LaunchFault::Lost, at, in_a_row);
                suspect.failed[0].batch = serial.saturating_add(1);
                suspects.push(suspect);
            }
            if let Some(at) = stored.reclaimed_at {
                suspects.push(self.of_offering(id, LaunchFault::Reclaimed, at, 1));
            }
            if let Some(at) = stored.timed_out_at {
                suspects.push(self.of_offering(id, LaunchFault::Late, at, 1));
            }
        }
        for (pool, &Trials { at, in_a_row }) in &self.trials {
            suspects.push(Suspect { in_a_row, ..Suspect::new(pool.clone(), LaunchFault::Unusable, at) });
        }
        FailedAttempts { suspects, ..FailedAttempts::default() }
    }

    fn of_pool(&self, backoff: &PoolBackoff) -> Suspect {
        let attempt = |stored: &PoolAttempt| Attempt {
            attributes: stored.attributes.clone(),
            round: backoff.rounds,
            batch: stored.serial.saturating_add(1),
            ..Attempt::of(&self.offering(&stored.offering), backoff.at)
        };
        let fault = if backoff.during_startup { LaunchFault::Crashed } else { LaunchFault::Refused };
        Suspect {
            refusal: (!backoff.during_startup).then(|| backoff.failure.clone()),
            in_a_row: backoff.rounds,
            failures: backoff.failed.len() as u32,
            round: backoff.rounds,
            tries: backoff.failures_in_round,
            failed: backoff.failed.iter().map(attempt).collect(),
            working: backoff.working.iter().map(attempt).collect(),
            ..Suspect::new(backoff.pool.clone(), fault, backoff.at)
        }
    }

    fn of_offering(&self, id: &OfferingId, fault: LaunchFault, at: Timestamp, in_a_row: u32) -> Suspect {
        let offering = self.offering(id);
        let failed =
            alloc::vec![Attempt { batch: self.serial.saturating_add(1), ..Attempt::of(&offering, at) }];
        Suspect {
            in_a_row,
            failures: in_a_row,
            tries: 1,
            failed,
            ..Suspect::new(offering.pool.name.clone(), fault, at)
        }
    }

    fn offering(&self, id: &OfferingId) -> Offering {
        let unknown = || Offering::new(id.clone(), Pool::named(id.presumed_pool()).into());
        self.known_pools.get(id).cloned().unwrap_or_else(unknown)
    }
}
