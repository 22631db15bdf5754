//! The event that takes Kubernetes manifests.

use super::events::When;
use crate::configuration::Overrides;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::file::File;
use crate::reader::settings::{Range, settings};
use crate::reader::value::Value;
use crate::reader::yaml::{self, Dialect};
use serde_json::{Value as Json, json};
use std::path::Path;
use std::sync::Arc;

settings! {
    /// Objects are applied to a Kubernetes cluster, as with `kubectl apply`. A workload becomes the app of its name.
    struct Apply("event: apply") {
        /// When.
        when: When = flat;
        /// The objects, or their YAML documents as one text, such as the output of `helm template`.
        manifests: Objects = required;
    }
}

/// Kubernetes objects. What they mean is for the simulator to say.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Objects(pub Arc<[Json]>);

impl Objects {
    /// The names that its workloads may have as apps.
    pub(super) fn names(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|object| &object["metadata"]).map(|meta| {
            app_name(
                meta["namespace"].as_str().unwrap_or("default"),
                meta["name"].as_str().unwrap_or_default(),
            )
        })
    }
}

/// What events and `expect` call a workload from a manifest.
pub fn app_name(namespace: &str, name: &str) -> String {
    if namespace == "default" { name.to_owned() } else { format!("{namespace}/{name}") }
}

impl Value for Objects {
    fn what() -> String {
        "a list of objects, or a text".to_owned()
    }

    fn schema(_: Range) -> Json {
        json!({ "type": ["array", "string"] })
    }

    fn read(at: &Cursor<'_>) -> Option<Self> {
        let text = match at.node?.to_json() {
            Json::Array(objects) => return Some(Self(objects.into())),
            Json::String(text) => text,
            _ => return at.mismatch("a list of objects, or a text", ""),
        };

        let has_content = |line: &&str| !line.trim().is_empty() && !line.trim().starts_with('#');
        let lines: Vec<&str> = text.lines().collect();
        let documents =
            lines.split(|line| line.starts_with("---")).filter(|lines| lines.iter().any(has_content));
        let objects = (1..).zip(documents).map(|(number, lines)| document(at, number, &lines.join("\n")));
        objects.collect::<Option<_>>().map(Self)
    }

    fn unset(_: &Cursor<'_>) -> Self {
        Self::default()
    }
}

fn document(at: &Cursor<'_>, number: usize, text: &str) -> Option<Json> {
    let name = format!("document {number}");
    let overrides = Overrides::default();
    let file = File::of_scenario(Path::new(&name), text, &|_| None, &overrides);
    let root = yaml::parse(text, Dialect::Ostler, &file);

    if let Err(problems) = file.verdict() {
        at.error(Code::BadForm, format!("{at}: {name} is not valid YAML"), problems.to_string());
        return None;
    }
    Some(root?.to_json())
}
