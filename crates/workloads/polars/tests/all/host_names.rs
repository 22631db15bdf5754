//! The check of host names, which protects against DNS rebinding from a web page.

use super::common::{JSON, Served, serve};
use expect_test::expect;
use ostler_http::{Reloadable, Token};
use ostler_testkit::polars::http;
use ostler_workload::Outcome;
use ostler_workload_polars::{Config, proto};
use proto::scaling_service_client::ScalingServiceClient;
use tonic::transport::Endpoint;

/// The address in the specification of the scaling service.
const SPECIFICATION: &str = "my-scaler.internal:8080";
const ALL: &str = r#"{"amount": 0}"#;

/// Asks for no workers over REST, with these header fields.
async fn rest(served: &Served, path: &str, fields: &str) -> (u16, String) {
    http(served.rest, "POST", path, &format!("{JSON}\r\n{fields}"), ALL).await.expect("an answer")
}

/// The same over gRPC, by this `:authority`.
async fn grpc(served: &Served, authority: &str, origin: Option<&str>) -> Result<(), tonic::Status> {
    let endpoint = Endpoint::from_shared(format!("http://{}", served.grpc)).expect("a URI");
    let endpoint = endpoint.origin(format!("http://{authority}").parse().expect("a URI"));
    let mut client = ScalingServiceClient::new(endpoint.connect().await.expect("it listens"));
    let mut request = tonic::Request::new(proto::ScaleToRequest::default());
    if let Some(origin) = origin {
        request.metadata_mut().insert("origin", origin.parse().expect("ASCII"));
    }
    client.scale_to(request).await.map(drop)
}

fn listed(config: &mut Config) {
    config.host_names = vec!["my-scaler.internal".to_owned()];
}

#[tokio::test]
async fn a_page_with_a_name_of_its_own_ends_no_worker() {
    let served = serve(Outcome::Accepted, |_| {});
    let (status, body) =
        rest(&served, "/scale_to", "host: evil.example\r\norigin: http://evil.example").await;
    assert_eq!(status, 421, "{body}");
    let error = grpc(&served, "evil.example", None).await.expect_err("a foreign name");
    assert_eq!(error.code(), tonic::Code::PermissionDenied, "{error}");
    assert!(served.wishes.lock().expect("nobody panics").is_empty());
    assert_eq!(rest(&served, "/scale_to", "host: localhost:4001").await.0, 204);
    grpc(&served, "localhost:4001", None).await.expect("accepted");
}

#[tokio::test]
async fn the_address_of_the_specification_works_once_its_name_is_listed() {
    let served = serve(Outcome::Accepted, |_| {});
    let host = format!("host: {SPECIFICATION}");
    let (status, body) = rest(&served, "/scale_to", &host).await;
    expect![[r#"421 {"code":"OSTLER-L016","detail":"this service is not known as `my-scaler.internal`. If that is its name, set `access.host_names: [my-scaler.internal]` for this workload in ostler.yaml","status":421,"title":"Misdirected Request","type":"about:blank"}"#]].assert_eq(&format!("{status} {body}"));
    let error = grpc(&served, SPECIFICATION, None).await.expect_err("not listed");
    expect!["this service is not known as `my-scaler.internal`. If that is its name, set `access.host_names: [my-scaler.internal]` for this workload in ostler.yaml [OSTLER-L016]"].assert_eq(error.message());

    let served = serve(Outcome::Accepted, listed);
    assert_eq!(rest(&served, "/scale_to", &host).await.0, 204);
    grpc(&served, SPECIFICATION, None).await.expect("accepted");
}

#[tokio::test]
async fn callers_with_credentials_may_use_any_name() {
    let served = serve(Outcome::Accepted, |config| config.token = Token::new("t").map(Reloadable::fixed));
    let host = format!("host: {SPECIFICATION}\r\nauthorization: Bearer t");
    assert_eq!(rest(&served, "/scale_to", &host).await.0, 204);

    let served = serve(Outcome::Accepted, |config| {
        let rest = config.rest.as_mut().expect("REST");
        (rest.path, rest.secret) = (Reloadable::fixed("/0123456789abcdef".to_owned()), true);
    });
    let host = format!("host: {SPECIFICATION}");
    assert_eq!(rest(&served, "/0123456789abcdef/scale_to", &host).await.0, 204);
    grpc(&served, SPECIFICATION, None).await.expect_err("gRPC has no secret path");
}

#[tokio::test]
async fn a_page_of_another_site_is_refused_with_credentials_too() {
    let served = serve(Outcome::Accepted, |config| {
        listed(config);
        config.token = Token::new("t").map(Reloadable::fixed);
    });
    for host in ["localhost:1", SPECIFICATION] {
        let fields = format!("host: {host}\r\norigin: https://evil.example\r\nauthorization: Bearer t");
        let (status, body) = rest(&served, "/scale_to", &fields).await;
        assert!(status == 403 && body.contains("OSTLER-L017"), "{status} {body}");
        let error = grpc(&served, host, Some("https://evil.example")).await.expect_err("a page");
        assert_eq!(error.code(), tonic::Code::PermissionDenied, "{error}");
    }
    assert!(served.wishes.lock().expect("nobody panics").is_empty());
}
