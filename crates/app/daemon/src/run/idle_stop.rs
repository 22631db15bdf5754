//! Runs the hooks of the setting `idle_stop`: a command or webhook that stops an idle Ray cluster, and an optional one
//! that warns of that beforehand.
//!
//! The planner decides when a hook is due, and says so in its report. Each hook is retried, with a backoff, until it
//! has succeeded once in the current idle period.

use http::{Request, header};
use ostler_config::{Command, Hook, WorkloadConfig, WorkloadKind};
use ostler_http::{Client, Token};
use ostler_model::{Backoff, Millis, Timestamp, WorkloadId};
use ostler_planner::{Reason, Report, Vocabulary};
use rustix::process::{Pid, Signal, kill_process_group};
use std::collections::BTreeMap;
use std::process::Stdio;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The wait between two attempts to run a hook. An attempt begins only if the latest plan still reports the cluster as
/// idle, so there is no retry once work has arrived.
const BACKOFF: Backoff = Backoff { initial: Millis::secs(60), max: Millis::secs(15 * 60) };
/// The most bytes that are read of a webhook's response. Only its status code matters.
const RESPONSE_BYTES_MAX: u64 = 1 << 20;

/// The latest attempt to run each hook, by workload and event (`idle_warning` or `idle_stop`).
#[derive(Debug, Default)]
pub(crate) struct IdleHooks(BTreeMap<(WorkloadId, &'static str), Attempt>);

/// One run of a hook.
#[derive(Debug)]
struct Attempt {
    /// When the cluster became idle, which identifies the idle period.
    idle_since: Timestamp,
    started_at: Timestamp,
    /// The number of this attempt within its idle period, from 1.
    number: u32,
    /// Whether the hook succeeded. Empty while the hook is running.
    succeeded: Arc<OnceLock<bool>>,
}

/// The payload of an `idle_stop` hook: the JSON body of a webhook, or the environment variables of a command.
#[derive(serde::Serialize)]
struct Message {
    workload: WorkloadId,
    /// `idle_warning` or `idle_stop`.
    event: &'static str,
    /// A description of the event for people.
    text: String,
}

impl IdleHooks {
    /// Starts the hooks that a plan's report calls for, unless they are running, have succeeded, or are backing off.
    pub(crate) fn run_due_hooks(&mut self, workload: &WorkloadConfig, report: &Report) {
        let WorkloadKind::Ray(ray) = &workload.kind else { return };
        let Some(config) = &ray.idle_stop else { return };
        for reason in report.warnings.iter().map(|note| &note.reason) {
            let (hook, idle_since) = match (reason, &config.notify) {
                (Reason::IdleWarning { since, .. }, Some(notify)) => (notify, *since),
                (Reason::IdleStop { since }, _) => (&config.stop, *since),
                _ => continue,
            };

            let key = (workload.id.clone(), reason.code());
            let previous = self.0.get(&key);
            if previous.is_some_and(|previous| !previous.allows_next_attempt(idle_since, report.at)) {
                continue;
            }

            let text = format!("{}: {}", workload.id, reason.text(Vocabulary::Ray, report.at));
            let message = Message { workload: workload.id.clone(), event: reason.code(), text };
            let succeeded = Arc::new(OnceLock::new());
            tokio::spawn(run_hook(hook.clone(), message, succeeded.clone()));

            // The backoff starts over in each idle period.
            let number = match previous {
                Some(previous) if previous.idle_since == idle_since => previous.number + 1,
                _ => 1,
            };
            self.0.insert(key, Attempt { idle_since, started_at: report.at, number, succeeded });
        }
    }
}

impl Attempt {
    /// Whether the hook should run again, for the idle period that began at `idle_since`.
    fn allows_next_attempt(&self, idle_since: Timestamp, now: Timestamp) -> bool {
        // Never start a hook that is still running.
        let Some(&succeeded) = self.succeeded.get() else { return false };
        if idle_since != self.idle_since {
            return true;
        }
        !succeeded && now.since(self.started_at) >= BACKOFF.delay_after(self.number)
    }
}

/// Runs a hook, logs the result, and stores it in `succeeded`.
async fn run_hook(hook: Hook, message: Message, succeeded: Arc<OnceLock<bool>>) {
    let result = match &hook.command {
        Some(command) => run_command(command, &hook, &message).await,
        None => call_webhook(&hook, &message).await,
    };
    let Message { workload, event, .. } = message;
    match &result {
        Ok(()) => tracing::info!(%workload, event, "the hook of `idle_stop` succeeded"),
        Err(why) => {
            tracing::error!(%workload, event, "the hook of `idle_stop` failed, and will be tried again: {why} [OSTLER-D030]")
        }
    }
    succeeded.get_or_init(|| result.is_ok());
}

/// Runs a hook's command, and kills it after the hook's timeout. The command gets a process group of its own, so that
/// it outlives Ostler, which may be among the processes that it stops.
async fn run_command(command: &Command, hook: &Hook, message: &Message) -> Result<(), String> {
    let argv = match command {
        Command::Shell(text) => vec!["/bin/sh", "-c", text],
        Command::Words(argv) => argv.iter().map(String::as_str).collect(),
    };
    let (program, arguments) = argv.split_first().ok_or("`command` is empty")?;
    let mut child = tokio::process::Command::new(program)
        .args(arguments)
        .current_dir(&hook.working_dir)
        .env("OSTLER_WORKLOAD", message.workload.as_str())
        .env("OSTLER_EVENT", message.event)
        .env("OSTLER_TEXT", &message.text)
        .stdin(Stdio::null())
        .stdout(std::io::stderr())
        .process_group(0)
        .spawn()
        .map_err(|error| format!("cannot run `{program}`: {error}"))?;

    let Ok(status) = tokio::time::timeout(Duration::from_millis(hook.timeout.0), child.wait()).await else {
        if let Some(group) = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)) {
            let _ = kill_process_group(group, Signal::KILL); // fails if the command has just exited
        }
        return Err(format!("the command was killed after {}", hook.timeout));
    };
    let status = status.map_err(|error| error.to_string())?;
    if status.success() { Ok(()) } else { Err(format!("the command ended with {status}")) }
}

/// Posts the message to a hook's URL. Errors leave out the URL, because the URL of a chat service's webhook is a
/// secret.
async fn call_webhook(hook: &Hook, message: &Message) -> Result<(), String> {
    let url = &hook.url.as_ref().ok_or("`url` is not set")?.0;
    let mut request = Request::post(url).header(header::CONTENT_TYPE, "application/json");
    if let Some(path) = &hook.token_file {
        let text = tokio::fs::read_to_string(path)
            .await
            .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
        let token = Token::new(&text).ok_or_else(|| format!("there is no token in {}", path.display()))?;
        request = request.header(header::AUTHORIZATION, format!("Bearer {}", token.expose()));
    }
    let body = serde_json::to_vec(message).map_err(|error| error.to_string())?;
    let request = request.body(body).map_err(|error| error.to_string())?;

    let client =
        Client::new(Duration::from_millis(hook.timeout.0), None).map_err(|error| error.to_string())?;
    let status =
        client.send(request, RESPONSE_BYTES_MAX).await.map_err(|error| error.replace(url, "`url`"))?.status();
    if status.is_success() { Ok(()) } else { Err(format!("the webhook answered {status}")) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::configuration::reload::tests::configuration;
    use serde_json::json;
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

    const STOP: Reason = Reason::IdleStop { since: Timestamp(0) };

    fn workload(hooks: &str) -> WorkloadConfig {
        let text = format!("workloads: {{w: {{kind: ray, idle_stop: {{after: 1h, {hooks}}}}}}}");
        configuration(&text).workloads.remove(0)
    }

    /// Handles a report that has this reason, waits for the hook, and returns whether its latest attempt has succeeded.
    async fn plan(hooks: &mut IdleHooks, workload: &WorkloadConfig, seconds: u64, reason: Reason) -> bool {
        let report = json!({
            "at": seconds * 1000, "pools": [], "instances": [], "unplaced": [], "faults": [],
            "warnings": [{"subject": "workload", "severity": "warning", "reason": reason}],
        });
        hooks.run_due_hooks(workload, &serde_json::from_value(report).expect("a report"));
        loop {
            match hooks.0[&(workload.id.clone(), reason.code())].succeeded.get() {
                Some(succeeded) => return *succeeded,
                None => tokio::time::sleep(Duration::from_millis(5)).await,
            }
        }
    }

    #[tokio::test]
    async fn a_command_is_repeated_until_it_has_succeeded_once() {
        let dir = tempfile::tempdir().expect("a directory");
        let log = format!("working_dir: {}, command: echo $OSTLER_EVENT >> log", dir.path().display());
        let (hooks, workload) =
            (&mut IdleHooks::default(), &workload(&format!("{log}; test -e works, notify: {{{log}}}")));
        assert!(
            plan(hooks, workload, 0, Reason::IdleWarning { since: Timestamp(0), at: Timestamp(1) }).await
        );
        assert!(!plan(hooks, workload, 1, STOP).await);
        std::fs::write(dir.path().join("works"), "").expect("written");
        assert!(!plan(hooks, workload, 2, STOP).await, "too early for another attempt");
        assert!(plan(hooks, workload, 61, STOP).await);
        plan(hooks, workload, 500, STOP).await;
        let log = || std::fs::read_to_string(dir.path().join("log")).expect("a log");
        assert_eq!(log(), "idle_warning\nidle_stop\nidle_stop\n");
        plan(hooks, workload, 501, Reason::IdleStop { since: Timestamp(1) }).await;
        assert_eq!(log().lines().count(), 4, "another idle period");
    }

    #[tokio::test]
    async fn a_command_that_hangs_fails() {
        assert!(
            !plan(
                &mut IdleHooks::default(),
                &workload("command: sleep 600, working_dir: /, timeout: 100ms"),
                0,
                STOP
            )
            .await
        );
    }

    #[tokio::test]
    async fn a_webhook_gets_the_event_and_the_token() {
        let token = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&token, "sesame\n").expect("written");
        let server = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = server.local_addr().expect("an address");
        let workload =
            workload(&format!("url: 'http://{address}/stop', token_file: {}", token.path().display()));
        let requests = tokio::spawn(async move {
            let mut requests = Vec::new();
            for status in ["503 Busy", "200 OK"] {
                let mut stream = BufReader::new(server.accept().await.expect("a client").0);
                stream.read_until(b'}', &mut requests).await.expect("a request");
                stream
                    .write_all(format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n").as_bytes())
                    .await
                    .expect("sent");
            }
            String::from_utf8(requests).expect("text")
        });
        let hooks = &mut IdleHooks::default();
        assert!(!plan(hooks, &workload, 0, STOP).await);
        assert!(plan(hooks, &workload, 60, STOP).await);
        let requests = requests.await.expect("no panic");
        for part in ["POST /stop ", "Bearer sesame\r", r#"{"workload":"w","event":"idle_stop","text":"w: "#] {
            assert!(requests.contains(part), "{requests}");
        }
    }
}
