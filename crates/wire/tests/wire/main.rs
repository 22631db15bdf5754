//! Stored data opens, whichever release wrote it.

mod changes;
mod format_1;
