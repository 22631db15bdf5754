//! Stored data opens, whichever release wrote it.

mod archive;
mod changes;
mod format_1;
