//! Runs the user's command for one provider operation, with limits on its run time and its output.

use crate::protocol::{parse_error, unknown_outcome};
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

/// A command fails if its standard output reaches this many bytes.
const OUTPUT_MAX: u64 = 32 << 20;
/// How long to wait for remaining output after the command has exited. The wait must be limited, because a background
/// process that the command started may keep the pipe open.
const OUTPUT_GRACE_PERIOD: Duration = Duration::from_millis(200);

/// The configured command of an `exec` provider.
#[derive(Debug)]
pub(crate) struct Command {
    config: ExecConfig,
    timeout: Duration,
}

impl Command {
    pub(crate) fn new(config: ExecConfig) -> Self {
        Self { timeout: Duration::from_millis(config.calls.timeout.0), config }
    }

    /// Runs `operation` with a JSON `request` on standard input, and returns the standard output. Standard error is
    /// appended to `log`.
    pub(crate) async fn run(
        &self,
        operation: &str,
        request: &str,
        log: File,
    ) -> Result<String, ProviderError> {
        let mut stderr_log =
            log.try_clone().map_err(|error| unknown_outcome(operation, &error.to_string()))?;
        let log_start = stderr_log.seek(SeekFrom::End(0)).unwrap_or(0);

        let mut child = self.spawn(operation, request, log)?;
        let Ok(finished) = tokio::time::timeout(self.timeout, exchange(&mut child, request)).await else {
            kill(&child);
            let seconds = self.timeout.as_secs_f32();
            return Err(unknown_outcome(
                operation,
                &format!("no answer within {seconds} s, so the command was killed"),
            ));
        };
        let (status, output) = finished.map_err(|error| {
            kill(&child);
            unknown_outcome(operation, &error.to_string())
        })?;

        if status.success() {
            return Ok(output);
        }
        // Prefer the command's own JSON error, and fall back to its last line on standard error.
        Err(parse_error(operation, &output, FailureClass::Transient)
            .unwrap_or_else(|| unknown_outcome(operation, &failure_message(status, stderr_log, log_start))))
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
        // A separate process group keeps Ctrl-C from interrupting a launch, and lets a timeout kill all children.
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log).process_group(0);
        command.spawn().map_err(|error| {
            let message = format!("cannot run {:?}: {error}. Check `command`", argv[0]);
            ProviderError::new(FailureClass::Permanent, "OSTLER-P403", message)
        })
    }
}

/// The fields of a request as environment variables, for scripts without a JSON parser. Examples are `$OSTLER_POOL`,
/// `$OSTLER_TAGS` (as JSON), and `$OSTLER_TEMPLATE_…` for each entry of the pool's template.
fn variables(request: &serde_json::Map<String, serde_json::Value>) -> BTreeMap<String, String> {
    let text = |value: &serde_json::Value| match value {
        serde_json::Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    let name = |key: &str| key.to_ascii_uppercase().replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    let mut variables = BTreeMap::new();
    for (key, value) in request {
        match (key.as_str(), value) {
            // The variables for the machine's own programs keep their names.
            ("environment", serde_json::Value::Object(values)) => {
                variables.extend(values.iter().map(|(key, value)| (key.clone(), text(value))));
            }
            ("template", serde_json::Value::Object(values)) => {
                for (key, value) in values {
                    variables.insert(format!("OSTLER_TEMPLATE_{}", name(key)), text(value));
                }
            }
            _ => {
                variables.insert(format!("OSTLER_{}", name(key)), text(value));
            }
        }
    }
    variables
}

/// Writes the request, reads the output, and waits for the command to exit.
async fn exchange(child: &mut Child, request: &str) -> std::io::Result<(ExitStatus, String)> {
    let (Some(mut stdin), Some(stdout)) = (child.stdin.take(), child.stdout.take()) else {
        return Err(std::io::Error::other("the command has no pipes"));
    };
    let mut output = Vec::new();
    let status = {
        let communicate = async {
            // Ignore a write error: a command that does not read its request may have exited already.
            let _ = stdin.write_all(request.as_bytes()).await;
            drop(stdin);
            stdout.take(OUTPUT_MAX).read_to_end(&mut output).await
        };
        let mut communicate = std::pin::pin!(communicate);
        tokio::select! {
            read = &mut communicate => {
                if read? as u64 == OUTPUT_MAX {
                    return Err(std::io::Error::other(format!("more than {OUTPUT_MAX} bytes of output")));
                }
                child.wait().await?
            }
            status = child.wait() => {
                let _ = tokio::time::timeout(OUTPUT_GRACE_PERIOD, &mut communicate).await;
                status?
            }
        }
    };
    Ok((status, String::from_utf8_lossy(&output).into_owned()))
}

/// Kills the command's whole process group.
fn kill(child: &Child) {
    if let Some(group) = child.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
        // Ignore an error, because the processes may just have exited.
        let _ = kill_process_group(group, Signal::KILL);
    }
}

/// Describes a failed command by its exit status and the last line that it wrote to `log` after the offset `from`.
fn failure_message(status: ExitStatus, mut log: File, from: u64) -> String {
    let mut text = Vec::new();
    let start = log.metadata().map_or(from, |metadata| from.max(metadata.len().saturating_sub(4096)));
    let read = log.seek(SeekFrom::Start(start)).and_then(|_| log.read_to_end(&mut text));
    if read.is_ok()
        && let Some(line) = last_line(&String::from_utf8_lossy(&text))
    {
        return format!("{line} ({status})");
    }
    format!("failed ({status})")
}
