//! Writes two kinds of recordings. [`changes`] saves how a workload changes over time, for both `ostler record` and
//! `ostler run --record`. [`passes`] saves the input and the result of single runs of the planner, for `ostler run
//! --record` and after planning has failed.

pub(crate) mod changes;
pub(crate) mod passes;
