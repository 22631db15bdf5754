//! Parses and validates the JSON body of `POST /scale_to`, which the Polars scheduler sends to request a number of
//! workers.

use crate::problem;
use ostler_http::Problem;
use ostler_model::{InstanceId, ScaleRequest};
use serde::de::{Deserialize, Deserializer, Error};
use serde_json::error::Category;
use std::collections::BTreeSet;

/// The maximum length of the name of a worker that Ostler has launched.
const NAME_BYTES_MAX: usize = 200;

/// The request body. Unknown fields are skipped without being stored.
#[derive(serde::Deserialize)]
struct ScaleTo {
    amount: Option<Amount>,
    workers_to_keep: Option<BTreeSet<InstanceId>>,
    workers_to_delete: Option<BTreeSet<InstanceId>>,
}

/// The requested total number of workers.
struct Amount(u32);

impl<'de> Deserialize<'de> for Amount {
    /// Accepts `3.0` and `0.3e1` too: JSON does not distinguish them from `3`.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let number = serde_json::Number::deserialize(deserializer)?.as_f64().unwrap_or(f64::NAN);
        if number.fract() == 0.0 && (0.0..=f64::from(u32::MAX)).contains(&number) {
            Ok(Self(number as u32))
        } else {
            Err(D::Error::custom("expected a whole number from 0 to 4294967295"))
        }
    }
}

/// Parses a request body. A syntax error yields status 400, and an invalid field yields 422 with the field's path.
pub(super) fn parse(body: &[u8]) -> Result<ScaleRequest, Problem> {
    // Serde would also deserialize the struct from an array.
    if body.trim_ascii_start().first() != Some(&b'{') {
        return Err(problem::malformed(&"expected a JSON object"));
    }

    let mut json = serde_json::Deserializer::from_slice(body);
    let request: ScaleTo = serde_path_to_error::deserialize(&mut json).map_err(|error| {
        let field = error.path().to_string();
        // The path `.` is the whole body, so an error there is not about a field.
        match error.inner().classify() {
            Category::Data if field != "." => problem::invalid_field(&field, error.inner()),
            _ => problem::malformed(error.inner()),
        }
    })?;
    json.end().map_err(|error| problem::malformed(&error))?;

    let Some(Amount(amount)) = request.amount else {
        return Err(problem::invalid_field("amount", &"missing; set it to the total number of workers"));
    };
    Ok(ScaleRequest {
        amount,
        keep: valid_worker_names(request.workers_to_keep),
        delete: valid_worker_names(request.workers_to_delete),
    })
}

fn valid_worker_names(names: Option<BTreeSet<InstanceId>>) -> BTreeSet<InstanceId> {
    let mut names = names.unwrap_or_default();
    names.retain(|name| is_valid_worker_name(name.as_str()));
    names
}

/// Whether a worker that Ostler has launched could have this name. Other names in a request are ignored.
pub(crate) fn is_valid_worker_name(name: &str) -> bool {
    !name.is_empty() && name.len() <= NAME_BYTES_MAX
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::{Expect, expect};

    fn check(bodies: &[&str], expected: &Expect) {
        let parsed = |body: &&str| match parse(body.as_bytes()) {
            Ok(request) => {
                format!("{body} => {} keep {:?} delete {:?}\n", request.amount, request.keep, request.delete)
            }
            Err(problem) => format!("{body} => {} {}\n", problem.status.as_u16(), problem.detail),
        };
        expected.assert_eq(&bodies.iter().map(parsed).collect::<String>());
    }

    #[test]
    fn the_example_of_the_specification() {
        check(
            &[
                r#"{"amount": 6, "workers_to_keep": ["worker-a", "worker-b"], "workers_to_delete": ["worker-c"]}"#,
            ],
            &expect![[r#"
                {"amount": 6, "workers_to_keep": ["worker-a", "worker-b"], "workers_to_delete": ["worker-c"]} => 6 keep {"worker-a", "worker-b"} delete {"worker-c"}
            "#]],
        );
    }

    #[test]
    fn any_spelling_of_a_whole_number() {
        check(
            &[
                r#"{"amount": 3}"#,
                r#"{"amount": 3.0}"#,
                r#" {"amount": 0.3e1, "workers_to_keep": null}"#,
                r#"{"amount": 4294967295, "more": [1, {"a": 2}]}"#,
                r#"{"amount": -0}"#,
            ],
            &expect![[r#"
                {"amount": 3} => 3 keep {} delete {}
                {"amount": 3.0} => 3 keep {} delete {}
                 {"amount": 0.3e1, "workers_to_keep": null} => 3 keep {} delete {}
                {"amount": 4294967295, "more": [1, {"a": 2}]} => 4294967295 keep {} delete {}
                {"amount": -0} => 0 keep {} delete {}
            "#]],
        );
    }

    #[test]
    fn errors_name_the_field() {
        check(
            &[
                r#"{}"#,
                r#"{"amount": null}"#,
                r#"{"amount": "3"}"#,
                r#"{"amount": true}"#,
                r#"{"amount": [3]}"#,
                r#"{"amount": -1}"#,
                r#"{"amount": 1.5}"#,
                r#"{"amount": 4294967296}"#,
                r#"{"amount": 99999999999999999999}"#,
                r#"{"amount": 1e300}"#,
                r#"{"amount": 1, "workers_to_keep": "a"}"#,
                r#"{"amount": 1, "workers_to_delete": {"a": 1}}"#,
                r#"{"amount": 1, "workers_to_keep": ["a", 2]}"#,
                r#"{"amount": 1, "workers_to_delete": [null]}"#,
            ],
            &expect![[r#"
                {} => 422 `amount`: missing; set it to the total number of workers
                {"amount": null} => 422 `amount`: missing; set it to the total number of workers
                {"amount": "3"} => 422 `amount`: invalid type: string "3", expected a JSON number at line 1 column 14
                {"amount": true} => 422 `amount`: invalid type: boolean `true`, expected a JSON number at line 1 column 15
                {"amount": [3]} => 422 `amount`: invalid type: sequence, expected a JSON number at line 1 column 12
                {"amount": -1} => 422 `amount`: expected a whole number from 0 to 4294967295 at line 1 column 14
                {"amount": 1.5} => 422 `amount`: expected a whole number from 0 to 4294967295 at line 1 column 15
                {"amount": 4294967296} => 422 `amount`: expected a whole number from 0 to 4294967295 at line 1 column 22
                {"amount": 99999999999999999999} => 422 `amount`: expected a whole number from 0 to 4294967295 at line 1 column 32
                {"amount": 1e300} => 422 `amount`: expected a whole number from 0 to 4294967295 at line 1 column 17
                {"amount": 1, "workers_to_keep": "a"} => 422 `workers_to_keep`: invalid type: string "a", expected a sequence at line 1 column 36
                {"amount": 1, "workers_to_delete": {"a": 1}} => 422 `workers_to_delete`: invalid type: map, expected a sequence at line 1 column 35
                {"amount": 1, "workers_to_keep": ["a", 2]} => 422 `workers_to_keep[1]`: invalid type: integer `2`, expected a string at line 1 column 40
                {"amount": 1, "workers_to_delete": [null]} => 422 `workers_to_delete[0]`: invalid type: null, expected a string at line 1 column 40
            "#]],
        );
    }

    #[test]
    fn malformed_bodies_yield_400() {
        check(
            &["", "{", "[1]", "null", r#"{"amount": 1} x"#, r#"{"amount": 1, "amount": 2}"#],
            &expect![[r#"
                 => 400 the body is not valid: expected a JSON object
                { => 400 the body is not valid: EOF while parsing an object at line 1 column 1
                [1] => 400 the body is not valid: expected a JSON object
                null => 400 the body is not valid: expected a JSON object
                {"amount": 1} x => 400 the body is not valid: trailing characters at line 1 column 15
                {"amount": 1, "amount": 2} => 400 the body is not valid: duplicate field `amount` at line 1 column 22
            "#]],
        );
    }
}
