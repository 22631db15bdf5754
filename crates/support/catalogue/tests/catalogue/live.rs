//! Live price sources whose prices fluctuate, fail to load or are implausible.

use crate::{metrics, price};
use ostler_catalogue::CapacityType::Spot;
use ostler_catalogue::{Catalogue, LiveSource, Prices};
use ostler_model::Timestamp;

fn answer(prices: [f64; 2]) -> Result<Prices, String> {
    Prices::parse(&metrics(&[
        ("m7i.large", "spot", "a", prices[0], true),
        ("m6i.large", "spot", "a", prices[1], true),
    ]))
}

fn spot(live: &LiveSource) -> [String; 2] {
    let catalogue = Catalogue { is_ec2: true, live: live.prices.clone(), ..Catalogue::default() };
    ["m7i.large", "m6i.large"].map(|name| price(&catalogue, name, Spot, "a"))
}

#[test]
fn a_new_price_counts_at_once() {
    let mut live = LiveSource::default();
    for prices in [[0.04, 0.04], [0.04, 0.04], [0.041, 0.03]] {
        live.update(answer(prices), Timestamp(1));
    }
    assert_eq!(spot(&live), ["0.041 live", "0.03 live"]);
}

#[test]
fn a_wandering_price_counts_at_its_average_until_it_jumps() {
    let mut live = LiveSource::default();
    for (n, price) in [0.044, 0.036, 0.041, 0.037, 0.043, 0.039].into_iter().cycle().take(60).enumerate() {
        live.update(answer([price, price]), Timestamp(1));
        let counted: f64 = spot(&live)[0].trim_end_matches(" live").parse().expect("a price");
        assert!(n < 20 || (0.0395..0.0405).contains(&counted), "{counted} after {n} answers");
    }
    live.update(answer([0.06, 0.025]), Timestamp(1));
    assert_eq!(spot(&live), ["0.06 live", "0.025 live"]);
}

#[test]
fn a_bad_answer_leaves_the_last_good_prices() {
    let sold_out = Prices::parse(&metrics(&[("m7i.large", "spot", "a", 0.01, false)]));
    for (bad, problem) in [
        (Err("it is down".to_owned()), "it is down"),
        (Ok(Prices::default()), "it offers no machine"),
        (sold_out, "it offers no machine"),
        (answer([0.00001, 1e12]), "2 of its prices are absurd"),
        (answer([-1.0, f64::NAN]), "2 of its prices are absurd"),
    ] {
        let mut live = LiveSource::default();
        live.update(answer([0.04, 0.05]), Timestamp(1));
        live.update(bad, Timestamp(2));
        assert_eq!(
            (spot(&live), live.updated_at),
            (["0.04 live", "0.05 live"].map(String::from), Some(Timestamp(1)))
        );
        assert!(live.problem.as_ref().is_some_and(|said| said.starts_with(problem)), "{:?}", live.problem);
        live.update(answer([0.04, 0.05]), Timestamp(3));
        assert_eq!((live.problem, live.updated_at), (None, Some(Timestamp(3))));
    }
}

#[test]
fn one_absurd_price_does_not_hold_up_the_others() {
    let mut live = LiveSource::default();
    live.update(answer([500.0, 0.05]), Timestamp(1));
    assert_eq!(spot(&live), ["0.1008 as-on-demand", "0.05 live"]);
    assert_eq!(live.problem.as_deref(), Some("1 of its prices are absurd, such as 500 for m7i.large"));
}
