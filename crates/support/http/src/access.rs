//! Access control for HTTP requests: by TLS level, client address, origin, host name and bearer token.

use crate::reload::{FileError, Reloadable};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, Request, header};
use ipnet::IpNet;
use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use subtle::ConstantTimeEq;

/// An alternative to `Authorization` for sending the token. The Kubernetes API server's proxy does not forward that
/// header.
pub const TOKEN_HEADER: &str = "ostler-token";

/// The client of a request. [`serve`](crate::serve) adds this to each request as an extension.
#[derive(Debug, Clone, Copy)]
pub struct Caller {
    /// The IP address of the connection's peer.
    pub address: IpAddr,
    pub security: SecurityLevel,
}

/// How a connection is secured. Each level includes the ones before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SecurityLevel {
    /// No TLS.
    Plain,
    /// TLS without a client certificate.
    Encrypted,
    /// Mutual TLS: the client has presented a valid certificate.
    Authenticated,
}

/// The requirements that a request must meet.
#[derive(Debug, Clone)]
pub struct Access {
    /// The token that must be sent as `Authorization: Bearer TOKEN` or in [`TOKEN_HEADER`]. `None` requires no token.
    pub token: Option<Arc<Reloadable<Token>>>,
    /// The networks from which clients may connect. Empty means any address.
    pub networks: Vec<IpNet>,
    /// The minimum security level. A connection that was opened under an earlier configuration may be below it.
    pub min_security: SecurityLevel,
    /// The host names that a request may be addressed to, besides IP addresses and `localhost`. `None` allows any name.
    /// The name is not checked if a token or a client certificate is required.
    ///
    /// This prevents DNS rebinding, in which a web page points its own host name at this server's address and calls it
    /// from a browser that can reach it. Such requests still carry the page's host name.
    pub host_names: Option<Vec<String>>,
}

/// Why a request is rejected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refusal {
    /// The connection is not secure enough.
    Insecure,
    /// The client's address is in none of the allowed networks.
    Network,
    /// The request comes from a web page of another site.
    CrossOrigin,
    /// The request is addressed to this host name, which is not allowed.
    HostName(String),
    /// The token is missing or wrong.
    InvalidToken,
}

impl Access {
    /// Checks a request that came through [`serve`](crate::serve).
    ///
    /// # Errors
    /// The first requirement that the request does not meet.
    pub fn check<B>(&self, request: &Request<B>) -> Result<(), Refusal> {
        let Some(caller) = request.extensions().get::<Caller>() else { return Err(Refusal::Insecure) };
        if caller.security < self.min_security {
            return Err(Refusal::Insecure);
        }
        if !self.networks.is_empty() && !self.networks.iter().any(|net| net.contains(&caller.address)) {
            return Err(Refusal::Network);
        }
        let authority = authority(request);
        if is_cross_origin(request.headers(), authority.as_ref()) {
            return Err(Refusal::CrossOrigin);
        }

        if let Some(token) = &self.token {
            return if has_token(request.headers(), &token.get()) {
                Ok(())
            } else {
                Err(Refusal::InvalidToken)
            };
        }

        // Without a token or a client certificate, only the host name protects against DNS rebinding.
        if let Some(names) = &self.host_names
            && self.min_security < SecurityLevel::Authenticated
            && !is_allowed_host(&authority, names)
        {
            let host = authority.map(|authority| authority.host().to_owned());
            return Err(Refusal::HostName(host.unwrap_or_default()));
        }
        Ok(())
    }
}

/// The host and port that a request is for: `:authority` in HTTP/2, `Host` in HTTP/1.
fn authority<B>(request: &Request<B>) -> Option<Authority> {
    let host = || request.headers().get(header::HOST)?.to_str().ok()?.parse().ok();
    request.uri().authority().cloned().or_else(host)
}

/// Whether a browser has sent the request from a page of another host or port. Other clients send no `Origin`.
fn is_cross_origin(headers: &HeaderMap, authority: Option<&Authority>) -> bool {
    let Some(origin) = headers.get(header::ORIGIN) else { return false };
    let Some((_scheme, origin_host)) = origin.to_str().ok().and_then(|origin| origin.split_once("://"))
    else {
        return true;
    };
    !authority.is_some_and(|authority| origin_host.eq_ignore_ascii_case(authority.as_str()))
}

/// Whether the request's host is an IP address, `localhost` or one of `names`.
fn is_allowed_host(authority: &Option<Authority>, names: &[String]) -> bool {
    let Some(authority) = authority else { return false };
    let name = authority.host().trim_end_matches('.');
    let address = name.trim_start_matches('[').trim_end_matches(']');
    address.parse::<IpAddr>().is_ok()
        || name.eq_ignore_ascii_case("localhost")
        || names.iter().any(|allowed| allowed.trim_end_matches('.').eq_ignore_ascii_case(name))
}

/// Whether the headers contain this token. The comparison takes constant time.
fn has_token(headers: &HeaderMap, token: &Token) -> bool {
    let authorization = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    let bearer = authorization
        .and_then(|value| value.split_once(' '))
        .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"))
        .map(|(_, sent)| sent.trim().as_bytes());

    let sent = headers.get(TOKEN_HEADER).map(HeaderValue::as_bytes).or(bearer);
    sent.is_some_and(|sent| token.0.as_bytes().ct_eq(sent).into())
}

/// A bearer token. It is never printed.
#[derive(Clone)]
pub struct Token(String);

impl Token {
    /// Creates a token without surrounding whitespace, such as the newline at the end of a file. `None` if it is empty.
    pub fn new(text: &str) -> Option<Self> {
        let text = text.trim();
        (!text.is_empty()).then(|| Self(text.to_owned()))
    }

    /// Reads a token from a file, and reloads it whenever the file changes.
    ///
    /// # Errors
    /// The file cannot be read or is empty.
    pub fn from_file(file: PathBuf) -> Result<Arc<Reloadable<Self>>, FileError> {
        Reloadable::from_files(vec![file.clone()], move |contents| {
            let text = contents.first().map(|content| String::from_utf8_lossy(content)).unwrap_or_default();
            Self::new(&text).ok_or_else(|| FileError::new(&file, "it is empty"))
        })
    }

    /// The secret text, for sending it in a request.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn access(token: Option<&str>, names: &[&str]) -> Access {
        Access {
            token: token.and_then(Token::new).map(Reloadable::fixed),
            networks: Vec::new(),
            min_security: SecurityLevel::Plain,
            host_names: Some(names.iter().map(|name| (*name).to_owned()).collect()),
        }
    }

    fn check(access: &Access, address: &str, fields: &[(&str, &str)]) -> Result<(), Refusal> {
        let caller = Caller { address: address.parse().expect("an address"), security: SecurityLevel::Plain };
        let mut request = Request::builder().extension(caller);
        for (name, value) in fields {
            request = request.header(*name, *value);
        }
        access.check(&request.body(()).expect("a request"))
    }

    #[test]
    fn callers_without_credentials_use_addresses_localhost_or_listed_names() {
        let access = access(None, &["my-scaler.internal"]);
        let host = |host: &str| check(&access, "10.0.0.1", &[("host", host)]);
        for name in ["127.0.0.1:4001", "10.0.0.7", "[::1]:4001", "LOCALHOST:1", "My-Scaler.Internal.:80"] {
            assert_eq!(host(name), Ok(()), "{name}");
        }
        for name in [
            "evil.example",
            "my-scaler.internal.evil.example",
            "127.0.0.1.evil.example:4001",
            "localhost.evil.example",
            "localhost@evil.example",
            "scaler.internal",
        ] {
            std::assert_matches!(host(name), Err(Refusal::HostName(_)), "{name}");
        }
        assert_eq!(check(&access, "10.0.0.1", &[]), Err(Refusal::HostName(String::new())));
    }

    #[test]
    fn a_page_may_call_only_the_host_that_it_came_from() {
        let (open, guarded) = (access(None, &[]), access(Some("t"), &[]));
        let from = |access, origin| {
            let fields = [("host", "10.0.0.7:80"), ("origin", origin), ("authorization", "Bearer t")];
            check(access, "10.0.0.1", &fields)
        };
        for access in [&open, &guarded] {
            assert_eq!(from(access, "http://10.0.0.7:80"), Ok(()));
            for origin in ["http://evil.example", "http://10.0.0.7:99", "null", ""] {
                assert_eq!(from(access, origin), Err(Refusal::CrossOrigin), "{origin}");
            }
        }
    }

    #[test]
    fn the_token_is_compared_whole_and_never_printed() {
        let access = access(Some(" s3cret\n"), &[]);
        let send = |value| check(&access, "10.0.0.1", &[("authorization", value), ("host", "any.example")]);
        assert_eq!(send("Bearer s3cret"), Ok(()));
        assert_eq!(send("bearer s3cret"), Ok(()));
        assert_eq!(check(&access, "10.0.0.1", &[(TOKEN_HEADER, "s3cret")]), Ok(()));
        assert_eq!(check(&access, "10.0.0.1", &[(TOKEN_HEADER, "s3cre")]), Err(Refusal::InvalidToken));
        for value in
            ["", "s3cret", "Basic s3cret", "Bearer", "Bearer s3cre", "Bearer s3crets", "Bearer S3cret"]
        {
            assert_eq!(send(value), Err(Refusal::InvalidToken), "{value}");
        }
        assert!(!format!("{access:?} {:?}", Token::new("s3cret")).contains("s3cret"));
        assert!(Token::new(" \n").is_none());
    }

    #[test]
    fn only_listed_networks_and_connections_that_are_secure_enough() {
        let networks = vec!["10.1.0.0/16".parse().expect("a network")];
        let access = Access { networks, ..access(None, &[]) };
        let from = |address| check(&access, address, &[("host", "localhost")]);
        assert_eq!((from("10.1.200.3"), from("10.2.0.1")), (Ok(()), Err(Refusal::Network)));
        let access = Access { min_security: SecurityLevel::Encrypted, ..access };
        assert_eq!(check(&access, "10.1.0.1", &[("host", "localhost")]), Err(Refusal::Insecure));
    }
}
