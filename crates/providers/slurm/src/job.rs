//! Parses the output of `squeue --json`, and describes Slurm jobs as machines.
//!
//! Ostler recognises its jobs by the *tags* in their comment. These name the *site* (the installation of Ostler), the
//! workload (the cluster that the job joins), the pool and the launch token (the idempotency key of the launch). A
//! *refusal* is a pending reason which means that the job will not start in the normal course of waiting.

use crate::commands::last_error_line;
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, FailureClass, LaunchToken, Millis, TerminationNotice, Timestamp,
};
use ostler_provider::{LaunchSpec, ProviderError, tags};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// A job as `squeue --json` describes it. The field names are Slurm's, and their types differ between its versions.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Job {
    job_id: u64,
    job_state: States,
    /// Why the job is pending or has finished, such as `Resources` or `TimeLimit`.
    #[serde(default)]
    state_reason: Option<String>,
    /// When the job started or is expected to start, in seconds since the Unix epoch.
    #[serde(default)]
    start_time: Number,
    /// For a running job, when it reaches its time limit, in seconds since the Unix epoch.
    #[serde(default)]
    end_time: Number,
    /// The longest time that the job may run, in minutes.
    #[serde(default)]
    time_limit: Number,
    #[serde(default)]
    nodes: Option<String>,
    /// The partitions in which the job may start, separated by commas.
    #[serde(default)]
    partition: Option<String>,
    #[serde(default)]
    comment: Comment,
}

/// A job's state: one string in older versions of Slurm, and a list of the state and its flags in newer ones.
#[derive(Debug, Clone, Deserialize)]
#[serde(untagged)]
enum States {
    One(String),
    Several(Vec<String>),
}

/// A numeric field: a plain number in older versions of Slurm, and an object in newer ones.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(untagged)]
enum Number {
    Plain(u64),
    Tagged {
        set: bool,
        infinite: bool,
        number: u64,
    },
    #[default]
    None,
}

impl Number {
    /// Returns the value, or `None` if it is missing, unset, infinite or 0.
    fn get(&self) -> Option<u64> {
        match *self {
            Self::Plain(number) | Self::Tagged { set: true, infinite: false, number } if number > 0 => {
                Some(number)
            }
            _ => None,
        }
    }
}

/// A job's comment, in which Ostler stores its tags as JSON.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(untagged)]
enum Comment {
    Text(String),
    /// The form that Slurm's accounting uses.
    Object {
        job: String,
    },
    #[default]
    None,
}

impl Comment {
    /// Returns the tags in the comment. They are empty if the comment is not a JSON object of strings.
    fn tags(&self) -> BTreeMap<String, String> {
        let (Self::Text(text) | Self::Object { job: text }) = self else { return BTreeMap::new() };
        serde_json::from_str(text).unwrap_or_default()
    }
}

/// The jobs of one site in Slurm's queue.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    /// The jobs in order of submission, including finished ones.
    pub(crate) jobs: Vec<Job>,
    /// An error message for each job of the site that could not be parsed.
    pub(crate) skipped: Vec<String>,
}

/// The top level of the output of `squeue --json`.
#[derive(Deserialize)]
struct SqueueOutput {
    #[serde(default)]
    errors: Vec<Value>,
    jobs: Vec<Value>,
}

impl Queue {
    /// Parses the output of `squeue --json`, and keeps the jobs that are tagged with `site`.
    pub(crate) fn parse(output: &str, site: &str) -> Result<Self, ProviderError> {
        // A wrapper script around `squeue` may print its own lines before and after the JSON.
        let json_start: usize =
            output.split_inclusive('\n').take_while(|line| !line.starts_with('{')).map(str::len).sum();
        let mut deserializer = serde_json::Deserializer::from_str(&output[json_start..]);
        let parsed = SqueueOutput::deserialize(&mut deserializer).map_err(|error| {
            let message = format!(
                "`squeue --json` printed something unexpected: {error}. Ostler needs Slurm 21.08 or newer"
            );
            ProviderError::new(FailureClass::Transient, "OSTLER-P803", message)
        })?;

        // Errors count only if there are no jobs. Slurm 21.08 and 22.05 report a failed query with exit code 0 and no
        // jobs. Some later versions print all jobs, but add an error if they cannot get QOS names from `slurmdbd`.
        if parsed.jobs.is_empty()
            && let Some(error) = parsed.errors.first()
        {
            let texts: Vec<_> =
                ["description", "error"].into_iter().filter_map(|key| error[key].as_str()).collect();
            let message = format!("`squeue` failed: {}", last_error_line(&texts.join(": ")));
            return Err(ProviderError::new(FailureClass::Transient, "OSTLER-P803", message));
        }

        // Check the site first, so that an unrelated job in an unknown format is never reported.
        let mut queue = Self::default();
        for value in parsed.jobs {
            let comment = Comment::deserialize(&value["comment"]).unwrap_or_default();
            if comment.tags().get(tags::SITE).map(String::as_str) != Some(site) {
                continue;
            }
            match Job::deserialize(&value) {
                Ok(job) => queue.jobs.push(job),
                Err(error) => queue.skipped.push(format!("job {}: {error}", value["job_id"])),
            }
        }
        queue.jobs.sort_by_key(|job| job.job_id);
        Ok(queue)
    }

    /// Returns the jobs of a launch, except finished ones that Slurm refused to start. There is more than one only if
    /// Ostler crashed while it submitted the first.
    pub(crate) fn jobs_of_launch<'a>(&'a self, token: &LaunchToken) -> impl Iterator<Item = &'a Job> {
        let was_refused = |job: &Job| job.phase().is_none() && job.refusal().is_some();
        self.jobs.iter().filter(move |job| job.was_launched_by(token) && !was_refused(job))
    }

    pub(crate) fn job(&self, id: &CloudId) -> Option<&Job> {
        self.jobs.iter().find(|job| job.id() == *id)
    }
}

impl Job {
    pub(crate) fn id(&self) -> CloudId {
        CloudId::new(self.job_id.to_string())
    }

    fn has_state(&self, name: &str) -> bool {
        match &self.job_state {
            States::One(state) => state == name,
            States::Several(states) => states.iter().any(|state| state == name),
        }
    }

    fn was_launched_by(&self, token: &LaunchToken) -> bool {
        self.comment.tags().get(tags::TOKEN).map(String::as_str) == Some(token.as_str())
    }

    /// Maps the job's state to the phase of a machine. Returns `None` if the job has finished.
    pub(crate) fn phase(&self) -> Option<CloudPhase> {
        const TERMINAL_STATES: [&str; 10] = [
            "BOOT_FAIL",
            "CANCELLED",
            "COMPLETED",
            "DEADLINE",
            "FAILED",
            "NODE_FAIL",
            "OUT_OF_MEMORY",
            "PREEMPTED",
            "REVOKED",
            "TIMEOUT",
        ];
        // `COMPLETING` is a flag that can accompany a terminal state, so test it first.
        if self.has_state("COMPLETING") {
            Some(CloudPhase::Stopping)
        } else if TERMINAL_STATES.iter().any(|state| self.has_state(state)) {
            None
        } else if self.has_state("CONFIGURING") {
            Some(CloudPhase::Pending)
        } else if self.has_state("PENDING") || self.has_state("REQUEUED") {
            Some(CloudPhase::Queued)
        } else {
            Some(CloudPhase::Running)
        }
    }

    /// Returns the job's state and reason as Slurm names them, such as `PENDING, Resources`.
    pub(crate) fn status_text(&self) -> String {
        let states = match &self.job_state {
            States::One(state) => state.clone(),
            States::Several(states) => states.join(", "),
        };
        match self.state_reason.as_deref() {
            None | Some("" | "None") => states,
            Some(reason) => format!("{states}, {reason}"),
        }
    }

    /// Classifies the job's reason, if it means that the job cannot start, or only after other jobs of the account have
    /// finished. Returns `None` for ordinary waiting, such as `Resources` or `Priority`.
    pub(crate) fn refusal(&self) -> Option<FailureClass> {
        const QUOTA_PREFIXES: [&str; 4] = ["AccountingPolicy", "Assoc", "Max", "QOS"];
        let reason = self.state_reason.as_deref()?;
        match reason {
            "AccountNotAllowed"
            | "DependencyNeverSatisfied"
            | "InvalidAccount"
            | "InvalidQOS"
            | "JobHeldAdmin"
            | "JobHoldMaxRequeue"
            | "QOSNotAllowed"
            | "ReservationDeleted" => Some(FailureClass::Denied),
            "BadConstraints" | "MaxMemPerLimit" | "PartitionConfig" | "PartitionNodeLimit"
            | "PartitionTimeLimit" => Some(FailureClass::Permanent),
            "PartitionDown" | "PartitionInactive" => Some(FailureClass::OutOfCapacity),
            _ if QUOTA_PREFIXES.iter().any(|prefix| reason.starts_with(prefix)) => Some(FailureClass::Quota),
            _ => None,
        }
    }

    /// Returns the refusal of a queued job if it applies to all of the job's partitions. Slurm reports some limits only
    /// once the job reaches the front of the queue, so this can change long after the submission.
    pub(crate) fn blocked_in_all_partitions(&self) -> Option<FailureClass> {
        if self.phase() != Some(CloudPhase::Queued) {
            return None;
        }
        let class = self.refusal()?;

        // The queue shows the reason of only one partition. Permissions and quotas apply to the others too.
        let has_several_partitions = self.partition.as_ref().is_some_and(|names| names.contains(','));
        let applies_to_all =
            !has_several_partitions || matches!(class, FailureClass::Denied | FailureClass::Quota);
        applies_to_all.then_some(class)
    }

    /// Whether the job belongs to the same workload and pool as the launch.
    pub(crate) fn is_in_pool(&self, spec: &LaunchSpec) -> bool {
        let tags = self.comment.tags();
        let has_tag = |key, value: &str| tags.get(key).map(String::as_str) == Some(value);
        has_tag(tags::WORKLOAD, spec.workload.as_str()) && has_tag(tags::POOL, spec.offering.as_str())
    }

    /// Describes the job as a machine. `notice_period` is how long before its time limit it gets a termination notice.
    ///
    /// Returns `None` if the job has finished or belongs to another site, and `Some(Err)` if its tags are damaged.
    pub(crate) fn to_machine(
        &self,
        site: &str,
        notice_period: Millis,
        now: Timestamp,
    ) -> Option<Result<CloudInstance, String>> {
        let phase = self.phase()?;
        let tagged = match tags::read(site, &self.comment.tags())? {
            Ok(tagged) => tagged,
            Err(reason) => return Some(Err(format!("job {}: {reason}", self.job_id))),
        };

        // The start time of a queued job is only an estimate.
        let created_at =
            if phase == CloudPhase::Queued { None } else { self.start_time.get().map(from_unix_seconds) };
        let notice = if self.blocked_in_all_partitions().is_some() {
            let reason = format!("Slurm cannot start it ({})", self.status_text());
            Some(TerminationNotice { at: None, reason, is_request: false })
        } else if phase == CloudPhase::Running {
            self.time_limit_notice(notice_period, now)
        } else {
            None
        };

        Some(Ok(CloudInstance {
            id: self.id(),
            workload: tagged.workload,
            offering: tagged.offering,
            launched_for: Some(tagged.launched_for),
            kind: tagged.kind,
            phase,
            created_at,
            address: self.nodes.clone().unwrap_or_default(),
            notice,
            slice: None,
            in_named_group: false,
            joined_as: None,
            outdated: None,
            termination_blocker: None,
        }))
    }

    /// Returns a termination notice if the job is within `notice_period` of its time limit.
    fn time_limit_notice(&self, notice_period: Millis, now: Timestamp) -> Option<TerminationNotice> {
        let time_limit = Millis::secs(self.time_limit.get()? * 60);
        let ends_at = from_unix_seconds(self.end_time.get()?);

        // A machine with a notice is replaced, so limit the period to the last quarter of the job. A job of 20 minutes
        // gets its notice at most 5 minutes before the end.
        let notice_at = Timestamp(ends_at.0.saturating_sub(notice_period.0.min(time_limit.0 / 4)));
        if now < notice_at {
            return None;
        }
        Some(TerminationNotice {
            at: Some(ends_at),
            reason: format!("time limit of job {}", self.job_id),
            is_request: false,
        })
    }

    /// Returns the error for a job that Slurm has accepted but cannot start.
    pub(crate) fn cannot_start_error(&self, class: FailureClass) -> ProviderError {
        let message = format!(
            "Slurm accepts the job but cannot start it ({}). Check `partitions` and `options`, and the limits of the account",
            self.status_text()
        );
        ProviderError::new(class, "OSTLER-P804", message)
    }
}

fn from_unix_seconds(unix_time: u64) -> Timestamp {
    Timestamp(unix_time.saturating_mul(1000))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::submission::tests::spec;
    use serde_json::json;

    /// Parses the same job in the format of Slurm 22.05, and in that of newer versions.
    fn in_both_formats(state: &str, reason: &str, end: u64) -> [Job; 2] {
        let tags = tags::write("here", &spec(Value::Null), &"i.1".into()).expect("good tags");
        let comment = json!(tags).to_string();
        let number = |number: u64| json!({"set": true, "infinite": false, "number": number});
        let old = json!({"job_id": 7, "job_state": state, "state_reason": reason, "start_time": 1000, "end_time": end,
            "time_limit": 60, "nodes": "n1", "comment": comment});
        let new = json!({"job_id": 7, "job_state": [state], "state_reason": reason, "start_time": number(1000),
            "end_time": number(end), "time_limit": number(60), "nodes": "n1", "comment": {"job": comment, "system": ""}});
        [old, new].map(|job| {
            let foreign = json!({"job_id": 8, "comment": "of somebody else"});
            let Queue { mut jobs, skipped } =
                Queue::parse(&json!({"jobs": [foreign, job]}).to_string(), "here").expect("it is valid");
            assert_eq!((jobs.len(), skipped.len()), (1, 0));
            jobs.remove(0)
        })
    }

    /// A machine with a termination notice is replaced, so a short job must not have a notice from its start.
    #[test]
    fn the_end_of_a_job_is_announced_shortly_before() {
        for job in in_both_formats("RUNNING", "None", 4600) {
            let at = |now| {
                job.to_machine("here", Millis::secs(1_200), from_unix_seconds(now))
                    .expect("it is ours")
                    .expect("good tags")
            };
            assert_eq!(at(3699).notice, None);
            let notice = TerminationNotice {
                at: Some(from_unix_seconds(4600)),
                reason: "time limit of job 7".into(),
                is_request: false,
            };
            assert_eq!(at(3700).notice, Some(notice));
            assert_eq!(
                (at(0).phase, at(0).created_at, at(0).address.as_str()),
                (CloudPhase::Running, Some(from_unix_seconds(1000)), "n1")
            );
        }
    }

    #[test]
    fn reasons_decide_whether_a_job_may_wait() {
        let class = |state, reason| in_both_formats(state, reason, 0).map(|job| (job.phase(), job.refusal()));
        let queued = Some(CloudPhase::Queued);
        for (reason, refusal) in [
            ("Resources", None),
            ("Priority", None),
            ("PartitionTimeLimit", Some(FailureClass::Permanent)),
            ("AssocGrpCpuLimit", Some(FailureClass::Quota)),
            ("QOSMaxJobsPerUserLimit", Some(FailureClass::Quota)),
            ("AccountNotAllowed", Some(FailureClass::Denied)),
            ("MaxCpuPerAccount", Some(FailureClass::Quota)),
            ("MaxMemPerLimit", Some(FailureClass::Permanent)),
            ("JobHeldAdmin", Some(FailureClass::Denied)),
            ("ReservationDeleted", Some(FailureClass::Denied)),
        ] {
            assert_eq!(class("PENDING", reason), [(queued, refusal); 2], "{reason}");
        }
        assert_eq!(class("COMPLETING", "None")[0].0, Some(CloudPhase::Stopping));
        assert_eq!(class("TIMEOUT", "TimeLimit")[0].0, None);
    }

    #[test]
    fn errors_count_only_if_there_are_no_jobs() {
        let tags = tags::write("here", &spec(Value::Null), &"i.1".into()).expect("good tags");
        let own = json!({"job_id": 7, "job_state": ["RUNNING"], "comment": json!(tags).to_string()});
        let foreign = json!({"job_id": 8, "comment": "of somebody else"});
        let errors = json!([{"error": "Unable to connect to database", "source": "slurmdb_qos_get"}]);
        let count = |all: &[Value]| {
            Queue::parse(&json!({"errors": errors, "jobs": all}).to_string(), "here")
                .map(|queue| queue.jobs.len())
        };
        assert_eq!((count(&[own]), count(&[foreign])), (Ok(1), Ok(0)));
        let error = count(&[]).expect_err("the query has failed");
        assert!(error.message.contains("Unable to connect"), "{error}");
    }

    #[test]
    fn lines_around_the_json_are_skipped() {
        let Queue { jobs, .. } =
            Queue::parse("Welcome {you}\n{\n\"jobs\": []}\nGoodbye\n", "here").expect("it is valid");
        assert!(jobs.is_empty());
    }
}
