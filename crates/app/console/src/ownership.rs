//! The notices of `ostler status` and `ostler down` about machines that Ostler does not touch, because it cannot tell
//! which cluster they belong to or whether they are in use.
//!
//! There are two groups. *Unowned* machines have the workload's tags, but nothing proves that they are this cluster's.
//! *Held* machines are managed by Ostler, which would terminate them or set them up again if it could tell that nothing
//! runs on them. With `ostler adopt`, an operator confirms that a machine belongs to this cluster. A machine's `cloud`
//! is its id at the provider, and a provider's `site` is the name with which it tags its machines.

use ostler_model::{CloudId, Price, WorkloadId, pluralize};
use ostler_planner::{HeldMachine, Report};

/// The maximum number of machine ids in one notice.
const NAMED_MAX: usize = 10;

/// One notice for each group of machines that Ostler leaves alone, with their cost and the way to resolve it.
///
/// `options` are the flags with which the suggested `ostler adopt` finds the configuration. Set `stop_first` if Ostler
/// is running without an admin token, because it must then be stopped before that command.
pub fn ownership_notices(
    workload: &WorkloadId,
    report: &Report,
    options: &str,
    stop_first: bool,
) -> Vec<String> {
    let mut notices = Vec::from_iter(unowned_notice(workload, report, options, stop_first));

    // Adoption does not help with an `occupied` machine, on which an unidentified node of this cluster may be running.
    let (adoptable, occupied): (Vec<_>, Vec<_>) =
        report.held.iter().partition(|machine| machine.is_adoptable());
    if let Some(machines) = MachineSummary::from_held(&adoptable) {
        notices.push(format!(
            "{} of workload {workload} may be running in another cluster{}. Ostler leaves such machines alone. Check the \
             workload's address or kubeconfig, the provider's `site`, and that the store is this cluster's. If all are right, {}: \
             those without a node are then terminated or set up anew",
            machines.count_phrase(),
            machines.cost_phrase(),
            machines.adopt_instruction(workload, options, stop_first),
        ));
    }
    if let Some(machines) = MachineSummary::from_held(&occupied) {
        notices.push(format!(
            "{} of workload {workload} may be at work under a node that does not name its machine{}. Ostler leaves such \
             machines alone. If they are unused, terminate them at their provider: {}",
            machines.count_phrase(),
            machines.cost_phrase(),
            machines.ids,
        ));
    }
    notices
}

/// The notice about machines that have the workload's tags but no proof of ownership, or `None` if there are none.
/// The arguments are those of [`ownership_notices`].
pub fn unowned_notice(
    workload: &WorkloadId,
    report: &Report,
    options: &str,
    stop_first: bool,
) -> Option<String> {
    let machines = MachineSummary::new(
        report.unowned.iter().map(|machine| (&machine.cloud, report.price_of(&machine.offering))),
    )?;
    Some(format!(
        "{} {} the tags of workload {workload} but no proof of ownership{}. Ostler leaves such machines alone: they may \
         belong to another cluster, which needs its own `site` then. If they belong to this one, {}",
        machines.count_phrase(),
        if machines.count == 1 { "has" } else { "have" },
        machines.cost_phrase(),
        machines.adopt_instruction(workload, options, stop_first),
    ))
}

/// A non-empty group of machines, summarized for a notice.
struct MachineSummary {
    count: usize,
    /// The first [`NAMED_MAX`] provider ids, quoted for a shell and separated by spaces.
    ids: String,
    /// The total hourly price.
    price: Price,
}

impl MachineSummary {
    /// Summarizes machines, each given by its id and hourly price. Returns `None` if there are none.
    fn new<'m>(machines: impl ExactSizeIterator<Item = (&'m CloudId, Price)> + Clone) -> Option<Self> {
        let count = machines.len();
        if count == 0 {
            return None;
        }
        let ids: Vec<String> =
            machines.clone().take(NAMED_MAX).map(|(id, _)| shell_quote(id.as_str())).collect();
        Some(Self { count, ids: ids.join(" "), price: machines.map(|(_, price)| price).sum() })
    }

    fn from_held(machines: &[&HeldMachine]) -> Option<Self> {
        Self::new(machines.iter().map(|machine| (&machine.cloud, machine.price)))
    }

    /// The count, such as "3 machines". A large group also gets its first ids, because its command says only `--all`.
    fn count_phrase(&self) -> String {
        match self.count {
            count @ ..=NAMED_MAX => pluralize(count, "machine"),
            count => format!("{count} machines ({} …)", self.ids),
        }
    }

    /// A clause with the hourly cost, or nothing if there are no prices.
    fn cost_phrase(&self) -> String {
        if self.price.is_zero() { String::new() } else { format!(", at a cost of {} per hour", self.price) }
    }

    /// The instruction to run `ostler adopt` for these machines.
    fn adopt_instruction(&self, workload: &WorkloadId, options: &str, stop_first: bool) -> String {
        let stop = if stop_first { "stop Ostler and " } else { "" };
        let selection = if self.count > NAMED_MAX { "--all" } else { &self.ids };
        format!("{stop}run `ostler adopt {options} --workload {workload} {selection}`")
    }
}

/// Quotes `word` for a POSIX shell, unless it has only safe characters.
pub fn shell_quote(word: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "/._-:@%+=,".contains(c);
    if word.chars().all(is_plain) { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}
