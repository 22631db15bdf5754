//! The JSON of a command or webhook: what it is sent, and what it answers. Pure.

use ostler_model::{
    CloudId, CloudInstance, CloudPhase, EndNotice, FailureClass, LaunchToken, NodeKind, Timestamp,
};
use ostler_provider::{LaunchSpec, ProviderError, one_line, tags};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Machines in one listing.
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
        "pool": spec.pool,
        "kind": if spec.kind == NodeKind::Head { "head" } else { "worker" },
        "instance_type": spec.instance_type,
        "resources": spec.resources,
        "labels": spec.labels,
        "template": spec.template,
        "environment": spec.environment,
        "tags": tags,
    });

    // A provider may refuse fields that it does not know, so pools without taints send none.
    for (key, taints) in [("taints", &spec.taints.permanent), ("startup_taints", &spec.taints.startup)] {
        if !taints.is_empty() {
            request[key] = taints.iter().map(ToString::to_string).collect();
        }
    }
    request.to_string()
}

/// The request of `terminate`.
pub(crate) fn terminate_request(machine: &CloudInstance) -> String {
    json!({"id": machine.id, "workload": machine.workload, "pool": machine.pool}).to_string()
}

/// The id of the machine that `launch` has created.
pub(crate) fn launched(output: &str) -> Result<CloudId, ProviderError> {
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
    ends_at: Option<Time>,
    #[serde(default)]
    reason: String,
}

/// A point in time: in seconds since 1970, or as in `2026-12-31T23:59:00Z`.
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

/// The tags that `launch` was given: as an object, or as the text that `$OSTLER_TAGS` held.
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
    /// A state that we do not know is no reason to give up a machine.
    #[serde(other)]
    Unknown,
}

impl Machine {
    /// The machine and the token it was launched with. `None` if it does not belong to this site; `Some(Err)` if it does, but
    /// its tags are damaged.
    pub(crate) fn read(self, site: &str) -> Option<Result<(CloudInstance, LaunchToken), String>> {
        let tags = match self.tags {
            Tags::Object(tags) => tags,
            Tags::Text(text) => serde_json::from_str(&text).ok()?,
            Tags::Other(_) => return None,
        };
        let text =
            |(key, value)| Some((key, if let Value::String(text) = value { text } else { return None }));
        let tags: BTreeMap<String, String> = tags.into_iter().filter_map(text).collect();
        let tagged = match tags::read(site, &tags)? {
            Ok(tagged) => tagged,
            Err(reason) => return Some(Err(format!("machine {}: {reason}", self.id))),
        };
        let machine = CloudInstance {
            id: CloudId::new(self.id),
            workload: tagged.workload,
            pool: tagged.pool,
            launched_for: Some(tagged.launched_for),
            kind: tagged.kind,
            phase: match self.state {
                State::Starting => CloudPhase::Pending,
                State::Running | State::Unknown => CloudPhase::Running,
                State::Stopping => CloudPhase::Stopping,
            },
            notice: self.ends_at.map(|at| EndNotice {
                at: Some(at.into()),
                reason: one_line(&self.reason),
                is_request: false,
            }),
            slice: None,
            in_named_group: false,
            joined_as: None,
            outdated: None,
            cannot_end: None,
            created_at: None,
            address: self.address,
        };
        Some(Ok((machine, tagged.token)))
    }
}

/// Reads the output of `list`: JSON objects, one after the other or in an array.
///
/// A machine that is missing from a listing counts as gone, so anything that is not a machine fails the whole call.
pub(crate) fn machines(output: &str) -> Result<Vec<Machine>, ProviderError> {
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

/// People see at once where such a text comes from.
fn not_json(output: &str) -> String {
    let begin: String = output.trim_start().lines().next().unwrap_or_default().chars().take(40).collect();
    format!("{begin:?} is not JSON. Answer only with JSON; a command writes messages to standard error")
}

/// The answer of one that refuses: `{"error": "…", "class": "out_of_capacity"}`.
pub(crate) fn refusal(operation: &str, output: &str, default: FailureClass) -> Option<ProviderError> {
    #[derive(Deserialize)]
    struct Refusal {
        error: String,
        #[serde(default)]
        class: Option<FailureClass>,
    }
    let refusal: Refusal = serde_json::from_str(output).ok()?;
    let class = refusal.class.unwrap_or(default);
    Some(ProviderError::new(class, "OSTLER-P404", format!("{operation}: {}", one_line(&refusal.error))))
}

/// A call that may or may not have done its work.
pub(crate) fn failed(operation: &str, why: &str) -> ProviderError {
    ProviderError::new(FailureClass::Transient, "OSTLER-P402", format!("{operation}: {why}"))
}

fn bad_output(operation: &str, why: &str) -> ProviderError {
    let message = format!("{operation}: the answer is not what Ostler expects: {}", one_line(why));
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
            let machines = machines(&output).expect("it is good");
            let ours: Vec<_> = machines.into_iter().filter_map(|machine| machine.read("here")).collect();
            let ours: Vec<_> = ours.into_iter().map(|machine| machine.expect("whole").0).collect();
            let seen: Vec<_> = ours.iter().map(|machine| (machine.id.as_str(), machine.phase)).collect();
            assert_eq!(seen, [("a", CloudPhase::Pending), ("b", CloudPhase::Running)]);
        }
        assert!(machines("").expect("no machines").is_empty());
    }

    #[test]
    fn output_that_hides_machines_fails_the_listing() {
        for output in ["oops", r#"{"id": "a"} Warning: token expires"#, r#"{"tags": {}}"#, "[1]"] {
            assert_eq!(machines(output).expect_err(output).code, "OSTLER-P405");
        }
    }

    #[test]
    fn a_refusal_says_what_kind_it_is() {
        let refusal = |output| {
            refusal("launch", output, FailureClass::Transient).map(|error| (error.class, error.message))
        };
        let full = r#"{"error": "zone a is\nfull", "class": "out_of_capacity"}"#;
        assert_eq!(refusal(full), Some((FailureClass::OutOfCapacity, "launch: zone a is full".into())));
        assert_eq!(refusal(r#"{"error": "?"}"#), Some((FailureClass::Transient, "launch: ?".into())));
        assert_eq!(refusal("no"), None);
    }
}
