//! Reads and writes the file of a recording of changes: gzipped JSON lines, with a header and then one frame per line.
//! A [`Frame`] holds what has changed in a cluster since the previous observation, and the simulator replays the
//! frames.
//!
//! The file is append-only, so a crash of the writer loses at most the frames since the last flush.

use super::{Frame, Kind};
use crate::error::WireError;
use flate2::Compression;
use flate2::bufread::GzDecoder;
use flate2::write::GzEncoder;
use ostler_model::{Millis, Timestamp, WorkloadId};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::io::{self, BufRead, BufReader, Read, Write};

/// The file extension of a recording of changes.
pub const EXTENSION: &str = "changes";
/// The format that this version writes.
const FORMAT: u32 = 3;
/// The oldest format that can be read. It has no [`Header::cluster`] and no [`Frame::busy`].
/// Format 1 belongs to a different kind of file, the [`Recording`](crate::Recording) of one pass.
const OLDEST_FORMAT: u32 = 2;
/// The size of the gzip decoder's input buffer. The decoder discards all output from a chunk that contains damage, so
/// small chunks recover the most frames.
const DECODER_CHUNK_BYTES: usize = 16;
/// What error messages call the file.
const DESCRIPTION: &str = "the recording";
/// The interval between flushes. More frequent flushes would compress worse.
const FLUSH_INTERVAL: Millis = Millis::secs(10);
/// The maximum length of a line when reading. The full state of 150,000 pods takes about 100 MB.
const LINE_BYTES_MAX: usize = 512 << 20;

/// The first line of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    format: u32,
    /// The name of the recorded workload.
    pub workload: WorkloadId,
    /// The kind of the recorded workload.
    pub kind: Kind,
    /// The time of the last frame of the previous file, if this one continues it without a gap.
    pub follows: Option<Timestamp>,
    /// The recorded cluster, so that files from different clusters are not combined into one cost estimate.
    #[serde(default)]
    pub cluster: ClusterIdentity,
}

/// Identifies a recorded cluster. A field is empty if its value is not known.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ClusterIdentity {
    /// The UID of the namespace `kube-system`, or Ray's session name.
    pub id: String,
    /// The kubeconfig context, or the address of Ray's head node.
    pub name: String,
}

impl ClusterIdentity {
    /// Whether `self` and `other` are known to be different clusters.
    pub fn differs_from(&self, other: &Self, kind: Kind) -> bool {
        let differ = |left: &str, right: &str| !left.is_empty() && !right.is_empty() && left != right;
        // Ray starts a new session whenever its head restarts, so a different id alone proves nothing for Ray.
        differ(&self.id, &other.id) && (kind == Kind::Kubernetes || differ(&self.name, &other.name))
    }
}

impl fmt::Display for ClusterIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let id = self.id.escape_debug();
        let name = self.name.escape_debug();
        if self.name.is_empty() { write!(f, "`{id}`") } else { write!(f, "`{name}` ({id})") }
    }
}

impl Header {
    /// A header of the current format, with an unknown cluster.
    pub fn new(workload: WorkloadId, kind: Kind, follows: Option<Timestamp>) -> Self {
        Self { format: FORMAT, workload, kind, follows, cluster: ClusterIdentity::default() }
    }

    /// The information that is missing from a file of an old format, as a phrase for a warning.
    pub const fn missing_information(&self) -> Option<&'static str> {
        match (self.format, self.kind) {
            (OLDEST_FORMAT, Kind::Kubernetes) => Some("which cluster they are of"),
            (OLDEST_FORMAT, Kind::Ray) => {
                Some("which nodes hold actors or objects, so the saving may be too high")
            }
            _ => None,
        }
    }
}

/// Appends frames to a recording. A writer must not be used again after an error.
#[derive(Debug)]
pub struct Writer<W: Write> {
    encoder: GzEncoder<W>,
    /// The time of the frame that triggered the last periodic flush.
    flushed_at: Option<Timestamp>,
    /// The time of the last frame, if it had no changes and has not been written yet.
    unchanged_at: Option<Timestamp>,
}

impl<W: Write> Writer<W> {
    /// Starts a recording by writing `header` to `out`.
    ///
    /// # Errors
    /// If writing to `out` fails.
    pub fn new(out: W, header: &Header) -> io::Result<Self> {
        let encoder = GzEncoder::new(out, Compression::default());
        let mut writer = Self { encoder, flushed_at: None, unchanged_at: None };
        writer.write_line(header)?;
        Ok(writer)
    }

    /// Appends a frame, and flushes if ten seconds have passed since the last flush, judging by the frames' times.
    ///
    /// # Errors
    /// If writing to the file fails.
    pub fn write(&mut self, frame: &Frame) -> io::Result<()> {
        // If recording was interrupted before this frame, first write the deferred frame without changes, if there is
        // one. Its time marks where the gap begins.
        if frame.after_gap {
            self.flush()?;
        }

        // Frames without changes are deferred, so that a quiet period takes at most one line per flush.
        if *frame == Frame::unchanged(frame.at) {
            self.unchanged_at = Some(frame.at);
        } else {
            self.unchanged_at = None;
            self.write_line(frame)?;
        }

        if frame.after_gap || self.flushed_at.is_none_or(|at| frame.at.since(at) >= FLUSH_INTERVAL) {
            self.flushed_at = Some(frame.at);
            self.flush()?;
        }
        Ok(())
    }

    /// Makes all frames so far visible to readers.
    ///
    /// # Errors
    /// If writing to the file fails.
    pub fn flush(&mut self) -> io::Result<()> {
        if let Some(at) = self.unchanged_at.take() {
            self.write_line(&Frame::unchanged(at))?;
        }
        self.encoder.flush()
    }

    /// Writes the gzip trailer, which tells readers that the file is complete.
    ///
    /// # Errors
    /// If writing to the file fails.
    pub fn finish(mut self) -> io::Result<W> {
        self.flush()?;
        self.encoder.finish()
    }

    fn write_line(&mut self, value: &impl Serialize) -> io::Result<()> {
        let mut line = serde_json::to_vec(value)?;
        line.push(b'\n');
        self.encoder.write_all(&line)
    }
}

/// Iterates over the frames of a recording, up to the first one that is incomplete or damaged.
#[derive(Debug)]
pub struct Reader<R: Read> {
    /// The first line of the file.
    pub header: Header,
    lines: BufReader<GzDecoder<BufReader<BufReader<R>>>>,
    is_truncated: bool,
}

impl<R: Read> Reader<R> {
    /// Opens a recording, and reads its header.
    ///
    /// # Errors
    /// If the header is missing or damaged, or the format is not supported.
    pub fn new(input: R) -> Result<Self, WireError> {
        #[derive(Deserialize)]
        struct FormatOnly {
            format: u32,
        }

        let mut lines = BufReader::new(GzDecoder::new(BufReader::with_capacity(
            DECODER_CHUNK_BYTES,
            BufReader::new(input),
        )));
        let line = read_line(&mut lines).map_err(unreadable)?;
        let FormatOnly { format } = serde_json::from_slice(&line).map_err(unreadable)?;
        if !(OLDEST_FORMAT..=FORMAT).contains(&format) {
            return Err(WireError::OtherFormat { what: DESCRIPTION, found: format, known: FORMAT });
        }

        let header = serde_json::from_slice(&line).map_err(unreadable)?;
        Ok(Self { header, lines, is_truncated: false })
    }

    /// Whether iteration stopped before the end of a complete file. The file may be damaged, or still being written.
    pub const fn is_truncated(&self) -> bool {
        self.is_truncated
    }
}

impl<R: Read> Iterator for Reader<R> {
    type Item = Frame;

    fn next(&mut self) -> Option<Frame> {
        if self.is_truncated {
            return None;
        }

        let frame = match read_line(&mut self.lines) {
            Ok(line) if line.is_empty() => return None,
            Ok(line) => serde_json::from_slice(&line).ok(),
            Err(_) => None,
        };
        self.is_truncated = frame.is_none();
        frame
    }
}

/// Reads one line, stopping early at about [`LINE_BYTES_MAX`]. Returns an empty line at the end of the input.
fn read_line(lines: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    while !line.ends_with(b"\n") && line.len() < LINE_BYTES_MAX {
        let available = lines.fill_buf()?.len();
        if available == 0 {
            break;
        }

        // A damaged file may have a huge line. Return an error instead of aborting if memory runs out.
        line.try_reserve(available)?;
        lines.take(available as u64).read_until(b'\n', &mut line)?;
    }
    Ok(line)
}

fn unreadable(error: impl ToString) -> WireError {
    WireError::Unreadable { what: DESCRIPTION, reason: error.to_string() }
}
