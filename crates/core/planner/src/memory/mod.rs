//! What the planner remembers between plans. It is committed with each plan, so a restart changes nothing.

mod format_1;
pub(crate) mod former_offerings;
mod identity;
mod kube;
mod nodes;
mod polars;
mod ray;
mod retries;
mod timers;
mod unneeded;

pub use identity::Identity;
pub use kube::{ActiveChange, KubeMemory, LastMove, Learned, NotTaken, TakenTurn};
pub use nodes::{FailedDrains, NodeMemory, Nodes};
pub use polars::{PolarsMemory, RefusedRequest};
pub use ray::{Idle, PassedOver, RayMemory, Underused};
use retries::Retries;
pub use timers::Timers;
pub use unneeded::UnneededTimer;

use crate::action::Overrides;
use crate::attempts::FailedAttempts;
use crate::evidence::ownership::IdParts;
use crate::polars::worker_stays::FRESH;
use crate::reason::Vocabulary;
use crate::supply::health::Shortage;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use ostler_model::{
    CloudId, ClusterMark, InstanceId, Offering, OfferingId, PoolRef, Resources, Spending, Timestamp,
};
use ostler_scaling::quote::Quote;
use serde::{Deserialize, Serialize};

/// The planner's memory of one workload. Of `ray`, `polars` and `kube`, a workload uses only its own.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(from = "format_1::StoredMemory", into = "format_1::StoredMemory")]
pub struct Memory {
    /// A random number in all ids, so that they differ from those of a store that was lost.
    pub seed: u64,
    /// The serial number of the newest record.
    pub serial: u64,
    /// Ends all new ids, if machines need proof of ownership.
    pub mark: Option<ClusterMark>,
    /// Where the machines of each offering are. Ostler refuses to start with a configuration that would not find them.
    pub sites: BTreeMap<PoolRef, String>,
    /// The session of the workload's control plane that was observed last.
    pub session: String,
    /// Which cluster the machines belong to.
    pub identity: Identity,
    /// What has been observed of each offering.
    pub offerings: BTreeMap<OfferingId, OfferingMemory>,
    pub attempts: FailedAttempts,
    /// The machine that is starting to try an offering whose nodes were worse than declared.
    pub on_trial: Option<InstanceId>,
    /// The last configuration of offerings that have machines, also after they have left the configuration.
    pub known_offerings: BTreeMap<OfferingId, Offering>,
    /// Since when the workload no longer lists the node of a record.
    pub missing_since: Timers<InstanceId>,
    /// What the month has cost. Only with `limits.per_month`.
    pub spending: Option<Spending>,
    /// Since when the provider has announced the end of a record's machine.
    pub announced: Timers<InstanceId>,
    /// What has been reported and still applies, so that it is not repeated.
    pub reported: BTreeSet<String>,
    /// What operators asked for by hand.
    pub overrides: Overrides,
    /// The cost of the last launch for demand.
    pub last_launch: Option<LastLaunch>,
    pub ray: RayMemory,
    pub polars: PolarsMemory,
    pub kube: KubeMemory,
}

/// What the machines of one plan cost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LastLaunch {
    /// When it was planned.
    pub at: Timestamp,
    /// The cost, and its lower bound.
    pub quote: Quote,
}

impl LastLaunch {
    /// `Last planned launch: 3 nodes for 0.42 per hour, at most 0.6 % above the cheapest possible`
    pub fn text(&self, words: Vocabulary) -> String {
        alloc::format!("Last planned launch: {} for {}", words.nodes(self.quote.machines), self.quote)
    }
}

/// What happened to one offering.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct OfferingMemory {
    /// The provider refused to launch more machines than there were. Until there are more.
    pub shortage: Option<Shortage>,
    /// How often the timeout of its next machines is doubled, because earlier ones needed longer to start.
    pub late: u32,
    /// Its nodes have less than it declares.
    pub smaller: Option<Smaller>,
    /// When a machine last took too long to start, until a node comes up. Ray's scores are made from it.
    pub timed_out_at: Option<Timestamp>,
    /// Since when nothing has needed the instances on their way.
    pub pending_unneeded_since: Option<Timestamp>,
}

/// Nodes of an offering are smaller than it declares.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Smaller {
    /// The largest amounts that any of them had.
    pub has: Resources,
    /// What was declared.
    pub declared: Resources,
    /// How they were made.
    pub launch_hash: String,
    /// When the last of them was seen.
    pub at: Timestamp,
}

impl Memory {
    /// Requests may have been missed until then. The scheduler may have put workers back to use that it gave up earlier.
    pub fn missed_requests(&mut self, until: Timestamp) {
        if let Some(target) =
            self.polars.target.as_mut().filter(|target| until.since(target.accepted_at) > FRESH)
        {
            target.request.delete.clear();
        }
    }

    /// Ostler has not run for a while since then, so an answer that was on its way came too late.
    pub fn stalled(&mut self, since: Timestamp) {
        if let Some(target) = &mut self.polars.target {
            target.is_in_doubt |= (target.accepted_at..=target.accepted_at + FRESH).contains(&since);
        }
    }

    /// Has an operator adopted this machine?
    pub fn is_adopted(&self, machine: &CloudId) -> bool {
        self.identity.adopted.contains(machine) || self.overrides.adopted.contains(machine)
    }

    /// No worker is terminated for the last request any more.
    fn expire_request(&mut self) {
        if let Some(target) = &mut self.polars.target {
            target.fewer = false;
            target.request.delete.clear();
        }
    }

    /// The serial number and id of the next record. Ids contain the seed, so that machines of a lost store are not
    /// mistaken for those of this one.
    pub(crate) fn next_id(&mut self) -> (u64, InstanceId) {
        self.serial += 1;
        let mark = self.mark.map(|mark| alloc::format!("-{mark}")).unwrap_or_default();
        (self.serial, InstanceId::new(alloc::format!("i-{:08x}-{}{mark}", self.seed as u32, self.serial)))
    }

    /// The serial number in the id of a record of this store.
    pub(crate) fn serial_of(&self, id: &InstanceId) -> Option<u64> {
        IdParts::of(id).filter(|parts| parts.seed == self.seed as u32).map(|parts| parts.serial)
    }

    /// Does this name look like an id from [`next_id`](Self::next_id), of this or another store?
    pub(crate) fn may_have_issued(name: &InstanceId) -> bool {
        IdParts::of(name).is_some()
    }
}
