//! HTTP error responses in the problem details format (RFC 9457).

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::json;

/// An error that is returned to the client as `application/problem+json`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    pub status: StatusCode,
    /// The stable code, such as `OSTLER-L022`.
    pub code: &'static str,
    /// What is wrong and what to do.
    pub detail: String,
    /// The invalid field of the request, if the problem is about one.
    pub field: Option<String>,
}

impl Problem {
    /// A problem that is not about one field.
    pub fn new(status: StatusCode, code: &'static str, detail: impl Into<String>) -> Self {
        Self { status, code, detail: detail.into(), field: None }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let mut document = json!({
            "type": "about:blank",
            "title": self.status.canonical_reason().unwrap_or_default(),
            "status": self.status.as_u16(),
            "detail": self.detail,
            "code": self.code,
        });
        if let Some(field) = self.field {
            document["field"] = field.into();
        }
        let content_type = (header::CONTENT_TYPE, "application/problem+json");
        let mut response = (self.status, [content_type], document.to_string()).into_response();

        let headers = response.headers_mut();
        if self.status == StatusCode::UNAUTHORIZED {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        } else if self.status == StatusCode::TOO_MANY_REQUESTS {
            headers.insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }
}

/// The response extension that makes the server close the connection.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Disconnect;

/// Makes the server close the connection after this response, so that a rejected client does not keep its slot.
pub fn with_connection_close(mut response: Response) -> Response {
    response.extensions_mut().insert(Disconnect);
    response
}
