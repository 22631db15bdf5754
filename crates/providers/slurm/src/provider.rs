//! The provider contract on top of Slurm's queue.

use crate::map::{self, Job};
use crate::slurm::{Slurm, Submitted};
use crate::submission::{Submission, submission};
use async_trait::async_trait;
use ostler_config::SlurmConfig;
use ostler_model::{CloudId, CloudPhase, FailureClass, LaunchToken, Millis};
use ostler_provider::{Capabilities, DryRun, LaunchSpec, Listing, Provider, ProviderError, now};
use parking_lot::RwLock;
use std::fmt;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::Mutex;

/// Machines that are Slurm jobs.
pub struct SlurmProvider {
    config: SlurmConfig,
    slurm: Slurm,
    /// The newest look at the queue, and when it began.
    newest: Mutex<Option<(Instant, Arc<Queue>)>>,
    /// The same for those who cannot wait.
    known: RwLock<Arc<Queue>>,
}

impl fmt::Debug for SlurmProvider {
    /// Without the command, which may hold secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SlurmProvider").field("site", &self.config.site).finish_non_exhaustive()
    }
}

#[derive(Debug, Default)]
struct Queue {
    jobs: Vec<Job>,
    skipped: Vec<String>,
}

impl Queue {
    /// The jobs of a launch. There is more than one only if Ostler died while it submitted the first.
    fn of<'a>(&'a self, token: &LaunchToken) -> impl Iterator<Item = &'a Job> {
        let is_refused = |job: &Job| job.phase().is_none() && job.refusal().is_some();
        self.jobs.iter().filter(move |job| job.was_launched_by(token) && !is_refused(job))
    }

    fn job(&self, id: &CloudId) -> Option<&Job> {
        self.jobs.iter().find(|job| job.id() == *id)
    }
}

impl SlurmProvider {
    /// Runs no command yet.
    pub fn new(config: SlurmConfig) -> Self {
        let slurm = Slurm::new(config.working_dir.clone(), config.conf_file.clone(), config.timeout);
        Self { config, slurm, newest: Mutex::default(), known: RwLock::default() }
    }

    /// The queue as it is now. Callers at the same time share a look, since each one is work for `slurmctld`.
    async fn queue(&self) -> Result<Arc<Queue>, ProviderError> {
        let asked_at = Instant::now();
        let mut newest = self.newest.lock().await;
        if let Some((_, queue)) = newest.as_ref().filter(|(began_at, _)| *began_at > asked_at) {
            return Ok(queue.clone());
        }
        let began_at = Instant::now();
        let (jobs, skipped) = map::jobs(&self.slurm.squeue().await?, &self.config.site)?;
        let queue = Arc::new(Queue { jobs, skipped });
        *newest = Some((began_at, queue.clone()));
        *self.known.write() = queue.clone();
        Ok(queue)
    }

    /// The job that was submitted for a token, after cancelling those that were submitted twice.
    async fn submitted(&self, token: &LaunchToken) -> Result<Option<Job>, ProviderError> {
        let queue = self.queue().await?;
        let mut jobs = queue.of(token);
        let first = jobs.next().cloned();
        for double in jobs.filter(|job| job.phase().is_some()) {
            self.slurm.scancel(&double.id(), None).await?;
        }
        Ok(first)
    }

    /// With several partitions, the queue shows the reason of only one of them. Would the others take the job? Tried with a job that
    /// is cancelled long before it may begin.
    async fn fits_elsewhere(&self, job: &Submission) -> Result<bool, ProviderError> {
        for partition in job.partitions.iter().filter(|_| job.partitions.len() > 1) {
            let later = ["--begin=now+1hour", "--job-name=ostler-trial"];
            let Submitted { id, cluster } =
                self.slurm.sbatch(job, std::slice::from_ref(partition), &later).await?;
            let seen = self.queue().await;
            self.slurm.scancel(&id, cluster.as_deref()).await?;
            if seen?.job(&id).is_some_and(|job| job.refusal().is_none()) {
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
            // A launch looks, submits and looks again.
            answers_within: Millis(4 * self.config.timeout.0),
            appears_within: Millis(0),
            gone_within: self.config.gone_within,
            shows_tags: true,
            announces_ends: true,
            ..Capabilities::default()
        }
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let queue = self.queue().await?;
        let now = now();
        let mut listing = Listing { skipped: queue.skipped.clone(), ..Listing::default() };
        for job in &queue.jobs {
            match job.machine(&self.config.site, self.config.end_notice, now) {
                Some(Ok(machine)) => listing.instances.push(machine),
                Some(Err(reason)) => listing.skipped.push(reason),
                None => {}
            }
        }
        Ok(listing)
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let submission = submission(&self.config, spec, token)?;
        let job = match self.submitted(token).await? {
            Some(job) => job,
            None => {
                // Another job would be held, too.
                let queue = self.queue().await?;
                let held = queue.jobs.iter().filter(|job| job.is_of_pool(spec));
                if let Some((job, class)) = held.filter_map(|job| Some((job, job.held()?))).next() {
                    return Err(map::stuck(job, class));
                }
                let Submitted { id, cluster } =
                    self.slurm.sbatch(&submission, &submission.partitions, &[]).await?;
                let Some(job) = self.submitted(token).await? else {
                    self.slurm.scancel(&id, cluster.as_deref()).await?;
                    let message = match cluster {
                        Some(cluster) => format!(
                            "job {id} went to cluster {cluster}, where Ostler cannot see it. Remove `--clusters`, and set `conf_file` to that cluster's `slurm.conf`"
                        ),
                        None => format!(
                            "job {id} lost its comment, by which Ostler recognizes it. Slurm must keep `--comment`"
                        ),
                    };
                    return Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P805", message));
                };
                job
            }
        };
        match job.refusal().filter(|_| job.phase() == Some(CloudPhase::Queued)) {
            Some(class) if !self.fits_elsewhere(&submission).await? => {
                self.slurm.scancel(&job.id(), None).await?;
                Err(map::stuck(&job, class))
            }
            _ => Ok(job.id()),
        }
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        // Only jobs of this site, whatever the id says.
        let queue = self.queue().await?;
        match queue.job(id).and_then(Job::phase) {
            Some(CloudPhase::Queued | CloudPhase::Pending | CloudPhase::Running) => {
                self.slurm.scancel(id, None).await
            }
            Some(CloudPhase::Stopping) | None => Ok(()),
        }
    }

    async fn dry_run(&self, spec: &LaunchSpec) -> Result<DryRun, ProviderError> {
        let token = LaunchToken::of(&spec.instance, spec.attempt);
        self.slurm.dry_run(&submission(&self.config, spec, &token)?).await?;
        Ok(DryRun::Passed)
    }

    fn details(&self, id: &CloudId) -> Option<String> {
        let known = self.known.read().clone();
        let condition = known.job(id)?.condition();
        Some(format!("job {id}: {condition}; its output is in {}", self.config.working_dir.display()))
    }
}
