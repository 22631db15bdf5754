//! Disruptions and daily costs, in a few pages of bounded size beside the store.
//!
//! Page 0 is the *head*, with all that still changes. Disruptions that are over move to the other pages, which form a ring:
//! when the last one is full, the oldest is emptied. Every page is gzip. The head is one JSON document, and the others have a
//! disruption on each line.

use crate::{Day, Disruption, WireError};
use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use ostler_model::{Millis, Price, Timestamp, WorkloadId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Read, Write};
use std::sync::Arc;

/// The head and the ring.
pub const PAGES: usize = 1 + RING;
/// How far back the archive reaches while it has room.
pub const KEPT: Millis = Millis::secs(30 * 24 * 3600);
/// A ConfigMap may have 1 MiB.
pub const PAGE_BYTES_MAX: usize = 900 * 1024;

const FORMAT: u32 = 1;
const RING: usize = 4;
/// Nodes and pods that move to the ring together. Larger batches compress better, but make each write of the head longer.
const BATCH: usize = 1000;
const UNPACKED_BYTES_MAX: u64 = 64 << 20;
const WHAT: &str = "the archive of disruptions and costs";

/// All pages. A clone shares those of the ring.
#[derive(Debug, Clone)]
pub struct Archive {
    /// Page 0.
    pub head: Head,
    ring: [Arc<[u8]>; RING],
}

/// What still changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    format: u32,
    /// No disruption after this time is missing.
    pub since: Timestamp,
    /// The page of the ring that is being filled.
    newest_page: usize,
    /// Oldest first.
    pub recent: Vec<Disruption>,
    /// Oldest first.
    pub days: Vec<Day>,
    /// What each workload cost when it was last counted.
    pub rates: BTreeMap<WorkloadId, Rates>,
}

/// The prices with which a new leader counts the time in which nobody led.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Rates {
    /// The days have the cost up to this time.
    pub counted_until: Timestamp,
    /// What the machines of each pool cost in an hour.
    pub pools: BTreeMap<String, Price>,
}

/// A page that has changed: its number and its content.
pub type Page = (usize, Arc<[u8]>);

impl Archive {
    /// An empty one that begins now.
    pub fn new(now: Timestamp) -> Self {
        let (recent, days, rates) = Default::default();
        Self {
            head: Head { format: FORMAT, since: now, newest_page: 0, recent, days, rates },
            ring: Default::default(),
        }
    }

    /// Reads stored pages, of which missing ones are empty.
    ///
    /// # Errors
    /// The head is damaged, or of a newer format.
    pub fn from_pages([head, ring @ ..]: [Vec<u8>; PAGES], now: Timestamp) -> Result<Self, WireError> {
        if head.is_empty() {
            return Ok(Self::new(now));
        }

        let unreadable =
            |error: serde_json::Error| WireError::Unreadable { what: WHAT, reason: error.to_string() };
        let head: serde_json::Value = serde_json::from_reader(unpacked(&head)).map_err(unreadable)?;
        let found = u32::deserialize(&head["format"]).map_err(unreadable)?;
        if found != FORMAT {
            return Err(WireError::OtherFormat { what: WHAT, found, known: FORMAT });
        }
        let mut head = Head::deserialize(head).map_err(unreadable)?;
        head.newest_page %= RING;
        Ok(Self { head, ring: ring.map(Arc::from) })
    }

    /// Page 0.
    pub fn packed_head(&self) -> Vec<u8> {
        pack([&self.head])
    }

    /// Moves the disruptions that are over to the ring, if there are enough of them. With `all`, it moves every one.
    /// Returns the pages that have changed, which must be stored before the head.
    pub fn seal(&mut self, all: bool) -> Vec<Page> {
        let moves = |one: &Disruption| all || !one.is_open();
        let size: usize = self.head.recent.iter().filter(|one| moves(one)).map(Disruption::size).sum();
        if size < BATCH && !all {
            return Vec::new();
        }

        let mut moving =
            self.head.recent.extract_if(.., |one| moves(one)).collect::<Vec<_>>().into_iter().peekable();
        let mut changed = BTreeSet::new();
        while moving.peek().is_some() {
            let (mut batch, mut size) = (Vec::new(), 0);
            while let Some(one) = moving.next_if(|_| size < 2 * BATCH) {
                size += one.size();
                batch.push(one);
            }
            self.append(&packed_to_fit(batch));
            changed.insert(self.head.newest_page);
        }
        changed.into_iter().map(|n| (1 + n, self.ring[n].clone())).collect()
    }

    fn append(&mut self, packed: &[u8]) {
        let Self { head, ring } = self;
        if ring[head.newest_page].len() + packed.len() > PAGE_BYTES_MAX {
            head.newest_page = (head.newest_page + 1) % RING;
            let dropped = std::mem::take(&mut ring[head.newest_page]);
            head.since = in_page(&dropped, "").map(|one| one.began_at).fold(head.since, Ord::max);
        }
        ring[head.newest_page] = [&ring[head.newest_page], packed].concat().into();
    }

    /// The time from which on all disruptions are known.
    pub fn reach(&self, now: Timestamp) -> Timestamp {
        self.head.since.max(now - KEPT)
    }

    /// The disruptions whose JSON has this text, roughly newest first. Pages are unpacked only when they are reached.
    pub fn containing<'a>(&'a self, text: &'a str, now: Timestamp) -> impl Iterator<Item = Disruption> + 'a {
        let has_text =
            move |one: &&Disruption| serde_json::to_string(one).is_ok_and(|json| json.contains(text));
        let recent = self.head.recent.iter().rev().filter(has_text).cloned();
        let pages = (0..RING).map(|age| &self.ring[(self.head.newest_page + RING - age) % RING]);

        // A crash between the writes of a page and of the head leaves a disruption in both.
        let mut seen = BTreeSet::new();
        let all = recent.chain(pages.flat_map(move |page| in_page(page, text)));
        all.filter(move |one| one.began_at >= now - KEPT && seen.insert(one.key()))
    }
}

/// Newest first. A damaged page is read as far as it is whole.
fn in_page(page: &[u8], text: &str) -> impl Iterator<Item = Disruption> + use<> {
    let lines: Vec<String> =
        unpacked(page).lines().map_while(Result::ok).filter(|line| line.contains(text)).collect();
    lines.into_iter().rev().filter_map(|line| serde_json::from_str(&line).ok())
}

/// A disruption with more pods than fit in a page keeps only some of each node's.
fn packed_to_fit(mut batch: Vec<Disruption>) -> Vec<u8> {
    loop {
        let packed = pack(&batch);
        let largest = batch.iter_mut().max_by_key(|one| one.size());
        let Some(largest) =
            largest.filter(|one| packed.len() > PAGE_BYTES_MAX && one.size() > one.nodes.len())
        else {
            return packed;
        };
        largest.nodes.iter_mut().for_each(|node| node.pods.truncate(node.pods.len() / 2));
    }
}

fn pack<T: Serialize>(values: impl IntoIterator<Item = T>) -> Vec<u8> {
    let mut packed = GzEncoder::new(Vec::new(), Compression::default());
    for value in values {
        // Neither fails: the keys are texts, and there is always room in memory.
        let _ = packed.write_all(&serde_json::to_vec(&value).unwrap_or_default());
        let _ = packed.write_all(b"\n");
    }
    packed.finish().unwrap_or_default()
}

fn unpacked(packed: &[u8]) -> impl BufRead {
    BufReader::new(MultiGzDecoder::new(packed).take(UNPACKED_BYTES_MAX))
}
