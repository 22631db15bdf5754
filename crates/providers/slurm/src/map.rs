//! Jobs as the queue describes them, translated to machines. Pure.

use ostler_model::{
    CloudId, CloudInstance, CloudPhase, EndNotice, FailureClass, LaunchToken, Millis, Timestamp,
};
use ostler_provider::{LaunchSpec, ProviderError, tags};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// A job of this site, as `squeue --json` describes it. Newer versions of Slurm write some values in another way.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Job {
    job_id: u64,
    job_state: States,
    #[serde(default)]
    state_reason: Option<String>,
    #[serde(default)]
    start_time: Number,
    #[serde(default)]
    end_time: Number,
    /// In minutes.
    #[serde(default)]
    time_limit: Number,
    #[serde(default)]
    nodes: Option<String>,
    /// Those in which it may start, separated by commas.
    #[serde(default)]
    partition: Option<String>,
    #[serde(default)]
    comment: Comment,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(untagged)]
enum States {
    One(String),
    Several(Vec<String>),
}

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
    fn get(&self) -> Option<u64> {
        match self {
            Self::Plain(number) | Self::Tagged { set: true, infinite: false, number } => Some(*number),
            _ => None,
        }
        .filter(|number| *number > 0)
    }
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(untagged)]
enum Comment {
    Text(String),
    /// As Slurm's accounting writes it.
    Object {
        job: String,
    },
    #[default]
    None,
}

impl Comment {
    fn tags(&self) -> BTreeMap<String, String> {
        let (Self::Text(text) | Self::Object { job: text }) = self else { return BTreeMap::new() };
        serde_json::from_str(text).unwrap_or_default()
    }
}

/// The jobs of this site, ended ones too, in the order in which they were submitted; and the records that cannot be understood.
pub(crate) fn jobs(output: &str, site: &str) -> Result<(Vec<Job>, Vec<String>), ProviderError> {
    #[derive(Deserialize)]
    struct Answer {
        #[serde(default)]
        errors: Vec<Value>,
        jobs: Vec<Value>,
    }
    // A site's wrapper around the command may print lines of its own.
    let before: usize =
        output.split_inclusive('\n').take_while(|line| !line.starts_with('{')).map(str::len).sum();
    let answer =
        Answer::deserialize(&mut serde_json::Deserializer::from_str(&output[before..])).map_err(|error| {
            let message = format!(
                "`squeue --json` printed something unexpected: {error}. Ostler needs Slurm 21.08 or newer"
            );
            ProviderError::new(FailureClass::Transient, "OSTLER-P803", message)
        })?;
    // Slurm 21.08 and 22.05 report a failed query with exit code 0 and no jobs. Some later versions print all jobs, and add an error
    // if they cannot ask the accounting daemon for the names of their QOS.
    if let Some(error) = answer.errors.first().filter(|_| answer.jobs.is_empty()) {
        let texts = ["description", "error"].into_iter().filter_map(|key| error[key].as_str());
        let message = format!("`squeue` failed: {}", last_line(&texts.collect::<Vec<_>>().join(": ")));
        return Err(ProviderError::new(FailureClass::Transient, "OSTLER-P803", message));
    }
    let (mut jobs, mut skipped) = (Vec::new(), Vec::new());
    for value in answer.jobs {
        let comment = Comment::deserialize(&value["comment"]).unwrap_or_default();
        if comment.tags().get(tags::SITE).map(String::as_str) != Some(site) {
            continue;
        }
        match Job::deserialize(&value) {
            Ok(job) => jobs.push(job),
            Err(error) => skipped.push(format!("job {}: {error}", value["job_id"])),
        }
    }
    jobs.sort_by_key(|job| job.job_id);
    Ok((jobs, skipped))
}

impl Job {
    pub(crate) fn id(&self) -> CloudId {
        CloudId::new(self.job_id.to_string())
    }

    fn is(&self, state: &str) -> bool {
        match &self.job_state {
            States::One(one) => one == state,
            States::Several(all) => all.iter().any(|one| one == state),
        }
    }

    pub(crate) fn was_launched_by(&self, token: &LaunchToken) -> bool {
        self.comment.tags().get(tags::TOKEN).map(String::as_str) == Some(token.as_str())
    }

    /// `None` once it has ended.
    pub(crate) fn phase(&self) -> Option<CloudPhase> {
        const ENDED: [&str; 10] = [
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
        match () {
            () if self.is("COMPLETING") => Some(CloudPhase::Stopping),
            () if ENDED.iter().any(|state| self.is(state)) => None,
            () if self.is("CONFIGURING") => Some(CloudPhase::Pending),
            () if self.is("PENDING") || self.is("REQUEUED") => Some(CloudPhase::Queued),
            () => Some(CloudPhase::Running),
        }
    }

    /// Why it waits or ended, in Slurm's words.
    pub(crate) fn condition(&self) -> String {
        let states = match &self.job_state {
            States::One(one) => one.clone(),
            States::Several(all) => all.join(", "),
        };
        match self.state_reason.as_deref() {
            None | Some("" | "None") => states,
            Some(reason) => format!("{states}, {reason}"),
        }
    }

    /// Why the job will never start, or only when other jobs of the account end.
    pub(crate) fn refusal(&self) -> Option<FailureClass> {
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
            _ if ["AccountingPolicy", "Assoc", "Max", "QOS"]
                .iter()
                .any(|start| reason.starts_with(start)) =>
            {
                Some(FailureClass::Quota)
            }
            _ => None,
        }
    }

    /// The refusal of a job that was accepted and then held: Slurm names some limits only when it would be the job's turn. Of several
    /// partitions, the queue shows the reason of one, so only what holds for all of them counts.
    pub(crate) fn held(&self) -> Option<FailureClass> {
        let has_others = self.partition.as_ref().is_some_and(|names| names.contains(','));
        let for_all =
            |class: &FailureClass| !has_others || matches!(class, FailureClass::Denied | FailureClass::Quota);
        self.refusal().filter(for_all).filter(|_| self.phase() == Some(CloudPhase::Queued))
    }

    pub(crate) fn is_of_pool(&self, spec: &LaunchSpec) -> bool {
        let tags = self.comment.tags();
        let is = |key, value: &str| tags.get(key).map(String::as_str) == Some(value);
        is(tags::WORKLOAD, spec.workload.as_str()) && is(tags::POOL, spec.pool.as_str())
    }

    /// The machine, unless it has ended. `notice` is how long before its time limit the end is announced.
    pub(crate) fn machine(
        &self,
        site: &str,
        notice: Millis,
        now: Timestamp,
    ) -> Option<Result<CloudInstance, String>> {
        let phase = self.phase()?;
        let tagged = match tags::read(site, &self.comment.tags())? {
            Ok(tagged) => tagged,
            Err(reason) => return Some(Err(format!("job {}: {reason}", self.job_id))),
        };
        let started = self.start_time.get().filter(|_| phase != CloudPhase::Queued);
        let end = || self.end(notice, now).filter(|_| phase == CloudPhase::Running);
        let held = |_| EndNotice {
            at: None,
            reason: format!("Slurm cannot start it ({})", self.condition()),
            is_request: false,
        };
        Some(Ok(CloudInstance {
            id: self.id(),
            workload: tagged.workload,
            pool: tagged.pool,
            launched_for: Some(tagged.launched_for),
            kind: tagged.kind,
            phase,
            created_at: started.map(seconds),
            address: self.nodes.clone().unwrap_or_default(),
            notice: self.held().map(held).or_else(end),
            slice: None,
            in_named_group: false,
            joined_as: None,
            outdated: None,
            cannot_end: None,
        }))
    }

    /// The end at the time limit. It is announced in the last quarter of the job's time at the earliest: a machine whose end is
    /// announced is replaced.
    fn end(&self, notice: Millis, now: Timestamp) -> Option<EndNotice> {
        let (limit, end) = (Millis::secs(self.time_limit.get()? * 60), seconds(self.end_time.get()?));
        let announced_at = Timestamp(end.0.saturating_sub(notice.0.min(limit.0 / 4)));
        Some(EndNotice {
            at: Some(end),
            reason: format!("time limit of job {}", self.job_id),
            is_request: false,
        })
        .filter(|_| now >= announced_at)
    }
}

fn seconds(since_1970: u64) -> Timestamp {
    Timestamp(since_1970.saturating_mul(1000))
}

/// A job that was accepted but cannot start.
pub(crate) fn stuck(job: &Job, class: FailureClass) -> ProviderError {
    let message = format!(
        "Slurm accepts the job but cannot start it ({}). Check `partitions` and `options`, and the limits of the account",
        job.condition()
    );
    ProviderError::new(class, "OSTLER-P804", message)
}

/// The last line of what a program says, without its name.
pub(crate) fn last_line(text: &str) -> String {
    let last = ostler_provider::last_line(text).unwrap_or_else(|| "no message".to_owned());
    last.rsplit_once("error: ").map_or(last.as_str(), |(_, message)| message).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::submission::tests::spec;
    use serde_json::json;

    /// One job as Slurm 22.05 and as newer versions describe it.
    fn both(state: &str, reason: &str, end: u64) -> [Job; 2] {
        let tags = tags::write("here", &spec(Value::Null), &"i.1".into()).expect("good tags");
        let comment = json!(tags).to_string();
        let number = |number: u64| json!({"set": true, "infinite": false, "number": number});
        let old = json!({"job_id": 7, "job_state": state, "state_reason": reason, "start_time": 1000, "end_time": end,
            "time_limit": 60, "nodes": "n1", "comment": comment});
        let new = json!({"job_id": 7, "job_state": [state], "state_reason": reason, "start_time": number(1000),
            "end_time": number(end), "time_limit": number(60), "nodes": "n1", "comment": {"job": comment, "system": ""}});
        [old, new].map(|job| {
            let foreign = json!({"job_id": 8, "comment": "of somebody else"});
            let (mut jobs, skipped) =
                jobs(&json!({"jobs": [foreign, job]}).to_string(), "here").expect("it is valid");
            assert_eq!((jobs.len(), skipped.len()), (1, 0));
            jobs.remove(0)
        })
    }

    /// A machine whose end is announced is replaced, so a short job must not be announced from its start.
    #[test]
    fn the_end_of_a_job_is_announced_shortly_before() {
        for job in both("RUNNING", "None", 4600) {
            let at = |now| {
                job.machine("here", Millis::secs(1_200), seconds(now))
                    .expect("it is ours")
                    .expect("good tags")
            };
            assert_eq!(at(3699).notice, None);
            let notice = EndNotice {
                at: Some(seconds(4600)),
                reason: "time limit of job 7".into(),
                is_request: false,
            };
            assert_eq!(at(3700).notice, Some(notice));
            assert_eq!(
                (at(0).phase, at(0).created_at, at(0).address.as_str()),
                (CloudPhase::Running, Some(seconds(1000)), "n1")
            );
        }
    }

    #[test]
    fn reasons_decide_whether_a_job_may_wait() {
        let class = |state, reason| both(state, reason, 0).map(|job| (job.phase(), job.refusal()));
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
    fn errors_fail_only_an_answer_without_jobs() {
        let tags = tags::write("here", &spec(Value::Null), &"i.1".into()).expect("good tags");
        let own = json!({"job_id": 7, "job_state": ["RUNNING"], "comment": json!(tags).to_string()});
        let foreign = json!({"job_id": 8, "comment": "of somebody else"});
        let errors = json!([{"error": "Unable to connect to database", "source": "slurmdb_qos_get"}]);
        let count = |all: &[Value]| {
            jobs(&json!({"errors": errors, "jobs": all}).to_string(), "here").map(|(jobs, _)| jobs.len())
        };
        assert_eq!((count(&[own]), count(&[foreign])), (Ok(1), Ok(0)));
        let error = count(&[]).expect_err("the query has failed");
        assert!(error.message.contains("Unable to connect"), "{error}");
    }

    #[test]
    fn lines_around_the_answer_are_skipped() {
        let (jobs, _) = jobs("Welcome {you}\n{\n\"jobs\": []}\nGoodbye\n", "here").expect("it is valid");
        assert!(jobs.is_empty());
    }
}
