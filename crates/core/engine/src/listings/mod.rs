//! Checks what a provider lists against the records, before any plan relies on it.

mod strays;
mod vanishing;

pub use strays::add_own_strays;

use crate::input::Caveats;
use crate::workload_session::WorkloadSession;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::{CloudInstance, Observed, ProviderId, Timestamp, WorkloadId};
use ostler_planner::Listings;
use vanishing::Vanishing;

#[derive(Debug, Default)]
pub(crate) struct Vetting {
    /// The newest listing of each provider that has not been vetted yet.
    pub(crate) waiting: BTreeMap<ProviderId, (Observed<Vec<CloudInstance>>, Caveats)>,
    /// The providers with a vetted listing that the caller has not taken note of.
    pub(crate) unreported: BTreeSet<ProviderId>,
    vanishing: BTreeMap<ProviderId, Vanishing>,
}

impl Vetting {
    /// Moves the waiting listings to `listings`. One with caveats waits until the records have been read.
    pub(crate) fn vet(
        &mut self,
        now: Timestamp,
        sessions: &mut BTreeMap<WorkloadId, WorkloadSession>,
        listings: &mut Listings,
    ) {
        let is_loaded = sessions.values().all(|session| session.loaded);
        let ready =
            self.waiting.extract_if(.., |_, (_, caveats)| is_loaded || *caveats == Caveats::default());

        for (provider, (mut look, caveats)) in ready {
            if let Ok(machines) = &mut look.result {
                let records = sessions.values().flat_map(|session| session.records.values());
                add_own_strays(machines, caveats.strays, records);
            }
            if caveats.may_omit_machines {
                let records = sessions.values().flat_map(|session| records_of(session, &provider));
                self.vanishing.entry(provider.clone()).or_default().vet(&mut look, records, now);
            }
            by_our_clock(now, listings.get(&provider), &mut look);

            let as_before = listings.get(&provider).is_some_and(|known| known.result == look.result);
            for session in
                sessions.values_mut().filter(|session| session.providers().any(|one| *one == provider))
            {
                session.listed(as_before);
            }
            self.unreported.insert(provider.clone());
            listings.insert(provider, look);
        }
    }
}

fn records_of<'s>(session: &'s WorkloadSession, provider: &ProviderId) -> impl Iterator<Item = &'s Instance> {
    let offerings = session.configured.iter().filter(|offering| offering.pool.provider == *provider);
    let offerings: BTreeSet<_> = offerings.map(|offering| &offering.id).collect();
    session.records.values().filter(move |record| offerings.contains(record.offering()))
}

/// The clock of a provider may be ahead of ours. A machine was made when it was first listed at the latest, or nothing on
/// it would ever be overdue.
fn by_our_clock(
    now: Timestamp,
    known: Option<&Observed<Vec<CloudInstance>>>,
    look: &mut Observed<Vec<CloudInstance>>,
) {
    for machine in look.result.iter_mut().flatten().filter(|machine| machine.created_at > Some(now)) {
        let mut known = known.iter().filter_map(|look| look.result.as_ref().ok()).flatten();
        let before = known.find(|before| before.id == machine.id && before.pool == machine.pool);
        machine.created_at = before.and_then(|before| before.created_at).or(Some(now));
    }
}
