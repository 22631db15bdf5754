//! Calls the user's webhook for one provider operation, with limits on the call's duration and the response's size.

use crate::protocol::{parse_error, unknown_outcome};
use http::{Request, Response, StatusCode, header};
use ostler_config::WebhookConfig;
use ostler_http::{Client, Token};
use ostler_model::FailureClass;
use ostler_provider::{ProviderError, one_line};
use std::time::Duration;

/// The largest accepted response, in bytes.
const RESPONSE_BYTES_MAX: u64 = 32 << 20;

/// The HTTP client of a `webhook` provider.
#[derive(Debug)]
pub(crate) struct Webhook {
    config: WebhookConfig,
    client: Client,
}

impl Webhook {
    pub(crate) fn new(config: WebhookConfig) -> Result<Self, ProviderError> {
        let timeout = Duration::from_millis(config.calls.timeout.0);
        let client = Client::new(timeout, config.ca_file.as_deref()).map_err(|error| {
            ProviderError::new(FailureClass::Permanent, "OSTLER-P401", format!("`ca_file`: {error}"))
        })?;
        Ok(Self { config, client })
    }

    /// Posts a JSON `request` to `{url}/{operation}`, and returns the body of the response.
    pub(crate) async fn run(&self, operation: &str, request: &str) -> Result<String, ProviderError> {
        let url = format!("{}/{operation}", self.config.url.0);
        let mut call = Request::post(&url).header(header::CONTENT_TYPE, "application/json");
        if let Some(token) = self.token()? {
            call = call.header(header::AUTHORIZATION, format!("Bearer {}", token.expose()));
        }
        let call = call.body(request.as_bytes().to_vec()).map_err(|error| {
            misconfigured(format!("cannot call {url}: {error}. Check `url` and the token"))
        })?;

        let sent = self.client.send(call, RESPONSE_BYTES_MAX).await;
        let response = sent.map_err(|error| {
            let error = one_line(&error);
            unknown_outcome(
                operation,
                &format!("no answer from {url}: {error}. Is it running, and is `url` right?"),
            )
        })?;
        let text = String::from_utf8_lossy(response.body()).into_owned();
        if response.status().is_success() {
            Ok(text)
        } else {
            Err(status_error(operation, &url, &response, &text))
        }
    }

    /// The bearer token, if one is configured. It is read for each call, so that it can be rotated without a restart.
    fn token(&self) -> Result<Option<Token>, ProviderError> {
        let (source, read) = if let Some(path) = &self.config.token_file {
            (path.display().to_string(), std::fs::read_to_string(path).map_err(|error| error.to_string()))
        } else if let Some(name) = &self.config.token_variable {
            (format!("${name}"), std::env::var(name).map_err(|error| error.to_string()))
        } else {
            return Ok(None);
        };
        let text =
            read.map_err(|error| misconfigured(format!("cannot read the token from {source}: {error}")))?;
        let token = Token::new(&text);
        token
            .map(Some)
            .ok_or_else(|| misconfigured(format!("there is no token in {source}: write one to it")))
    }
}

/// The error for a response whose status is not 2xx: the JSON error in its body, or else one based on the status.
fn status_error(operation: &str, url: &str, response: &Response<Vec<u8>>, text: &str) -> ProviderError {
    let status = response.status();
    let class = match status {
        StatusCode::TOO_MANY_REQUESTS => FailureClass::Throttled,
        StatusCode::REQUEST_TIMEOUT | StatusCode::CONFLICT | StatusCode::TOO_EARLY => FailureClass::Transient,
        _ if status.is_server_error() => FailureClass::Transient,
        _ => FailureClass::Permanent,
    };
    if let Some(error) = parse_error(operation, text, class) {
        return error;
    }
    match status {
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
            misconfigured(format!("{url} does not accept the token: check `token_file` or `token_variable`"))
        }
        _ if status.is_redirection() => {
            let target = response.headers().get(header::LOCATION).map(|target| target.as_bytes());
            let target = one_line(&String::from_utf8_lossy(target.unwrap_or(b"another address")));
            misconfigured(format!("{url} redirects to {target}, which Ostler does not follow: correct `url`"))
        }
        StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED => misconfigured(format!(
            "{url} answers {status}: check `url`, and that the webhook accepts POST there"
        )),
        _ => ProviderError { class, ..unknown_outcome(operation, &format!("{url} answers {status}")) },
    }
}

fn misconfigured(message: String) -> ProviderError {
    ProviderError::new(FailureClass::Denied, "OSTLER-P406", message)
}
