//! What `status` and `down` say about machines that Ostler leaves alone because it cannot tell whose they are.

use ostler_model::{CloudId, Price, WorkloadId, counted};
use ostler_planner::{HeldMachine, Report};

/// More machines than these are not named one by one.
const NAMED_MAX: usize = 10;

/// Names the machines, what they cost, and the command that settles it. `options` tell the command where the
/// configuration is. `stop_first`: Ostler runs and has no admin token.
pub fn left_alone(workload: &WorkloadId, report: &Report, options: &str, stop_first: bool) -> Vec<String> {
    let (adoptable, occupied): (Vec<_>, Vec<_>) = report.held.iter().partition(|one| one.is_adoptable());
    let of = |held: &[&HeldMachine]| Machines::of(held.iter().map(|one| (&one.cloud, one.price)));
    let adoptable = of(&adoptable).map(|machines| {
        format!(
            "{} of workload {workload} may be running in another cluster{}. Ostler leaves such machines alone. Check the \
             workload's address or kubeconfig, the provider's `site`, and that the store is this cluster's. If all are right, {}: \
             those without a node are then terminated or set up anew",
            machines.counted(),
            machines.cost(),
            machines.adopt(workload, options, stop_first),
        )
    });
    let occupied = of(&occupied).map(|machines| {
        format!(
            "{} of workload {workload} may be at work under a node that does not name its machine{}. Ostler leaves such \
             machines alone. If they are unused, terminate them at their provider: {}",
            machines.counted(),
            machines.cost(),
            machines.ids,
        )
    });
    unowned_notice(workload, report, options, stop_first)
        .into_iter()
        .chain(adoptable)
        .chain(occupied)
        .collect()
}

/// The same for machines without proof of ownership only; `None` if there are none.
pub fn unowned_notice(
    workload: &WorkloadId,
    report: &Report,
    options: &str,
    stop_first: bool,
) -> Option<String> {
    let machines = Machines::of(report.unowned.iter().map(|one| (&one.cloud, report.price_of(&one.pool))))?;
    Some(format!(
        "{} {} the tags of workload {workload} but no proof of ownership{}. Ostler leaves such machines alone: they may \
         belong to another cluster, which needs its own `site` then. If they belong to this one, {}",
        machines.counted(),
        if machines.count == 1 { "has" } else { "have" },
        machines.cost(),
        machines.adopt(workload, options, stop_first),
    ))
}

struct Machines {
    count: usize,
    /// The first few, as shell words.
    ids: String,
    price: Price,
}

impl Machines {
    fn of<'m>(machines: impl ExactSizeIterator<Item = (&'m CloudId, Price)> + Clone) -> Option<Self> {
        let ids: Vec<String> =
            machines.clone().take(NAMED_MAX).map(|(id, _)| shell_word(id.as_str())).collect();
        let (count, price) = (machines.len(), machines.map(|(_, price)| price).sum());
        (count > 0).then(|| Self { count, ids: ids.join(" "), price })
    }

    fn counted(&self) -> String {
        match self.count {
            count @ ..=NAMED_MAX => counted(count, "machine"),
            count => format!("{count} machines ({} …)", self.ids),
        }
    }

    fn cost(&self) -> String {
        if self.price.is_zero() { String::new() } else { format!(", at a cost of {} per hour", self.price) }
    }

    fn adopt(&self, workload: &WorkloadId, options: &str, stop_first: bool) -> String {
        let stop = if stop_first { "stop Ostler and " } else { "" };
        let which = if self.count > NAMED_MAX { "--all" } else { &self.ids };
        format!("{stop}run `ostler adopt {options} --workload {workload} {which}`")
    }
}

/// A word as it can be pasted into a shell.
pub fn shell_word(word: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "/._-:@%+=,".contains(c);
    if word.chars().all(is_plain) { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}
