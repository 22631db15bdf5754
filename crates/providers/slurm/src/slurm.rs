//! Slurm's commands, with limits on their time and output.

use crate::map;
use crate::submission::{Submission, submit_error};
use ostler_model::{CloudId, FailureClass, Millis};
use ostler_provider::ProviderError;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{ChildStdout, Command};
use tokio::sync::Semaphore;

/// Commands at the same time: `slurmctld` has to serve others, too.
const AT_ONCE: usize = 8;
/// A queue of 50,000 jobs has about 170 MB.
const OUTPUT_MAX: u64 = 512 << 20;
/// Of Ostler's own environment, which may hold credentials, a job gets what a login would give it, and Slurm's commands find their cluster.
const PASSED_ON: [&str; 11] =
    ["HOME", "LANG", "LC_ALL", "LC_CTYPE", "LOGNAME", "PATH", "SHELL", "SLURM_CONF", "TMPDIR", "TZ", "USER"];

/// A job that `sbatch` has accepted.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Submitted {
    pub(crate) id: CloudId,
    /// Set if the options chose a cluster. The same id means another job in each cluster.
    pub(crate) cluster: Option<String>,
}

impl Submitted {
    /// Reads `ID` or `ID;CLUSTER`, among whatever a site's wrapper around `sbatch` prints.
    fn read(output: &str) -> Option<Self> {
        output.lines().rev().map(str::trim).find_map(|line| {
            let (id, cluster) =
                line.split_once(';').map_or((line, None), |(id, cluster)| (id, Some(cluster)));
            let is_id = !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_digit());
            is_id.then(|| Self { id: CloudId::new(id), cluster: cluster.map(str::to_owned) })
        })
    }
}

#[derive(Debug)]
pub(crate) struct Slurm {
    working_dir: PathBuf,
    conf_file: Option<PathBuf>,
    timeout: Millis,
    running: Semaphore,
}

impl Slurm {
    pub(crate) fn new(working_dir: PathBuf, conf_file: Option<PathBuf>, timeout: Millis) -> Self {
        Self { working_dir, conf_file, timeout, running: Semaphore::new(AT_ONCE) }
    }

    /// Every job that `slurmctld` knows.
    pub(crate) async fn squeue(&self) -> Result<String, ProviderError> {
        // Newer versions leave out the jobs of others; older ones ignore the options beside `--json`. Without `--all`, newer ones also
        // leave out our own jobs in hidden partitions.
        let mut command = self.command("squeue");
        command.args(["--json", "--me", "--all", "--states=all"]);
        self.run(command, "").await?.map_err(|error| failed("squeue", &error))
    }

    pub(crate) async fn sbatch(
        &self,
        job: &Submission,
        partitions: &[String],
        more: &[&str],
    ) -> Result<Submitted, ProviderError> {
        let output = self.submit(job, partitions, more).await?;
        Submitted::read(&output)
            .ok_or_else(|| failed("sbatch", &format!("it printed {output:?}, not the id of a job")))
    }

    /// Asks whether Slurm would accept the job, and whether it could be cancelled from here.
    pub(crate) async fn dry_run(&self, job: &Submission) -> Result<(), ProviderError> {
        self.submit(job, &job.partitions, &["--test-only"]).await?;
        let mut command = self.command("scancel");
        command.arg("--version");
        self.run(command, "").await?.map(drop).map_err(|error| failed("scancel", &error))
    }

    async fn submit(
        &self,
        job: &Submission,
        partitions: &[String],
        more: &[&str],
    ) -> Result<String, ProviderError> {
        let mut command = self.command("sbatch");
        command.arg("--parsable").args(&job.options).args(more).envs(&job.environment);
        if !partitions.is_empty() {
            command.arg(format!("--partition={}", partitions.join(",")));
        }
        self.run(command, &job.script).await?.map_err(|error| submit_error(&error))
    }

    pub(crate) async fn scancel(&self, id: &CloudId, cluster: Option<&str>) -> Result<(), ProviderError> {
        let mut command = self.command("scancel");
        command.args(cluster.map(|name| format!("--clusters={name}"))).arg(id.as_str());
        match self.run(command, "").await? {
            // It may have ended just now.
            Err(error) if !error.contains("Invalid job id") && !error.contains("already completing") => {
                Err(failed("scancel", &error))
            }
            _ => Ok(()),
        }
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        let passed_on = PASSED_ON.iter().filter_map(|name| Some((name, std::env::var_os(name)?)));
        command.env_clear().envs(passed_on);
        command.envs(self.conf_file.as_ref().map(|file| ("SLURM_CONF", file))).current_dir(&self.working_dir);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        command
    }

    /// What a command prints, or what it says when it fails.
    async fn run(&self, mut command: Command, input: &str) -> Result<Result<String, String>, ProviderError> {
        let program = command.as_std().get_program().to_string_lossy().into_owned();
        let _slot = self.running.acquire().await.map_err(|error| failed(&program, &error.to_string()))?;
        let mut child = command.spawn().map_err(|error| {
            let dir = self.working_dir.display();
            let message = format!(
                "cannot run `{program}` in {dir}: {error}. Ostler needs Slurm's commands on its host"
            );
            ProviderError::new(FailureClass::Denied, "OSTLER-P802", message)
        })?;
        let talk = async {
            let (stdin, stdout, stderr) = (child.stdin.take(), child.stdout.take(), child.stderr.take());
            if let Some(mut stdin) = stdin {
                let _ = stdin.write_all(input.as_bytes()).await; // it may have ended already, and says why
            }
            let errors = async {
                let mut text = Vec::new();
                if let Some(stderr) = stderr {
                    stderr.take(64 << 10).read_to_end(&mut text).await?;
                }
                Ok(text)
            };
            let (output, errors) = tokio::try_join!(read(stdout), errors)?;
            Ok::<_, std::io::Error>((child.wait().await?, output, errors))
        };
        let limit = Duration::from_millis(self.timeout.0);
        let ended = tokio::time::timeout(limit, talk).await;
        let ended = ended.map_err(|_| failed(&program, &format!("no answer within {}", self.timeout)))?;
        let (status, output, errors) = ended.map_err(|error| failed(&program, &error.to_string()))?;
        let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
        Ok(if status.success() { Ok(text(output)) } else { Err(text(errors)) })
    }
}

async fn read(stdout: Option<ChildStdout>) -> std::io::Result<Vec<u8>> {
    let mut output = Vec::new();
    if let Some(stdout) = stdout
        && stdout.take(OUTPUT_MAX).read_to_end(&mut output).await? as u64 == OUTPUT_MAX
    {
        return Err(std::io::Error::other(format!("more than {OUTPUT_MAX} bytes of output")));
    }
    Ok(output)
}

fn failed(program: &str, why: &str) -> ProviderError {
    let message = format!("`{program}` failed: {}", map::last_line(why));
    ProviderError::new(FailureClass::Transient, "OSTLER-P803", message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_is_known_by_its_id_and_its_cluster() {
        let job =
            |cluster: Option<&str>| Some(Submitted { id: "7".into(), cluster: cluster.map(str::to_owned) });
        assert_eq!(Submitted::read("You have 12 hours left\n7\nThank you\n"), job(None));
        assert_eq!(Submitted::read("7;other\n"), job(Some("other")));
        assert_eq!(Submitted::read("Submitted\n"), None);
    }
}
