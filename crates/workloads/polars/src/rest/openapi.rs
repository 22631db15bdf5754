//! The OpenAPI document: the one of the specification, with our errors.

use serde_json::{Value, json};

/// The unchanged document of the specification.
const SPECIFICATION: &str = include_str!("openapi.json");

/// The specification says nothing about errors.
const CONFIG_ERRORS: &[(&str, &str)] = &[
    ("401", "The bearer token is missing or wrong."),
    ("403", "The caller's address is not allowed, or a web page of another site calls."),
    ("421", "The host name is not listed."),
    ("503", "The state is not known yet."),
];
const SCALE_ERRORS: &[(&str, &str)] = &[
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

/// The document of a service with this base path.
pub(super) fn document(path: &str) -> Value {
    let mut document: Value = serde_json::from_str(SPECIFICATION).expect("the file is JSON, a test reads it");
    document["servers"] = json!([{ "url": if path.is_empty() { "/" } else { path } }]);
    // JSON Schema does not know the format `uint32`.
    document["components"]["schemas"]["ScaleToBody"]["properties"]["amount"]["maximum"] = json!(u32::MAX);
    document["components"]["schemas"]["Problem"] = problem();
    for (call, method, errors) in
        [("/scale_config", "get", CONFIG_ERRORS), ("/scale_to", "post", SCALE_ERRORS)]
    {
        let responses = &mut document["paths"][call][method]["responses"];
        for (status, description) in errors {
            responses[*status] = json!({
                "description": description,
                "content": { "application/problem+json": { "schema": { "$ref": "#/components/schemas/Problem" } } },
            });
        }
    }
    document
}

fn problem() -> Value {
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
        fn holds(ours: &Value, theirs: &Value) -> bool {
            match (ours, theirs) {
                (Value::Object(ours), Value::Object(theirs)) => {
                    theirs.iter().all(|(key, value)| ours.get(key).is_some_and(|mine| holds(mine, value)))
                }
                _ => ours == theirs,
            }
        }
        let theirs: Value = serde_json::from_str(SPECIFICATION).expect("JSON");
        let ours = document("/a/b");
        assert!(holds(&ours, &theirs));
        assert_eq!(ours["servers"][0]["url"], "/a/b");
        assert_eq!(document("")["servers"][0]["url"], "/");
    }
}
