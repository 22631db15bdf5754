//! What a provider observes of a group, and how its service behaves.

use ostler_model::{CloudId, Millis, Timestamp};
use ostler_provider::ProviderError;

/// A group at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group {
    /// The replica count that the service works toward.
    pub replicas: i64,
    /// The lowest count that the service allows.
    pub min: i64,
    /// The highest count that the service allows.
    pub max: i64,
    /// Members in one replica.
    pub hosts: i64,
    /// The oldest first.
    pub members: Vec<Member>,
    /// Replicas that ending members still fill, if the service creates nothing in their place until they are gone. When the count
    /// falls, the service must take these first.
    pub lingering: i64,
    /// How the count may change now.
    pub pace: Pace,
    /// Why the group takes no launches.
    pub closed: Option<ProviderError>,
    /// Why the service has failed to create the members that are missing.
    pub failure: Option<ProviderError>,
}

impl Group {
    /// A group without bounds, whose replicas are single machines.
    pub fn new(replicas: i64, members: Vec<Member>) -> Self {
        let max = i64::from(i32::MAX);
        Self {
            replicas,
            min: 0,
            max,
            hosts: 1,
            members,
            lingering: 0,
            pace: Pace::Free,
            closed: None,
            failure: None,
        }
    }
}

/// A pod or an instance of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Its id as a machine.
    pub id: CloudId,
    /// The hosts of one replica share this name, and are removed together.
    pub replica: CloudId,
    /// Only [`Rules::grace`] depends on this time.
    pub created_at: Timestamp,
    /// Whether it can be a machine.
    pub stage: Stage,
}

impl Member {
    /// A member that is a replica by itself.
    pub fn new(id: CloudId, created_at: Timestamp, stage: Stage) -> Self {
        Self { replica: id.clone(), id, created_at, stage }
    }
}

/// Whether a member can be a machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stage {
    /// It has no capacity yet, like a pod without a node. A launch that waits too long for it gets this error.
    Pending(ProviderError),
    /// It starts or runs.
    Up,
    /// It could not be created, and fills a replica until it is removed.
    Failed(ProviderError),
    /// The service is removing it.
    Ending,
}

/// How the count may change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pace {
    /// In either direction.
    Free,
    /// The service is replacing members and may have more of them than replicas. The count rises only for new launches.
    Rollout,
    /// The service has not acted on the last change yet, and another change would cancel it.
    Frozen,
}

/// How a service behaves, and how long Ostler waits for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rules {
    /// What becomes of the member that the service creates in place of a lost machine.
    pub replacements: Replacements,
    /// With more members than replicas, the service deletes members of its own choice.
    pub picks_victims: bool,
    /// A new member is left to launches for this long before it is adopted or removed.
    pub grace: Millis,
    /// A launch is refused after waiting this long. `None`: never.
    pub patience: Option<Millis>,
    /// A launch is withdrawn when nobody has asked about it for this long. `None`: only `patience` ends it.
    pub abandon_after: Option<Millis>,
    /// At most this many machines are remembered after they are gone.
    pub remembered: usize,
}

/// What becomes of the member that a service creates in place of a lost machine, if no launch takes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Replacements {
    /// It is adopted, and goes when it is idle.
    Adopted,
    /// It is removed. This is for machines that end by themselves once they are drained, which would otherwise come back for ever.
    /// The count then also follows the machines if somebody else lowers it.
    Removed,
}
