//! The `apply` event of a scenario (an input file of the simulator), which adds Kubernetes manifests to the simulated
//! cluster. An *app* is the simulator's name for a set of replicated pods, such as a Deployment.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use super::events::When;
use crate::configuration::Overrides;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::file::SourceFile;
use crate::reader::settings::{Range, settings};
use crate::reader::value::Value;
use crate::reader::yaml::{self, Dialect};
use serde_json::{Value as Json, json};
use std::path::Path;
use std::sync::Arc;

settings! {
    /// Objects are applied to a Kubernetes cluster, as with `kubectl apply`. A Deployment or a similar object becomes
    /// an app of the same name.
    struct Apply("event: apply") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The objects, or their YAML documents as one text, such as the output of `helm template`.
        manifests: Objects = required;
    }
}

/// The Kubernetes objects of an `apply` event. This crate only parses them; the simulator interprets them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Objects(pub Arc<[Json]>);

impl Objects {
    /// The [`app_name`] of every object, whether or not it is of a kind that runs pods.
    pub(super) fn app_names(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|object| {
            let metadata = &object["metadata"];
            let namespace = metadata["namespace"].as_str().unwrap_or("default");
            app_name(namespace, metadata["name"].as_str().unwrap_or_default())
        })
    }
}

/// The name by which events and `expect` refer to a Deployment or a similar object: `NAMESPACE/NAME`, or just `NAME` in
/// the default namespace.
pub fn app_name(namespace: &str, name: &str) -> String {
    if namespace == "default" { name.to_owned() } else { format!("{namespace}/{name}") }
}

impl Value for Objects {
    fn description() -> String {
        "a list of objects, or a text".to_owned()
    }

    fn schema(_: Range) -> Json {
        json!({ "type": ["array", "string"] })
    }

    fn read(cursor: &Cursor<'_>) -> Option<Self> {
        let text = match cursor.node?.to_json() {
            Json::Array(objects) => return Some(Self(objects.into())),
            Json::String(text) => text,
            _ => return cursor.mismatch("a list of objects, or a text", ""),
        };

        // Split the text into YAML documents, and skip those that have only comments.
        let has_content = |line: &&str| !line.trim().is_empty() && !line.trim().starts_with('#');
        let lines: Vec<&str> = text.lines().collect();
        let documents =
            lines.split(|line| line.starts_with("---")).filter(|lines| lines.iter().any(has_content));

        let mut objects = Vec::new();
        for (number, lines) in (1..).zip(documents) {
            objects.push(parse_document(cursor, number, &lines.join("\n"))?);
        }
        Some(Self(objects.into()))
    }

    fn fallback(_: &Cursor<'_>) -> Self {
        Self::default()
    }
}

/// Parses one document of a `manifests` text. If it is invalid, reports that at the cursor with the document's
/// `number`.
fn parse_document(cursor: &Cursor<'_>, number: usize, text: &str) -> Option<Json> {
    let name = format!("document {number}");
    let overrides = Overrides::default();
    let file = SourceFile::for_scenario(Path::new(&name), text, &|_| None, &overrides);
    let root = yaml::parse(text, Dialect::Ostler, &file);

    if let Err(diagnostics) = file.into_result() {
        cursor.error(Code::BadForm, format!("{cursor}: {name} is not valid YAML"), diagnostics.to_string());
        return None;
    }
    Some(root?.to_json())
}
