//! Reads files of Kubernetes manifests, such as the input of `kubectl apply` or the output of `kubectl get -o yaml`,
//! and keeps their line numbers for messages.

use crate::configuration::Overrides;
use crate::reader::diagnostic::Diagnostics;
use crate::reader::file::SourceFile;
use crate::reader::yaml::{self, Dialect, MAX_BYTES, Node, Value};
use serde_json::Value as Json;
use std::path::Path;
use std::rc::Rc;

/// One Kubernetes object from a file.
#[derive(Debug)]
pub struct Manifest {
    pub object: Json,
    /// The same object with source locations, which are relative to its YAML document.
    node: Rc<Node>,
    /// The number of lines in the file before that document.
    line_offset: usize,
}

impl Manifest {
    /// The line in the file of the field at a JSON pointer. For a missing field, it is that of its nearest ancestor.
    pub fn line(&self, pointer: &str) -> usize {
        let mut node = &self.node;
        let mut line = node.location.line;
        for key in pointer.split('/').skip(1).map(|key| key.replace("~1", "/")) {
            if let Value::List(items) = &node.value {
                let Some(item) = key.parse().ok().and_then(|index: usize| items.get(index)) else { break };
                node = item;
                line = item.location.line;
            } else {
                let Some(entry) = node.entry(&key) else { break };
                node = &entry.value;
                line = entry.key_location.line;
            }
        }
        self.line_offset + line
    }
}

/// Reads the objects in all YAML documents of a text. A `List` object is replaced by its items.
///
/// # Errors
/// The text is too large, or a document is not valid YAML.
pub fn load_manifests(text: &str, path: &Path) -> Result<Vec<Manifest>, Diagnostics> {
    // Text that was copied from a web page is often indented with no-break spaces.
    let text = text.trim_start_matches('\u{feff}').replace('\u{a0}', " ");
    let overrides = Overrides::default();
    let parse = |document: &str| {
        let file = SourceFile::new(path, document, &|_| None, &overrides);
        // `Dialect::Ray` tolerates duplicate keys, and keeps the last one.
        let root = yaml::parse(document, Dialect::Ray, &file);
        file.into_result().map(|_| root)
    };

    // Let the parser report that the file as a whole is too large.
    if text.len() > MAX_BYTES {
        return parse(&text).map(|_| Vec::new());
    }

    let mut manifests = Vec::new();
    let mut value_count = 0;
    for Document { line_offset, text: document } in split_documents(&text) {
        // On an error, parse again with blank lines in front, so that the error has the line number of the file.
        let root = parse(&document).or_else(|_| parse(&("\n".repeat(line_offset) + &document)))?;
        let Some(root) = root else { continue };

        value_count += root.expanded_size;
        if value_count > yaml::MAX_VALUES {
            let file = SourceFile::new(path, &text, &|_| None, &overrides);
            let message = format!("the file is larger than {} values", yaml::MAX_VALUES);
            file.error(crate::Code::TooLarge, crate::Location::START, message, "");
            file.into_result()?;
        }

        let nodes = match root.entry("items").map(|items| &items.value.value) {
            Some(Value::List(items)) => items.clone(),
            _ => vec![root.clone()],
        };
        manifests.extend(nodes.into_iter().map(|node| Manifest {
            object: node.to_json(),
            node,
            line_offset,
        }));
    }
    Ok(manifests)
}

/// One YAML document of a file.
struct Document {
    /// The number of lines in the file before the document.
    line_offset: usize,
    text: String,
}

/// Splits a text at its `---` lines, and drops the documents that have only comments.
fn split_documents(text: &str) -> Vec<Document> {
    let mut documents = Vec::new();
    let mut current = Document { line_offset: 0, text: String::new() };
    for (index, line) in text.lines().enumerate() {
        if let Some(rest) = line.strip_prefix("---")
            && (rest.is_empty() || rest.starts_with([' ', '\t']))
        {
            documents.push(current);
            current = Document { line_offset: index, text: format!("{}\n", rest.trim_start()) };
        } else {
            current.text.extend([line, "\n"]);
        }
    }
    documents.push(current);

    let has_content = |line: &str| !matches!(line.trim(), "" | "...") && !line.trim_start().starts_with('#');
    documents.retain(|document| document.text.lines().any(has_content));
    documents
}
