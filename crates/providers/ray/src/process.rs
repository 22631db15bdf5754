//! The Python process: started when it is needed, and again after it has ended or hangs.

use crate::map::{Answer, Complaint, refusal};
use ostler_config::RayNodesConfig;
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

const SCRIPTS: [(&str, &str); 3] = [
    ("bridge.py", include_str!("bridge.py")),
    ("ostler_azure.py", include_str!("ostler_azure.py")),
    ("ostler_clouds.py", include_str!("ostler_clouds.py")),
];
/// The operations of the script that change nothing in the cloud.
const READS: [&str; 2] = ["check", "list"];
/// How long importing Ray and a cloud's library may take, on a busy head.
const START: Duration = Duration::from_secs(90);
/// A line with 50,000 machines is shorter.
const LINE_MAX: u64 = 64 << 20;
/// The log begins anew when it is larger.
const LOG_MAX: u64 = 16 << 20;

/// How to run it.
pub(crate) struct Bridge {
    /// For the script, with the settings of the node provider. May hold secrets.
    pub(crate) config: Value,
    access: Access,
    pub(crate) python: Option<String>,
    pub(crate) environment: BTreeMap<String, String>,
    pub(crate) dir: PathBuf,
    pub(crate) timeout: Duration,
    /// Once a listing has succeeded, no launch of an earlier Ostler is in progress any more.
    pub(crate) has_listed: AtomicBool,
    pub(crate) running: tokio::sync::Mutex<Option<Arc<Running>>>,
}

/// One process. It ends when this is dropped, after the calls that it has begun.
pub(crate) struct Running {
    stdin: tokio::sync::Mutex<ChildStdin>,
    waiting: Arc<Mutex<Waiting>>,
    calls: AtomicU64,
}

/// Who waits for which answer; `None` once the process has ended.
type Waiting = Option<BTreeMap<u64, oneshot::Sender<Answer>>>;

impl Bridge {
    /// Calls an operation of the script.
    pub(crate) async fn call(&self, operation: &str, with: Value) -> Result<Value, ProviderError> {
        if !self.access.may_write() && !READS.contains(&operation) {
            return Err(ProviderError::read_only(operation));
        }

        let running = self.running().await?;
        let answer = tokio::time::timeout(self.timeout, running.call(operation, with)).await;
        let Ok(answer) = answer else {
            // Threads of Python cannot be stopped, so the whole process is replaced. Other calls that are waiting for it still get their answers.
            self.running.lock().await.take_if(|newest| Arc::ptr_eq(newest, &running));
            let seconds = self.timeout.as_secs_f32();
            let message = format!("{operation}: Ray's node provider did not answer within {seconds} s");
            return Err(ProviderError::new(FailureClass::Transient, "OSTLER-P702", message));
        };
        match answer {
            Some(Answer { ok, error: None, .. }) => Ok(ok),
            Some(Answer { error: Some(complaint), .. }) => Err(refusal(operation, &complaint)),
            None => {
                let message =
                    format!("{operation}: the process of Ray's node provider ended: {}", self.last_words());
                Err(ProviderError::new(FailureClass::Transient, "OSTLER-P703", message))
            }
        }
    }

    async fn running(&self) -> Result<Arc<Running>, ProviderError> {
        let mut newest = self.running.lock().await;
        if let Some(running) = newest.as_ref().filter(|running| running.is_alive()) {
            return Ok(running.clone());
        }
        let started = tokio::time::timeout(START, self.start()).await;
        let running = started.unwrap_or_else(|_| {
            Err(self.unstartable(&format!("it was not ready within {} s", START.as_secs())))
        })?;
        Ok(newest.insert(Arc::new(running)).clone())
    }

    async fn start(&self) -> Result<Running, ProviderError> {
        let python = self.python.clone().unwrap_or_else(interpreter);
        let failed = |error: std::io::Error| self.unstartable(&format!("{python}: {error}"));
        for (name, text) in SCRIPTS {
            std::fs::write(self.dir.join(name), text).map_err(failed)?;
        }
        let mut command = Command::new(&python);
        command.arg(self.dir.join(SCRIPTS[0].0)).envs(&self.environment).process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(self.log().map_err(failed)?);
        let mut child = command.spawn().map_err(failed)?;
        let (Some(mut stdin), Some(stdout)) = (child.stdin.take(), child.stdout.take()) else {
            return Err(self.unstartable("it has no pipes"));
        };
        // It gets its own end from the closed pipe, and is collected here.
        tokio::spawn(async move { child.wait().await });
        let mut config = self.config.clone();
        config["is_first"] = json!(!self.has_listed.load(Ordering::Relaxed));
        stdin.write_all(format!("{config}\n").as_bytes()).await.map_err(failed)?;
        let mut answers = Answers(tokio::io::BufReader::new(stdout));
        match answers.next().await {
            Some(Answer { error: Some(Complaint { kind, text, .. }), .. })
                if kind == "ModuleNotFoundError" =>
            {
                Err(self.unstartable(&format!("{python}: {text}")))
            }
            Some(Answer { error: Some(complaint), .. }) => Err(refusal("start", &complaint)),
            Some(_) => {
                let waiting = Arc::new(Mutex::new(Some(BTreeMap::new())));
                tokio::spawn(deliver(answers, waiting.clone()));
                Ok(Running { stdin: tokio::sync::Mutex::new(stdin), waiting, calls: AtomicU64::new(0) })
            }
            None => Err(self.unstartable(&format!("{python}: {}", self.last_words()))),
        }
    }

    fn unstartable(&self, why: &str) -> ProviderError {
        let hint = "set `python` to the one that has Ray";
        let message =
            format!("cannot start Ray's node provider: {why}. Log: {}; {hint}", self.log_path().display());
        ProviderError::new(FailureClass::Permanent, "OSTLER-P701", message)
    }

    pub(crate) fn log_path(&self) -> PathBuf {
        self.dir.join("node-provider.log")
    }

    fn log(&self) -> std::io::Result<File> {
        OpenOptions::new().create(true).append(true).mode(0o600).open(self.log_path())
    }

    /// Keeps the log small.
    pub(crate) fn trim_log(&self) {
        let large = std::fs::metadata(self.log_path()).is_ok_and(|metadata| metadata.len() > LOG_MAX);
        if let Some(log) = large.then(|| self.log().ok()).flatten() {
            let _ = log.set_len(0); // tried again with the next list
        }
    }

    fn last_words(&self) -> String {
        let log = std::fs::read(self.log_path()).unwrap_or_default();
        let end = String::from_utf8_lossy(&log[log.len().saturating_sub(2000)..]);
        last_line(&end).unwrap_or_else(|| "it said nothing".to_owned())
    }
}

impl Running {
    fn is_alive(&self) -> bool {
        self.waiting.lock().is_some()
    }

    /// `None`: the process has ended.
    async fn call(&self, operation: &str, with: Value) -> Option<Answer> {
        let id = self.calls.fetch_add(1, Ordering::Relaxed);
        let (sender, answer) = oneshot::channel();
        self.waiting.lock().as_mut()?.insert(id, sender);
        let line = format!("{}\n", json!({ "id": id, "op": operation, "with": with }));
        self.stdin.lock().await.write_all(line.as_bytes()).await.ok()?;
        answer.await.ok()
    }
}

/// Hands each answer to the call that is waiting for it, until the process ends.
async fn deliver(mut answers: Answers, waiting: Arc<Mutex<Waiting>>) {
    while let Some(answer) = answers.next().await {
        let asked = waiting.lock().as_mut().and_then(|waiting| waiting.remove(&answer.id));
        if let Some(asked) = asked {
            let _ = asked.send(answer); // the caller may have stopped waiting
        }
    }
    waiting.lock().take();
}

struct Answers(tokio::io::BufReader<ChildStdout>);

impl Answers {
    /// The next line that is an answer.
    async fn next(&mut self) -> Option<Answer> {
        loop {
            let mut line = Vec::new();
            let read = (&mut self.0).take(LINE_MAX).read_until(b'\n', &mut line).await.ok()?;
            if read == 0 || !line.ends_with(b"\n") {
                return None;
            }
            match serde_json::from_slice(&line) {
                Ok(answer) => return Some(answer),
                Err(_) if line == b"\n" => {}
                Err(error) => tracing::warn!(%error, "Ray's node provider sent a line that is no answer"),
            }
        }
    }
}

/// The Python that `ray` runs with, or the usual one.
fn interpreter() -> String {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path).find_map(|dir| shebang(&dir.join("ray")));
    found.unwrap_or_else(|| "python3".to_owned())
}

/// What runs a script. A long path is in its second line, behind `'''exec'`.
fn shebang(script: &Path) -> Option<String> {
    let lines = BufReader::new(File::open(script).ok()?.take(4096)).lines();
    let lines: Vec<String> = lines.take(2).map_while(Result::ok).collect();
    let first = lines.first()?.strip_prefix("#!")?.trim();
    let long =
        lines.get(1).and_then(|line| line.strip_prefix("'''exec' ")).and_then(|rest| rest.split(' ').next());
    let program = if first == "/bin/sh" { long?.trim_matches('"') } else { first };
    (program.starts_with('/') && program.contains("python")).then(|| program.to_owned())
}

impl Bridge {
    pub(crate) fn new(config: &RayNodesConfig, access: Access) -> Self {
        let timeout = Duration::from_millis(config.timeout.0);
        let mut provider = config.provider.0.clone();
        if let Some(settings) = provider.as_object_mut().filter(|settings| settings["type"] != "external") {
            // By default, clouds stop machines instead of terminating them, and start them again for another launch.
            settings.insert("cache_stopped_nodes".to_owned(), json!(false));
        }
        Self {
            config: json!({
                "provider": provider,
                "cluster_name": config.cluster_name,
                "creating": config.state_dir.join("creating.lock"),
                "timeout": timeout.as_secs(),
            }),
            access,
            python: config.python.clone(),
            environment: config.environment.variables(),
            dir: config.state_dir.clone(),
            timeout,
            has_listed: AtomicBool::new(false),
            running: tokio::sync::Mutex::new(None),
        }
    }
}
