//! What commands other than `ostler run` do with providers and workloads, such as `check --live` and `down`.

pub(crate) mod inventory;
pub(crate) mod live;
pub(crate) mod look;
pub(crate) mod pricing;
pub(crate) mod promises;
pub(crate) mod savings;
pub(crate) mod takeover;
pub(crate) mod teardown;
pub(crate) mod wrong_cluster;
