//! The page: a few files that load nothing from elsewhere, and hold no data.

use axum::http::StatusCode;
use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE, WWW_AUTHENTICATE};
use axum::response::{IntoResponse, Response};

const HTML: &str = include_str!("page/index.html");
const CSS: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";

/// Name, type and content.
const FILES: &[(&str, &str, &str)] = &[
    ("page.css", CSS, include_str!("page/page.css")),
    ("main.js", SCRIPT, include_str!("page/main.js")),
    ("connection.js", SCRIPT, include_str!("page/connection.js")),
    ("dom.js", SCRIPT, include_str!("page/dom.js")),
    ("words.js", SCRIPT, include_str!("page/words.js")),
    ("japanese.js", SCRIPT, include_str!("page/japanese.js")),
    ("summary.js", SCRIPT, include_str!("page/summary.js")),
    ("machines.js", SCRIPT, include_str!("page/machines.js")),
    ("map.js", SCRIPT, include_str!("page/map.js")),
    ("waiting.js", SCRIPT, include_str!("page/waiting.js")),
    ("journal.js", SCRIPT, include_str!("page/journal.js")),
    ("time.js", SCRIPT, include_str!("page/time.js")),
    ("why.js", SCRIPT, include_str!("page/why.js")),
    ("actions.js", SCRIPT, include_str!("page/actions.js")),
    ("stage.js", SCRIPT, include_str!("page/stage.js")),
];

/// A browser runs the scripts of this server only, and talks to nobody else.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

pub(crate) async fn shown() -> Response {
    let fields = [(CONTENT_SECURITY_POLICY, POLICY), (CONTENT_TYPE, "text/html; charset=utf-8")];
    (fields, HTML).into_response()
}

/// The page for a browser without a token. It asks for the token and then sends it with each request.
pub(crate) fn refused() -> Response {
    let fields = [
        (CONTENT_SECURITY_POLICY, POLICY),
        (CONTENT_TYPE, "text/html; charset=utf-8"),
        (WWW_AUTHENTICATE, "Bearer"),
    ];
    (StatusCode::UNAUTHORIZED, fields, HTML).into_response()
}

pub(crate) fn file(name: &str) -> Option<Response> {
    let (_, kind, content) = FILES.iter().find(|(file, ..)| *file == name)?;
    Some(([(CONTENT_TYPE, *kind)], *content).into_response())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_loads_nothing_from_elsewhere() {
        for content in FILES.iter().map(|(.., content)| *content).chain([HTML]) {
            for foreign in ["http://", "https://", "@import", "url(", "src=\"/", "href=\"/"] {
                assert!(!content.contains(foreign), "{foreign}");
            }
        }
    }

    #[test]
    fn the_page_is_small_even_before_it_is_compressed() {
        let bytes: usize = FILES.iter().map(|(.., content)| content.len()).sum();
        assert!(bytes + HTML.len() < 100_000, "{bytes} bytes");
    }

    #[test]
    fn every_module_is_served() {
        for (file, _, content) in FILES {
            for part in content.split("from \"./").skip(1) {
                let name = part.split('"').next().unwrap_or_default();
                assert!(FILES.iter().any(|(served, ..)| *served == name), "{file} imports {name}");
            }
        }
    }
}
