//! Format 2 of a recorded planning pass: a *delta*, which has only the differences from a whole recording, its *base*.
//!
//! A delta describes the text of a recording of format 1 as a series of pieces, each either copied from the base or
//! given literally. It therefore does not depend on the recording's fields, and restores the text byte for byte.

use crate::error::WireError;
use flate2::Crc;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::hash::BuildHasher;

const FORMAT: u32 = 2;
/// How the text of a delta begins. The name of its base follows.
const PREFIX: &str = r#"{"format":2,"base":"#;
/// Texts are compared in chunks that end with this. In indented JSON, it ends each object that another value follows,
/// so an added pod or a new price changes only its own chunks.
const CHUNK_END: &str = "},\n";

/// A recording, stored as its differences from another one in the same directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordingDelta {
    format: u32,
    /// The file name of the base.
    base: String,
    /// The checksum of the restored text, which reveals a base that was edited or replaced.
    crc32: u32,
    pieces: Vec<Piece>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
enum Piece {
    /// The start and the end of a range of bytes in the base.
    Copied(usize, usize),
    Literal(String),
}

/// A whole recording, with an index for computing deltas from it.
#[derive(Debug)]
pub struct RecordingBase {
    /// The name of the recording's file.
    name: String,
    text: String,
    /// Where a chunk first occurs in `text`, by the chunk's hash.
    chunk_starts: HashMap<u64, usize>,
}

impl RecordingBase {
    /// Indexes the text of a recording that was written to the file `name`.
    pub fn new(name: String, text: String) -> Self {
        let mut chunk_starts = HashMap::new();
        let mut start = 0;
        for chunk in text.split_inclusive(CHUNK_END) {
            let hash = chunk_starts.hasher().hash_one(chunk);
            chunk_starts.entry(hash).or_insert(start);
            start += chunk.len();
        }
        Self { name, text, chunk_starts }
    }

    /// The name of the base's file.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The text of the base.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Describes the text of another recording by its differences from this one.
    pub fn delta_to(&self, text: &str) -> RecordingDelta {
        let mut pieces = Vec::new();
        for chunk in text.split_inclusive(CHUNK_END) {
            // Many chunks occur more than once, so prefer the one that continues the last copy.
            if let Some(Piece::Copied(_, end)) = pieces.last_mut()
                && self.text[*end..].starts_with(chunk)
            {
                *end += chunk.len();
            } else if let Some(start) = self.find(chunk) {
                pieces.push(Piece::Copied(start, start + chunk.len()));
            } else if let Some(Piece::Literal(literal)) = pieces.last_mut() {
                literal.push_str(chunk);
            } else {
                pieces.push(Piece::Literal(chunk.to_owned()));
            }
        }
        RecordingDelta { format: FORMAT, base: self.name.clone(), crc32: checksum(text), pieces }
    }

    /// Where a chunk first occurs in the base.
    fn find(&self, chunk: &str) -> Option<usize> {
        let start = *self.chunk_starts.get(&self.chunk_starts.hasher().hash_one(chunk))?;
        self.text[start..].starts_with(chunk).then_some(start)
    }
}

impl RecordingDelta {
    /// Whether `start` is the beginning of a delta.
    pub fn has_delta_prefix(start: &[u8]) -> bool {
        start.starts_with(PREFIX.as_bytes())
    }

    /// The file name of the base, if `start` is the beginning of a delta and includes that name.
    pub fn base_in_prefix(start: &[u8]) -> Option<String> {
        let rest = start.strip_prefix(PREFIX.as_bytes())?;
        serde_json::Deserializer::from_slice(rest).into_iter().next()?.ok()
    }

    /// The file name of the base, which is in the same directory as the delta.
    pub fn base(&self) -> &str {
        &self.base
    }

    /// Serializes the delta as one line of JSON.
    pub fn to_text(&self) -> String {
        serde_json::to_string(self).expect("a delta has no maps") + "\n"
    }

    /// Parses the text of a delta.
    ///
    /// # Errors
    /// If the text is damaged, or names a base in another directory.
    pub fn from_text(text: &str) -> Result<Self, WireError> {
        let delta: Self = serde_json::from_str(text).map_err(|error| unreadable(error.to_string()))?;
        if delta.base.contains('/') || !delta.base.ends_with(".json") {
            return Err(unreadable(format!("its base {:?} is not the name of a recording", delta.base)));
        }
        Ok(delta)
    }

    /// Restores the text of the recording from the text of the base.
    ///
    /// # Errors
    /// If the delta was computed from another base, or the result would exceed `bytes_max`.
    pub fn apply(&self, base: &str, bytes_max: u64) -> Result<String, WireError> {
        let mismatch = || unreadable(format!("it does not match its base {}", self.base));
        let mut text = String::new();
        for piece in &self.pieces {
            let piece = match piece {
                Piece::Copied(start, end) => base.get(*start..*end).ok_or_else(mismatch)?,
                Piece::Literal(literal) => literal,
            };
            if (text.len() + piece.len()) as u64 > bytes_max {
                return Err(unreadable(format!("with its base, it is larger than {bytes_max} bytes")));
            }
            text.push_str(piece);
        }

        if checksum(&text) != self.crc32 {
            return Err(mismatch());
        }
        Ok(text)
    }
}

fn checksum(text: &str) -> u32 {
    let mut crc = Crc::new();
    crc.update(text.as_bytes());
    crc.sum()
}

fn unreadable(reason: String) -> WireError {
    WireError::Unreadable { what: "the recording", reason }
}
