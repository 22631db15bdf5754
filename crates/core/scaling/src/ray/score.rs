//! How well a machine suits what it would take: the tuples that options are compared by. Integers only.

use super::request::bit;
use super::world::Spec;

/// A share of one, in 2⁻⁴⁰: fine enough that no two amounts a person writes down fall together.
pub(super) const WHOLE: i128 = 1 << 40;

/// `part / whole` in 2⁻⁴⁰; above one if `part` is larger, and huge where there is nothing at all.
pub(super) fn share(part: i128, whole: i128) -> i128 {
    if whole <= 0 {
        return WHOLE << 40;
    }
    // Beyond 2⁶³ (9·10¹⁴ bytes) the lowest bits do not matter.
    let beyond = 65_u32.saturating_sub(whole.leading_zeros());
    let (part, whole) = ((part.max(0) >> beyond).min(1 << 80), (whole >> beyond).max(1));
    match (u64::try_from(part), u64::try_from(whole)) {
        (Ok(part), Ok(whole)) => ((u128::from(part) << 40) / u128::from(whole)) as i128,
        _ => (part << 40) / whole,
    }
}

/// The tuple; larger is better, from the first field on.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Score {
    /// Preference of the label selectors that it meets.
    label: i32,
    /// Not a GPU machine, or its GPUs are wanted.
    gpu_ok: bool,
    /// Not a machine with custom resources that nothing here asks for.
    suits: bool,
    /// Types of resources on it that are asked for.
    matched: u32,
    /// The least used resource.
    least: i128,
    /// All of them on average.
    mean: i128,
    /// Likely to be had, and of high priority.
    standing: u32,
}

/// What is on a candidate once it has taken what it can.
pub(super) struct Filled<'a> {
    pub(super) spec: &'a Spec,
    pub(super) free: &'a [i128],
    pub(super) label: i32,
    pub(super) suits: bool,
    pub(super) gpu_ok: bool,
    pub(super) touched: u128,
}

/// Ray's documented score.
pub(super) fn score(filled: &Filled<'_>) -> Score {
    let spec = filled.spec;
    let (least, mean) = shares(filled);
    Score {
        label: filled.label,
        suits: filled.suits,
        gpu_ok: filled.gpu_ok,
        matched: (filled.touched & spec.has).count_ones(),
        least,
        mean,
        standing: spec.standing,
    }
}

/// Minimum and mean use over the resources that the offering declares: what else a node reports (its address, the
/// object store, what groups hold) is the same for all and says nothing of waste.
fn shares(filled: &Filled<'_>) -> (i128, i128) {
    let (mut least, mut sum, mut n) = (i128::MAX, 0, 0);
    for (r, (&total, &free)) in filled.spec.total.iter().zip(filled.free).enumerate() {
        if total > 0 && filled.spec.declared & bit(r) != 0 {
            let used = share(total - free, total);
            least = least.min(used);
            sum += used;
            n += 1;
        }
    }
    if n == 0 { (0, 0) } else { (least, sum / n) }
}
