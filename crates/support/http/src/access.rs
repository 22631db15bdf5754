//! Who may call.

use crate::follow::{FileError, Followed};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, Request, header};
use ipnet::IpNet;
use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use subtle::ConstantTimeEq;

/// Carries the token in place of `Authorization`, which a Kubernetes API server keeps for itself when it is the proxy.
pub const TOKEN_HEADER: &str = "ostler-token";

/// Who sent a request.
#[derive(Debug, Clone, Copy)]
pub struct Caller {
    /// The address that the connection comes from.
    pub address: IpAddr,
    /// How the connection is secured.
    pub secured: Secured,
}

/// How a connection is secured. Each level includes the ones before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Secured {
    /// Not at all.
    Plain,
    /// With TLS.
    Encrypted,
    /// With TLS, and the caller has shown a certificate.
    Authenticated,
}

/// What callers need.
#[derive(Debug, Clone)]
pub struct Access {
    /// `Authorization: Bearer TOKEN`, or the token in [`TOKEN_HEADER`].
    pub token: Option<Arc<Followed<Token>>>,
    /// An address in one of these networks. Empty means any address.
    pub networks: Vec<IpNet>,
    /// A connection that is at least as secure. One that is older than the configuration may not be.
    pub secured: Secured,
    /// A request to one of these host names, to an IP address or to `localhost`. `None` means any name. Callers who need
    /// a token or a certificate may use any name, too.
    ///
    /// This keeps out web pages. A page can point its own host name at our address (DNS rebinding) and call us from a
    /// browser that reaches us. Its requests still carry that name.
    pub host_names: Option<Vec<String>>,
}

/// Why a caller is refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refusal {
    /// The connection is not secure enough.
    Insecure,
    /// The address is in none of the networks.
    Network,
    /// The request comes from a web page of another site.
    CrossOrigin,
    /// The request is for this host name, which may belong to anybody.
    HostName(String),
    /// The token is missing or wrong.
    Token,
}

impl Access {
    /// Checks a request that came through [`serve`](crate::serve).
    ///
    /// # Errors
    /// The first reason to refuse it.
    pub fn check<B>(&self, request: &Request<B>) -> Result<(), Refusal> {
        let Some(caller) = request.extensions().get::<Caller>() else { return Err(Refusal::Insecure) };
        if caller.secured < self.secured {
            return Err(Refusal::Insecure);
        }
        if !self.networks.is_empty() && !self.networks.iter().any(|net| net.contains(&caller.address)) {
            return Err(Refusal::Network);
        }
        let authority = authority(request);
        if is_cross_origin(request.headers(), authority.as_ref()) {
            return Err(Refusal::CrossOrigin);
        }
        match (&self.token, &self.host_names) {
            (Some(token), _) if !sends(request.headers(), &token.get()) => Err(Refusal::Token),
            (None, Some(names)) if self.secured < Secured::Authenticated && !is_known(&authority, names) => {
                Err(Refusal::HostName(authority.map(|to| to.host().to_owned()).unwrap_or_default()))
            }
            _ => Ok(()),
        }
    }
}

/// The host and port that a request is for: `:authority` in HTTP/2, `Host` in HTTP/1.
fn authority<B>(request: &Request<B>) -> Option<Authority> {
    let host = || request.headers().get(header::HOST)?.to_str().ok()?.parse().ok();
    request.uri().authority().cloned().or_else(host)
}

/// Only browsers send `Origin`.
fn is_cross_origin(headers: &HeaderMap, authority: Option<&Authority>) -> bool {
    let Some(origin) = headers.get(header::ORIGIN) else { return false };
    let from = origin.to_str().ok().and_then(|origin| origin.split_once("://")).map(|(_, from)| from);
    !from.zip(authority).is_some_and(|(from, to)| from.eq_ignore_ascii_case(to.as_str()))
}

fn is_known(authority: &Option<Authority>, names: &[String]) -> bool {
    let Some(authority) = authority else { return false };
    let name = authority.host().trim_end_matches('.');
    let address = name.trim_start_matches('[').trim_end_matches(']');
    address.parse::<IpAddr>().is_ok()
        || name.eq_ignore_ascii_case("localhost")
        || names.iter().any(|known| known.trim_end_matches('.').eq_ignore_ascii_case(name))
}

fn sends(headers: &HeaderMap, token: &Token) -> bool {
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
    /// A token without surrounding white space, such as the line break at the end of its file. `None` if nothing is
    /// left.
    pub fn new(text: &str) -> Option<Self> {
        let text = text.trim();
        (!text.is_empty()).then(|| Self(text.to_owned()))
    }

    /// The token in this file, also after the file changes.
    ///
    /// # Errors
    /// If there is no token in the file now.
    pub fn follow(file: PathBuf) -> Result<Arc<Followed<Self>>, FileError> {
        Followed::start(vec![file.clone()], move |contents| {
            let text = contents.first().map(|content| String::from_utf8_lossy(content)).unwrap_or_default();
            Self::new(&text).ok_or_else(|| FileError::new(&file, "it is empty"))
        })
    }

    /// The text to send.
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
            token: token.and_then(Token::new).map(Followed::fixed),
            networks: Vec::new(),
            secured: Secured::Plain,
            host_names: Some(names.iter().map(|name| (*name).to_owned()).collect()),
        }
    }

    fn check(access: &Access, address: &str, fields: &[(&str, &str)]) -> Result<(), Refusal> {
        let caller = Caller { address: address.parse().expect("an address"), secured: Secured::Plain };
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
            assert!(matches!(host(name), Err(Refusal::HostName(_))), "{name}");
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
        assert_eq!(check(&access, "10.0.0.1", &[(TOKEN_HEADER, "s3cre")]), Err(Refusal::Token));
        for value in
            ["", "s3cret", "Basic s3cret", "Bearer", "Bearer s3cre", "Bearer s3crets", "Bearer S3cret"]
        {
            assert_eq!(send(value), Err(Refusal::Token), "{value}");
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
        let access = Access { secured: Secured::Encrypted, ..access };
        assert_eq!(check(&access, "10.1.0.1", &[("host", "localhost")]), Err(Refusal::Insecure));
    }
}
