//! Supervises the Python subprocess that runs Ray's node provider (`bridge.py`).
//!
//! Calls and responses are JSON lines on stdin and stdout, matched by id, so several calls can be in flight. The
//! process is started on the first call, and replaced after it has exited or a call has timed out.

use crate::map::{PythonException, Response, error_from_exception};
use ostler_config::RayNodeProviderConfig;
use ostler_model::{Access, FailureClass};
use ostler_provider::{ProviderError, last_line};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{BufRead, BufReader, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};
use tokio::process::{ChildStdin, ChildStdout, Command};
use tokio::sync::oneshot;

/// The Python files that are written to the state directory, by name. The first one is the entry point.
const SCRIPTS: [(&str, &str); 3] = [
    ("bridge.py", include_str!("bridge.py")),
    ("ostler_azure.py", include_str!("ostler_azure.py")),
    ("ostler_clouds.py", include_str!("ostler_clouds.py")),
];
/// The operations of `bridge.py` that change nothing in the cloud.
const READ_ONLY_OPERATIONS: [&str; 2] = ["check", "list"];
/// How long the process may take to start. Importing Ray and a cloud's SDK is slow on a busy head.
const START_TIMEOUT: Duration = Duration::from_secs(90);
/// The maximum length of a response. It is enough for a listing of 50,000 machines.
const LINE_BYTES_MAX: u64 = 64 << 20;
/// The log is truncated when it is larger than this.
const LOG_BYTES_MAX: u64 = 16 << 20;

/// A client of `bridge.py`, which starts and restarts the process as needed.
pub(crate) struct Bridge {
    /// The first line for the process, with the node provider's settings. It may contain secrets.
    pub(crate) config: Value,
    access: Access,
    /// The Python interpreter. `None` means the one that the `ray` command uses.
    pub(crate) python: Option<String>,
    pub(crate) environment: BTreeMap<String, String>,
    /// The directory for the scripts and the log.
    pub(crate) dir: PathBuf,
    /// The timeout of each call.
    pub(crate) timeout: Duration,
    /// Whether any `list` call has succeeded. Until then, a new process first waits for the launches that the
    /// subprocess of an earlier Ostler may still be running, since a listing would miss their machines.
    pub(crate) has_listed: AtomicBool,
    /// The process that receives new calls, if one has been started.
    pub(crate) process: tokio::sync::Mutex<Option<Arc<BridgeProcess>>>,
}

/// A running `bridge.py`. Dropping this closes its stdin, after which it finishes its running calls and exits.
pub(crate) struct BridgeProcess {
    stdin: tokio::sync::Mutex<ChildStdin>,
    pending_calls: Arc<Mutex<PendingCalls>>,
    next_call_id: AtomicU64,
}

/// The reply channels of the calls in flight, by call id. `None` once the process has exited.
type PendingCalls = Option<BTreeMap<u64, oneshot::Sender<Response>>>;

impl Bridge {
    /// Calls an operation of `bridge.py` with the keyword arguments `arguments`, and returns its result.
    pub(crate) async fn call(&self, operation: &str, arguments: Value) -> Result<Value, ProviderError> {
        if !self.access.may_write() && !READ_ONLY_OPERATIONS.contains(&operation) {
            return Err(ProviderError::read_only(operation));
        }

        let process = self.get_or_start().await?;
        let Ok(response) = tokio::time::timeout(self.timeout, process.call(operation, arguments)).await
        else {
            // A Python thread cannot be cancelled, so the next call gets a new process. Other calls in flight still
            // get their responses from the old one.
            self.process.lock().await.take_if(|current| Arc::ptr_eq(current, &process));
            let seconds = self.timeout.as_secs_f32();
            let message = format!("{operation}: Ray's node provider did not answer within {seconds} s");
            return Err(ProviderError::new(FailureClass::Transient, "OSTLER-P702", message));
        };

        match response {
            Some(Response { ok, error: None, .. }) => Ok(ok),
            Some(Response { error: Some(exception), .. }) => Err(error_from_exception(operation, &exception)),
            None => {
                let message = format!(
                    "{operation}: the process of Ray's node provider ended: {}",
                    self.last_log_line()
                );
                Err(ProviderError::new(FailureClass::Transient, "OSTLER-P703", message))
            }
        }
    }

    /// Returns the current process, and starts one if there is none or it has exited.
    async fn get_or_start(&self) -> Result<Arc<BridgeProcess>, ProviderError> {
        let mut current = self.process.lock().await;
        if let Some(process) = current.as_ref().filter(|process| process.is_alive()) {
            return Ok(process.clone());
        }

        let Ok(started) = tokio::time::timeout(START_TIMEOUT, self.start()).await else {
            return Err(self.start_error(&format!("it was not ready within {} s", START_TIMEOUT.as_secs())));
        };
        Ok(current.insert(Arc::new(started?)).clone())
    }

    /// Writes the scripts, spawns the process, and waits until it has loaded the node provider.
    async fn start(&self) -> Result<BridgeProcess, ProviderError> {
        let python = self.python.clone().unwrap_or_else(find_interpreter);
        let failed = |error: std::io::Error| self.start_error(&format!("{python}: {error}"));
        for (name, text) in SCRIPTS {
            std::fs::write(self.dir.join(name), text).map_err(failed)?;
        }

        let mut command = Command::new(&python);
        command.arg(self.dir.join(SCRIPTS[0].0)).envs(&self.environment).process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(self.log().map_err(failed)?);
        let mut child = command.spawn().map_err(failed)?;
        let (Some(mut stdin), Some(stdout)) = (child.stdin.take(), child.stdout.take()) else {
            return Err(self.start_error("it has no pipes"));
        };
        // The process exits by itself when its stdin closes. This task only reaps it.
        tokio::spawn(async move { child.wait().await });

        // The first line in each direction is the handshake: the configuration, and whether loading succeeded.
        let mut config = self.config.clone();
        config["is_first"] = json!(!self.has_listed.load(Ordering::Relaxed));
        stdin.write_all(format!("{config}\n").as_bytes()).await.map_err(failed)?;
        let mut responses = ResponseReader(tokio::io::BufReader::new(stdout));
        match responses.next().await {
            Some(Response { error: Some(PythonException { kind, text, .. }), .. })
                if kind == "ModuleNotFoundError" =>
            {
                Err(self.start_error(&format!("{python}: {text}")))
            }
            Some(Response { error: Some(exception), .. }) => Err(error_from_exception("start", &exception)),
            Some(_) => {
                let pending_calls = Arc::new(Mutex::new(Some(BTreeMap::new())));
                tokio::spawn(dispatch_responses(responses, pending_calls.clone()));
                Ok(BridgeProcess {
                    stdin: tokio::sync::Mutex::new(stdin),
                    pending_calls,
                    next_call_id: AtomicU64::new(0),
                })
            }
            None => Err(self.start_error(&format!("{python}: {}", self.last_log_line()))),
        }
    }

    fn start_error(&self, reason: &str) -> ProviderError {
        let hint = "set `python` to one that can import Ray and the provider";
        let message =
            format!("cannot start Ray's node provider: {reason}. Log: {}; {hint}", self.log_path().display());
        ProviderError::new(FailureClass::Permanent, "OSTLER-P701", message)
    }

    pub(crate) fn log_path(&self) -> PathBuf {
        self.dir.join("node-provider.log")
    }

    fn log(&self) -> std::io::Result<File> {
        OpenOptions::new().create(true).append(true).mode(0o600).open(self.log_path())
    }

    /// Empties the log if it has grown too large. After a failure, the next listing tries again.
    pub(crate) fn trim_log(&self) {
        let is_too_large =
            std::fs::metadata(self.log_path()).is_ok_and(|metadata| metadata.len() > LOG_BYTES_MAX);
        if is_too_large && let Ok(log) = self.log() {
            let _ = log.set_len(0);
        }
    }

    /// The last line of the process's stderr, which usually says why it exited.
    fn last_log_line(&self) -> String {
        let log = std::fs::read(self.log_path()).unwrap_or_default();
        let end = String::from_utf8_lossy(&log[log.len().saturating_sub(2000)..]);
        last_line(&end).unwrap_or_else(|| "it said nothing".to_owned())
    }
}

impl BridgeProcess {
    fn is_alive(&self) -> bool {
        self.pending_calls.lock().is_some()
    }

    /// Sends a call and waits for its response. Returns `None` if the process has exited.
    async fn call(&self, operation: &str, arguments: Value) -> Option<Response> {
        let id = self.next_call_id.fetch_add(1, Ordering::Relaxed);
        let (sender, response) = oneshot::channel();
        self.pending_calls.lock().as_mut()?.insert(id, sender);
        let line = format!("{}\n", json!({ "id": id, "op": operation, "with": arguments }));
        self.stdin.lock().await.write_all(line.as_bytes()).await.ok()?;
        response.await.ok()
    }
}

/// Passes each response to the call that waits for it. When the process exits, all remaining calls fail.
async fn dispatch_responses(mut responses: ResponseReader, pending_calls: Arc<Mutex<PendingCalls>>) {
    while let Some(response) = responses.next().await {
        let sender =
            pending_calls.lock().as_mut().and_then(|pending_calls| pending_calls.remove(&response.id));
        if let Some(sender) = sender {
            // Sending fails if the caller has timed out.
            let _ = sender.send(response);
        }
    }
    pending_calls.lock().take();
}

/// Parses the stdout of the process.
struct ResponseReader(tokio::io::BufReader<ChildStdout>);

impl ResponseReader {
    /// Returns the next response, skipping other lines. Returns `None` at the end of the output or at an overlong line.
    async fn next(&mut self) -> Option<Response> {
        loop {
            let mut line = Vec::new();
            let read = (&mut self.0).take(LINE_BYTES_MAX).read_until(b'\n', &mut line).await.ok()?;
            if read == 0 || !line.ends_with(b"\n") {
                return None;
            }
            match serde_json::from_slice(&line) {
                Ok(response) => return Some(response),
                Err(_) if line == b"\n" => {}
                Err(error) => tracing::warn!(%error, "Ray's node provider sent a line that is no answer"),
            }
        }
    }
}

/// Finds the Python interpreter of the `ray` command on the `PATH`, and falls back to `python3`.
fn find_interpreter() -> String {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path).find_map(|dir| interpreter_of_script(&dir.join("ray")));
    found.unwrap_or_else(|| "python3".to_owned())
}

/// Reads the Python interpreter from a script's shebang. If the path is too long for a shebang, pip writes `#!/bin/sh`
/// and puts the path in the second line, after `'''exec'`.
fn interpreter_of_script(script: &Path) -> Option<String> {
    let lines = BufReader::new(File::open(script).ok()?.take(4096)).lines();
    let lines: Vec<String> = lines.take(2).map_while(Result::ok).collect();
    let first = lines.first()?.strip_prefix("#!")?.trim();
    let exec_path =
        lines.get(1).and_then(|line| line.strip_prefix("'''exec' ")).and_then(|rest| rest.split(' ').next());
    let program = if first == "/bin/sh" { exec_path?.trim_matches('"') } else { first };
    (program.starts_with('/') && program.contains("python")).then(|| program.to_owned())
}

impl Bridge {
    pub(crate) fn new(config: &RayNodeProviderConfig, access: Access) -> Self {
        let timeout = Duration::from_millis(config.timeout.0);
        let mut provider = config.provider.0.clone();
        if let Some(settings) = provider.as_object_mut().filter(|settings| settings["type"] != "external") {
            // By default, Ray's node providers stop machines instead of terminating them, and reuse them for launches.
            settings.insert("cache_stopped_nodes".to_owned(), json!(false));
        }
        Self {
            config: json!({
                "provider": provider,
                "cluster_name": config.cluster_name,
                // `bridge.py` holds a shared lock on this file while it creates a machine.
                "creating": config.state_dir.join("creating.lock"),
                "timeout": timeout.as_secs(),
            }),
            access,
            python: config.python.clone(),
            environment: config.environment.variables(),
            dir: config.state_dir.clone(),
            timeout,
            has_listed: AtomicBool::new(false),
            process: tokio::sync::Mutex::new(None),
        }
    }
}
