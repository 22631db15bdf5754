//! Formats counts for messages.

use alloc::format;
use alloc::string::String;
use core::fmt::Display;

/// Formats a count with its noun: `1 node`, `2 nodes`. Only nouns whose plural adds an `s` are supported.
pub fn pluralize<N: Display + PartialEq + From<u8>>(count: N, noun: &str) -> String {
    let ending = if count == N::from(1) { "" } else { "s" };
    format!("{count} {noun}{ending}")
}
