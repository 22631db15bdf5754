//! The test harness: runs the `ostler` binary in a temporary directory, optionally against an API that serves a
//! fixture.

use crate::fixture::Fixture;
use expect_test::Expect;
use ostler_console::{ReadModel, Tokens, serve};
use ostler_http::{Reloadable, Token};
use std::fmt::Write;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Output};
use std::sync::Arc;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

/// A temporary directory, and optionally an API server. Both are removed on drop.
pub(crate) struct TestEnv {
    pub(crate) dir: TempDir,
    served: Option<(Runtime, SocketAddr)>,
}

impl TestEnv {
    pub(crate) fn new() -> Self {
        Self { dir: TempDir::new().expect("a directory"), served: None }
    }

    /// Serves the standard fixture on a free port. With `token`, the API requires that read token.
    pub(crate) fn serving(token: Option<&str>) -> Self {
        Self::serving_model(Arc::new(Fixture { ready: Ok(()), alive: Ok(()) }), token)
    }

    pub(crate) fn serving_model(model: Arc<dyn ReadModel>, token: Option<&str>) -> Self {
        Self::serving_with(
            model,
            Tokens { read: token.and_then(Token::new).map(Reloadable::fixed), admin: None },
        )
    }

    pub(crate) fn serving_with(model: Arc<dyn ReadModel>, tokens: Tokens) -> Self {
        let runtime = Runtime::new().expect("a runtime");
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).expect("a free port");
        let address = listener.local_addr().expect("an address");
        runtime.spawn(serve(listener, model, tokens, std::future::pending()));
        Self { served: Some((runtime, address)), ..Self::new() }
    }

    pub(crate) fn path(&self) -> &Path {
        self.dir.path()
    }

    /// The URL of the API server, or that of a closed port if none is served.
    pub(crate) fn api(&self) -> String {
        self.served.as_ref().map_or_else(|| "http://127.0.0.1:1".to_owned(), |(_, at)| format!("http://{at}"))
    }

    /// A command that runs the binary in the directory, with a cleared environment.
    pub(crate) fn command(&self, args: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ostler"));
        command.current_dir(self.path()).env_clear().env("OSTLER_API", self.api()).env("HOME", self.path());
        command.args(args.split(' ').filter(|arg| !arg.is_empty()).map(|arg| arg.replace('~', " ")));
        command
    }

    /// Runs the binary and compares its output. `args` is split at spaces, and `~` stands for a space within an
    /// argument.
    pub(crate) fn check(&self, args: &str, expected: Expect) {
        expected.assert_eq(&self.shown(&self.command(args).output().expect("it runs")));
    }

    /// Formats stdout, stderr and the exit code, with the API's URL and the directory replaced by `API` and `DIR`.
    pub(crate) fn shown(&self, output: &Output) -> String {
        let mut text = String::from_utf8_lossy(&output.stdout).into_owned();
        let stderr = String::from_utf8_lossy(&output.stderr);
        if !stderr.is_empty() {
            let _ = write!(text, "--- stderr\n{stderr}");
        }
        let _ = writeln!(text, "--- exit {}", output.status.code().unwrap_or(-1));
        text.replace(&self.api(), "API").replace(&self.path().display().to_string(), "DIR")
    }
}
