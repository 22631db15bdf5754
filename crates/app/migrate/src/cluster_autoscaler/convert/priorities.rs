//! The ConfigMap of the priority expander.

use crate::cluster_autoscaler::installation::PRIORITIES;
use ostler_kube_client::fields::{name, text};
use regex::Regex;
use serde_json::Value;

/// Each priority with a pattern for the names of its groups.
pub(super) struct Priorities(Vec<(i32, Regex)>);

impl Priorities {
    pub(super) fn read(objects: &[Value], notes: &mut Vec<String>) -> Self {
        let map = objects.iter().find(|object| object["kind"] == "ConfigMap" && name(object) == PRIORITIES);
        let documents = map.and_then(|map| {
            ostler_config::load_manifests(map["data"]["priorities"].as_str()?, PRIORITIES.as_ref()).ok()
        });
        let levels = documents.iter().flatten().filter_map(|document| document.object.as_object()).flatten();

        let mut all = Vec::new();
        for (priority, patterns) in levels {
            for pattern in patterns.as_array().into_iter().flatten().map(text) {
                match priority.parse().ok().zip(Regex::new(&pattern).ok()) {
                    Some(rule) => all.push(rule),
                    None => notes.push(format!("ConfigMap {PRIORITIES}: `{priority}: {pattern}` is left out, because it is not a number and a pattern")),
                }
            }
        }

        if all.is_empty() {
            notes.push(format!(
                "ConfigMap {PRIORITIES} is missing or cannot be read. Set `priority` of each pool"
            ));
        }
        Self(all)
    }

    /// A group that matches no pattern comes last.
    pub(super) fn of(&self, group: &str) -> i32 {
        let matching =
            self.0.iter().filter(|(_, pattern)| pattern.is_match(group)).map(|(priority, _)| *priority);
        let last = self.0.iter().map(|(priority, _)| priority.saturating_sub(1)).fold(0, i32::min);
        matching.max().unwrap_or(last)
    }
}
