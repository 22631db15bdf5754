//! Tests of the `webhook` provider: conformance, authentication, lost responses and HTTP errors.

use crate::fixture::{Fixture, launch, template};
use ostler_model::{FailureClass, Millis};
use ostler_provider::{Provider, conformance};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};

/// A running example webhook. Dropping the value stops its process.
struct Server(Child, String);

impl Server {
    fn start(program: &str, fixture: &Fixture) -> Self {
        let mut command = Command::new(program);
        command
            .args(["serve", "0"])
            .env("TOKEN", "a-secret")
            .env("MACHINES", fixture.dir.path().join("machines"));
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("it starts");
        let mut line = String::new();
        BufReader::new(child.stdout.take().expect("a pipe")).read_line(&mut line).expect("a line");
        Self(child, line.trim().replace("listening on ", ""))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_python_template_keeps_the_contract() {
    let machines = Fixture::command("");
    let server = Server::start(&template("machines.py"), &machines);
    let disturbance = machines.dir.path().join("disturbance");
    let mut fixture = Fixture::webhook(gateway(server.1.clone(), disturbance.clone()));
    fixture.disturbance = Some(disturbance);
    conformance::suite(&fixture).await;
}

/// Proxies calls to a webhook, and injects the fault that a control file names.
fn gateway(webhook: String, disturbance: PathBuf) -> String {
    let answer = move |path: &str, body: &Value| {
        let disturbance = std::fs::read_to_string(&disturbance).unwrap_or_default();
        let (status, body) = match (path, disturbance.as_str()) {
            ("/list", "EmptyListing") => ("200 OK".to_owned(), String::new()),
            ("/terminate", "DeniedTermination") => ("403 Forbidden".to_owned(), String::new()),
            _ => post(&webhook, path, body),
        };
        let noise = if disturbance == "Noise" { "Warning: this API is deprecated\n" } else { "" };
        Some((status, format!("{noise}{body}")))
    };
    scripted(answer).0
}

/// The status and the body of the answer.
fn post(url: &str, path: &str, body: &Value) -> (String, String) {
    let mut stream = TcpStream::connect(url.trim_start_matches("http://")).expect("it listens");
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let head = format!("authorization: Bearer a-secret\r\ncontent-length: {}", body.len());
    stream.write_all(format!("POST {path} HTTP/1.0\r\n{head}\r\n\r\n{body}").as_bytes()).expect("it reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("it answers");
    let (head, body) = answer.split_once("\r\n\r\n").expect("an HTTP answer");
    let status = head.lines().next().and_then(|line| line.split_once(' ')).expect("a status line").1;
    (status.to_owned(), body.to_owned())
}

/// As a command and as a webhook.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Go: make test-providers"]
async fn the_go_template_keeps_the_contract() {
    let machines = Fixture::command("");
    let program = machines.dir.path().join("machines-go").display().to_string();
    let mut build = Command::new("go");
    build.args(["build", "-trimpath", "-o", &program, &template("machines.go")]);
    assert!(build.status().expect("Go is installed").success(), "the template compiles");
    conformance::suite(&Fixture::command(program.clone())).await;
    let server = Server::start(&program, &machines);
    conformance::suite(&Fixture::webhook(server.1.clone())).await;
}

/// The requests that a scripted webhook has received: path, token and body.
type Asked = Arc<Mutex<Vec<(String, String, Value)>>>;

/// A webhook whose answers (status line with header fields, and body) the test makes up. `None` loses the answer.
fn scripted(answer: impl Fn(&str, &Value) -> Option<(String, String)> + Send + 'static) -> (String, Asked) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let asked = Asked::default();
    let log = asked.clone();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let request = read(&stream);
            let answer = answer(&request.0, &request.2);
            log.lock().expect("a lock").push(request);
            if let Some((head, body)) = answer {
                let length = body.len();
                let text =
                    format!("HTTP/1.1 {head}\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}");
                let _ = (&stream).write_all(text.as_bytes());
            }
        }
    });
    (url, asked)
}

fn read(stream: &TcpStream) -> (String, String, Value) {
    let mut reader = BufReader::new(stream);
    let (mut path, mut token, mut length) = (String::new(), String::new(), 0);
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).expect("a line");
        let line = line.trim_end();
        match line.split_once(' ') {
            Some(("POST", rest)) => path = rest.split(' ').next().unwrap_or_default().to_owned(),
            Some((name, value)) if name.eq_ignore_ascii_case("authorization:") => token = value.to_owned(),
            Some((name, value)) if name.eq_ignore_ascii_case("content-length:") => {
                length = value.parse().expect("a number");
            }
            _ if line.is_empty() => break,
            _ => {}
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).expect("a body");
    (path, token, serde_json::from_slice(&body).unwrap_or_default())
}

fn ok(body: &Value) -> Option<(String, String)> {
    Some(("200 OK".into(), body.to_string()))
}

/// The webhook did its work, but the answer was lost: the next call finds the machine instead of creating another.
#[tokio::test]
async fn a_lost_answer_creates_no_second_machine() {
    let machine = Mutex::new(json!([]));
    let (url, asked) = scripted(move |path, request| match path {
        "/launch" => {
            *machine.lock().expect("a lock") = json!([{"id": "m", "tags": request["tags"]}]);
            None
        }
        _ => ok(&machine.lock().expect("a lock")),
    });
    let fixture = Fixture::webhook(url);
    let error = launch(&fixture.open("ours"), "i").await.expect_err("the answer is lost");
    assert_eq!((error.class, error.code), (FailureClass::Transient, "OSTLER-P402"), "{error}");
    assert_eq!(launch(&fixture.open("ours"), "i").await, Ok("m".into()));
    let paths: Vec<_> = asked.lock().expect("a lock").iter().map(|(path, ..)| path.clone()).collect();
    assert_eq!(paths, ["/launch", "/list"]);
}

#[tokio::test]
async fn a_redirect_takes_the_token_nowhere() {
    let (other, asked) = scripted(|_, _| ok(&json!([])));
    let target = other.clone();
    let (url, _) =
        scripted(move |_, _| Some((format!("307 Moved\r\nlocation: {target}/list"), String::new())));
    let error = Fixture::webhook(url.clone()).open("ours").list().await.expect_err("it is not followed");
    let text = format!(
        "{url}/list redirects to {other}/list, which Ostler does not follow: correct `url` [OSTLER-P406]"
    );
    assert_eq!((error.class, error.to_string()), (FailureClass::Denied, text));
    assert!(asked.lock().expect("a lock").is_empty());
}

#[tokio::test]
async fn a_renewed_token_is_sent_at_once_and_never_shown() {
    let (url, asked) = scripted(|_, _| Some(("401 Unauthorized".into(), String::new())));
    let fixture = Fixture::webhook(url.clone());
    let provider = fixture.open("ours");
    let first = provider.list().await.expect_err("the token is wrong");
    std::fs::write(fixture.token_file(), "renewed").expect("it is written");
    provider.list().await.expect_err("the token is wrong");
    let text =
        format!("{url}/list does not accept the token: check `token_file` or `token_variable` [OSTLER-P406]");
    assert_eq!((first.class, first.to_string()), (FailureClass::Denied, text));
    let sent: Vec<_> = asked.lock().expect("a lock").iter().map(|(_, token, _)| token.clone()).collect();
    assert_eq!(sent, ["Bearer a-secret", "Bearer renewed"]);
    assert!(!format!("{provider:?}").contains("secret"), "{provider:?}");

    std::fs::remove_file(fixture.token_file()).expect("it is there");
    let missing = provider.list().await.expect_err("there is no token").to_string();
    assert!(
        missing.starts_with("cannot read the token from /") && missing.ends_with("[OSTLER-P406]"),
        "{missing}"
    );
}

#[tokio::test]
async fn statuses_and_answers_decide_what_happens_next() {
    let answers = [
        ("429 Slow", "", FailureClass::Throttled),
        ("503 Busy", "<html>", FailureClass::Transient),
        ("400 Bad", "no", FailureClass::Permanent),
        ("500 Full", r#"{"error": "no GPUs", "class": "out_of_capacity"}"#, FailureClass::OutOfCapacity),
        ("200 OK", "Welcome", FailureClass::Transient),
    ];
    for (status, body, class) in answers {
        let (url, _) = scripted(move |_, _| Some((status.into(), body.into())));
        let error = launch(&Fixture::webhook(url).open("ours"), "i").await.expect_err(status);
        assert_eq!(error.class, class, "{error}");
    }
}

#[tokio::test]
async fn a_webhook_that_hangs_is_given_up() {
    let (url, _) = scripted(|_, _| {
        std::thread::sleep(std::time::Duration::from_millis(600));
        ok(&json!([]))
    });
    let error = Fixture::webhook(url).open_with("ours", Millis(200)).list().await.expect_err("no answer");
    assert_eq!((error.class, error.code), (FailureClass::Transient, "OSTLER-P402"), "{error}");
}
