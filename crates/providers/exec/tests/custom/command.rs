//! Tests of the `exec` provider: conformance, lost responses, timeouts and invalid output.

use crate::fixture::{Fixture, launch, template};
use ostler_model::{FailureClass, Millis};
use ostler_provider::{Capabilities, Provider, conformance};
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn the_shell_template_keeps_the_contract() {
    conformance::suite(&Fixture::disturbable(&template("machines.sh"))).await;
}

#[test]
fn the_page_of_providers_is_up_to_date() {
    // The defaults of the configuration, for commands and webhooks alike.
    let (appears_within, gone_within) = (Millis::secs(10), Millis::secs(300));
    let can =
        Capabilities { appears_within, gone_within, ..Fixture::command("true").open("ours").capabilities() };
    ["exec", "webhook"]
        .into_iter()
        .for_each(|provider_type| conformance::assert_documented(provider_type, &can));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_python_template_keeps_the_contract() {
    conformance::suite(&Fixture::command(template("machines.py"))).await;
}

/// The machine exists, but the answer was lost: the next call finds it instead of creating another.
#[tokio::test]
async fn a_lost_answer_creates_no_second_machine() {
    let fixture = Fixture::script(
        r#"
        echo "$1" >>"$MACHINES/calls"
        case $1 in
        list) cat "$MACHINES/list" 2>/dev/null || true ;;
        launch) printf '{"id": "m", "tags": %s}' "$OSTLER_TAGS" >"$MACHINES/list"; echo 'network is down' >&2; exit 1 ;;
        esac"#,
    );
    let provider = fixture.open("ours");
    let error = launch(&provider, "i").await.expect_err("it fails");
    assert_eq!((error.class, error.code), (FailureClass::Transient, "OSTLER-P402"));
    assert!(error.message.contains("launch: network is down"), "{error}");
    assert_eq!(launch(&fixture.open("ours"), "i").await, Ok("m".into()));
    assert_eq!(fixture.calls(), "launch\nlist\n");
}

/// A repetition waits for the lock, and must find the id as soon as it has that.
#[tokio::test(flavor = "multi_thread")]
async fn a_launch_is_locked_until_its_id_is_stored() {
    let fixture = Fixture::script(r#"until [ -e "$MACHINES/go" ]; do sleep 0.05; done; echo '{"id": "m"}'"#);
    let (provider, dir) = (fixture.open("ours"), fixture.dir.path().to_owned());
    let repetition = tokio::task::spawn_blocking(move || {
        let log = (0..3000).find_map(|_| {
            std::thread::sleep(Duration::from_millis(10));
            let log = std::fs::File::open(dir.join("ours/launches/i.1.log")).ok()?;
            log.try_lock().is_err().then_some(log)
        });
        std::fs::write(dir.join("machines/go"), "").expect("a file");
        log.expect("the launch is locked").lock().expect("the lock ends");
        dir.join("ours/launches/i.1.id").exists()
    });
    assert_eq!(launch(&provider, "i").await, Ok("m".into()));
    assert!(repetition.await.expect("it does not panic"));
}

#[tokio::test]
async fn a_refusal_reaches_the_planner_with_its_class() {
    let fixture =
        Fixture::script(r#"echo '{"error": "no GPUs in zone a", "class": "out_of_capacity"}'; exit 1"#);
    let error = launch(&fixture.open("ours"), "i").await.expect_err("it refuses");
    assert_eq!(
        (error.class, error.message.as_str()),
        (FailureClass::OutOfCapacity, "launch: no GPUs in zone a")
    );
}

#[tokio::test]
async fn a_command_that_hangs_is_killed() {
    let fixture = Fixture::script("echo $$ >\"$MACHINES/pid\"; sleep 600");
    let error = fixture.open_with("ours", Millis(2_500)).list().await.expect_err("no answer");
    assert!(error.message.contains("no answer within 2.5 s"), "{error}");
    until_gone(&fixture).await;
}

#[tokio::test]
async fn a_command_that_nobody_waits_for_is_killed_as_well() {
    let fixture = Fixture::script("echo $$ >\"$MACHINES/pid\"; sleep 600");
    let provider = fixture.open_with("ours", Millis(2_500));
    // The shell creates the file before it writes to it.
    let file = fixture.dir.path().join("machines/pid");
    let has_started = async {
        while !std::fs::read_to_string(&file).is_ok_and(|pid| pid.ends_with('\n')) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        answer = provider.list() => panic!("it should hang, but answered {answer:?}"),
        () = has_started => {}
    }
    until_gone(&fixture).await;
}

async fn until_gone(fixture: &Fixture) {
    let pid = std::fs::read_to_string(fixture.dir.path().join("machines/pid")).expect("it has started");
    let is_gone = || {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", pid.trim())).unwrap_or_default();
        stat.is_empty() || stat.contains(") Z ")
    };
    while !is_gone() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// A machine that is missing from a listing counts as gone: garbage must not look like an empty listing.
#[tokio::test]
async fn garbage_is_an_error_and_no_listing() {
    let garbage = ["echo Welcome to the cloud", "echo '{\"id\": 7}'", "exit 3", "/no/such/program"];
    for text in garbage {
        let error = Fixture::script(text).open("ours").list().await.expect_err(text);
        assert_eq!(error.class, FailureClass::Transient, "{error}");
    }
}

/// The planner learns that a provider has announced the end of a machine.
#[tokio::test]
async fn an_announced_end_is_a_notice() {
    let fixture = Fixture::script(
        r#"
        case $1 in
        list) cat "$MACHINES/list" 2>/dev/null || true ;;
        launch)
            printf '{"id": "a", "tags": %s, "ends_at": 1800000000, "reason": "spot interruption"}' "$OSTLER_TAGS" >"$MACHINES/list"
            printf '{"id": "b", "tags": %s, "ends_at": "2027-01-15T09:00:00+01:00"}' "$OSTLER_TAGS" >>"$MACHINES/list"
            echo '{"id": "a"}' ;;
        esac"#,
    );
    let provider = fixture.open("ours");
    launch(&provider, "i").await.expect("it is launched");
    let listed = provider.list().await.expect("a listing").instances;
    let notices = listed.into_iter().map(|machine| machine.notice.expect("it ends"));
    let notices: Vec<_> = notices.map(|notice| (notice.at.expect("a time").0, notice.reason)).collect();
    assert_eq!(
        notices,
        [(1_800_000_000_000, "spot interruption".into()), (1_800_000_000_000, String::new())]
    );
}
