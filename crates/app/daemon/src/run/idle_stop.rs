//! Runs the commands and webhooks of `idle_stop` when a committed plan calls for them.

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

/// Between two attempts. Each needs a new plan, so none is made once work has arrived.
const BACKOFF: Backoff = Backoff { first: Millis::secs(60), most: Millis::secs(15 * 60) };
/// Bytes of a webhook's answer that are read. Only its status matters.
const ANSWER_MAX: u64 = 1 << 20;

/// The last attempt for each workload and event.
#[derive(Debug, Default)]
pub(crate) struct IdleHooks(BTreeMap<(WorkloadId, &'static str), Attempt>);

#[derive(Debug)]
struct Attempt {
    idle_since: Timestamp,
    at: Timestamp,
    /// Counts from 1 in each idle period.
    number: u32,
    /// Empty while it runs.
    succeeded: Arc<OnceLock<bool>>,
}

#[derive(serde::Serialize)]
struct Message {
    workload: WorkloadId,
    event: &'static str,
    text: String,
}

impl IdleHooks {
    /// Each hook runs until it has succeeded once in an idle period.
    pub(crate) fn follow(&mut self, workload: &WorkloadConfig, report: &Report) {
        let WorkloadKind::Ray(ray) = &workload.kind else { return };
        let Some(config) = &ray.idle_stop else { return };
        for reason in report.warnings.iter().map(|note| &note.reason) {
            let (hook, idle_since) = match (reason, &config.notify) {
                (Reason::IdleWarning { since, .. }, Some(notify)) => (notify, *since),
                (Reason::IdleStop { since }, _) => (&config.stop, *since),
                _ => continue,
            };
            let key = (workload.id.clone(), reason.code());
            let last = self.0.get(&key);
            if last.is_none_or(|last| last.is_due_again(idle_since, report.at)) {
                let text = format!("{}: {}", workload.id, reason.text(Vocabulary::Ray, report.at));
                let message = Message { workload: workload.id.clone(), event: reason.code(), text };
                let succeeded = Arc::new(OnceLock::new());
                tokio::spawn(call(hook.clone(), message, succeeded.clone()));
                let earlier = last.filter(|last| last.idle_since == idle_since).map_or(0, |last| last.number);
                self.0.insert(key, Attempt { idle_since, at: report.at, number: earlier + 1, succeeded });
            }
        }
    }
}

impl Attempt {
    fn is_due_again(&self, idle_since: Timestamp, now: Timestamp) -> bool {
        self.succeeded.get().is_some_and(|succeeded| {
            idle_since != self.idle_since || !succeeded && now.since(self.at) >= BACKOFF.after(self.number)
        })
    }
}

async fn call(hook: Hook, message: Message, succeeded: Arc<OnceLock<bool>>) {
    let result = match &hook.command {
        Some(command) => run(command, &hook, &message).await,
        None => post(&hook, &message).await,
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

/// The command has its own process group and outlives Ostler, which it may well stop.
async fn run(command: &Command, hook: &Hook, message: &Message) -> Result<(), String> {
    let words = match command {
        Command::Shell(text) => vec!["/bin/sh", "-c", text],
        Command::Words(words) => words.iter().map(String::as_str).collect(),
    };
    let (program, arguments) = words.split_first().ok_or("`command` is empty")?;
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
            let _ = kill_process_group(group, Signal::KILL); // it may have ended just now
        }
        return Err(format!("the command was killed after {}", hook.timeout));
    };
    let status = status.map_err(|error| error.to_string())?;
    if status.success() { Ok(()) } else { Err(format!("the command ended with {status}")) }
}

/// Errors leave out the URL: with chat services, it is the secret.
async fn post(hook: &Hook, message: &Message) -> Result<(), String> {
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
        client.send(request, ANSWER_MAX).await.map_err(|error| error.replace(url, "`url`"))?.status();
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

    /// Follows a plan with this reason, and returns whether the last attempt has succeeded.
    async fn plan(hooks: &mut IdleHooks, workload: &WorkloadConfig, seconds: u64, reason: Reason) -> bool {
        let report = json!({
            "at": seconds * 1000, "pools": [], "instances": [], "unplaced": [], "faults": [],
            "warnings": [{"subject": "workload", "severity": "warning", "reason": reason}],
        });
        hooks.follow(workload, &serde_json::from_value(report).expect("a report"));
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
