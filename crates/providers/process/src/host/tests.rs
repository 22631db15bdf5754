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
