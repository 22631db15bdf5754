//! Tests the on-disk journal of launches under concurrent writes.

use ostler_model::{CloudId, LaunchToken};
use ostler_provider::launches::LaunchJournal;

#[test]
fn a_launch_and_its_repetition_may_be_remembered_at_the_same_time() {
    let dir = tempfile::tempdir().expect("a directory");
    let launches = LaunchJournal::open(dir.path()).expect("it can be used");
    let (token, id) = (LaunchToken::from_attempt(&"i-1".into(), 1), CloudId::new("machine"));
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| (0..25).for_each(|_| launches.record_success(&token, &id).expect("it is stored")));
        }
    });
    assert_eq!(launches.launched_id(&token).expect("it can be read"), Some(id));
}
