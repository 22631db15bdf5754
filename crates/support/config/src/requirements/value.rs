//! Reads one item of `requirements`, written as in a Karpenter NodePool: `{key, operator, values}`.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::{Range, settings};
use crate::reader::value::{Value, choices};
use crate::reader::yaml;
use ostler_catalogue::{Operator, Requirement};
use serde_json::{Value as Json, json};

settings! {
    /// One condition on one label of a machine.
    struct RequirementSection("workloads.NAME.pools.POOL.requirements") {
        /// A label of the machine, such as `kubernetes.io/arch`.
        key: String = required;
        /// How the label is compared with `values`.
        operator: Operator = required;
        /// The values that the label is compared with.
        values: Vec<LabelValue> = ("none");
    }
}

choices! {
    Operator: Operator::ALL;
}

/// A label value. Unlike in other string settings, integers and booleans need no quotes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct LabelValue(String);

impl Value for LabelValue {
    fn description() -> String {
        "text".to_owned()
    }
    fn schema(_: Range) -> Json {
        json!({ "type": ["string", "integer", "boolean"] })
    }
    fn read(cursor: &Cursor<'_>) -> Option<Self> {
        match cursor.node?.value {
            yaml::Value::Flag(flag) => Some(Self(flag.to_string())),
            _ => cursor.scalar().map(Self),
        }
    }
    fn fallback(_: &Cursor<'_>) -> Self {
        Self::default()
    }
}

impl Value for Requirement {
    fn description() -> String {
        RequirementSection::description()
    }
    fn schema(range: Range) -> Json {
        RequirementSection::schema(range)
    }
    fn read(cursor: &Cursor<'_>) -> Option<Self> {
        let RequirementSection { key, operator, values } = RequirementSection::read(cursor)?;

        // A missing or invalid key or operator has been reported, and replaced with a fallback that must not be used.
        if key.is_empty() || cursor.key("operator").read_if_set::<Operator>().is_none() {
            return None;
        }

        let requirement = Self::new(&key, operator, values.into_iter().map(|value| value.0));
        if let Some(expected) = requirement.expected_values() {
            let message = format!("{cursor}: `{}` needs {expected} in `values`", operator.name());
            cursor.error(Code::BadForm, message, "write a list, such as `values: [\"4\"]`");
            return None;
        }
        Some(requirement)
    }
    fn fallback(_: &Cursor<'_>) -> Self {
        Self::new("", Operator::Exists, [""; 0])
    }
}
