//! Tests of failures that cannot be provoked through the provider's public interface.

use super::*;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};

/// Starts a process that leads its own group, has no environment variables, and exits after 30 s.
fn spawn_sleeper() -> (Child, Process) {
    let child =
        Command::new("/bin/sleep").arg("30").env_clear().process_group(0).spawn().expect("sleep starts");
    let process = processes::read_process(child.id() as i32, "site").expect("/proc is readable");
    (child, process.expect("the child is running"))
}

#[test]
fn sigkill_reaches_the_processes_after_one_that_cannot_be_signalled() {
    let (mut child, process) = spawn_sleeper();

    let sender = std::thread::spawn(move || {
        // `pidfd_open` rejects the id of any thread but the main one.
        let pid = rustix::thread::gettid().as_raw_nonzero().get();
        let unreachable = Process { pid, start_time: 0, ..process.clone() };
        send_sigkill(&[&unreachable, &process])
    });
    let result = sender.join().expect("the thread does not panic");

    assert_eq!(child.wait().expect("the child exits").signal(), Some(9));
    assert!(result.is_err(), "the failure is reported");
}

#[test]
fn an_unconfirmed_machine_is_found_by_its_leader() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let settings = format!("{{type: process, command: unused, state_dir: '{}'}}", dir.path().display());
    let config: ProcessConfig = ostler_config::provider_for_test(&settings);
    let host = Host::open(&config).expect("the state directory opens");
    let (mut child, process) = spawn_sleeper();
    let id = CloudId::from("local-i.1");
    let record = Record {
        id: id.clone(),
        token: "i.1".into(),
        tags: BTreeMap::new(),
        launched_at: now(),
        slot: None,
        leader: Some(host.to_leader(&process)),
        stage: Stage::Running,
    };
    let mut machines = Machines::from([(id.clone(), Machine::new(record))]);

    // `refresh` makes this call if it has failed to read the leader.
    let unconfirmed = vec![UnconfirmedMachine { id: id.clone(), is_start_locked: false }];
    let result = host.resolve_unconfirmed(&mut machines, unconfirmed);
    child.kill().expect("the child is killed");
    child.wait().expect("the child exits");

    assert_eq!(result, Ok(()));
    assert_eq!(machines[&id].record.stage, Stage::Running);
}
