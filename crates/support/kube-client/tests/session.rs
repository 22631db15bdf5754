//! Tests request timeouts and the renewal of credentials against a mock API server that accepts one token.

use axum::Router;
use axum::http::{HeaderMap, Request, StatusCode};
use axum::routing::get;
use kube::Client;
use ostler_kube_client::{Connection, error_message, is_network_error, retry_after, status_code};
use serde_json::{Value, json};
use std::fs;
use std::time::Duration;
use tempfile::TempDir;
use tokio::net::TcpListener;

/// Returns its URL.
async fn start_server() -> String {
    let authenticate = async |headers: HeaderMap| match headers["authorization"].as_bytes() {
        b"Bearer new" => StatusCode::OK,
        _ => StatusCode::UNAUTHORIZED,
    };
    let throttle = async || (StatusCode::TOO_MANY_REQUESTS, [("retry-after", "8")], "slow down\n");
    let hang = async || {
        // From here on, the clock jumps to the next deadline.
        tokio::time::pause();
        std::future::pending::<()>().await;
    };
    let router = Router::new().route("/", get(authenticate)).route("/busy", get(throttle)).fallback(hang);

    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    tokio::spawn(async move { axum::serve(listener, router).await });
    url
}

struct Home(TempDir);

impl Home {
    fn new() -> Self {
        Self(TempDir::new().expect("a directory"))
    }

    /// The context `ours` has this user. The context `admin` always has a token that works.
    fn configure(&self, server: &str, user: &Value, current: &str) {
        let context = |name| json!({"name": name, "context": {"cluster": "c", "user": name}});
        let kubeconfig = json!({
            "current-context": current,
            "contexts": [context("ours"), context("admin")],
            "clusters": [{"name": "c", "cluster": {"server": server, "insecure-skip-tls-verify": true}}],
            "users": [{"name": "ours", "user": user}, {"name": "admin", "user": {"token": "new"}}],
        });
        fs::write(self.0.path().join("kubeconfig"), kubeconfig.to_string()).expect("a file");
    }

    fn connect(&self, server: &str, user: &Value) -> Client {
        self.configure(server, user, "ours");
        Connection::read_write(self.0.path().join("kubeconfig")).client().expect("a client")
    }

    /// Returns a user whose plug-in prints this token from now on, without an expiry.
    fn issue(&self, token: &str) -> Value {
        const VERSION: &str = "client.authentication.k8s.io/v1";
        let path = self.0.path().join("issued");
        let credential = json!({"apiVersion": VERSION, "kind": "ExecCredential", "status": {"token": token}});
        fs::write(&path, credential.to_string()).expect("a file");
        json!({"exec": {"apiVersion": VERSION, "command": "cat", "args": [path], "interactiveMode": "Never"}})
    }
}

async fn ask(client: &Client, path: &str) -> kube::Result<String> {
    client.request_text(Request::get(path).body(Vec::new()).expect("a request")).await
}

async fn failure_of(server: &str, path: &str) -> kube::Error {
    let home = Home::new();
    ask(&home.connect(server, &json!({})), path).await.expect_err("it fails")
}

#[tokio::test]
async fn a_plug_in_runs_again_after_a_401() {
    let (home, server) = (Home::new(), start_server().await);
    let client = home.connect(&server, &home.issue("old"));

    home.issue("new");
    ask(&client, "/").await.expect("the request is repeated with the new token");
}

#[tokio::test]
async fn a_renewal_keeps_the_context_and_the_server() {
    let (home, server, other) = (Home::new(), start_server().await, start_server().await);
    let cases = [
        (&server, "new", "ours", None),
        (&server, "old", "admin", Some(401)),
        (&other, "new", "ours", Some(401)),
    ];

    for (then_server, then_token, then_context, expected) in cases {
        let client = home.connect(&server, &json!({"token": "old"}));
        home.configure(then_server, &json!({"token": then_token}), then_context);

        let refusal = ask(&client, "/").await.err().map(|error| status_code(&error).expect("an answer"));
        assert_eq!(refusal, expected, "{then_token} {then_context}");
    }
}

#[tokio::test]
async fn an_unanswered_request_fails_and_names_the_server() {
    let server = start_server().await;
    let error = failure_of(&server, "/hang").await;

    let expected = format!("{} failed: no answer within 65 s", server.trim_start_matches("http://"));
    assert!(is_network_error(&error) && error_message(&error).contains(&expected), "{error}");
}

#[tokio::test]
async fn a_failed_handshake_is_no_silence() {
    let error = failure_of(&start_server().await.replace("http", "https"), "/").await;
    assert!(!is_network_error(&error) && error_message(&error).contains("check the certificate"), "{error}");
}

#[tokio::test]
async fn a_refusal_in_plain_text_keeps_its_retry_after() {
    let error = failure_of(&start_server().await, "/busy").await;
    assert_eq!((status_code(&error), retry_after(&error)), (Some(429), Some(Duration::from_secs(8))));
    assert_eq!(error_message(&error), "slow down");
}
