//! The words that a scenario file can choose from.

use crate::reader::value::choices;
use ostler_model::Strategy;

/// The scoring strategy of kube-scheduler's plug-in `NodeResourcesFit`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Scoring {
    #[default]
    LeastAllocated,
    MostAllocated,
}

/// What an operator does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    Pause,
    PauseDisruption,
    Protect,
    Drain,
    Cap,
    Annotate,
    DisableScaleDown,
    ZeroBudget,
}

/// What an operator gets wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MistakeKind {
    WrongCluster,
    CopiedStore,
    SecondSite,
    BusyHost,
    CannotShrink,
    WrongAccount,
    DownElsewhere,
}

/// A method of a provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProviderCall {
    Launch,
    Terminate,
    List,
}

/// What goes wrong with a call to a provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallFault {
    /// Done, but the answer is lost.
    Lost,
    /// The answer is late.
    Slow,
    /// Listings show late what was done.
    Late,
    /// The launch stays open, and is carried out later unless Ostler cancels it.
    Queued,
    /// The call arrives twice.
    Twice,
    /// It fails, and nothing is done.
    Failed,
    /// The listing leaves out every other machine.
    Partial,
}

/// What becomes of the nodes when the head is replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rejoin {
    /// They register again, and their work goes on.
    Same,
    /// They start again as new nodes.
    New,
    /// They never come back.
    Never,
}

/// Trouble with the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoreFault {
    /// Nothing can be written.
    Full,
    /// Nothing can be read or written.
    Locked,
    /// Writes are done, and reported as failed.
    Unsure,
}

/// What the next Ostler finds in its store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Found {
    /// Everything that was written.
    All,
    /// Nothing.
    Nothing,
    /// A copy of some time ago.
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
    Found: [("all", Found::All), ("nothing", Found::Nothing), ("old", Found::Old)];
}
