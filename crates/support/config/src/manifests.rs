//! Kubernetes manifests, as `kubectl apply` reads them and `kubectl get -o yaml` writes them.

use crate::configuration::Overrides;
use crate::reader::diagnostic::Diagnostics;
use crate::reader::file::File;
use crate::reader::yaml::{self, Dialect, MAX_BYTES, Node, Value};
use serde_json::Value as Json;
use std::path::Path;
use std::rc::Rc;

/// One object of a file.
#[derive(Debug)]
pub struct Manifest {
    /// The object.
    pub object: Json,
    node: Rc<Node>,
    /// Lines of the file before its document.
    offset: usize,
}

impl Manifest {
    /// The line of the field at a JSON pointer, or of the closest field around it.
    pub fn line(&self, pointer: &str) -> usize {
        let (mut node, mut line) = (&self.node, self.node.at.line);
        for key in pointer.split('/').skip(1).map(|key| key.replace("~1", "/")) {
            let found = match &node.value {
                Value::List(items) => {
                    key.parse().ok().and_then(|n: usize| items.get(n)).map(|item| (item, item.at))
                }
                _ => node.entry(&key).map(|entry| (&entry.value, entry.key_at)),
            };
            let Some((inner, at)) = found else { break };
            (node, line) = (inner, at.line);
        }
        self.offset + line
    }
}

/// The objects in all documents of a text. A `List` stands for its items.
///
/// # Errors
/// The text is too large, or a document is not valid YAML.
pub fn load_manifests(text: &str, path: &Path) -> Result<Vec<Manifest>, Diagnostics> {
    // Text that was copied from a web page is often indented with no-break spaces.
    let text = text.trim_start_matches('\u{feff}').replace('\u{a0}', " ");
    let overrides = Overrides::default();
    let parse = |document: &str| {
        let file = File::new(path, document, &|_| None, &overrides);
        let root = yaml::parse(document, Dialect::Ray, &file);
        file.verdict().map(|_| root)
    };
    if text.len() > MAX_BYTES {
        return parse(&text).map(|_| Vec::new());
    }
    let (mut manifests, mut values) = (Vec::new(), 0);
    for (offset, document) in documents(&text) {
        // An error is found again behind empty lines, so that it has the line number of the file.
        let root = parse(&document).or_else(|_| parse(&("\n".repeat(offset) + &document)))?;
        let Some(root) = root else { continue };
        values += root.weight;
        if values > yaml::MAX_VALUES {
            let file = File::new(path, &text, &|_| None, &overrides);
            let message = format!("the file is larger than {} values", yaml::MAX_VALUES);
            file.error(crate::Code::TooLarge, crate::Place::START, message, "");
            file.verdict()?;
        }
        let nodes = match root.entry("items").map(|items| &items.value.value) {
            Some(Value::List(items)) => items.clone(),
            _ => vec![root.clone()],
        };
        manifests.extend(nodes.into_iter().map(|node| Manifest { object: node.to_json(), node, offset }));
    }
    Ok(manifests)
}

/// Each document that has more than comments, with the number of lines before it.
fn documents(text: &str) -> Vec<(usize, String)> {
    let mut documents = vec![(0, String::new())];
    for (n, line) in text.lines().enumerate() {
        let rest = line.strip_prefix("---").filter(|rest| rest.is_empty() || rest.starts_with([' ', '\t']));
        match (rest, documents.last_mut()) {
            (None, Some((_, document))) => document.extend([line, "\n"]),
            (rest, _) => documents.push((n, format!("{}\n", rest.unwrap_or_default().trim_start()))),
        }
    }
    let has_content = |line: &str| !matches!(line.trim(), "" | "...") && !line.trim_start().starts_with('#');
    documents.retain(|(_, document)| document.lines().any(has_content));
    documents
}
