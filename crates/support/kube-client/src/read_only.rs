//! The request filter of a read-only client. It rejects every write before it is sent.

use http::{Method, Request};
use ostler_model::access::READ_ONLY;
use tower::BoxError;

/// Creating an access review changes nothing, because the API server does not store it.
const ACCESS_REVIEWS: &str = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";

/// Passes a request on if it changes nothing in the cluster.
pub(crate) fn admit<Body>(request: Request<Body>) -> Result<Request<Body>, BoxError> {
    let uri = request.uri();
    let is_dry_run = uri.query().is_some_and(|query| query.split('&').any(|pair| pair == "dryRun=All"));
    let is_harmless = match *request.method() {
        Method::GET => true,
        Method::POST => is_dry_run || uri.path() == ACCESS_REVIEWS,
        Method::PUT | Method::PATCH => is_dry_run,
        // A DELETE is never safe, because options in its body override a `dryRun` in its query.
        _ => false,
    };
    if is_harmless { Ok(request) } else { Err(READ_ONLY.into()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_reads_reviews_and_dry_runs_are_admitted() {
        let cases = [
            ("GET", "/api/v1/pods?watch=true", true),
            ("POST", "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews?", true),
            ("POST", "/api/v1/nodes?&dryRun=All", true),
            ("PATCH", "/api/v1/nodes/a?dryRun=All&fieldManager=ostler", true),
            ("POST", "/api/v1/namespaces/shop/pods/web/eviction", false),
            ("PUT", "/api/v1/namespaces/ostler/configmaps/selfsubjectaccessreviews", false),
            ("PATCH", "/api/v1/nodes/a?fieldManager=dryRun=All", false),
            ("DELETE", "/api/v1/nodes/a?dryRun=All", false),
        ];
        for (method, uri, is_admitted) in cases {
            let request = Request::builder().method(method).uri(uri).body(()).expect("a request");
            assert_eq!(admit(request).is_ok(), is_admitted, "{method} {uri}");
        }
    }
}
