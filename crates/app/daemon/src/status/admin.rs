//! What the admin token allows: actions, and the logs of machines.

use crate::clock::now;
use crate::status::status_store::StatusStore;
use async_trait::async_trait;
use ostler_console::explain::LogEnd;
use ostler_console::{ActionError, Admin, Line};
use ostler_model::{InstanceId, Millis, Timestamp, WorkloadId};
use ostler_planner::{Action, Vocabulary};
use ostler_workload::Outcome;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::oneshot;

/// Actions that wait for the main loop. People confirm one at a time.
pub(crate) const ACTIONS_MAX: usize = 16;
/// An action waits for the plan in progress, which takes seconds in the largest clusters.
const PATIENCE: Millis = Millis::secs(20);

/// An action on its way to the engine.
#[derive(Debug)]
pub(crate) struct ActionRequest {
    pub(crate) workload: WorkloadId,
    pub(crate) action: Action,
    pub(crate) give_up_at: Timestamp,
    pub(crate) answer: oneshot::Sender<Outcome>,
}

#[async_trait]
impl Admin for StatusStore {
    async fn act(&self, workload: WorkloadId, action: Action) -> Result<(), ActionError> {
        let unknown = || ActionError::Impossible("there is no such workload".to_owned());
        let kind = self.connections.workload(&workload).ok_or_else(unknown)?.kind;
        let line = Line::note(&action.note(), Vocabulary::of_kind(kind), now()).of(&workload, now());
        let (answer, answered) = oneshot::channel();
        let request = ActionRequest { workload, action, give_up_at: now() + PATIENCE, answer };
        self.actions.try_send(request).map_err(|_| ActionError::Unconfirmed)?;
        match tokio::time::timeout(Duration::from_millis(PATIENCE.0), answered).await {
            Ok(Ok(Outcome::Accepted)) => {
                tracing::info!(workload = %line.workload, subject = %line.subject, "{} [{}]", line.message, line.code);
                self.show(line);
                Ok(())
            }
            Ok(Ok(Outcome::Refused(why))) => Err(ActionError::Impossible(why)),
            _ => Err(ActionError::Unconfirmed),
        }
    }

    /// The status shows only the maximum that an earlier cap has left, so the configured one is compared here.
    fn warning(&self, workload: &WorkloadId, action: &Action) -> Option<String> {
        let Action::Cap { pool: offering, max: cap } = action else { return None };
        let setups = self.connections.setups();
        let setup = setups.iter().find(|setup| setup.workload == *workload)?;
        let max = setup.offerings.iter().filter(|one| offering.selects(one)).map(|one| one.max).max();
        let Some(max) = max else {
            return Some("the cap has no effect, because the pool has no such offering".to_owned());
        };
        (*cap > max).then(|| format!("the cap has no effect, because the configured maximum is {max}"))
    }

    fn log(&self, workload: &WorkloadId, instance: &InstanceId) -> Option<LogEnd> {
        let record = self.record(workload, instance)?;
        let context = self.connections.launch_context(workload, &record.pool)?;
        let log = LogEnd::read(context.provider.log_file(&record.cloud?)?)?;
        let lines = log.lines.into_iter().map(|line| without_secrets(line, &context.environment));
        Some(LogEnd { lines: lines.collect(), path: log.path })
    }
}

/// A start command may print the credentials that Ostler gave it.
fn without_secrets(line: String, environment: &BTreeMap<String, String>) -> String {
    let is_secret = |name: &str| {
        ["TOKEN", "SECRET", "PASSWORD", "KEY"].iter().any(|word| name.to_uppercase().contains(word))
    };
    let secrets = environment.iter().filter(|(name, value)| is_secret(name) && !value.is_empty());
    secrets.fold(line, |line, (_, secret)| line.replace(secret, "[hidden]"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_log_does_not_show_the_token_of_the_cluster() {
        let environment = [("RAY_AUTH_TOKEN", "s3cret"), ("RAY_ADDRESS", "head:6379"), ("KEY", "")];
        let environment = environment.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let line = super::without_secrets("joining head:6379 with s3cret".to_owned(), &environment);
        assert_eq!(line, "joining head:6379 with [hidden]");
    }
}
