//! Implements [`Provider`] for Slurm: a launch submits a job, a termination cancels it, and a listing reads the queue.
//!
//! A *site* is one installation of Ostler. Its jobs carry the site and their launch token (the idempotency key of the
//! launch) in their comment. A job's *refusal* is a pending reason that ordinary waiting does not resolve, such as
//! `InvalidAccount` or a QOS limit.

use crate::commands::{Slurm, Submitted};
use crate::job::{Job, Queue};
use crate::submission::Submission;
use async_trait::async_trait;
use ostler_config::SlurmConfig;
use ostler_model::{CloudId, CloudPhase, FailureClass, LaunchToken, Millis};
use ostler_provider::{Capabilities, DryRun, LaunchSpec, Listing, Provider, ProviderError, now};
use parking_lot::RwLock;
use std::fmt;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::Mutex;

/// The provider whose machines are the Slurm jobs of one site.
pub struct SlurmProvider {
    config: SlurmConfig,
    slurm: Slurm,
    /// The result of the latest `squeue`. The lock is held while the command runs.
    last_poll: Mutex<Option<Poll>>,
    /// The queue of `last_poll`, for synchronous callers that cannot wait for that lock.
    cached_queue: RwLock<Arc<Queue>>,
}

impl fmt::Debug for SlurmProvider {
    /// Omits the configuration, whose command may contain secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SlurmProvider").field("site", &self.config.site).finish_non_exhaustive()
    }
}

/// One successful run of `squeue`.
struct Poll {
    started_at: Instant,
    queue: Arc<Queue>,
}

impl SlurmProvider {
    /// Creates the provider without running any command.
    pub fn new(config: SlurmConfig) -> Self {
        let slurm = Slurm::new(config.working_dir.clone(), config.conf_file.clone(), config.timeout);
        Self { config, slurm, last_poll: Mutex::default(), cached_queue: RwLock::default() }
    }

    /// Returns the result of a `squeue` that started after this call. Concurrent callers share one run, to reduce the
    /// load on `slurmctld`.
    async fn poll_queue(&self) -> Result<Arc<Queue>, ProviderError> {
        let requested_at = Instant::now();
        let mut last_poll = self.last_poll.lock().await;
        if let Some(poll) = last_poll.as_ref()
            && poll.started_at > requested_at
        {
            return Ok(poll.queue.clone());
        }

        let started_at = Instant::now();
        let queue = Arc::new(Queue::parse(&self.slurm.squeue().await?, &self.config.site)?);
        *last_poll = Some(Poll { started_at, queue: queue.clone() });
        *self.cached_queue.write() = queue.clone();
        Ok(queue)
    }

    /// Returns the first job that was submitted for a launch, and cancels any duplicates.
    async fn find_and_deduplicate(&self, token: &LaunchToken) -> Result<Option<Job>, ProviderError> {
        let queue = self.poll_queue().await?;
        let mut jobs = queue.jobs_of_launch(token);
        let first = jobs.next().cloned();
        for duplicate in jobs.filter(|job| job.phase().is_some()) {
            self.slurm.scancel(&duplicate.id(), None).await?;
        }
        Ok(first)
    }

    /// Submits the job of a launch, and returns it as the queue shows it.
    async fn submit(
        &self,
        submission: &Submission,
        spec: &LaunchSpec,
        token: &LaunchToken,
    ) -> Result<Job, ProviderError> {
        // If Slurm is blocking another job of the same pool, it would block this one too.
        let queue = self.poll_queue().await?;
        for job in queue.jobs.iter().filter(|job| job.is_in_pool(spec)) {
            if let Some(class) = job.blocked_in_all_partitions() {
                return Err(job.cannot_start_error(class));
            }
        }

        let Submitted { id, cluster } = self.slurm.sbatch(submission, &submission.partitions, &[]).await?;
        if let Some(job) = self.find_and_deduplicate(token).await? {
            return Ok(job);
        }

        // Ostler cannot find the job in the queue, so it would leak unless it is cancelled now.
        self.slurm.scancel(&id, cluster.as_deref()).await?;
        let message = match cluster {
            Some(cluster) => format!(
                "job {id} went to cluster {cluster}, where Ostler cannot see it. Remove `--clusters`, and set `conf_file` to that cluster's `slurm.conf`"
            ),
            None => format!(
                "job {id} lost its comment, by which Ostler recognizes it. Slurm must keep `--comment`"
            ),
        };
        Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P805", message))
    }

    /// Whether a job with several partitions could start in at least one of them. Returns `false` for a single
    /// partition.
    ///
    /// The queue shows the pending reason of only one partition. Each partition is therefore tested by submitting a
    /// copy of the job that may begin only in an hour, reading its pending reason, and cancelling it.
    async fn fits_another_partition(&self, submission: &Submission) -> Result<bool, ProviderError> {
        if submission.partitions.len() <= 1 {
            return Ok(false);
        }
        for partition in &submission.partitions {
            let trial_options = ["--begin=now+1hour", "--job-name=ostler-trial"];
            let Submitted { id, cluster } =
                self.slurm.sbatch(submission, std::slice::from_ref(partition), &trial_options).await?;

            // Cancel the trial job even if the queue cannot be read.
            let queue = self.poll_queue().await;
            self.slurm.scancel(&id, cluster.as_deref()).await?;
            if queue?.job(&id).is_some_and(|job| job.refusal().is_none()) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

#[async_trait]
impl Provider for SlurmProvider {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            joins_by_itself: true,
            // A typical launch runs four commands: `squeue` twice, `sbatch`, and `squeue` again.
            responds_within: Millis(4 * self.config.timeout.0),
            appears_within: Millis(0),
            gone_within: self.config.gone_within,
            shows_tags: true,
            has_termination_notices: true,
            ..Capabilities::default()
        }
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let queue = self.poll_queue().await?;
        let now = now();
        let mut listing = Listing { skipped: queue.skipped.clone(), ..Listing::default() };
        for job in &queue.jobs {
            match job.to_machine(&self.config.site, self.config.end_notice, now) {
                Some(Ok(machine)) => listing.instances.push(machine),
                Some(Err(reason)) => listing.skipped.push(reason),
                None => {}
            }
        }
        Ok(listing)
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let submission = Submission::new(&self.config, spec, token)?;
        let job = match self.find_and_deduplicate(token).await? {
            Some(job) => job,
            None => self.submit(&submission, spec, token).await?,
        };

        // Slurm also accepts jobs that it cannot start. Cancel such a job, so that the planner can use another pool.
        if job.phase() == Some(CloudPhase::Queued)
            && let Some(class) = job.refusal()
            && !self.fits_another_partition(&submission).await?
        {
            self.slurm.scancel(&job.id(), None).await?;
            return Err(job.cannot_start_error(class));
        }
        Ok(job.id())
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        // Look the job up first, so that a wrong id can never cancel a job outside this site.
        let queue = self.poll_queue().await?;
        match queue.job(id).and_then(Job::phase) {
            Some(CloudPhase::Queued | CloudPhase::Pending | CloudPhase::Running) => {
                self.slurm.scancel(id, None).await
            }
            Some(CloudPhase::Stopping) | None => Ok(()),
        }
    }

    async fn dry_run(&self, spec: &LaunchSpec) -> Result<DryRun, ProviderError> {
        let token = LaunchToken::from_attempt(&spec.instance, spec.attempt);
        self.slurm.dry_run(&Submission::new(&self.config, spec, &token)?).await?;
        Ok(DryRun::Passed)
    }

    fn details(&self, id: &CloudId) -> Option<String> {
        let queue = self.cached_queue.read().clone();
        let status = queue.job(id)?.status_text();
        Some(format!("job {id}: {status}; its output is in {}", self.config.working_dir.display()))
    }
}
