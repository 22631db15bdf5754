//! Tests that the archive of disruptions stays within its size limit, and reports how far back it is complete.

use ostler_model::{Millis, RemovalCause, Timestamp};
use ostler_store::{FilePages, Pages};
use ostler_wire::archive::{Archive, PAGE_BYTES_MAX, PAGES, RETENTION};
use ostler_wire::{DisruptedNode, DisruptedPod, Disruption, NodeOutcome};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::Write;

const START: Timestamp = Timestamp(1_800_000_000_000);

/// Pseudo-random digits, which compress poorly.
fn noise(seed: (u64, u64), digits: usize) -> String {
    let part = |n: usize| format!("{:016x}", BuildHasherDefault::<DefaultHasher>::new().hash_one((seed, n)));
    (0..digits.div_ceil(16)).map(part).collect::<String>()[..digits].to_owned()
}

/// The nth disruption, one minute after the one before it. Its pods have long names, so that few fill a page.
fn disruption(n: u64, pods: u64) -> Disruption {
    let at = START + Millis::secs(60 * n);
    let pod = |k| DisruptedPod {
        name: format!("shop/{}", noise((n, k), 240)),
        owner: None,
        evicted_at: Some(at),
        left_at: None,
    };
    let node = DisruptedNode {
        name: format!("node-{n}.example").into(),
        instance: format!("i-{n}").into(),
        offering: "general".into(),
        outcome: NodeOutcome::Removed,
        drained_at: Some(at),
        notice: None,
        pods: (0..pods).map(pod).collect(),
    };
    let (workload, reason) = ("prod".into(), RemovalCause::Underused);
    Disruption { workload, began_at: at, reason, nodes: vec![node], replacements: Vec::new(), saving: None }
}

fn store(archive: &mut Archive, pages: &mut [Vec<u8>; PAGES], all: bool) {
    for (number, content) in archive.seal(all) {
        pages[number] = content.to_vec();
    }
}

#[test]
fn a_full_archive_drops_the_oldest_and_has_all_since_the_time_that_it_names() {
    let (mut archive, mut pages) = (Archive::new(START), <[Vec<u8>; PAGES]>::default());
    for n in 0..400 {
        archive.head.recent.push(disruption(n, 100));
        store(&mut archive, &mut pages, false);
    }
    pages[0] = archive.packed_head();
    assert!(pages.iter().all(|page| !page.is_empty() && page.len() <= PAGE_BYTES_MAX));

    let now = START + Millis::secs(60 * 400);
    let read = Archive::from_pages(pages, now).expect("it opens");
    let first = read.complete_since(now).since(START).0 / 60_000 + 1;
    assert!((2..250).contains(&first), "{first}");
    assert!(read.search("", now).eq((first..400).rev().map(|n| disruption(n, 100))));
    assert_eq!(read.search("node-399.", now + RETENTION).count(), 0);
}

#[test]
fn a_crash_between_two_writes_neither_loses_nor_doubles_a_disruption() {
    let (mut archive, mut pages) = (Archive::new(START), <[Vec<u8>; PAGES]>::default());
    archive.head.recent.push(disruption(1, 3));
    pages[0] = archive.packed_head();
    store(&mut archive, &mut pages, true);

    let read = Archive::from_pages(pages, START).expect("it opens");
    assert_eq!(Vec::from_iter(read.search("shop/", START)), [disruption(1, 3)]);
}

#[test]
fn a_disruption_that_is_larger_than_a_page_keeps_its_nodes() {
    let (mut archive, mut pages) = (Archive::new(START), <[Vec<u8>; PAGES]>::default());
    archive.head.recent.push(disruption(1, 8000));
    store(&mut archive, &mut pages, false);

    assert!(pages.iter().all(|page| page.len() <= PAGE_BYTES_MAX));
    assert_eq!(archive.search("node-1.", START).count(), 1);
}

#[test]
fn a_newer_or_damaged_head_is_refused() {
    let error = |head: Vec<u8>| {
        let mut pages = <[Vec<u8>; PAGES]>::default();
        pages[0] = head;
        Archive::from_pages(pages, START).expect_err("it is refused").to_string()
    };
    let mut newer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    newer.write_all(br#"{"format": 2}"#).expect("memory");

    assert!(error(newer.finish().expect("memory")).contains("has format 2"));
    assert!(error(b"something else".to_vec()).contains("cannot be read"));
}

/// Real runs of Ostler wrote these archives after replacing a node.
#[test]
fn the_stored_samples_open() {
    sample_opens("additions", "large", "small");
    sample_opens("40a5c944", "web", "web/small");
}

fn sample_opens(name: &str, old_pool: &str, new_offering: &str) {
    let folder = tempfile::tempdir().expect("a folder");
    let mut file = FilePages(folder.path().join("copy"));
    std::fs::copy(format!("tests/format_1/{name}/store.archive"), &file.0).expect("a copy");
    let pages = std::array::from_fn(|number| file.read(number).expect("a page"));
    let archive = Archive::from_pages(pages, START).expect("it opens");

    let found = Vec::from_iter(archive.search("web-", archive.head.since));
    let [Disruption { nodes, replacements, saving: Some(saving), .. }] = &found[..] else {
        panic!("{found:?}")
    };
    assert_eq!(
        (nodes[0].outcome, replacements[0].offering.as_str(), saving.0),
        (NodeOutcome::Removed, new_offering, 600_000)
    );
    assert!(nodes[0].pods[0].evicted_at.is_some() && nodes[0].pods[0].owner.is_some());
    assert!(archive.head.days.iter().any(|day| day.pool == old_pool && day.cost > 0 && day.evictions == 1));
    let new_pool = new_offering.split('/').next().expect("a pool");
    assert_eq!(archive.head.rates[&found[0].workload].pools[new_pool].0, 200_000);
}
