//! The archive of disruptions and daily costs, encoded as a few blobs of bounded size, called pages. A [`Disruption`]
//! is a set of Kubernetes nodes that Ostler drained together, with the pods that it evicted.
//!
//! Page 0 is the *head*, which holds all data that can still change. Finished disruptions move in batches to the other
//! pages, which form a ring buffer: when the newest page is full, the oldest one is cleared and reused. All pages are
//! gzipped. The head is one JSON document, and the other pages have one disruption per line.

use crate::{DailyPoolCost, Disruption, WireError};
use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use ostler_model::{Millis, Price, Timestamp, WorkloadId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Read, Write};
use std::sync::Arc;

/// The number of pages, including the head.
pub const PAGES: usize = 1 + RING_PAGES;
/// How long disruptions are retained, unless the ring fills up sooner.
pub const RETENTION: Millis = Millis::secs(30 * 24 * 3600);
/// The maximum size of a page. A page must fit in a ConfigMap, which is limited to 1 MiB.
pub const PAGE_BYTES_MAX: usize = 900 * 1024;

const FORMAT: u32 = 1;
/// The number of pages in the ring buffer.
const RING_PAGES: usize = 4;
/// The number of nodes and pods that must accumulate before they move to the ring. Larger batches compress better, but
/// make every write of the head larger.
const BATCH_SIZE: usize = 1000;
/// The maximum size of a decompressed page.
const UNPACKED_BYTES_MAX: u64 = 64 << 20;
/// What error messages call the archive.
const DESCRIPTION: &str = "the archive of disruptions and costs";

/// The decoded head, and the compressed pages of the ring. Clones share the pages of the ring.
#[derive(Debug, Clone)]
pub struct Archive {
    /// The contents of page 0.
    pub head: Head,
    ring: [Arc<[u8]>; RING_PAGES],
}

/// The part of the archive that can still change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    format: u32,
    /// The archive has every disruption that began after this time.
    pub since: Timestamp,
    /// The index in the ring of the page that is being filled.
    newest_page: usize,
    /// The disruptions that have not moved to the ring yet, oldest first.
    pub recent: Vec<Disruption>,
    /// The daily totals of each pool, oldest first.
    pub days: Vec<DailyPoolCost>,
    /// The hourly cost of each workload (a cluster that Ostler scales) when the daily totals were last updated.
    pub rates: BTreeMap<WorkloadId, Rates>,
}

/// The last known hourly cost of a workload. A new leader uses it to account for the time without a leader.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Rates {
    /// [`Head::days`] includes the workload's cost up to this time.
    pub counted_until: Timestamp,
    /// The total hourly price of the machines in each pool.
    pub pools: BTreeMap<String, Price>,
}

/// The number and new content of a page that must be written.
pub type Page = (usize, Arc<[u8]>);

impl Archive {
    /// An empty archive that starts at `now`.
    pub fn new(now: Timestamp) -> Self {
        Self {
            head: Head {
                format: FORMAT,
                since: now,
                newest_page: 0,
                recent: Vec::new(),
                days: Vec::new(),
                rates: BTreeMap::new(),
            },
            ring: Default::default(),
        }
    }

    /// Decodes stored pages. Pass an empty page for each one that does not exist.
    ///
    /// # Errors
    /// If the head is damaged, or has another format.
    pub fn from_pages([head, ring @ ..]: [Vec<u8>; PAGES], now: Timestamp) -> Result<Self, WireError> {
        if head.is_empty() {
            return Ok(Self::new(now));
        }

        let unreadable =
            |error: serde_json::Error| WireError::Unreadable { what: DESCRIPTION, reason: error.to_string() };
        let head: serde_json::Value = serde_json::from_reader(decompress(&head)).map_err(unreadable)?;
        let found = u32::deserialize(&head["format"]).map_err(unreadable)?;
        if found != FORMAT {
            return Err(WireError::OtherFormat { what: DESCRIPTION, found, known: FORMAT });
        }
        let mut head = Head::deserialize(head).map_err(unreadable)?;
        head.newest_page %= RING_PAGES;
        Ok(Self { head, ring: ring.map(Arc::from) })
    }

    /// Encodes the head, to be stored as page 0.
    pub fn packed_head(&self) -> Vec<u8> {
        pack([&self.head])
    }

    /// Moves finished disruptions from the head to the ring, if they fill a batch. With `move_all`, moves every
    /// disruption, even unfinished ones. Returns the changed pages, which must be stored before the head.
    pub fn seal(&mut self, move_all: bool) -> Vec<Page> {
        let should_move = |disruption: &Disruption| move_all || !disruption.is_in_progress();
        let total_size: usize =
            self.head.recent.iter().filter(|disruption| should_move(disruption)).map(Disruption::size).sum();
        if total_size < BATCH_SIZE && !move_all {
            return Vec::new();
        }

        let moving: Vec<_> = self.head.recent.extract_if(.., |disruption| should_move(disruption)).collect();
        let mut moving = moving.into_iter().peekable();
        let mut changed_pages = BTreeSet::new();
        while moving.peek().is_some() {
            // Limit the size of a batch, because it must fit in one page.
            let mut batch = Vec::new();
            let mut batch_size = 0;
            while batch_size < 2 * BATCH_SIZE
                && let Some(disruption) = moving.next()
            {
                batch_size += disruption.size();
                batch.push(disruption);
            }
            self.append(&pack_to_fit(batch));
            changed_pages.insert(self.head.newest_page);
        }
        changed_pages.into_iter().map(|index| (1 + index, self.ring[index].clone())).collect()
    }

    /// Appends a compressed batch to the newest page of the ring, or overwrites the oldest page if it does not fit.
    fn append(&mut self, packed: &[u8]) {
        let Self { head, ring } = self;
        if ring[head.newest_page].len() + packed.len() > PAGE_BYTES_MAX {
            head.newest_page = (head.newest_page + 1) % RING_PAGES;
            let dropped_page = std::mem::take(&mut ring[head.newest_page]);
            for dropped in search_page(&dropped_page, "") {
                head.since = head.since.max(dropped.began_at);
            }
        }
        ring[head.newest_page] = [&ring[head.newest_page], packed].concat().into();
    }

    /// The time since which the archive has every disruption.
    pub fn complete_since(&self, now: Timestamp) -> Timestamp {
        self.head.since.max(now - RETENTION)
    }

    /// The disruptions whose JSON contains `text`, roughly newest first. Pages are decompressed lazily.
    pub fn search<'a>(&'a self, text: &'a str, now: Timestamp) -> impl Iterator<Item = Disruption> + 'a {
        let has_text = move |disruption: &&Disruption| {
            serde_json::to_string(disruption).is_ok_and(|json| json.contains(text))
        };
        let recent = self.head.recent.iter().rev().filter(has_text).cloned();
        let pages =
            (0..RING_PAGES).map(|age| &self.ring[(self.head.newest_page + RING_PAGES - age) % RING_PAGES]);
        let all = recent.chain(pages.flat_map(move |page| search_page(page, text)));

        // Skip duplicates: a crash between the writes of a page and of the head leaves a disruption in both.
        let mut seen = BTreeSet::new();
        all.filter(move |disruption| disruption.began_at >= now - RETENTION && seen.insert(disruption.key()))
    }
}

/// The disruptions in a page whose JSON contains `text`, newest first. A damaged page is read up to the damage.
fn search_page(page: &[u8], text: &str) -> impl Iterator<Item = Disruption> + use<> {
    let lines: Vec<String> =
        decompress(page).lines().map_while(Result::ok).filter(|line| line.contains(text)).collect();
    lines.into_iter().rev().filter_map(|line| serde_json::from_str(&line).ok())
}

/// Compresses a batch. While the result exceeds a page, drops half the pods of each node of the largest disruption.
fn pack_to_fit(mut batch: Vec<Disruption>) -> Vec<u8> {
    loop {
        let packed = pack(&batch);
        if packed.len() <= PAGE_BYTES_MAX {
            return packed;
        }
        let Some(largest) = batch.iter_mut().max_by_key(|disruption| disruption.size()) else {
            return packed;
        };
        let has_pods = largest.size() > largest.nodes.len();
        if !has_pods {
            return packed;
        }
        for node in &mut largest.nodes {
            node.pods.truncate(node.pods.len() / 2);
        }
    }
}

/// Encodes `values` as gzipped JSON lines.
fn pack<T: Serialize>(values: impl IntoIterator<Item = T>) -> Vec<u8> {
    let mut packed = GzEncoder::new(Vec::new(), Compression::default());
    for value in values {
        // Neither write can fail: all keys are strings, and the output is a `Vec`.
        let _ = packed.write_all(&serde_json::to_vec(&value).unwrap_or_default());
        let _ = packed.write_all(b"\n");
    }
    packed.finish().unwrap_or_default()
}

fn decompress(packed: &[u8]) -> impl BufRead {
    BufReader::new(MultiGzDecoder::new(packed).take(UNPACKED_BYTES_MAX))
}
