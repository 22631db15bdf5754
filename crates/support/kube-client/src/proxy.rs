//! Decides whether `HTTPS_PROXY` applies to an API server, with the same rules for `NO_PROXY` as `kubectl`.

use http::Uri;
use ipnet::IpNet;
use std::net::IpAddr;

const HTTPS_PORT: u16 = 443;

/// Returns whether requests to `server` go through the proxy in `HTTPS_PROXY`.
pub(crate) fn applies_to(server: &Uri) -> bool {
    let mut values = ["NO_PROXY", "no_proxy"].into_iter().filter_map(|name| std::env::var(name).ok());
    let exceptions = values.find(|value| !value.is_empty()).unwrap_or_default();
    !is_direct(server, &exceptions)
}

/// Whether the proxy is bypassed: for a local or plain HTTP server, or if `exceptions` (the value of `NO_PROXY`) covers
/// it.
fn is_direct(server: &Uri, exceptions: &str) -> bool {
    let host = without_brackets(server.host().unwrap_or_default()).to_lowercase();
    let is_local = host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
    if is_local || server.scheme_str() != Some("https") {
        return true;
    }

    let port = server.port_u16().unwrap_or(HTTPS_PORT);
    exceptions.to_lowercase().split(',').any(|exception| covers(exception.trim(), &host, port))
}

/// Returns whether one entry of `NO_PROXY` covers a server. A malformed entry covers none.
fn covers(exception: &str, host: &str, port: u16) -> bool {
    if exception == "*" {
        return true;
    }

    let address = host.parse::<IpAddr>().ok();
    if let Ok(network) = exception.parse::<IpNet>() {
        return address.is_some_and(|address| network.contains(&address));
    }

    let Some(name) = name_for_port(exception, port) else { return false };
    if address.is_some() {
        return without_brackets(name).parse().ok() == address;
    }

    // `corp.test` covers that host and its subdomains. `.corp.test` and `*.corp.test` cover only the subdomains.
    let is_subdomain_of = |domain: &str| host.ends_with(&format!(".{domain}"));
    match name.strip_prefix("*.").or(name.strip_prefix('.')) {
        Some(domain) => is_subdomain_of(domain),
        None => !name.is_empty() && (host == name || is_subdomain_of(name)),
    }
}

/// Returns the entry without its port, or `None` if it names another port.
fn name_for_port(exception: &str, port: u16) -> Option<&str> {
    // The colons of an IPv6 address do not begin a port.
    if without_brackets(exception).parse::<IpAddr>().is_ok() {
        return Some(exception);
    }

    match exception.rsplit_once(':') {
        Some((name, exception_port)) => (exception_port.parse() == Ok(port)).then_some(name),
        None => Some(exception),
    }
}

fn without_brackets(host: &str) -> &str {
    host.trim_matches(['[', ']'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exceptions_are_compared_with_the_server() {
        let cases = [
            ("https://api.corp.test", "", false),
            ("https://api.corp.test", "*", true),
            ("https://api.corp.test:6443", "<local>,, CORP.test ,", true),
            ("https://corp.test", "corp.test", true),
            ("https://corp.test", ".corp.test", false),
            ("https://api.corp.test", "*.corp.test", true),
            ("https://megacorp.test", "corp.test", false),
            ("https://corp.test", "corp.test:443", true),
            ("https://corp.test:6443", "corp.test:443", false),
            ("https://10.1.2.3:6443", "10.0.0.0/8", true),
            ("https://10.1.2.3:6443", "10.1.2.3:6443", true),
            ("https://10.1.2.3", "192.168.0.0/16,2.3", false),
            ("https://[fd00::1]:6443", "fd00::1", true),
            ("https://[fd00::1]:6443", "[fd00::1]:6443", true),
            ("https://127.0.0.1:6443", "", true),
            ("https://localhost", "", true),
            ("http://corp.test", "", true),
        ];
        for (server, exceptions, expected) in cases {
            assert_eq!(is_direct(&Uri::from_static(server), exceptions), expected, "{server} {exceptions}");
        }
    }
}
