//! The enums that the settings of a scenario (an input file of the simulator) use, and the names of their variants in
//! the file. The *store* is where Ostler saves its records of machines.

use crate::reader::value::choices;
use ostler_model::Strategy;

/// The scoring strategy of kube-scheduler's plug-in `NodeResourcesFit`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Scoring {
    #[default]
    LeastAllocated,
    MostAllocated,
}

/// A manual action by the person who operates Ostler, in an `operator` event. The event names the pool to act on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// Stops all scaling of the pool's cluster.
    Pause,
    /// Stops only the removal of nodes in the pool's cluster.
    PauseDisruption,
    /// Protects a node from removal.
    Protect,
    /// Drains the pool's oldest node.
    Drain,
    /// Lowers the pool's maximum.
    Cap,
    /// Annotates a Kubernetes node with `ostler.dev/do-not-disrupt`.
    Annotate,
    /// Turns scale-down off in the configuration.
    DisableScaleDown,
    /// Adds a disruption budget of zero nodes to the configuration.
    ZeroBudget,
}

/// An operator's error in a `mistake` event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MistakeKind {
    /// Ostler is restarted with the address or kubeconfig of an empty cluster.
    WrongCluster,
    /// Ostler runs for other clusters on a copy of its store.
    CopiedStore,
    /// The provider also lists the busy machines of another cluster with the same configuration.
    SecondSite,
    /// A new machine is a host that already runs a Ray worker.
    BusyHost,
    /// The provider refuses to terminate machines.
    CannotShrink,
    /// The provider lists no machines and launches none.
    WrongAccount,
    /// `ostler down`, which terminates all machines, runs on this cluster's store, but with a kubeconfig for another
    /// cluster.
    DownElsewhere,
}

/// The provider call that a `calls` event injects a fault into.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProviderCall {
    Launch,
    Terminate,
    List,
}

/// A fault that is injected into a call to a provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallFault {
    /// The call takes effect, but its response is lost.
    Lost,
    /// The response is delayed.
    Slow,
    /// The effect of the call appears in the provider's listings only after a delay.
    Late,
    /// The launch stays queued at the provider, and is carried out later unless Ostler cancels it.
    Queued,
    /// The provider receives the call twice.
    Twice,
    /// The call fails without any effect.
    Failed,
    /// The listing omits every second machine.
    Partial,
}

/// What happens to the workers of a Ray cluster when its head is replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rejoin {
    /// The workers register again, and their tasks continue.
    Same,
    /// The workers restart, and join as new nodes.
    New,
    /// The workers never join again.
    Never,
}

/// A fault that is injected into Ostler's store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoreFault {
    /// Writes fail.
    Full,
    /// Reads and writes fail.
    Locked,
    /// Writes take effect, but are reported as failed.
    Unsure,
}

/// The records that are in the store when Ostler starts again after a `restart` event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SurvivingRecords {
    /// All records that were committed.
    All,
    /// No records, as if the store was lost.
    Nothing,
    /// The records of an earlier time, as if the store was restored from a backup.
    Old,
}

choices! {
    Scoring: [("LeastAllocated", Scoring::LeastAllocated), ("MostAllocated", Scoring::MostAllocated)];
    Strategy: [
        ("PACK", Strategy::Pack),
        ("SPREAD", Strategy::Spread),
        ("STRICT_PACK", Strategy::StrictPack),
        ("STRICT_SPREAD", Strategy::StrictSpread),
    ];
    Operation: [
        ("pause", Operation::Pause),
        ("pause_disruption", Operation::PauseDisruption),
        ("protect", Operation::Protect),
        ("drain", Operation::Drain),
        ("cap", Operation::Cap),
        ("annotate", Operation::Annotate),
        ("disable_scale_down", Operation::DisableScaleDown),
        ("zero_budget", Operation::ZeroBudget),
    ];
    MistakeKind: [
        ("wrong_cluster", MistakeKind::WrongCluster),
        ("copied_store", MistakeKind::CopiedStore),
        ("second_site", MistakeKind::SecondSite),
        ("busy_host", MistakeKind::BusyHost),
        ("cannot_shrink", MistakeKind::CannotShrink),
        ("wrong_account", MistakeKind::WrongAccount),
        ("down_elsewhere", MistakeKind::DownElsewhere),
    ];
    ProviderCall: [
        ("launch", ProviderCall::Launch),
        ("terminate", ProviderCall::Terminate),
        ("list", ProviderCall::List),
    ];
    CallFault: [
        ("lost", CallFault::Lost),
        ("slow", CallFault::Slow),
        ("late", CallFault::Late),
        ("twice", CallFault::Twice),
        ("failed", CallFault::Failed),
        ("partial", CallFault::Partial),
        ("queued", CallFault::Queued),
    ];
    Rejoin: [("same", Rejoin::Same), ("new", Rejoin::New), ("never", Rejoin::Never)];
    StoreFault: [("full", StoreFault::Full), ("locked", StoreFault::Locked), ("unsure", StoreFault::Unsure)];
    SurvivingRecords: [("all", SurvivingRecords::All), ("nothing", SurvivingRecords::Nothing), ("old", SurvivingRecords::Old)];
}
