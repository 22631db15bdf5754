//! The background thread that terminates the machines of the process provider. It sends SIGTERM and later SIGKILL, so
//! that terminations make progress between calls to the provider.

use crate::host::Host;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// The delay before each round, so that terminations that are requested together share their scans of `/proc`.
const BATCH_DELAY: Duration = Duration::from_millis(20);

/// A handle to the terminator thread. The thread exits when the last handle is dropped.
#[derive(Debug, Clone)]
pub(crate) struct Terminator(SyncSender<()>);

impl Terminator {
    /// Starts the thread, which first resumes any terminations from before a restart of Ostler.
    pub(crate) fn start(host: &Arc<Host>) -> std::io::Result<Self> {
        let (sender, receiver) = sync_channel(1);
        let host = Arc::downgrade(host);
        std::thread::Builder::new().name("ostler-local".into()).spawn(move || run(&host, &receiver))?;
        let terminator = Self(sender);
        terminator.wake();
        Ok(terminator)
    }

    /// Wakes the thread after a machine was marked as stopping.
    pub(crate) fn wake(&self) {
        // If the channel is full, a wake-up is already pending. If the thread has died, the termination is already
        // stored on disk, and resumes after a restart.
        match self.0.try_send(()) {
            Ok(()) | Err(TrySendError::Full(()) | TrySendError::Disconnected(())) => {}
        }
    }
}

/// The thread's loop. It polls while machines are stopping, and otherwise sleeps until it is woken. The reference to
/// the host is weak, so that a sleeping thread does not keep the state directory locked.
fn run(host: &Weak<Host>, wake_ups: &Receiver<()>) {
    let mut poll_delay: Option<Duration> = None;
    loop {
        let received = match poll_delay {
            None => wake_ups.recv().map_err(|_| RecvTimeoutError::Disconnected),
            Some(delay) => wake_ups.recv_timeout(delay),
        };
        let Some(host) = host.upgrade() else { return };
        if received == Err(RecvTimeoutError::Disconnected) {
            return;
        }

        std::thread::sleep(BATCH_DELAY);
        poll_delay = host.advance_terminations();
    }
}
