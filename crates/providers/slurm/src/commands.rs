//! Runs `squeue`, `sbatch` and `scancel`, with limits on their concurrency, run time and output.

use crate::submission::{Submission, submit_error};
use ostler_model::{CloudId, FailureClass, Millis};
use ostler_provider::ProviderError;
use std::path::PathBuf;
use std::process::{Output, Stdio};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, ChildStderr, ChildStdout, Command};
use tokio::sync::Semaphore;

/// The maximum number of concurrent commands. `slurmctld` is shared with other users.
const CONCURRENCY: usize = 8;
/// The limit on a command's standard output, in bytes. A queue of 50,000 jobs takes about 170 MB.
const OUTPUT_MAX: u64 = 512 << 20;
/// The only variables that commands, and thus jobs, inherit from Ostler's environment, which may contain credentials.
/// They are those of a login session, plus `SLURM_CONF` to locate the cluster.
const INHERITED_VARIABLES: [&str; 11] =
    ["HOME", "LANG", "LC_ALL", "LC_CTYPE", "LOGNAME", "PATH", "SHELL", "SLURM_CONF", "TMPDIR", "TZ", "USER"];

/// A job that `sbatch` has accepted.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Submitted {
    pub(crate) id: CloudId,
    /// Set if the job's options chose a cluster. Job ids are unique only within one cluster.
    pub(crate) cluster: Option<String>,
}

impl Submitted {
    /// Parses the output of `sbatch --parsable`, which is `ID` or `ID;CLUSTER`. Other lines are skipped, because a
    /// wrapper script around `sbatch` may print its own.
    fn parse(output: &str) -> Option<Self> {
        for line in output.lines().rev().map(str::trim) {
            let (id, cluster) = match line.split_once(';') {
                Some((id, cluster)) => (id, Some(cluster)),
                None => (line, None),
            };
            if !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_digit()) {
                return Some(Self { id: CloudId::new(id), cluster: cluster.map(str::to_owned) });
            }
        }
        None
    }
}

/// A client for Slurm's command-line tools.
#[derive(Debug)]
pub(crate) struct Slurm {
    /// The directory in which commands run, and in which jobs write their output.
    working_dir: PathBuf,
    /// The `slurm.conf` to use instead of the host's default.
    conf_file: Option<PathBuf>,
    /// The time limit of each command.
    timeout: Millis,
    /// Limits the number of running commands to [`CONCURRENCY`].
    permits: Semaphore,
}

impl Slurm {
    pub(crate) fn new(working_dir: PathBuf, conf_file: Option<PathBuf>, timeout: Millis) -> Self {
        Self { working_dir, conf_file, timeout, permits: Semaphore::new(CONCURRENCY) }
    }

    /// Returns the JSON of the user's jobs in all states, including finished jobs that `slurmctld` still remembers.
    pub(crate) async fn squeue(&self) -> Result<String, ProviderError> {
        // Older versions of Slurm ignore all options but `--json`, and so also list the jobs of other users. Newer ones
        // need `--all` to include jobs in hidden partitions.
        let mut command = self.command("squeue");
        command.args(["--json", "--me", "--all", "--states=all"]);
        self.run(command, "").await?.map_err(|stderr| command_error("squeue", &stderr))
    }

    /// Submits a job to `partitions`, or to the default partition if there are none.
    pub(crate) async fn sbatch(
        &self,
        job: &Submission,
        partitions: &[String],
        extra_options: &[&str],
    ) -> Result<Submitted, ProviderError> {
        let output = self.run_sbatch(job, partitions, extra_options).await?;
        Submitted::parse(&output)
            .ok_or_else(|| command_error("sbatch", &format!("it printed {output:?}, not the id of a job")))
    }

    /// Checks that Slurm would accept the job, and that `scancel` is installed.
    pub(crate) async fn dry_run(&self, job: &Submission) -> Result<(), ProviderError> {
        self.run_sbatch(job, &job.partitions, &["--test-only"]).await?;
        let mut command = self.command("scancel");
        command.arg("--version");
        self.run(command, "").await?.map_err(|stderr| command_error("scancel", &stderr))?;
        Ok(())
    }

    /// Runs `sbatch` with the job's script on standard input, and returns its output.
    async fn run_sbatch(
        &self,
        job: &Submission,
        partitions: &[String],
        extra_options: &[&str],
    ) -> Result<String, ProviderError> {
        let mut command = self.command("sbatch");
        command.arg("--parsable").args(&job.options).args(extra_options).envs(&job.environment);
        if !partitions.is_empty() {
            command.arg(format!("--partition={}", partitions.join(",")));
        }
        self.run(command, &job.script).await?.map_err(|stderr| submit_error(&stderr))
    }

    /// Cancels a job. Succeeds also if the job has just finished.
    pub(crate) async fn scancel(&self, id: &CloudId, cluster: Option<&str>) -> Result<(), ProviderError> {
        let mut command = self.command("scancel");
        if let Some(name) = cluster {
            command.arg(format!("--clusters={name}"));
        }
        command.arg(id.as_str());
        match self.run(command, "").await? {
            Ok(_) => Ok(()),
            Err(stderr) if stderr.contains("Invalid job id") || stderr.contains("already completing") => {
                Ok(())
            }
            Err(stderr) => Err(command_error("scancel", &stderr)),
        }
    }

    /// Prepares a command with a minimal environment and piped streams. Its process is killed on drop.
    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.env_clear();
        for name in INHERITED_VARIABLES {
            if let Some(value) = std::env::var_os(name) {
                command.env(name, value);
            }
        }
        if let Some(file) = &self.conf_file {
            command.env("SLURM_CONF", file);
        }
        command.current_dir(&self.working_dir);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        command
    }

    /// Runs a command with `input` on its standard input. The outer error means that it could not be run to completion.
    /// The inner result is its standard output on success, and its standard error on a non-zero exit status.
    async fn run(&self, mut command: Command, input: &str) -> Result<Result<String, String>, ProviderError> {
        let program = command.as_std().get_program().to_string_lossy().into_owned();
        let _permit =
            self.permits.acquire().await.map_err(|error| command_error(&program, &error.to_string()))?;
        let mut child = command.spawn().map_err(|error| {
            let dir = self.working_dir.display();
            let message = format!(
                "cannot run `{program}` in {dir}: {error}. Ostler needs Slurm's commands on its host"
            );
            ProviderError::new(FailureClass::Denied, "OSTLER-P802", message)
        })?;

        let timeout = Duration::from_millis(self.timeout.0);
        let output = match tokio::time::timeout(timeout, communicate(&mut child, input)).await {
            Ok(Ok(output)) => output,
            Ok(Err(error)) => return Err(command_error(&program, &error.to_string())),
            Err(_) => return Err(command_error(&program, &format!("no answer within {}", self.timeout))),
        };
        if output.status.success() {
            Ok(Ok(String::from_utf8_lossy(&output.stdout).into_owned()))
        } else {
            Ok(Err(String::from_utf8_lossy(&output.stderr).into_owned()))
        }
    }
}

/// Writes `input` to the child, reads its output, and waits for it to exit.
async fn communicate(child: &mut Child, input: &str) -> std::io::Result<Output> {
    if let Some(mut stdin) = child.stdin.take() {
        // The write fails if the command has already exited, and its standard error then has the reason.
        let _ = stdin.write_all(input.as_bytes()).await;
    }
    let (stdout, stderr) =
        tokio::try_join!(read_stdout(child.stdout.take()), read_stderr(child.stderr.take()))?;
    Ok(Output { status: child.wait().await?, stdout, stderr })
}

/// Reads all of standard output. Fails if it reaches [`OUTPUT_MAX`].
async fn read_stdout(stdout: Option<ChildStdout>) -> std::io::Result<Vec<u8>> {
    let mut output = Vec::new();
    if let Some(stdout) = stdout
        && stdout.take(OUTPUT_MAX).read_to_end(&mut output).await? as u64 == OUTPUT_MAX
    {
        return Err(std::io::Error::other(format!("more than {OUTPUT_MAX} bytes of output")));
    }
    Ok(output)
}

/// Reads the first 64 KiB of standard error.
async fn read_stderr(stderr: Option<ChildStderr>) -> std::io::Result<Vec<u8>> {
    let mut output = Vec::new();
    if let Some(stderr) = stderr {
        stderr.take(64 << 10).read_to_end(&mut output).await?;
    }
    Ok(output)
}

/// Returns the transient error for a failed command, with the last line of `details`.
fn command_error(program: &str, details: &str) -> ProviderError {
    let message = format!("`{program}` failed: {}", last_error_line(details));
    ProviderError::new(FailureClass::Transient, "OSTLER-P803", message)
}

/// Returns the last line of a command's error output, without a prefix such as `sbatch: error: `.
pub(crate) fn last_error_line(text: &str) -> String {
    let line = ostler_provider::last_line(text).unwrap_or_else(|| "no message".to_owned());
    line.rsplit_once("error: ").map_or(line.as_str(), |(_, message)| message).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_is_known_by_its_id_and_its_cluster() {
        let job =
            |cluster: Option<&str>| Some(Submitted { id: "7".into(), cluster: cluster.map(str::to_owned) });
        assert_eq!(Submitted::parse("You have 12 hours left\n7\nThank you\n"), job(None));
        assert_eq!(Submitted::parse("7;other\n"), job(Some("other")));
        assert_eq!(Submitted::parse("Submitted\n"), None);
    }
}
