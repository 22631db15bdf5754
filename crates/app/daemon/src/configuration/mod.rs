//! Keeps the configuration up to date while Ostler runs: with changes to its files and to Karpenter's NodePools, and
//! with live prices and machine sizes. Also derives from it the most resources that a Ray cluster can have.

pub(crate) mod ceiling;
pub(crate) mod node_pools;
pub(crate) mod offers;
pub(crate) mod prices;
pub(crate) mod reload;
