//! Requests to the address of an Ostler's API.

use super::{Answer, Call};
use crate::args::ApiArgs;
use crate::exit::Trouble;
use crate::files;
use ostler_http::Token;
use std::net::TcpStream;
use std::path::Path;
use ureq::Agent;

/// A status of 10,000 nodes has about 20 MB.
const ANSWER_BYTES_MAX: u64 = 512 * 1024 * 1024;
const TOKEN_BYTES_MAX: u64 = 64 * 1024;

#[derive(Debug)]
pub(super) struct Direct {
    agent: Agent,
    pub(super) url: String,
    token: Option<Token>,
}

impl Direct {
    pub(super) fn new(args: &ApiArgs) -> Result<Self, Trouble> {
        if !args.api.starts_with("http://") {
            return Err(Trouble::NoUrl { url: args.api.clone() });
        }
        let token = token_in(args.token_file.as_deref())?;
        let config = Agent::config_builder()
            .http_status_as_error(false)
            .max_redirects(0)
            // The proxy of the environment is for the world outside, not for our own API.
            .proxy(None);
        Ok(Self { agent: config.build().into(), url: args.api.trim_end_matches('/').to_owned(), token })
    }

    pub(super) fn send(&self, call: Call<'_>) -> Result<Answer, Trouble> {
        self.exchange(call)
            .map_err(|error| Trouble::NoAnswer { url: self.url.clone(), reason: error.to_string() })
    }

    fn exchange(&self, call: Call<'_>) -> Result<Answer, ureq::Error> {
        let url = format!("{}{}", self.url, call.path);
        let response = match call.body {
            Some(body) => self.prepare(self.agent.post(url), call).send(body),
            None => self.prepare(self.agent.get(url), call).call(),
        };

        let (head, mut body) = response?.into_parts();
        Ok(Answer::from_parts(head, body.with_config().limit(ANSWER_BYTES_MAX).read_to_vec()?))
    }

    fn prepare<B>(&self, mut request: ureq::RequestBuilder<B>, call: Call<'_>) -> ureq::RequestBuilder<B> {
        if let Some(token) = &self.token {
            request = request.header("authorization", format!("Bearer {}", token.expose()));
        }
        request.config().timeout_global(Some(call.deadline())).build()
    }
}

pub(super) fn token_in(file: Option<&Path>) -> Result<Option<Token>, Trouble> {
    file.map_or(Ok(None), |path| Ok(Token::new(&files::text(path, TOKEN_BYTES_MAX)?)))
}

pub(super) fn nothing_listens_by_default() -> bool {
    TcpStream::connect(ApiArgs::DEFAULT_URL.trim_start_matches("http://")).is_err()
}
