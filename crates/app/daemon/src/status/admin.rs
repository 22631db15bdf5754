//! Implements the parts of the HTTP API that require the admin token: operators' actions, such as draining a node or
//! capping a pool (lowering its maximum), and reading the log of a machine. An action is queued for the main loop, and
//! succeeds once the engine has committed it to the store.

use crate::clock::now;
use crate::status::status_store::StatusStore;
use async_trait::async_trait;
use ostler_console::explain::LogTail;
use ostler_console::{ActionError, Admin, PlanMessage};
use ostler_model::{InstanceId, Millis, Timestamp, WorkloadId};
use ostler_planner::{Action, Vocabulary};
use ostler_workload::Outcome;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::oneshot;

/// The most actions that wait for the main loop. Few are enough, because people confirm actions one at a time.
pub(crate) const ACTIONS_MAX: usize = 16;
/// How long an action may take. It has to wait for the plan in progress, which takes seconds in the largest clusters.
const ACTION_TIMEOUT: Millis = Millis::secs(20);

/// An operator's action on its way to the engine.
#[derive(Debug)]
pub(crate) struct ActionRequest {
    pub(crate) workload: WorkloadId,
    pub(crate) action: Action,
    /// When the caller stops waiting. The engine does not carry out the action after that.
    pub(crate) deadline: Timestamp,
    pub(crate) reply: oneshot::Sender<Outcome>,
}

#[async_trait]
impl Admin for StatusStore {
    async fn execute(&self, workload: WorkloadId, action: Action) -> Result<(), ActionError> {
        let Some(kind) = self.connections.workload(&workload).map(|client| client.kind) else {
            return Err(ActionError::Impossible("there is no such workload".to_owned()));
        };
        let line = PlanMessage::from_note(&action.note(), Vocabulary::from_kind(kind), now())
            .into_journal_line(&workload, now());

        let (reply, response) = oneshot::channel();
        let request = ActionRequest { workload, action, deadline: now() + ACTION_TIMEOUT, reply };
        self.actions.try_send(request).map_err(|_| ActionError::Unconfirmed)?;

        match tokio::time::timeout(Duration::from_millis(ACTION_TIMEOUT.0), response).await {
            Ok(Ok(Outcome::Accepted)) => {
                tracing::info!(workload = %line.workload, subject = %line.subject, "{} [{}]", line.message, line.code);
                self.add_recent_line(line);
                Ok(())
            }
            Ok(Ok(Outcome::Refused(why))) => Err(ActionError::Impossible(why)),
            _ => Err(ActionError::Unconfirmed),
        }
    }

    /// Warns of a cap that would have no effect. The caller cannot tell that from the status, whose maximum may already
    /// be lowered by an earlier cap, so the cap is compared with the configured maximum here.
    fn warning(&self, workload: &WorkloadId, action: &Action) -> Option<String> {
        let Action::Cap { pool, max: cap } = action else { return None };
        let config = self.connections.config()?;
        let workload = config.workloads.iter().find(|configured| configured.id == *workload)?;

        let named = workload.offering(&pool.as_str().into());
        let capped =
            workload.offerings.iter().chain(&named).filter(|configured| pool.selects(&configured.offering));
        let Some(max) = capped.map(|configured| configured.offering.max).max() else {
            return Some("the cap has no effect, because the pool has no such offering".to_owned());
        };
        (*cap > max).then(|| format!("the cap has no effect, because the configured maximum is {max}"))
    }

    /// Reads the end of a machine's log file, with secrets redacted. `None` if its provider keeps no such file.
    fn log(&self, workload: &WorkloadId, instance: &InstanceId) -> Option<LogTail> {
        let record = self.instance_report(workload, instance)?;
        let context = self.connections.launch_context(workload, &record.offering)?;
        // `cloud` is the provider's id of the machine, which a launch in progress does not have yet.
        let log = LogTail::read(context.provider.log_file(&record.cloud?)?)?;
        let lines = log.lines.into_iter().map(|line| redact_secrets(line, &context.environment));
        Some(LogTail { lines: lines.collect(), path: log.path })
    }
}

/// Hides the values of those variables of `environment` whose names suggest a secret. A machine's start command may
/// print the credentials that Ostler gave it.
fn redact_secrets(mut line: String, environment: &BTreeMap<String, String>) -> String {
    for (name, value) in environment {
        let is_secret =
            ["TOKEN", "SECRET", "PASSWORD", "KEY"].iter().any(|word| name.to_uppercase().contains(word));
        if is_secret && !value.is_empty() {
            line = line.replace(value, "[hidden]");
        }
    }
    line
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_log_does_not_show_the_token_of_the_cluster() {
        let environment = [("RAY_AUTH_TOKEN", "s3cret"), ("RAY_ADDRESS", "head:6379"), ("KEY", "")];
        let environment = environment.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let line = super::redact_secrets("joining head:6379 with s3cret".to_owned(), &environment);
        assert_eq!(line, "joining head:6379 with [hidden]");
    }
}
