//! Numbers of things, in words.

use alloc::format;
use alloc::string::String;
use core::fmt::Display;

/// `1 node`, `2 nodes`. The plural of the noun must end in a plain `s`.
pub fn counted<N: Display + PartialEq + From<u8>>(count: N, noun: &str) -> String {
    let ending = if count == N::from(1) { "" } else { "s" };
    format!("{count} {noun}{ending}")
}
