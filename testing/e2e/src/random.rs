//! Repeatable random numbers.

pub use ostler_kube_sim::random::Random;

/// The same numbers in each run. `OSTLER_E2E_SEED` gives others.
#[allow(clippy::print_stdout, reason = "a test that fails shows its seed")]
pub fn seeded() -> Random {
    let given = std::env::var("OSTLER_E2E_SEED").ok();
    let seed = given.map_or(1, |text| text.parse().expect("OSTLER_E2E_SEED is a number"));
    println!("OSTLER_E2E_SEED={seed}");
    Random::new(seed)
}
