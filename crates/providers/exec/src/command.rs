//! Runs the command, with limits on its time and its output.

use crate::map::{failed, refusal};
use ostler_config::ExecConfig;
use ostler_model::FailureClass;
use ostler_provider::{ProviderError, last_line};
use rustix::process::{Pid, Signal, kill_process_group};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Child;

/// Bytes of output that are read.
const OUTPUT_MAX: u64 = 32 << 20;
/// Once the command has ended, how long to wait for the rest of its output. A machine that it started in the background may keep
/// the pipe open.
const REST: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub(crate) struct Command {
    config: ExecConfig,
    timeout: Duration,
}

impl Command {
    pub(crate) fn new(config: ExecConfig) -> Self {
        Self { timeout: Duration::from_millis(config.calls.timeout.0), config }
    }

    /// Runs one operation with a JSON request on its standard input, and returns what it prints.
    pub(crate) async fn run(
        &self,
        operation: &str,
        request: &str,
        log: File,
    ) -> Result<String, ProviderError> {
        let mut errors = log.try_clone().map_err(|error| failed(operation, &error.to_string()))?;
        let logged = errors.seek(SeekFrom::End(0)).unwrap_or(0);
        let mut child = self.spawn(operation, request, log)?;
        let Ok(finished) = tokio::time::timeout(self.timeout, exchange(&mut child, request)).await else {
            kill(&child);
            let seconds = self.timeout.as_secs_f32();
            return Err(failed(
                operation,
                &format!("no answer within {seconds} s, so the command was killed"),
            ));
        };
        let (status, output) = finished.map_err(|error| {
            kill(&child);
            failed(operation, &error.to_string())
        })?;
        if status.success() {
            return Ok(output);
        }
        Err(refusal(operation, &output, FailureClass::Transient)
            .unwrap_or_else(|| failed(operation, &complaint(status, errors, logged))))
    }

    fn spawn(&self, operation: &str, request: &str, log: File) -> Result<Child, ProviderError> {
        let ExecConfig { command, working_dir, environment, .. } = &self.config;
        let argv = match command {
            ostler_config::Command::Words(words) => words.clone(),
            // The operation becomes the script's first argument.
            ostler_config::Command::Shell(text) => {
                vec!["/bin/sh".to_owned(), "-c".to_owned(), format!("{text} \"$@\""), "sh".to_owned()]
            }
        };

        let mut command = tokio::process::Command::new(&argv[0]);
        command.args(&argv[1..]).arg(operation).current_dir(working_dir).envs(environment.variables());
        if let Ok(serde_json::Value::Object(request)) = serde_json::from_str(request) {
            command.envs(variables(&request));
        }
        // In a group of its own, so that Ctrl-C does not interrupt a launch, and all of it can be killed.
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log).process_group(0);
        command.spawn().map_err(|error| {
            let message = format!("cannot run {:?}: {error}. Check `command`", argv[0]);
            ProviderError::new(FailureClass::Permanent, "OSTLER-P403", message)
        })
    }
}

/// The request again, for scripts without a JSON parser: `$OSTLER_POOL`, `$OSTLER_TAGS` (as JSON), and each scalar in the pool's template as
/// `$OSTLER_TEMPLATE_…`.
fn variables(request: &serde_json::Map<String, serde_json::Value>) -> BTreeMap<String, String> {
    let text = |value: &serde_json::Value| match value {
        serde_json::Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    let name = |key: &str| key.to_ascii_uppercase().replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    let mut variables = BTreeMap::new();
    for (key, value) in request {
        match (key.as_str(), value) {
            // What the machine's own programs need, under their own names.
            ("environment", serde_json::Value::Object(values)) => {
                variables.extend(values.iter().map(|(key, value)| (key.clone(), text(value))));
            }
            ("template", serde_json::Value::Object(values)) => {
                let of = |(key, value): (&String, &serde_json::Value)| {
                    (format!("OSTLER_TEMPLATE_{}", name(key)), text(value))
                };
                variables.extend(values.iter().map(of));
            }
            _ => drop(variables.insert(format!("OSTLER_{}", name(key)), text(value))),
        }
    }
    variables
}

/// Writes the request, reads the output, and waits for the end.
async fn exchange(child: &mut Child, request: &str) -> std::io::Result<(ExitStatus, String)> {
    let (Some(mut stdin), Some(stdout)) = (child.stdin.take(), child.stdout.take()) else {
        return Err(std::io::Error::other("the command has no pipes"));
    };
    let mut output = Vec::new();
    let status = {
        let talk = async {
            // A command that does not read its request may have ended already.
            let _ = stdin.write_all(request.as_bytes()).await;
            drop(stdin);
            stdout.take(OUTPUT_MAX).read_to_end(&mut output).await
        };
        let mut talk = std::pin::pin!(talk);
        tokio::select! {
            read = &mut talk => {
                if read? as u64 == OUTPUT_MAX {
                    return Err(std::io::Error::other(format!("more than {OUTPUT_MAX} bytes of output")));
                }
                child.wait().await?
            }
            status = child.wait() => {
                let _ = tokio::time::timeout(REST, &mut talk).await;
                status?
            }
        }
    };
    Ok((status, String::from_utf8_lossy(&output).into_owned()))
}

fn kill(child: &Child) {
    if let Some(group) = child.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
        let _ = kill_process_group(group, Signal::KILL); // it may have ended just now
    }
}

/// The last line that a failed command has written to its log since `from`.
fn complaint(status: ExitStatus, mut log: File, from: u64) -> String {
    let mut text = Vec::new();
    let start = log.metadata().map_or(from, |metadata| from.max(metadata.len().saturating_sub(4096)));
    let read = log.seek(SeekFrom::Start(start)).and_then(|_| log.read_to_end(&mut text));
    let last = last_line(&String::from_utf8_lossy(&text)).filter(|_| read.is_ok());
    last.map_or_else(|| format!("failed ({status})"), |line| format!("{line} ({status})"))
}
