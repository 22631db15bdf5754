//! Writes the recordings of `ostler run --record` and `ostler record`.

pub(crate) mod changes;
pub(crate) mod passes;
