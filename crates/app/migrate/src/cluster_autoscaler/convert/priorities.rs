//! Reads the ConfigMap of Cluster Autoscaler's priority expander, which assigns priorities to groups by their names.

use crate::cluster_autoscaler::installation::PRIORITY_CONFIG_MAP;
use ostler_kube_client::fields::{name, text};
use regex::Regex;
use serde_json::Value;

/// The expander's rules: each priority with a regular expression for the names of its groups.
pub(super) struct Priorities(Vec<(i32, Regex)>);

impl Priorities {
    /// Parses the ConfigMap among the objects. Adds a note for each invalid rule, and one if there are no rules.
    pub(super) fn read(objects: &[Value], notes: &mut Vec<String>) -> Self {
        let map = objects
            .iter()
            .find(|object| object["kind"] == "ConfigMap" && name(object) == PRIORITY_CONFIG_MAP);
        let documents = map.and_then(|map| {
            ostler_config::load_manifests(map["data"]["priorities"].as_str()?, PRIORITY_CONFIG_MAP.as_ref())
                .ok()
        });
        let levels = documents.iter().flatten().filter_map(|document| document.object.as_object()).flatten();

        let mut rules = Vec::new();
        for (priority, patterns) in levels {
            for pattern in patterns.as_array().into_iter().flatten().map(text) {
                match priority.parse().ok().zip(Regex::new(&pattern).ok()) {
                    Some(rule) => rules.push(rule),
                    None => notes.push(format!("ConfigMap {PRIORITY_CONFIG_MAP}: `{priority}: {pattern}` is left out, because it is not a number and a pattern")),
                }
            }
        }

        if rules.is_empty() {
            notes.push(format!(
                "ConfigMap {PRIORITY_CONFIG_MAP} is missing or cannot be read. Set `priority` of each pool"
            ));
        }
        Self(rules)
    }

    /// The highest priority whose pattern matches the group's name. A group without a match ranks below all rules, and
    /// gets at most 0. For example, it gets 0 if the lowest rule has 10, and -6 if the lowest has -5.
    pub(super) fn for_group(&self, group: &str) -> i32 {
        let matching =
            self.0.iter().filter(|(_, pattern)| pattern.is_match(group)).map(|(priority, _)| *priority);
        let below_all = self.0.iter().map(|(priority, _)| priority.saturating_sub(1)).fold(0, i32::min);
        matching.max().unwrap_or(below_all)
    }
}
