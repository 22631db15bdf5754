//! `neglected`: once faults are over, no request waits for long if a pool could serve it.

use super::{Check, limits};
use crate::world::{Site, World};
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{Millis, Offering, Timestamp, WorkloadId};
use std::collections::BTreeMap;

/// A node that never joins is given up after its start limit, which has doubled up to three times; then another one
/// has to boot.
const WITHIN: Millis = Millis::secs(900);
/// What follows the longest back-off: a launch and a boot.
const AFTER_BACKOFF: Millis = Millis::secs(300);
/// What follows once a node is found to take no work: its end, perhaps a back-off, a launch and a boot.
const AFTER_NOT_TAKEN: Millis = Millis::secs(600);
/// [`WITHIN`] allows for starts of this length.
const USUAL_START: Millis = Millis::secs(120);
/// Between two looks.
const EVERY: Millis = Millis::secs(10);

#[derive(Debug, Default)]
pub(super) struct Neglected {
    looked_at: Timestamp,
    since: BTreeMap<(WorkloadId, String), Timestamp>,
}

impl Check for Neglected {
    fn name(&self) -> &'static str {
        "neglected"
    }

    fn after(&mut self, world: &World) -> Result<(), String> {
        if world.now.since(self.looked_at) < EVERY {
            return Ok(());
        }
        let passed = world.now.since(std::mem::replace(&mut self.looked_at, world.now));
        let before = std::mem::take(&mut self.since);
        if !world.is_calm(Millis(0)) {
            return Ok(());
        }
        for (id, site) in &world.sites {
            let excused = if starts_slowly(site, world.now) { passed } else { Millis(0) };
            let within = within(site);
            for request in neglected(world, site) {
                let key = (id.clone(), request);
                let since = before.get(&key).map_or(world.now, |&since| since + excused);
                if world.now.since(since) > within {
                    return Err(format!(
                        "{} of {id} has waited for {within}, and a pool could serve it",
                        key.1
                    ));
                }
                self.since.insert(key, since);
            }
        }
        Ok(())
    }
}

/// A wait that the settings ask for is no neglect.
fn within(site: &Site) -> Millis {
    let policy = &site.setup.policy;
    let not_taken = policy.ray().map_or(0, |ray| ray.not_taken_after.0.saturating_add(AFTER_NOT_TAKEN.0));
    Millis(WITHIN.0.max(policy.launch_backoff_max.0.saturating_add(AFTER_BACKOFF.0)).max(not_taken))
}

/// Does Ostler wait for a machine that takes longer than usual, but is within its time limit?
fn starts_slowly(site: &Site, now: Timestamp) -> bool {
    let policy = &site.setup.policy;
    let is_slow = |record: &Instance| {
        let start = policy.start_timeout(record.offering());
        let limit = match record.state().name() {
            StateName::Requested => policy.timeouts.request,
            StateName::Allocated => Millis(start.0.saturating_mul(8)),
            StateName::Installing => policy.timeouts.install,
            _ => return false,
        };
        (USUAL_START..=limit).contains(&now.since(record.since()))
    };
    site.records.values().any(is_slow)
}

/// Requests that wait although a pool could get another machine for them.
pub(crate) fn neglected<'w>(world: &'w World, site: &'w Site) -> impl Iterator<Item = String> {
    let has_room = |offering: &Offering, more: u64| {
        let here = site.machines.iter().filter(|machine| machine.pool == offering.id).count() as u64;
        let all = site.machines.len() as u64;
        let max = site.pool(&offering.id).map_or(0, |offering| u64::from(offering.max));
        let rules = site.setup.policy.kubernetes().and_then(|policy| policy.rules(&offering.id));
        let reserved = rules.and_then(|rules| rules.renewal_room).map_or(0, u64::from);
        here + more + reserved <= max
            && limits::allow(site, offering, more, world.now)
            && site.setup.policy.max_workers.is_none_or(|max| all + more <= u64::from(max))
    };
    site.cluster.neglected(world.now, &has_room).into_iter()
}
