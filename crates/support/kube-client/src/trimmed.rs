//! Deserializes a Kubernetes object without `metadata.managedFields` and `status.images`. Ostler never reads these
//! fields, but they make up most of a Node, which each kubelet updates every few minutes.

use serde::Deserialize;
use serde::de::value::SeqAccessDeserializer;
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};
use std::fmt;

/// A deserializer seed that drops the unused fields. Everything else is kept as it is, even if it is invalid.
#[derive(Clone, Copy)]
pub(crate) enum Trimmed {
    /// A whole Kubernetes object.
    Object,
    /// A map from which the field with this name is dropped.
    Without(&'static str),
}

impl<'de> DeserializeSeed<'de> for Trimmed {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Trimmed {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any JSON value")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Value, A::Error> {
        let mut kept = Map::new();
        while let Some(name) = fields.next_key::<String>()? {
            let value = match (self, name.as_str()) {
                (Self::Object, "metadata") => fields.next_value_seed(Self::Without("managedFields"))?,
                (Self::Object, "status") => fields.next_value_seed(Self::Without("images"))?,
                (Self::Without(dropped), name) if name == dropped => {
                    fields.next_value::<IgnoredAny>()?;
                    continue;
                }
                _ => fields.next_value()?,
            };
            kept.insert(name, value);
        }
        Ok(kept.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<Value, A::Error> {
        Value::deserialize(SeqAccessDeserializer::new(items))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Value, E> {
        Ok(text.into())
    }

    fn visit_bool<E: Error>(self, flag: bool) -> Result<Value, E> {
        Ok(flag.into())
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<Value, E> {
        Ok(number.into())
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Value, E> {
        Ok(number.into())
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<Value, E> {
        Ok(number.into())
    }

    fn visit_unit<E: Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_the_unread_fields_are_left_out() {
        let node = json!({"metadata": {"name": "n", "managedFields": [{}], "labels": {"images": "x"}},
            "spec": {"images": 1}, "status": {"images": [{}], "phase": "Running"}});
        let kept = json!({"metadata": {"name": "n", "labels": {"images": "x"}},
            "spec": {"images": 1}, "status": {"phase": "Running"}});
        assert_eq!(Trimmed::Object.deserialize(node).unwrap(), kept);
    }

    #[test]
    fn invalid_objects_are_read_as_they_are() {
        for part in [json!(null), json!(true), json!(-1), json!(1), json!(0.5), json!("x"), json!([1])] {
            for object in [json!({"metadata": part, "status": part}), part] {
                assert_eq!(Trimmed::Object.deserialize(&object).unwrap(), object);
            }
        }
    }
}
