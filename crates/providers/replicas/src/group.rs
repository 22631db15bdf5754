//! The inputs of a reconcile pass that a provider supplies: the observed state of a replica group ([`Group`]), and the
//! behaviour of the service that manages it ([`Rules`]).
//!
//! A *member* is a pod or an instance that the service lists. It becomes one of Ostler's *machines* when it is assigned
//! to a waiting launch, or when it is *adopted*: recorded as a machine although no launch has requested it.

use ostler_model::{CloudId, Millis, Timestamp};
use ostler_provider::ProviderError;

/// The observed state of a replica group, such as an Auto Scaling group or a KubeRay worker group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group {
    /// The desired replica count that is set in the service.
    pub replicas: i64,
    /// The lowest count that the service allows.
    pub min: i64,
    /// The highest count that the service allows.
    pub max: i64,
    /// The number of members in one replica. Above 1 for multi-host groups, such as TPU slices.
    pub hosts_per_replica: i64,
    /// The pods or instances of the group, oldest first.
    pub members: Vec<Member>,
    /// The number of replicas that terminating members still occupy, for services that create no replacement until
    /// the old member is gone. When the count is lowered, the service must remove these replicas first.
    pub terminating_replicas: i64,
    /// Which changes of the count are safe now.
    pub resize_mode: ResizeMode,
    /// If set, new launches are refused with this error, for example because the group is suspended.
    pub launch_blocker: Option<ProviderError>,
    /// Why the service cannot create the missing members, if it has reported a reason.
    pub creation_failure: Option<ProviderError>,
}

impl Group {
    /// Creates a group without size limits and with one member per replica.
    pub fn new(replicas: i64, members: Vec<Member>) -> Self {
        let max = i64::from(i32::MAX);
        Self {
            replicas,
            min: 0,
            max,
            hosts_per_replica: 1,
            members,
            terminating_replicas: 0,
            resize_mode: ResizeMode::Unrestricted,
            launch_blocker: None,
            creation_failure: None,
        }
    }
}

/// A pod or an instance of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// The machine id under which the provider lists the member.
    pub id: CloudId,
    /// The name of the member's replica. All hosts of one replica are removed together.
    pub replica: CloudId,
    /// Used only to tell the member's age, for [`Rules::adoption_grace`].
    pub created_at: Timestamp,
    pub stage: Stage,
}

impl Member {
    /// Creates a member that is the only host of its replica.
    pub fn new(id: CloudId, created_at: Timestamp, stage: Stage) -> Self {
        Self { replica: id.clone(), id, created_at, stage }
    }
}

/// The lifecycle stage of a member. Only a member that is `Up` can be assigned to a launch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stage {
    /// The member has no capacity yet, like an unscheduled pod. A launch that times out on it fails with this error.
    Pending(ProviderError),
    /// The member is starting or running.
    Up,
    /// The member could not be created. It occupies a replica until it is removed.
    Failed(ProviderError),
    /// The service is removing the member.
    Terminating,
}

/// Which changes of a group's replica count are safe at the moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResizeMode {
    /// The count may be raised or lowered.
    Unrestricted,
    /// A rolling update is in progress, so there may be more members than replicas. The count is raised only for new
    /// launches, and is never lowered.
    Rollout,
    /// The count must not change: the service has not acted on the last change yet, and another one would cancel it.
    Frozen,
}

/// The behaviour of a service, and the timeouts that Ostler applies to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rules {
    /// What to do with members that the service creates to replace lost machines.
    pub replacements: Replacements,
    /// Whether the service itself chooses which members to delete when there are more members than replicas.
    pub picks_victims: bool,
    /// How long a new member is reserved for launches before it is adopted or removed.
    pub adoption_grace: Millis,
    /// How long a launch may wait for a member before it is refused. `None` means no limit.
    pub launch_timeout: Option<Millis>,
    /// How long a waiting launch is kept after the last `launch` call for it has stopped waiting. With `None`, only
    /// `launch_timeout` applies.
    pub abandon_after: Option<Millis>,
    /// How many removed machines the group's stored [`Ledger`](crate::Ledger) remembers. Those that the service still
    /// lists are kept even beyond this limit.
    pub max_removed_entries: usize,
}

/// What to do with a member that the service creates to replace a lost machine, if no launch is waiting for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Replacements {
    /// Adopt the member as a machine. Ordinary scale-down removes it if it is idle.
    Adopted,
    /// Remove the member. This suits machines that exit once they are drained, which the service would otherwise
    /// recreate forever. In this mode, Ostler also raises the count again if another writer lowers it too far.
    Removed,
}
