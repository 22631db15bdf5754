//! Tests of the stored formats, including files that earlier releases wrote.

mod archive;
mod changes;
mod format_1;
mod recording_delta;
