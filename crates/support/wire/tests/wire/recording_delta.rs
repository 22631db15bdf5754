//! Tests of plan snapshots in format 2, which have only their differences from a whole one.

use ostler_wire::{RecordingBase, RecordingDelta};

const BASE: &str = "interrupted-1.json";

/// One of five consecutive plan snapshots of a live run.
fn whole(number: u32) -> String {
    std::fs::read_to_string(format!("tests/format_1/12921a78/interrupted-{number}.json")).expect("a sample")
}

fn stored_delta() -> String {
    std::fs::read_to_string("tests/format_2/interrupted-2.json").expect("a sample")
}

#[test]
fn a_stored_delta_restores_its_recording() {
    let text = stored_delta();
    assert_eq!(RecordingDelta::base_in_prefix(&text.as_bytes()[..64]).as_deref(), Some(BASE));

    let delta = RecordingDelta::from_text(&text).expect("it can be read");
    assert!(delta.apply(&whole(1), u64::MAX).expect("it fits its base") == whole(2));
}

#[test]
fn every_text_is_restored_byte_for_byte() {
    let base = RecordingBase::new(BASE.to_owned(), whole(1));
    for text in (1..=5).map(whole).chain([String::new(), "é},\n},\n".to_owned()]) {
        let delta = RecordingDelta::from_text(&base.delta_to(&text).to_text()).expect("it was just written");
        assert!(delta.apply(base.text(), u64::MAX).expect("it fits its base") == text);
    }
    assert!(base.delta_to(base.text()).to_text().len() < 100);
}

#[test]
fn another_base_or_a_damaged_delta_is_refused() {
    let delta = RecordingDelta::from_text(&stored_delta()).expect("it can be read");
    for other in [whole(2), whole(1).replace("true", "null"), String::new()] {
        let error = delta.apply(&other, u64::MAX).expect_err("it is another base").to_string();
        assert!(error.contains("does not match its base interrupted-1.json"), "{error}");
    }
    assert!(delta.apply(&whole(1), 1000).expect_err("it is too large").to_string().contains("larger than"));

    for damaged in [stored_delta().replace(BASE, "../other.json"), stored_delta()[..100].to_owned()] {
        let error = RecordingDelta::from_text(&damaged).expect_err("it is damaged").to_string();
        assert!(error.ends_with("[OSTLER-W001]"), "{error}");
    }
}
