//! The steps of a plan in the order in which they run, one file each.
//!
//! 1. `session`: is it still the same control plane?
//! 2. `machines`: what the providers list, against our records.
//! 3. `nodes`: what the workload lists, against our records.
//! 4. `outcomes`: how effects ended.
//! 5. `overdue`: records that do not move on.
//! 6. `scale`: which machines should exist for what the workload asks for.
//! 7. `terminate`: machines whose node is gone.
//! 8. `launch`: which queued launches may go.
//! 9. `reclaim`: machines that their provider will take away.
//! 10. `install`: machines that are up and must be prepared.
//! 11. `say`: what is wrong and stays wrong.
//! 12. `idle_stop`: has the whole cluster been idle for long enough?
//! 13. `spend`: what the month has cost.
//! 14. `forget`: final records that have been kept for long enough.
//!
//! `overrides` begins the drains that operators asked for before `scale`, and reviews the other actions before `say`.
//!
//! `ostler down` replaces steps 6 to 12 by `shutdown` and `terminate`.

mod forget;
mod idle_stop;
mod install;
mod launch;
mod machines;
mod nodes;
mod outcomes;
mod overdue;
mod overrides;
mod reclaim;
mod say;
mod scale;
mod session;
mod shutdown;
mod spend;
mod terminate;

pub(crate) use forget::{KEEP_FOR, forget};
pub(crate) use idle_stop::idle_stop;
pub(crate) use install::install;
pub(crate) use launch::launch;
pub(crate) use machines::machines;
pub(crate) use nodes::nodes;
pub(crate) use outcomes::outcomes;
pub(crate) use overdue::overdue;
pub(crate) use overrides::{drain, review_overrides};
pub(crate) use reclaim::reclaim;
pub(crate) use say::say;
pub(crate) use scale::scale;
pub(crate) use session::session;
pub(crate) use shutdown::shutdown;
pub(crate) use spend::spend;
pub(crate) use terminate::terminate;
