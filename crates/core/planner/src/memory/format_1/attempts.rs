//! Converts failed launches to and from the format of releases up to 0.5, which store each kind of failure in a field
//! of its own. Those legacy fields are read if the stored state has no field `attempts`. The fields about single
//! offerings (kinds of machine of a pool) are still written, so that their backoffs survive a rollback.
//!
//! The current release groups related failures into a [`Suspect`], with one [`Attempt`] for each failed offering.
//!
//! Both formats separate older machines from newer ones by the serial numbers of their records. A legacy `serial` is
//! the last number before the boundary, and `Attempt::first_disproving_serial` is the first one after it, so they
//! differ by one.

use super::is_default;
use crate::attempts::attributes::Attributes;
use crate::attempts::{Attempt, FailedAttempts, LaunchFault, Suspect};
use crate::memory::{OfferingMemory, SizeShortfall};
use crate::supply::health::Shortage;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{Failure, Offering, OfferingId, Pool, PoolName, ProviderId, Timestamp};
use serde::{Deserialize, Serialize};

/// An [`OfferingMemory`], plus the legacy fields `refusal`, `losses` and `reclaimed_at`.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct StoredOffering {
    refusal: Option<Refusal>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    shortage: Option<Shortage>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    losses: Option<Losses>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reclaimed_at: Option<Timestamp>,
    /// [`OfferingMemory::timeout_doublings`].
    #[serde(default, skip_serializing_if = "is_default")]
    late: u32,
    /// [`OfferingMemory::size_shortfall`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    smaller: Option<SizeShortfall>,
    timed_out_at: Option<Timestamp>,
    pending_unneeded_since: Option<Timestamp>,
}

/// The consecutive launches of one offering that the provider has refused.
#[derive(Serialize, Deserialize)]
struct Refusal {
    at: Timestamp,
    in_a_row: u32,
    failure: Failure,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    provider: Option<ProviderId>,
}

/// The consecutive machines of one offering that the provider has taken away.
#[derive(Serialize, Deserialize)]
struct Losses {
    at: Timestamp,
    in_a_row: u32,
    /// The serial number of the newest record at the time. Only machines with higher numbers count as a further loss.
    serial: u64,
}

/// The consecutive trial launches of one pool whose nodes were unusable. A trial is a single launch that tests whether
/// nodes are still worse than their offering declares.
#[derive(Serialize, Deserialize)]
pub(super) struct Trials {
    at: Timestamp,
    in_a_row: u32,
}

/// The backoff of a whole pool, after failures in several of its offerings. This type is only read.
#[derive(Deserialize)]
pub(super) struct PoolBackoff {
    pool: PoolName,
    failure: Failure,
    /// Whether the machines were created and then crashed. Otherwise the provider refused the launches.
    during_startup: bool,
    at: Timestamp,
    rounds: u32,
    failures_in_round: u32,
    failed: Vec<PoolAttempt>,
    working: Vec<PoolAttempt>,
}

/// One launch that a [`PoolBackoff`] lists as failed or as working.
#[derive(Deserialize)]
struct PoolAttempt {
    offering: OfferingId,
    attributes: Attributes,
    serial: u64,
}

impl From<StoredOffering> for OfferingMemory {
    fn from(stored: StoredOffering) -> Self {
        let StoredOffering { shortage, late, smaller, timed_out_at, pending_unneeded_since, .. } = stored;
        Self {
            shortage,
            timeout_doublings: late,
            size_shortfall: smaller,
            timed_out_at,
            pending_unneeded_since,
        }
    }
}

/// Converts the memory of each offering, and copies the offering's failures into its legacy fields.
pub(super) fn to_stored_offerings(
    offerings: BTreeMap<OfferingId, OfferingMemory>,
    attempts: &FailedAttempts,
) -> BTreeMap<OfferingId, StoredOffering> {
    let mut stored_offerings = BTreeMap::new();
    for (id, memory) in offerings {
        let OfferingMemory {
            shortage,
            timeout_doublings,
            size_shortfall,
            timed_out_at,
            pending_unneeded_since,
        } = memory;
        let stored = StoredOffering {
            shortage,
            late: timeout_doublings,
            smaller: size_shortfall,
            timed_out_at,
            pending_unneeded_since,
            ..Default::default()
        };
        stored_offerings.insert(id, stored);
    }

    for suspect in &attempts.suspects {
        let Suspect { backoff_started_at: at, backoff_level: in_a_row, .. } = *suspect;
        for attempt in &suspect.failed {
            let Some(stored) = stored_offerings.get_mut(&attempt.offering) else { continue };
            match (suspect.fault, &suspect.refusal) {
                (_, Some(failure)) => {
                    let failure = Failure { scope: attempt.scope.clone(), ..failure.clone() };
                    stored.refusal =
                        Some(Refusal { at, in_a_row, failure, provider: suspect.provider.clone() });
                }
                (LaunchFault::Lost, _) => {
                    stored.losses = Some(Losses {
                        at,
                        in_a_row,
                        serial: attempt.first_disproving_serial.saturating_sub(1),
                    });
                }
                (LaunchFault::Reclaimed, _) => stored.reclaimed_at = Some(at),
                _ => {}
            }
        }
    }
    stored_offerings
}

/// The backoff of each pool's trial launches, in the legacy form.
pub(super) fn to_stored_trials(attempts: &FailedAttempts) -> BTreeMap<PoolName, Trials> {
    attempts
        .with_fault(LaunchFault::Unusable)
        .filter_map(|suspect| attempts.trial_suspect(&suspect.pool))
        .map(|suspect| {
            (suspect.pool.clone(), Trials { at: suspect.backoff_started_at, in_a_row: suspect.backoff_level })
        })
        .collect()
}

impl super::StoredMemory {
    /// Rebuilds the failed launches from the legacy fields. Crashes of single offerings are not stored there, but the
    /// next plan finds them in the instance records.
    pub(super) fn attempts_from_legacy_fields(&self) -> FailedAttempts {
        let mut suspects: Vec<Suspect> =
            self.pool_backoffs.iter().map(|backoff| self.suspect_from_pool_backoff(backoff)).collect();
        for (id, stored) in &self.pools {
            // Skip a refusal that the backoff of the offering's pool already includes.
            let includes_refusal = |suspect: &Suspect| {
                suspect.refusal.is_some() && suspect.failed.iter().any(|attempt| attempt.offering == *id)
            };
            if let Some(refusal) = &stored.refusal
                && !suspects.iter().any(includes_refusal)
            {
                let mut suspect = self.suspect_from_offering_failure(
                    id,
                    LaunchFault::Refused,
                    refusal.at,
                    refusal.in_a_row,
                );
                suspect.failed[0].scope.clone_from(&refusal.failure.scope);
                suspect.provider.clone_from(&refusal.provider);
                suspects.push(Suspect { refusal: Some(refusal.failure.clone()), ..suspect });
            }
            if let Some(Losses { at, in_a_row, serial }) = stored.losses {
                let mut suspect = self.suspect_from_offering_failure(id, LaunchFault::Lost, at, in_a_row);
                suspect.failed[0].first_disproving_serial = serial.saturating_add(1);
                suspects.push(suspect);
            }
            if let Some(at) = stored.reclaimed_at {
                suspects.push(self.suspect_from_offering_failure(id, LaunchFault::Reclaimed, at, 1));
            }
            if let Some(at) = stored.timed_out_at {
                suspects.push(self.suspect_from_offering_failure(id, LaunchFault::Late, at, 1));
            }
        }
        for (pool, &Trials { at, in_a_row }) in &self.trials {
            let suspect = Suspect::new(pool.clone(), LaunchFault::Unusable, at);
            suspects.push(Suspect { backoff_level: in_a_row, ..suspect });
        }
        FailedAttempts { suspects, ..FailedAttempts::default() }
    }

    /// Converts the legacy backoff of a whole pool. It has one time and one round for all of its attempts.
    fn suspect_from_pool_backoff(&self, backoff: &PoolBackoff) -> Suspect {
        let to_attempt = |stored: &PoolAttempt| Attempt {
            attributes: stored.attributes.clone(),
            round: backoff.rounds,
            first_disproving_serial: stored.serial.saturating_add(1),
            ..Attempt::new(&self.offering_or_placeholder(&stored.offering), backoff.at)
        };
        let fault = if backoff.during_startup { LaunchFault::Crashed } else { LaunchFault::Refused };
        Suspect {
            refusal: if backoff.during_startup { None } else { Some(backoff.failure.clone()) },
            backoff_level: backoff.rounds,
            total_failures: backoff.failed.len() as u32,
            round: backoff.rounds,
            attempts_in_round: backoff.failures_in_round,
            failed: backoff.failed.iter().map(to_attempt).collect(),
            working: backoff.working.iter().map(to_attempt).collect(),
            ..Suspect::new(backoff.pool.clone(), fault, backoff.at)
        }
    }

    /// A suspect with one failed offering, in `failed[0]`. Only a machine that is launched from now on can clear it.
    fn suspect_from_offering_failure(
        &self,
        id: &OfferingId,
        fault: LaunchFault,
        at: Timestamp,
        in_a_row: u32,
    ) -> Suspect {
        let offering = self.offering_or_placeholder(id);
        let failed = alloc::vec![Attempt {
            first_disproving_serial: self.serial.saturating_add(1),
            ..Attempt::new(&offering, at)
        }];
        Suspect {
            backoff_level: in_a_row,
            total_failures: in_a_row,
            attempts_in_round: 1,
            failed,
            ..Suspect::new(offering.pool.name.clone(), fault, at)
        }
    }

    /// The remembered configuration of the offering, or an empty offering with this id.
    fn offering_or_placeholder(&self, id: &OfferingId) -> Offering {
        let unknown = || Offering::new(id.clone(), Pool::from_name(id.presumed_pool()).into());
        self.known_pools.get(id).cloned().unwrap_or_else(unknown)
    }
}
