//! Serves the static files of the web console, which are compiled into the binary.
//! The files contain no cluster data, and load nothing from other servers.

use axum::http::StatusCode;
use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE, WWW_AUTHENTICATE};
use axum::response::{IntoResponse, Response};

const HTML: &str = include_str!("page/index.html");
const CSS_TYPE: &str = "text/css; charset=utf-8";
const SCRIPT_TYPE: &str = "text/javascript; charset=utf-8";

/// The name, content type and content of each file under `/page/`.
const FILES: &[(&str, &str, &str)] = &[
    ("page.css", CSS_TYPE, include_str!("page/page.css")),
    ("main.js", SCRIPT_TYPE, include_str!("page/main.js")),
    ("connection.js", SCRIPT_TYPE, include_str!("page/connection.js")),
    ("dom.js", SCRIPT_TYPE, include_str!("page/dom.js")),
    ("words.js", SCRIPT_TYPE, include_str!("page/words.js")),
    ("japanese.js", SCRIPT_TYPE, include_str!("page/japanese.js")),
    ("summary.js", SCRIPT_TYPE, include_str!("page/summary.js")),
    ("machines.js", SCRIPT_TYPE, include_str!("page/machines.js")),
    ("node_table.js", SCRIPT_TYPE, include_str!("page/node_table.js")),
    ("map.js", SCRIPT_TYPE, include_str!("page/map.js")),
    ("waiting.js", SCRIPT_TYPE, include_str!("page/waiting.js")),
    ("journal.js", SCRIPT_TYPE, include_str!("page/journal.js")),
    ("time.js", SCRIPT_TYPE, include_str!("page/time.js")),
    ("why.js", SCRIPT_TYPE, include_str!("page/why.js")),
    ("actions.js", SCRIPT_TYPE, include_str!("page/actions.js")),
    ("stage.js", SCRIPT_TYPE, include_str!("page/stage.js")),
];

/// The Content-Security-Policy. It restricts scripts, styles and connections to this server.
const SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// `GET /`: the web console's HTML.
pub(crate) async fn index() -> Response {
    let headers = [(CONTENT_SECURITY_POLICY, SECURITY_POLICY), (CONTENT_TYPE, "text/html; charset=utf-8")];
    (headers, HTML).into_response()
}

/// The same HTML with status 401, for a browser without a token. The web console then prompts for the token, and sends
/// it with each request.
pub(crate) fn unauthorized_index() -> Response {
    let headers = [
        (CONTENT_SECURITY_POLICY, SECURITY_POLICY),
        (CONTENT_TYPE, "text/html; charset=utf-8"),
        (WWW_AUTHENTICATE, "Bearer"),
    ];
    (StatusCode::UNAUTHORIZED, headers, HTML).into_response()
}

/// The static file called `name`, if there is one.
pub(crate) fn file(name: &str) -> Option<Response> {
    let (_, content_type, content) = FILES.iter().find(|(file, ..)| *file == name)?;
    Some(([(CONTENT_TYPE, *content_type)], *content).into_response())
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
        assert!(bytes + HTML.len() < 120_000, "{bytes} bytes");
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
