//! Polars queries on workers that a provider launches.

use crate::binary::ostler_binary;
use crate::stream::Stream;
use ostler_testkit::ports::free_address;
use std::fs::{self, File};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command};
use std::time::Duration;

/// The program of a worker. Like one of Polars, it finds its name in `$PC_CUBLET__instance_id`.
pub const WORKER: &str = "tools/polars/worker.py";
/// Most workers at a time.
pub const WORKERS_MAX: usize = 16;

/// Where workers register, and where they say that they are ready.
#[derive(Debug)]
pub struct Scheduler {
    listener: TcpListener,
    ready: String,
}

impl Scheduler {
    /// Listens. Its files are in `dir`.
    pub fn new(dir: &Path) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        Self { listener, ready: dir.join("ready").display().to_string() }
    }

    /// What a worker must know.
    pub fn variables(&self) -> [(&'static str, String); 2] {
        let address = self.listener.local_addr().expect("it listens").to_string();
        [("OSTLER_DOUBLE", address), ("OSTLER_READY_DIR", self.ready.clone())]
    }

    /// Half a minute of queries, ten times as fast as usual; with `MINUTES=10`, ten real minutes. None may fail. `provider` is the section of
    /// the provider in the configuration, and `template` that of its pool.
    ///
    /// # Panics
    /// If a query fails.
    #[expect(clippy::print_stdout, reason = "the figures are for people")]
    pub fn serve(self, dir: &Path, provider: &str, template: &str, command: impl Fn(&Path) -> Command) {
        let stream = match std::env::var("MINUTES") {
            Ok(minutes) => {
                let minutes: u64 = minutes.parse().expect("a number");
                Stream { lasts: Duration::from_secs(60 * minutes), speed: 1 }
            }
            Err(_) => Stream { lasts: Duration::from_secs(30), speed: 10 },
        };
        let service = free_address();
        let configuration = format!(
            "api: {{listen: '127.0.0.1:0'}}\nstore: {{path: queries.db}}\nworkloads:\n  analytics:\n    kind: polars\n\
             \x20   rest: {{listen: '{service}'}}\n\
             \x20   ready: {{probe: command, command: 'test -s {}/$OSTLER_INSTANCE_ID', interval: 200ms}}\n\
             \x20   pools: {{worker: {{provider: cloud, max: {WORKERS_MAX}, template: {template}}}}}\n\
             providers:\n  cloud:\n{provider}",
            self.ready
        );
        fs::write(dir.join("queries.yaml"), configuration).expect("it is written");
        let ostler = |words: &[&str]| {
            let mut command = command(ostler_binary());
            command.args(words).arg("-f").arg(dir.join("queries.yaml"));
            command
        };
        let log = File::create(dir.join("queries.log")).expect("a log");
        let running = Running(ostler(&["run"]).stderr(log).spawn().expect("it starts"));
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        let outcome = runtime.block_on(async {
            self.listener.set_nonblocking(true).expect("it can wait");
            let workers = tokio::net::TcpListener::from_std(self.listener).expect("it listens");
            stream.run(service, workers).await
        });
        drop(running);
        println!("{outcome:?}");
        let log = || fs::read_to_string(dir.join("queries.log")).unwrap_or_default();
        assert!(outcome.failed.is_empty() && outcome.finished > 0, "{outcome:?}\n{}", log());
        let down = ostler(&["down", "--yes", "--now"]).output().expect("it runs");
        assert!(down.status.success(), "{}", String::from_utf8_lossy(&down.stderr));
    }
}

/// Killed in the end.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill(); // it may have ended by itself
        let _ = self.0.wait();
    }
}
