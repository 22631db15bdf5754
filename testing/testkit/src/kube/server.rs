//! A process that ends when it is dropped, and when this process ends, however it does.

use std::fs::OpenOptions;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// The shell becomes the server. It leaves a watcher behind, which kills their process group when its input closes.
const WATCHED: &str = r#"exec 3<&0; { read -r _ <&3; kill -9 0; } & exec "$0" "$@" </dev/null 3<&-"#;

#[derive(Debug)]
pub(super) struct Server(pub(super) Child);

impl Server {
    /// `configure` adds the arguments and the environment. The output is appended to `log`.
    pub(super) fn start(
        program: &Path,
        log: &Path,
        configure: impl FnOnce(&mut Command) -> &mut Command,
    ) -> Self {
        let log = OpenOptions::new().create(true).append(true).open(log).expect("a log file");

        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", WATCHED]).arg(program).process_group(0);
        shell.stdin(Stdio::piped()).stdout(log.try_clone().expect("a second handle")).stderr(log);
        Self(configure(&mut shell).spawn().expect("a shell"))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
