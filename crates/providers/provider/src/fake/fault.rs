//! The faults that can be injected into calls of the fake cloud.

use ostler_model::{FailureClass, Millis, OfferingId};

/// A fault that affects the next `times` matching calls. A call gets at most one fault: the earliest that matches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// The method whose calls are affected.
    pub call: Call,
    /// Restricts the fault to launches and terminations of one offering (one kind of machine of a pool). Such a fault
    /// never affects `list`. `None` matches all calls.
    pub offering: Option<OfferingId>,
    /// The number of calls that are still to be affected.
    pub times: u32,
    /// What happens to an affected call.
    pub kind: CallFaultKind,
}

/// A method of the provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Call {
    /// [`Provider::list`](crate::Provider::list)
    List,
    /// [`Provider::launch`](crate::Provider::launch)
    Launch,
    /// [`Provider::terminate`](crate::Provider::terminate)
    Terminate,
}

/// How a call of the fake cloud misbehaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallFaultKind {
    /// The call fails with this class, and has no effect.
    Refuse(FailureClass),
    /// The call takes effect, but the caller gets [`FailureClass::Transient`].
    LoseResponse,
    /// The call takes effect at once, but its response is delayed by this long.
    Slow(Millis),
    /// A launch or termination returns at once, but listings show its effect this much later than usual.
    Lag(Millis),
    /// A launch is queued without a machine for this long, and is then carried out unless it was cancelled. Other calls
    /// are unaffected.
    Queue(Millis),
    /// The request is delivered twice.
    Twice,
    /// A listing omits every second machine. Other calls are unaffected.
    Partial,
    /// A listing omits all machines. Other calls are unaffected.
    Empty,
}

/// Uses the first fault that matches a call, and removes the fault from `faults` once it is used up.
pub(super) fn take(
    faults: &mut Vec<Fault>,
    call: Call,
    offering: Option<&OfferingId>,
) -> Option<CallFaultKind> {
    let matches = |fault: &Fault| {
        fault.call == call && (fault.offering.is_none() || fault.offering.as_ref() == offering)
    };
    let index = faults.iter().position(matches)?;
    let fault = &mut faults[index];
    let kind = fault.kind;
    fault.times = fault.times.saturating_sub(1);
    if fault.times == 0 {
        faults.remove(index);
    }
    Some(kind)
}
