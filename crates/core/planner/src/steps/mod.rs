//! The steps of a plan in the order in which they run, one file each.
//!
//! 1. `session`: is it still the same control plane?
//! 2. `machines`: what the providers list, against our records.
//! 3. `holds`: which machines are known to belong to this cluster.
//! 4. `nodes`: what the workload lists, against our records.
//! 5. `outcomes`: how effects ended.
//! 6. `overdue`: records that do not move on. `start_timeout` and `stragglers` judge the machines that start slowly.
//! 7. `scale`: which machines should exist for what the workload asks for.
//! 8. `terminate`: machines whose node is gone.
//! 9. `launch`: which queued launches may go.
//! 10. `reclaim`: machines that their provider will take away.
//! 11. `install`: machines that are up and must be prepared.
//! 12. `say`: what is wrong and stays wrong.
//! 13. `idle_stop`: has the whole cluster been idle for long enough?
//! 14. `spend`: what the month has cost.
//! 15. `forget`: final records that have been kept for long enough.
//!
//! `overrides` begins the drains that operators asked for before `scale`, and reviews the other actions before `say`.
//!
//! In shadow mode, `shadow` follows `install`. It reports the decisions so far, and takes them back.
//!
//! `ostler down` replaces steps 7 to 13 by `shutdown` and `terminate`. While the observed cluster may be another one,
//! steps 3 to 13 are left out.

mod forget;
mod holds;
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
mod shadow;
mod shutdown;
mod spend;
mod start_timeout;
mod stragglers;
mod terminate;

pub(crate) use forget::forget;
pub(crate) use holds::{confirm, dispute, report_holds};
pub(crate) use idle_stop::idle_stop;
pub(crate) use install::install;
pub(crate) use launch::{launch, launch_at_once};
pub(crate) use machines::machines;
pub(crate) use nodes::nodes;
pub(crate) use outcomes::outcomes;
pub(crate) use overdue::overdue;
pub(crate) use overrides::{drain, review_overrides};
pub(crate) use reclaim::reclaim;
pub(crate) use say::say;
pub(crate) use scale::{carry_out::remove, scale};
pub(crate) use session::session;
pub(crate) use shadow::{only_say, shadow};
pub(crate) use shutdown::shutdown;
pub(crate) use spend::spend;
pub(crate) use terminate::{take_back, terminate};
