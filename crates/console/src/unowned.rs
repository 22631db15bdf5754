//! What `status` and `down` say about machines without proof of ownership.

use ostler_model::WorkloadId;
use ostler_planner::UnownedMachine;

/// More machines than these are not named one by one.
const NAMED_MAX: usize = 10;

/// Names the machines and the command that adopts them; `None` if there are none. `options` tell the command where the
/// configuration is. `stop_first`: Ostler runs and has no admin token.
pub fn unowned_notice(
    workload: &WorkloadId,
    machines: &[UnownedMachine],
    options: &str,
    stop_first: bool,
) -> Option<String> {
    let ids: Vec<String> =
        machines.iter().take(NAMED_MAX).map(|one| shell_word(one.cloud.as_str())).collect();
    let (count, ids) = (machines.len(), ids.join(" "));
    let (what, which) = match count {
        0 => return None,
        1 => ("1 machine has".to_owned(), ids),
        2..=NAMED_MAX => (format!("{count} machines have"), ids),
        _ => (format!("{count} machines ({ids} …) have"), "--all".to_owned()),
    };
    let stop = if stop_first { "stop Ostler and " } else { "" };
    Some(format!(
        "{what} the tags of workload {workload} but no proof of ownership. Ostler leaves such machines alone: they may \
         belong to another cluster, which needs its own `site` then. If they belong to this one, {stop}run \
         `ostler adopt {options} --workload {workload} {which}`"
    ))
}

/// A word as it can be pasted into a shell.
pub fn shell_word(word: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "/._-:@%+=,".contains(c);
    if word.chars().all(is_plain) { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}
