//! The file: gzip of JSON lines, a header and then one frame in each. It is only appended to, so whatever ends the
//! writer costs no more than the frames since the last flush.

use super::{Frame, Kind};
use crate::error::WireError;
use flate2::Compression;
use flate2::bufread::GzDecoder;
use flate2::write::GzEncoder;
use ostler_model::{Millis, Timestamp, WorkloadId};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::io::{self, BufRead, BufReader, Read, Write};

/// The end of the name of such a file.
pub const EXTENSION: &str = "changes";
const FORMAT: u32 = 3;
/// It lacks [`Header::cluster`] and [`Frame::busy`]. Format 1 is that of recorded passes.
const OLDEST_FORMAT: u32 = 2;
/// The decoder loses what it has made of its last piece of input if that is damaged, so it gets small pieces.
const PIECE_BYTES: usize = 16;
const WHAT: &str = "the recording";
/// Each flush costs some compression.
const FLUSH_EVERY: Millis = Millis::secs(10);
/// The whole state of 150,000 pods takes about 100 MB.
const LINE_BYTES_MAX: usize = 512 << 20;

/// The first line of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    format: u32,
    /// Whose changes follow.
    pub workload: WorkloadId,
    /// What kind of workload that is.
    pub kind: Kind,
    /// The time of the last frame of the previous file, if this one continues it without a gap.
    pub follows: Option<Timestamp>,
    /// Files of different clusters must not become one bill.
    #[serde(default)]
    pub cluster: Identity,
}

/// Which cluster was recorded. What is not known is empty.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Identity {
    /// The UID of the namespace `kube-system`, or the session of Ray.
    pub id: String,
    /// The context of the kubeconfig, or the address of Ray's head.
    pub name: String,
}

impl Identity {
    /// Whether the two are known to be different clusters.
    pub fn differs_from(&self, other: &Self, kind: Kind) -> bool {
        let differ = |one: &str, other: &str| !one.is_empty() && !other.is_empty() && one != other;
        // Ray begins a new session whenever its head restarts.
        differ(&self.id, &other.id) && (kind == Kind::Kubernetes || differ(&self.name, &other.name))
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (id, name) = (self.id.escape_debug(), self.name.escape_debug());
        if self.name.is_empty() { write!(f, "`{id}`") } else { write!(f, "`{name}` ({id})") }
    }
}

impl Header {
    /// A header of today's format.
    pub fn new(workload: WorkloadId, kind: Kind, follows: Option<Timestamp>) -> Self {
        Self { format: FORMAT, workload, kind, follows, cluster: Identity::default() }
    }

    /// What a file of its format cannot show.
    pub const fn lacks(&self) -> Option<&'static str> {
        match (self.format, self.kind) {
            (OLDEST_FORMAT, Kind::Kubernetes) => Some("which cluster they are of"),
            (OLDEST_FORMAT, Kind::Ray) => {
                Some("which nodes hold actors or objects, so the saving may be too high")
            }
            _ => None,
        }
    }
}

/// Appends frames to a file. After an error it must not be used again.
#[derive(Debug)]
pub struct Writer<W: Write> {
    encoder: GzEncoder<W>,
    flushed_at: Option<Timestamp>,
    /// The time of the last frame, if that was held back because it had no changes.
    unchanged_at: Option<Timestamp>,
}

impl<W: Write> Writer<W> {
    /// Begins a file.
    ///
    /// # Errors
    /// Those of `out`.
    pub fn new(out: W, header: &Header) -> io::Result<Self> {
        let encoder = GzEncoder::new(out, Compression::default());
        let mut writer = Self { encoder, flushed_at: None, unchanged_at: None };
        writer.line(header)?;
        Ok(writer)
    }

    /// Adds a frame. It reaches the file within ten seconds of later frames.
    ///
    /// # Errors
    /// Those of the file.
    pub fn write(&mut self, frame: &Frame) -> io::Result<()> {
        if frame.after_gap {
            self.flush()?;
        }

        if *frame == Frame::at(frame.at) {
            self.unchanged_at = Some(frame.at);
        } else {
            self.unchanged_at = None;
            self.line(frame)?;
        }

        if frame.after_gap || self.flushed_at.is_none_or(|at| frame.at.since(at) >= FLUSH_EVERY) {
            self.flushed_at = Some(frame.at);
            self.flush()?;
        }
        Ok(())
    }

    /// Makes all frames so far readable.
    ///
    /// # Errors
    /// Those of the file.
    pub fn flush(&mut self) -> io::Result<()> {
        if let Some(at) = self.unchanged_at.take() {
            self.line(&Frame::at(at))?;
        }
        self.encoder.flush()
    }

    /// Ends the file, so that a reader can tell that it is complete.
    ///
    /// # Errors
    /// Those of the file.
    pub fn finish(mut self) -> io::Result<W> {
        self.flush()?;
        self.encoder.finish()
    }

    fn line(&mut self, value: &impl Serialize) -> io::Result<()> {
        let mut line = serde_json::to_vec(value)?;
        line.push(b'\n');
        self.encoder.write_all(&line)
    }
}

/// Gives the frames of a file, as far as they are whole.
#[derive(Debug)]
pub struct Reader<R: Read> {
    /// The first line of the file.
    pub header: Header,
    lines: BufReader<GzDecoder<BufReader<BufReader<R>>>>,
    is_cut_off: bool,
}

impl<R: Read> Reader<R> {
    /// Reads the header.
    ///
    /// # Errors
    /// [`WireError`] if there is none, or it is of another format.
    pub fn new(input: R) -> Result<Self, WireError> {
        #[derive(Deserialize)]
        struct Numbered {
            format: u32,
        }

        let mut lines =
            BufReader::new(GzDecoder::new(BufReader::with_capacity(PIECE_BYTES, BufReader::new(input))));
        let line = read_line(&mut lines).map_err(unreadable)?;
        let Numbered { format } = serde_json::from_slice(&line).map_err(unreadable)?;
        if !(OLDEST_FORMAT..=FORMAT).contains(&format) {
            return Err(WireError::OtherFormat { what: WHAT, found: format, known: FORMAT });
        }

        let header = serde_json::from_slice(&line).map_err(unreadable)?;
        Ok(Self { header, lines, is_cut_off: false })
    }

    /// Did the frames end before the file was complete? It may be damaged, or still being written.
    pub const fn is_cut_off(&self) -> bool {
        self.is_cut_off
    }
}

impl<R: Read> Iterator for Reader<R> {
    type Item = Frame;

    fn next(&mut self) -> Option<Frame> {
        if self.is_cut_off {
            return None;
        }

        let frame = match read_line(&mut self.lines) {
            Ok(line) if line.is_empty() => return None,
            Ok(line) => serde_json::from_slice(&line).ok(),
            Err(_) => None,
        };
        self.is_cut_off = frame.is_none();
        frame
    }
}

fn read_line(lines: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    while !line.ends_with(b"\n") && line.len() < LINE_BYTES_MAX {
        let available = lines.fill_buf()?.len();
        if available == 0 {
            break;
        }

        // A damaged line must not end the program where memory is short.
        line.try_reserve(available)?;
        lines.take(available as u64).read_until(b'\n', &mut line)?;
    }
    Ok(line)
}

fn unreadable(error: impl ToString) -> WireError {
    WireError::Unreadable { what: WHAT, reason: error.to_string() }
}
