//! Builds the response to `GET /openapi.json`: Polars' specification of the API, extended with Ostler's errors.

use serde_json::{Value, json};

/// Polars' OpenAPI document, unmodified.
const SPECIFICATION: &str = include_str!("openapi.json");

/// The error responses of `GET /scale_config`, by HTTP status. Polars' specification defines none.
const SCALE_CONFIG_ERRORS: &[(&str, &str)] = &[
    ("401", "The bearer token is missing or wrong."),
    ("403", "The caller's address is not allowed, or a web page of another site calls."),
    ("421", "The host name is not listed."),
    ("503", "The state is not known yet."),
];
/// The error responses of `POST /scale_to`, by HTTP status.
const SCALE_TO_ERRORS: &[(&str, &str)] = &[
    ("400", "The body is not a valid JSON object."),
    ("401", "The bearer token is missing or wrong."),
    ("403", "The caller's address is not allowed, or a web page of another site calls."),
    ("421", "The host name is not listed."),
    ("408", "The body took too long to arrive."),
    (
        "409",
        "The provider cannot choose which workers to remove, so it could remove one to keep. Nothing has changed.",
    ),
    ("413", "The body is too large."),
    ("415", "The body is not declared as JSON."),
    ("422", "A field is missing or wrong. `field` names it."),
    ("429", "Too many requests at once."),
    ("503", "The new target could not be saved. Try again."),
];

/// Builds the OpenAPI document for a service with the base path `path`.
pub(super) fn document(path: &str) -> Value {
    let mut document: Value = serde_json::from_str(SPECIFICATION).expect("the file is JSON, a test reads it");
    document["servers"] = json!([{ "url": if path.is_empty() { "/" } else { path } }]);
    // JSON Schema does not know the format `uint32`.
    document["components"]["schemas"]["ScaleToBody"]["properties"]["amount"]["maximum"] = json!(u32::MAX);
    document["components"]["schemas"]["Problem"] = problem_schema();
    for (route, method, errors) in
        [("/scale_config", "get", SCALE_CONFIG_ERRORS), ("/scale_to", "post", SCALE_TO_ERRORS)]
    {
        let responses = &mut document["paths"][route][method]["responses"];
        for (status, description) in errors {
            responses[*status] = json!({
                "description": description,
                "content": { "application/problem+json": { "schema": { "$ref": "#/components/schemas/Problem" } } },
            });
        }
    }
    document
}

/// The JSON Schema of an error response.
fn problem_schema() -> Value {
    json!({
        "type": "object",
        "description": "A problem document (RFC 9457).",
        "properties": {
            "type": { "type": "string" },
            "title": { "type": "string" },
            "status": { "type": "integer" },
            "detail": { "type": "string", "description": "What is wrong and what to do." },
            "code": { "type": "string", "description": "A stable error code." },
            "field": { "type": "string", "description": "The field that is wrong." },
        },
        "required": ["type", "title", "status", "detail", "code"],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_document_contains_the_whole_specification() {
        fn contains(actual: &Value, expected: &Value) -> bool {
            match (actual, expected) {
                (Value::Object(actual), Value::Object(expected)) => expected
                    .iter()
                    .all(|(key, value)| actual.get(key).is_some_and(|inner| contains(inner, value))),
                _ => actual == expected,
            }
        }
        let expected: Value = serde_json::from_str(SPECIFICATION).expect("JSON");
        let actual = document("/a/b");
        assert!(contains(&actual, &expected));
        assert_eq!(actual["servers"][0]["url"], "/a/b");
        assert_eq!(document("")["servers"][0]["url"], "/");
    }
}
