//! Tests that recordings of changes can be read back, including files that were truncated.

use ostler_model::kube::{Cluster, Eviction, Pod, PodSpec};
use ostler_model::{Millis, SpecIx, Timestamp, WorkloadState};
use ostler_wire::changes::{Autoscaler, Differ, Frame, Header, Kind, Reader, Writer};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

fn pod(number: u64) -> Pod {
    Pod {
        name: format!("web-{number}").into(),
        uid: format!("uid-{number}").into(),
        spec: SpecIx(0),
        node: None,
        nominated: None,
        created_at: Timestamp(0),
        terminating: false,
        ignore_reason: None,
        owner: None,
        eviction: Eviction::default(),
    }
}

/// Every ten seconds, one of three pods is replaced.
fn frames(count: u64) -> Vec<Frame> {
    let mut differ = Differ::default();
    let frame = |n: u64| {
        let cluster = Cluster {
            specs: vec![PodSpec::default()],
            pods: (n..n + 3).map(pod).collect(),
            ..Cluster::default()
        };
        let state = WorkloadState { cluster: Some(Arc::new(cluster)), ..WorkloadState::default() };
        differ.diff_state(Timestamp(0) + Millis::secs(10 * n), &state)
    };
    (0..count).map(frame).collect()
}

fn header() -> Header {
    Header::new("cluster".into(), Kind::Kubernetes, None)
}

/// The frames, and whether the file is cut off.
fn read(bytes: &[u8]) -> (Vec<Frame>, bool) {
    let mut reader = Reader::new(bytes).expect("a header");
    (reader.by_ref().collect(), reader.is_truncated())
}

#[test]
fn only_the_first_frame_is_whole_and_a_spec_is_written_once() {
    let summary =
        |frame: &Frame| (frame.is_whole, frame.specs.len(), frame.pods.set.len(), frame.pods.gone.len());
    assert_eq!(
        frames(3).iter().map(summary).collect::<Vec<_>>(),
        [(true, 1, 3, 0), (false, 0, 1, 1), (false, 0, 1, 1)]
    );
}

#[test]
fn a_file_that_is_cut_anywhere_gives_the_frames_before_the_cut() {
    let written = frames(8);
    let mut writer = Writer::new(Vec::new(), &header()).expect("in memory");
    written.iter().try_for_each(|frame| writer.write(frame)).expect("in memory");
    let bytes = writer.finish().expect("in memory");
    assert_eq!(read(&bytes), (written.clone(), false));

    let mut most = 0;
    for part in (0..bytes.len()).map(|length| &bytes[..length]).filter(|part| Reader::new(*part).is_ok()) {
        let (frames, is_cut_off) = read(part);
        assert!(is_cut_off && written.starts_with(&frames) && frames.len() >= most, "{} bytes", part.len());
        most = frames.len();
    }
    assert_eq!(most, written.len());
}

struct SmallDisk<'a> {
    bytes: &'a mut Vec<u8>,
    size: usize,
}

impl Write for SmallDisk<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match bytes.len().min(self.size - self.bytes.len()) {
            0 if !bytes.is_empty() => Err(io::ErrorKind::StorageFull.into()),
            room => self.bytes.write(&bytes[..room]),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn a_full_disk_loses_no_frame_that_was_written() {
    let all = frames(200);
    let mut bytes = Vec::new();
    let mut writer =
        Writer::new(SmallDisk { bytes: &mut bytes, size: 2000 }, &header()).expect("there is room");
    let accepted = all.iter().take_while(|frame| writer.write(frame).is_ok()).count();
    drop(writer);

    let (frames, is_cut_off) = read(&bytes);
    assert!(accepted > 10 && accepted < all.len(), "{accepted}");
    assert!(is_cut_off && frames.len() >= accepted && all.starts_with(&frames));
}

/// `ostler record` wrote these beside a real control plane and a real Ray.
#[test]
fn format_2_opens_whole() {
    for (name, kind) in [("cluster.changes", Kind::Kubernetes), ("ray.changes", Kind::Ray)] {
        let file = File::open(Path::new("tests/format_2").join(name));
        let mut reader = Reader::new(file.expect("it is there")).expect("a header");
        let frames: Vec<Frame> = reader.by_ref().collect();

        let has_work = |frame: &Frame| {
            !frame.pods.set.is_empty() || frame.used.set.iter().any(|(_, used)| !used.0.is_empty())
        };
        assert!(reader.header.kind == kind && !reader.is_truncated(), "{name}");
        assert!(frames[0].is_whole && frames[1..].iter().any(has_work), "{name}");
    }
}

/// `ostler record` wrote this beside a real Ray, whose worker had an actor without resources.
#[test]
fn format_3_opens_whole() {
    let file = File::open("tests/format_3/ray.changes");
    let mut reader = Reader::new(file.expect("it is there")).expect("a header");
    let frames: Vec<Frame> = reader.by_ref().collect();

    assert!(reader.header.cluster.id.starts_with("session_") && !reader.is_truncated());
    assert!(frames.iter().flat_map(|frame| &frame.busy.set).any(|&(_, is_busy)| is_busy));
}

/// `ostler record` wrote this beside a real Ray, in which a placement group of two bundles ran without being pending.
#[test]
fn running_placement_groups_open() {
    let (frames, is_cut_off) =
        read(&std::fs::read("tests/format_3/running-group.changes").expect("a sample"));
    let started: Vec<_> = frames.iter().flat_map(|frame| &frame.gangs.set).collect();
    let ended: Vec<_> = frames.iter().flat_map(|frame| &frame.gangs.gone).collect();

    let (id, group) = started.last().expect("a group");
    assert_eq!((group.bundles[0].count, ended, is_cut_off), (2, vec![id], false));
}

/// Release 0.6.0 wrote these with `ostler run --record`, so they also have its policy, its pools and their nodes.
#[test]
fn recordings_of_a_running_autoscaler_open_whole() {
    for (kind, pools, launched) in [(Kind::Kubernetes, 6, 4), (Kind::Ray, 2, 1), (Kind::Polars, 2, 2)] {
        let name = kind.name();
        let bytes = std::fs::read(format!("tests/format_3/40a5c944/{name}.changes")).expect("a sample");
        let (frames, is_cut_off) = read(&bytes);
        assert!(frames[0].is_whole && !is_cut_off, "{name}");
        assert_eq!(frames[0].policy.as_ref().map(Kind::from_policy), Some(kind));

        let mut offerings = BTreeSet::new();
        let mut nodes = BTreeSet::new();
        for frame in &frames {
            offerings.extend(frame.pools.set.iter().map(|(offering, _)| offering));
            nodes.extend(frame.members.set.iter().map(|(node, _)| node));
        }
        assert_eq!((offerings.len(), nodes.len()), (pools, launched), "{name}");

        let has_work = |frame: &Frame| match kind {
            Kind::Kubernetes => !frame.pods.set.is_empty(),
            Kind::Ray => frame.demand.as_ref().is_some_and(|demand| !demand.tasks.is_empty()),
            Kind::Polars => frame.target == Some(2),
        };
        assert!(frames.iter().any(has_work), "{name}");
    }
}

/// `ostler record` wrote this beside a mock of a cluster with one NodePool.
#[test]
fn a_recorded_conversion_opens() {
    let file = File::open("tests/format_3/converted.changes");
    let mut reader = Reader::new(file.expect("it is there")).expect("a header");
    let conversions: Vec<_> = reader.by_ref().filter_map(|frame| frame.conversion).collect();

    assert!(!reader.is_truncated() && conversions.len() == 1);
    assert_eq!(conversions[0].from, Autoscaler::Karpenter);
    assert!(conversions[0].configuration.contains("node_pool: {name: default}"));
}

#[test]
fn zeros_in_place_of_the_end_cost_only_the_last_frames() {
    let written = frames(8);
    let mut writer = Writer::new(Vec::new(), &header()).expect("in memory");
    written.iter().try_for_each(|frame| writer.write(frame)).expect("in memory");
    let bytes = writer.finish().expect("in memory");

    for zeros in 5..100 {
        let (frames, is_cut_off) = read(&[&bytes[..bytes.len() - zeros], &vec![0; zeros]].concat());
        assert!(is_cut_off && frames.len() >= 3 && written.starts_with(&frames), "{zeros}");
    }
}
