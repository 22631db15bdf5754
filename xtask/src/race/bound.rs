//! Recomputes a lower bound without the planner's code.
//!
//! Give each pod any value, and find the most value that one node of each type can hold. Every plan has to hold the value
//! of all pods, so it costs at least as much as the best bargains that do. The plan supplies the values, but need not be
//! trusted: bad ones only give a lower bound.

/// CPU, memory, GPUs, pods.
pub(super) type Size = [i64; 4];

/// Up to this many pods, all ways to divide them are tried instead.
const FEW: i64 = 8;
/// For one type. After that, the bound is true but lower.
const BRANCHES: u32 = 1_000_000;

/// Equal pods.
pub(super) struct Pods {
    pub(super) size: Size,
    /// By type.
    pub(super) suits: Vec<bool>,
    pub(super) count: i64,
    pub(super) value: f64,
}

/// A type of node, and how many more there may be.
pub(super) struct Offer {
    pub(super) size: Size,
    pub(super) price: u64,
    pub(super) room: u64,
    /// Loads of less value need not be searched.
    pub(super) ceiling: f64,
}

/// A price below which no nodes hold these pods.
pub(super) fn proven(pods: &[Pods], offers: &[Offer]) -> u64 {
    let mut bargains: Vec<(f64, &Offer)> = Vec::new();
    for (n, offer) in offers.iter().enumerate().filter(|(_, offer)| offer.room > 0) {
        let mut suited: Vec<&Pods> =
            pods.iter().filter(|one| one.suits[n] && fitting(one, offer.size) > 0).collect();
        suited.sort_by(|a, b| b.value.total_cmp(&a.value));
        let mut most = offer.ceiling.max(offer.price as f64) * (1.0 + 1e-10);
        fill(
            &suited,
            suited.iter().map(|one| one.count).collect(),
            offer.size,
            0.0,
            &mut most,
            &mut (0..BRANCHES),
        );
        bargains.extend((!suited.is_empty()).then_some((most, offer)));
    }
    bargains.sort_by(|a, b| (a.1.price as f64 / a.0).total_cmp(&(b.1.price as f64 / b.0)));
    let mut value: f64 = pods.iter().map(|one| one.value * one.count as f64).sum();
    let (mut price, mut coin) = (0.0, 0);
    for (holds, offer) in bargains {
        let nodes = (value / holds).min(offer.room as f64);
        (value, price, coin) =
            (value - nodes * holds, price + nodes * offer.price as f64, gcd(coin, offer.price));
    }
    (price.ceil() as u64).next_multiple_of(coin.max(1)).max(of_few(pods, offers).unwrap_or(0))
}

fn gcd(a: u64, b: u64) -> u64 {
    if b == 0 { a } else { gcd(b, a % b) }
}

fn fitting(pods: &Pods, free: Size) -> i64 {
    (0..4).filter_map(|r| free[r].checked_div(pods.size[r])).min().unwrap_or(0)
}

/// The lowest price of each subset in turn: one node for a part of it, and the best for the rest.
fn of_few(pods: &[Pods], offers: &[Offer]) -> Option<u64> {
    (pods.iter().map(|one| one.count).sum::<i64>() <= FEW).then_some(())?;
    let each: Vec<&Pods> = pods.iter().flat_map(|one| (0..one.count).map(move |_| one)).collect();
    let mut lowest = vec![0_u64];
    for set in 1_usize..1 << each.len() {
        let members = || (0..each.len()).filter(|n| set >> n & 1 == 1).map(|n| each[n]);
        let holds = |(n, offer): &(usize, &Offer)| {
            members().all(|one| one.suits[*n])
                && (0..4).all(|r| members().map(|one| one.size[r]).sum::<i64>() <= offer.size[r])
        };
        let together = offers.iter().enumerate().filter(holds).map(|(_, offer)| offer.price);
        let divided =
            (1..set).filter(|part| part & set == *part).map(|part| lowest[part] + lowest[set - part]);
        lowest.push(together.chain(divided).min()?);
    }
    lowest.pop()
}

/// Raises `best` to the most that can be added to `value`, with at most so many of each of the pods.
fn fill(
    pods: &[&Pods],
    mut most: Vec<i64>,
    free: Size,
    value: f64,
    best: &mut f64,
    branches: &mut std::ops::Range<u32>,
) {
    *best = best.max(value);
    most.iter_mut().zip(pods).for_each(|(most, one)| *most = fitting(one, free).min(*most));
    loop {
        let (counts, upper) = fractional(pods, &most, free);
        let is_whole = |n: &usize| (counts[*n] - counts[*n].round()).abs() < 1e-7;
        let next = (0..pods.len()).filter(|&n| most[n] > 0).min_by_key(|n| (is_whole(n), counts[*n] < 1e-7));
        let Some(n) = next.filter(|_| value + upper > *best * (1.0 + 1e-10)) else { return };
        if branches.next().is_none() {
            *best = value + upper;
            return;
        }
        let count = ((counts[n] - 1e-7).ceil() as i64).clamp(1, most[n]);
        most[n] -= count;
        let rest = std::array::from_fn(|r| free[r] - count * pods[n].size[r]);
        fill(pods, most.clone(), rest, value + count as f64 * pods[n].value, best, branches);
        most[n] = count - 1;
    }
}

/// The best load if pods could be split, by the primal simplex method, and an upper bound of its value.
fn fractional(pods: &[&Pods], most: &[i64], free: Size) -> (Vec<f64>, f64) {
    let n = pods.len();
    let share = |j: usize, r: usize| pods[j].size[r] as f64 / free[r].max(1) as f64;
    let row = |r| (0..n + 4).map(|j| if j < n { share(j, r) } else { f64::from(j == n + r) }).collect();
    let mut rows: Vec<Vec<f64>> = (0..4).map(row).collect();
    rows.push(pods.iter().map(|one| one.value).chain([0.0; 4]).collect());
    let limit = |j: usize| most.get(j).map_or(f64::MAX, |&most| most as f64);
    let (mut counts, mut basis) = ([vec![0.0; n], vec![1.0; 4]].concat(), [n, n + 1, n + 2, n + 3]);
    for _ in 0..10 * n {
        let gains = &rows[4];
        let helps = |&j: &usize| {
            (gains[j] > 1e-7 && counts[j] < limit(j) - 1e-9) || (gains[j] < -1e-7 && counts[j] > 1e-9)
        };
        let Some(j) = (0..n + 4).filter(helps).max_by_key(|&j| gains[j].abs().to_bits()) else { break };
        let (sign, mut step, mut leaving) = (gains[j].signum(), limit(j), None);
        for (r, &at) in basis.iter().enumerate() {
            let rate = rows[r][j] * sign;
            let room = if rate > 0.0 { counts[at] } else { limit(at) - counts[at] } / rate.abs();
            if rate.abs() > 1e-9 && room < step {
                (step, leaving) = (room, Some(r));
            }
        }
        counts[j] += sign * step;
        (0..4).for_each(|r| counts[basis[r]] -= sign * step * rows[r][j]);
        let Some(r) = leaving else { continue };
        let pivot: Vec<f64> = rows[r].iter().map(|entry| entry / rows[r][j]).collect();
        for row in &mut rows {
            let times = row[j];
            row.iter_mut().zip(&pivot).for_each(|(entry, pivot)| *entry -= times * pivot);
        }
        (rows[r], basis[r]) = (pivot, j);
    }
    // Any prices of the resources give a true bound, whether or not the steps above were right.
    let prices: Vec<f64> = rows[4][n..].iter().map(|gain| (-gain).max(0.0)).collect();
    let profit = |j: usize| pods[j].value - (0..4).map(|r| prices[r] * share(j, r)).sum::<f64>();
    (counts, prices.iter().sum::<f64>() + (0..n).map(|j| profit(j).max(0.0) * limit(j)).sum::<f64>())
}
