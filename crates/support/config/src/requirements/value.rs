//! A requirement as a NodePool has it.

use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::{Range, settings};
use crate::reader::value::{Value, choices};
use crate::reader::yaml;
use ostler_catalogue::{Operator, Requirement};
use serde_json::{Value as Json, json};

settings! {
    /// One condition on one label of a machine.
    struct Written("workloads.NAME.pools.POOL.requirements") {
        /// A label of the machine, such as `kubernetes.io/arch`.
        key: String = required;
        /// How it is compared.
        operator: Operator = required;
        /// What it is compared with.
        values: Vec<Word> = ("none");
    }
}

choices! {
    Operator: Operator::ALL;
}

/// The value of a label. Numbers and flags need no quotes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Word(String);

impl Value for Word {
    fn what() -> String {
        "text".to_owned()
    }
    fn schema(_: Range) -> Json {
        json!({ "type": ["string", "integer", "boolean"] })
    }
    fn read(at: &Cursor<'_>) -> Option<Self> {
        match at.node?.value {
            yaml::Value::Flag(flag) => Some(Self(flag.to_string())),
            _ => at.scalar().map(Self),
        }
    }
    fn unset(_: &Cursor<'_>) -> Self {
        Self::default()
    }
}

impl Value for Requirement {
    fn what() -> String {
        Written::what()
    }
    fn schema(range: Range) -> Json {
        Written::schema(range)
    }
    fn read(at: &Cursor<'_>) -> Option<Self> {
        let Written { key, operator, values } = Written::read(at)?;
        let is_valid =
            !key.is_empty() && at.key("operator").is_set() && Operator::read(&at.key("operator")).is_some();
        let requirement =
            is_valid.then(|| Self::new(&key, operator, values.into_iter().map(|word| word.0)))?;
        if let Some(wanted) = requirement.lacks() {
            let message = format!("{at}: `{}` needs {wanted} in `values`", operator.name());
            at.error(Code::BadForm, message, "write a list, such as `values: [\"4\"]`");
            return None;
        }
        Some(requirement)
    }
    fn unset(_: &Cursor<'_>) -> Self {
        Self::new("", Operator::Exists, [""; 0])
    }
}
