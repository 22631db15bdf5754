//! The JSON protocol between Ostler and a user's command or webhook: builds requests, and parses responses.
//!
//! Ostler passes tags to `launch`, and recognises its machines when `list` returns them. The tags name the `site` (this
//! installation of Ostler), the workload (the cluster), the pool, and the launch token (the idempotency key of the
//! launch).

use ostler_model::{
    CloudId, CloudInstance, CloudPhase, FailureClass, LaunchToken, NodeKind, TerminationNotice, Timestamp,
};
use ostler_provider::{LaunchSpec, ProviderError, one_line, tags};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// A listing with more machines than this is rejected.
const MACHINES_MAX: usize = 50_000;

/// The request of `launch`.
pub(crate) fn launch_request(
    spec: &LaunchSpec,
    token: &LaunchToken,
    tags: &BTreeMap<String, String>,
) -> String {
    let mut request = json!({
        "token": token.as_str(),
        "workload": spec.workload,
        "pool": spec.offering,
        "kind": if spec.kind == NodeKind::Head { "head" } else { "worker" },
        "instance_type": spec.instance_type,
        "resources": spec.resources,
        "labels": spec.labels,
        "template": spec.template,
        "environment": spec.environment,
        "tags": tags,
    });

    // The user's program may reject unknown fields, so omit empty lists of taints.
    for (key, taints) in [("taints", &spec.taints.permanent), ("startup_taints", &spec.taints.startup)] {
        if !taints.is_empty() {
            request[key] = taints.iter().map(ToString::to_string).collect();
        }
    }
    request.to_string()
}

/// The request of `terminate`.
pub(crate) fn terminate_request(machine: &CloudInstance) -> String {
    json!({"id": machine.id, "workload": machine.workload, "pool": machine.offering}).to_string()
}

/// Parses the response of `launch`, which holds the id of the new machine.
pub(crate) fn parse_launch_response(output: &str) -> Result<CloudId, ProviderError> {
    #[derive(Deserialize)]
    struct Launched {
        id: String,
    }
    match serde_json::from_str::<Launched>(output) {
        Ok(Launched { id }) if !id.is_empty() => Ok(CloudId::new(id)),
        Ok(_) => Err(bad_output("launch", "the id is empty")),
        Err(error) => Err(bad_output("launch", &format!("expected {{\"id\": \"…\"}}: {error}"))),
    }
}

/// A machine as `list` describes it.
#[derive(Debug, Deserialize)]
pub(crate) struct Machine {
    id: String,
    #[serde(default)]
    tags: Tags,
    #[serde(default)]
    state: State,
    #[serde(default)]
    address: String,
    /// When the provider will reclaim the machine, if it has announced that.
    ends_at: Option<Time>,
    /// The reason for `ends_at`.
    #[serde(default)]
    reason: String,
}

/// A point in time, either as Unix seconds or as text such as `2026-12-31T23:59:00Z`.
#[derive(Debug, Deserialize)]
#[serde(
    untagged,
    expecting = "`ends_at` must be a time such as `2026-12-31T23:59:00Z` or the seconds since 1970"
)]
enum Time {
    Seconds(u32),
    Text(jiff::Timestamp),
}

impl From<Time> for Timestamp {
    fn from(time: Time) -> Self {
        match time {
            Time::Seconds(seconds) => Self(u64::from(seconds) * 1000),
            Time::Text(time) => Self(u64::try_from(time.as_millisecond()).unwrap_or(0)),
        }
    }
}

/// The tags that were passed to `launch`: a JSON object, or the string that `$OSTLER_TAGS` held. Any other value means
/// that Ostler did not launch the machine.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Tags {
    Object(BTreeMap<String, Value>),
    Text(String),
    Other(serde::de::IgnoredAny),
}

impl Default for Tags {
    fn default() -> Self {
        Self::Other(serde::de::IgnoredAny)
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum State {
    Starting,
    #[default]
    Running,
    Stopping,
    /// Any other state. The machine counts as running, so that an unfamiliar state does not get it replaced.
    #[serde(other)]
    Unknown,
}

impl Machine {
    /// Converts the description to a machine and its launch token. Returns `None` if the machine does not belong to
    /// `site`, and `Some(Err)` if it does but a tag is missing or invalid.
    pub(crate) fn into_instance(self, site: &str) -> Option<Result<(CloudInstance, LaunchToken), String>> {
        let tags = match self.tags {
            Tags::Object(tags) => tags,
            Tags::Text(text) => serde_json::from_str(&text).ok()?,
            Tags::Other(_) => return None,
        };
        let mut string_tags = BTreeMap::new();
        for (key, value) in tags {
            if let Value::String(text) = value {
                string_tags.insert(key, text);
            }
        }
        let tagged = match tags::read(site, &string_tags)? {
            Ok(tagged) => tagged,
            Err(reason) => return Some(Err(format!("machine {}: {reason}", self.id))),
        };

        let machine = CloudInstance {
            id: CloudId::new(self.id),
            workload: tagged.workload,
            offering: tagged.offering,
            launched_for: Some(tagged.launched_for),
            kind: tagged.kind,
            phase: match self.state {
                State::Starting => CloudPhase::Pending,
                State::Running | State::Unknown => CloudPhase::Running,
                State::Stopping => CloudPhase::Stopping,
            },
            notice: self.ends_at.map(|at| TerminationNotice {
                at: Some(at.into()),
                reason: one_line(&self.reason),
                is_request: false,
            }),
            slice: None,
            in_named_group: false,
            joined_as: None,
            outdated: None,
            termination_blocker: None,
            created_at: None,
            address: self.address,
        };
        Some(Ok((machine, tagged.token)))
    }
}

/// Parses the response of `list`: a sequence of JSON objects, or an array of them.
///
/// Anything that is not a machine fails the whole call, because a machine missing from a listing counts as terminated.
pub(crate) fn parse_machines(output: &str) -> Result<Vec<Machine>, ProviderError> {
    let mut machines = Vec::new();
    for value in serde_json::Deserializer::from_str(output).into_iter::<Value>() {
        let value = value.map_err(|_| bad_output("list", &not_json(output)))?;
        let values = if let Value::Array(values) = value { values } else { vec![value] };
        for value in values {
            let machine = serde_json::from_value(value)
                .map_err(|error| bad_output("list", &format!("machine {}: {error}", machines.len() + 1)))?;
            machines.push(machine);
        }
        if machines.len() > MACHINES_MAX {
            return Err(bad_output("list", &format!("more than {MACHINES_MAX} machines")));
        }
    }
    Ok(machines)
}

/// The message for output that is not JSON. It quotes the beginning, from which users usually recognise the source.
fn not_json(output: &str) -> String {
    let beginning: String = output.trim_start().lines().next().unwrap_or_default().chars().take(40).collect();
    format!("{beginning:?} is not JSON. Answer only with JSON; a command writes messages to standard error")
}

/// Parses an error response such as `{"error": "…", "class": "out_of_capacity"}`. Returns `None` for any other
/// `output`. `default` is the class for a response that names none.
pub(crate) fn parse_error(operation: &str, output: &str, default: FailureClass) -> Option<ProviderError> {
    #[derive(Deserialize)]
    struct ErrorResponse {
        error: String,
        #[serde(default)]
        class: Option<FailureClass>,
    }
    let response: ErrorResponse = serde_json::from_str(output).ok()?;
    let class = response.class.unwrap_or(default);
    Some(ProviderError::new(class, "OSTLER-P404", format!("{operation}: {}", one_line(&response.error))))
}

/// The error for a call that may or may not have taken effect.
pub(crate) fn unknown_outcome(operation: &str, reason: &str) -> ProviderError {
    ProviderError::new(FailureClass::Transient, "OSTLER-P402", format!("{operation}: {reason}"))
}

fn bad_output(operation: &str, reason: &str) -> ProviderError {
    let message = format!("{operation}: the answer is not what Ostler expects: {}", one_line(reason));
    ProviderError::new(FailureClass::Transient, "OSTLER-P405", message)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TAGS: &str = r#"{"ostler-site": "here", "ostler-workload": "w", "ostler-pool": "p", "ostler-instance": "i",
        "ostler-attempt": "1", "ostler-kind": "worker", "ostler-token": "t", "team": "blue"}"#;

    #[test]
    fn machines_come_one_after_the_other_or_as_an_array() {
        let machine = format!(r#"{{"id": "a", "tags": {TAGS}, "state": "starting"}}"#);
        let quoted = format!(r#"{{"id": "b", "tags": {}}}"#, serde_json::to_string(TAGS).expect("text"));
        let foreign = r#"{"id": "c", "state": "RUNNING"} {"id": "d", "tags": "none"}"#;
        for output in [format!("{machine}\n{quoted}\n{foreign}"), format!("[{machine}, {quoted}]")] {
            let machines = parse_machines(&output).expect("it is good");
            let own_machines: Vec<_> =
                machines.into_iter().filter_map(|machine| machine.into_instance("here")).collect();
            let own_machines: Vec<_> =
                own_machines.into_iter().map(|machine| machine.expect("whole").0).collect();
            let seen: Vec<_> =
                own_machines.iter().map(|machine| (machine.id.as_str(), machine.phase)).collect();
            assert_eq!(seen, [("a", CloudPhase::Pending), ("b", CloudPhase::Running)]);
        }
        assert!(parse_machines("").expect("no machines").is_empty());
    }

    #[test]
    fn output_that_hides_machines_fails_the_listing() {
        for output in ["oops", r#"{"id": "a"} Warning: token expires"#, r#"{"tags": {}}"#, "[1]"] {
            assert_eq!(parse_machines(output).expect_err(output).code, "OSTLER-P405");
        }
    }

    #[test]
    fn a_refusal_says_what_kind_it_is() {
        let refusal = |output| {
            parse_error("launch", output, FailureClass::Transient).map(|error| (error.class, error.message))
        };
        let full = r#"{"error": "zone a is\nfull", "class": "out_of_capacity"}"#;
        assert_eq!(refusal(full), Some((FailureClass::OutOfCapacity, "launch: zone a is full".into())));
        assert_eq!(refusal(r#"{"error": "?"}"#), Some((FailureClass::Transient, "launch: ?".into())));
        assert_eq!(refusal("no"), None);
    }
}
