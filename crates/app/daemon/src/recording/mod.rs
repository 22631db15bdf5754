//! Writes the recordings of `ostler run --record` and `ostler record`. There are two kinds: [`passes`] saves the
//! snapshot and plan of single planning passes, and [`changes`] saves how a workload changes over time.

pub(crate) mod changes;
pub(crate) mod passes;
