//! Cost and evictions by day and pool in `ostler status`.

use crate::harness::TestEnv;
use expect_test::expect;
use ostler_console::{Counters, ReadModel};
use ostler_model::Timestamp;
use ostler_wire::{DailyPoolCost, Status};
use std::sync::Arc;

const DAY_MS: u64 = 86_400_000;
const TODAY: u64 = 20_759;

#[derive(Debug)]
struct Month;

impl ReadModel for Month {
    fn status(&self) -> Status {
        let row = |(age, pool, cost, evictions): (u64, &str, u64, u64)| DailyPoolCost {
            day: Timestamp((TODAY - age) * DAY_MS),
            workload: "prod".into(),
            pool: pool.to_owned(),
            cost,
            evictions,
        };
        let mut rows =
            vec![(7, "general", 9_000_000, 9), (6, "general", 41_470_000, 12), (6, "gpu", 88_130_000, 0)];
        rows.extend(
            ["a", "b", "c", "d", "e"].into_iter().zip(1..).map(|(pool, n)| (0, pool, n * 1_000_000, n)),
        );

        let at = Timestamp(TODAY * DAY_MS + 5000);
        let days = rows.into_iter().map(row).collect();
        Status {
            format: Status::FORMAT,
            ostler: "1".to_owned(),
            started_at: at,
            at,
            days,
            ..Status::default()
        }
    }

    fn counters(&self) -> Counters {
        Counters::default()
    }

    fn readiness(&self) -> Result<(), String> {
        Ok(())
    }
}

#[test]
fn status_shows_the_week_and_on_request_everything() {
    let test_env = TestEnv::serving_model(Arc::new(Month), None);
    test_env.check(
        "status",
        expect![[r#"
        Ostler 1, running for 0.0 s

        DAY (UTC)   POOL      COST    EVICTIONS
        2026-10-27  gpu       88.13   0
        2026-10-27  general   41.47   12
        2026-11-02  e         5.00    5
        2026-11-02  d         4.00    4
        2026-11-02  c         3.00    3
        2026-11-02  2 others  3.00    3
        total                 144.60  27
        --- exit 0
    "#]],
    );
    test_env.check(
        "status -v",
        expect![[r#"
        Ostler 1, running for 0.0 s

        DAY (UTC)   POOL     COST    EVICTIONS
        2026-10-26  general  9.00    9
        2026-10-27  gpu      88.13   0
        2026-10-27  general  41.47   12
        2026-11-02  e        5.00    5
        2026-11-02  d        4.00    4
        2026-11-02  c        3.00    3
        2026-11-02  b        2.00    2
        2026-11-02  a        1.00    1
        total                153.60  36
        --- exit 0
    "#]],
    );
}
