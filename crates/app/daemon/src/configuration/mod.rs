//! Keeps the configuration up to date while Ostler runs: with its files, with NodePools, and with live prices.

pub(crate) mod ceiling;
pub(crate) mod node_pools;
pub(crate) mod offers;
pub(crate) mod prices;
pub(crate) mod reload;
