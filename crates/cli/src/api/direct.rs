//! The transport that sends API requests straight to Ostler's address, over plain HTTP.

use super::{ApiCall, ApiResponse};
use crate::args::ApiArgs;
use crate::exit::CliError;
use crate::files;
use ostler_http::Token;
use std::net::TcpStream;
use std::path::Path;
use ureq::Agent;

/// The limit for a response body. The status of 10,000 nodes has about 20 MB.
const RESPONSE_BYTES_MAX: u64 = 512 * 1024 * 1024;
const TOKEN_BYTES_MAX: u64 = 64 * 1024;

/// An HTTP client for one base URL, with an optional bearer token.
#[derive(Debug)]
pub(super) struct DirectClient {
    agent: Agent,
    pub(super) url: String,
    token: Option<Token>,
}

impl DirectClient {
    pub(super) fn new(args: &ApiArgs) -> Result<Self, CliError> {
        if !args.api.starts_with("http://") {
            return Err(CliError::InvalidUrl { url: args.api.clone() });
        }
        let token = read_token(args.token_file.as_deref())?;
        let config = Agent::config_builder()
            .http_status_as_error(false)
            .max_redirects(0)
            // Ignore `HTTP_PROXY`: it is meant for external hosts, not for Ostler's own API.
            .proxy(None);
        Ok(Self { agent: config.build().into(), url: args.api.trim_end_matches('/').to_owned(), token })
    }

    /// Sends a request. Only a transport failure is an error; the caller checks the HTTP status.
    pub(super) fn send(&self, call: ApiCall<'_>) -> Result<ApiResponse, CliError> {
        self.round_trip(call)
            .map_err(|error| CliError::Unreachable { url: self.url.clone(), reason: error.to_string() })
    }

    fn round_trip(&self, call: ApiCall<'_>) -> Result<ApiResponse, ureq::Error> {
        let url = format!("{}{}", self.url, call.path);
        let response = match call.body {
            Some(body) => self.prepare(self.agent.post(url), call).send(body),
            None => self.prepare(self.agent.get(url), call).call(),
        };

        let (head, mut body) = response?.into_parts();
        Ok(ApiResponse::from_parts(head, body.with_config().limit(RESPONSE_BYTES_MAX).read_to_vec()?))
    }

    /// Adds the bearer token and the timeout to a request.
    fn prepare<B>(&self, mut request: ureq::RequestBuilder<B>, call: ApiCall<'_>) -> ureq::RequestBuilder<B> {
        if let Some(token) = &self.token {
            request = request.header("authorization", format!("Bearer {}", token.expose()));
        }
        request.config().timeout_global(Some(call.timeout())).build()
    }
}

/// Reads a token from `file`. `None` if no file is given or the file holds no token.
pub(super) fn read_token(file: Option<&Path>) -> Result<Option<Token>, CliError> {
    let Some(path) = file else { return Ok(None) };
    Ok(Token::new(&files::read_text(path, TOKEN_BYTES_MAX)?))
}

/// Whether a TCP connection to the default API address fails.
pub(super) fn nothing_listens_by_default() -> bool {
    TcpStream::connect(ApiArgs::DEFAULT_URL.trim_start_matches("http://")).is_err()
}
