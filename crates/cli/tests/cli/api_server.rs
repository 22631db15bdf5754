//! Commands against a Kubernetes API server that denies requests, is unreachable, or is behind a proxy.

use crate::running_ostler::{Cloud, Site};
use ostler_testkit::ports::free_address;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::{fs, thread};

/// In place of a status: the connection is closed without an answer.
const NO_ANSWER: u16 = 0;
const ALWAYS: usize = usize::MAX;

/// An empty cluster. It also accepts `CONNECT`, and then plays the server at the end of the tunnel.
#[derive(Clone)]
struct Server {
    address: SocketAddr,
    /// Requests that contain this text get this status, so many more times.
    fault: Arc<Mutex<(&'static str, u16, usize)>>,
    /// The request lines and headers so far.
    heard: Arc<Mutex<String>>,
}

impl Server {
    fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address");
        let server = Self { address, fault: Arc::default(), heard: Arc::default() };

        let serving = server.clone();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let server = serving.clone();
                thread::spawn(move || server.serve(&stream));
            }
        });
        server
    }

    fn refuse(&self, text: &'static str, status: u16, times: usize) {
        *self.fault.lock() = (text, status, times);
    }

    fn take_fault(&self, head: &str) -> Option<u16> {
        let (text, status, times) = &mut *self.fault.lock();
        if !head.contains(*text) {
            return None;
        }
        *times = times.checked_sub(1)?;
        Some(*status)
    }

    fn serve(&self, mut stream: &TcpStream) -> io::Result<()> {
        let mut head = String::new();
        let mut reader = BufReader::new(stream);
        while reader.read_line(&mut head)? > "\r\n".len() {}
        self.heard.lock().push_str(&head);

        let (status, body) = match self.take_fault(&head) {
            Some(NO_ANSWER) => return Ok(()),
            Some(status) => (status, json!({"kind": "Status", "code": status, "message": "not now"})),
            None if head.starts_with("CONNECT") => {
                stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
                return self.serve(stream);
            }
            None => answer(head.split(' ').nth(1).unwrap_or_default()),
        };

        write!(stream, "HTTP/1.1 {status} -\r\nConnection: close\r\n")?;
        if status == 200 && head.contains("watch=true") {
            write!(stream, "\r\n")?;
        } else {
            let body = body.to_string();
            write!(stream, "Content-Length: {}\r\n\r\n{body}", body.len())?;
        }
        io::copy(&mut reader, &mut io::sink()).map(drop)
    }

    fn cluster(&self) -> Value {
        json!({"server": format!("http://{}", self.address)})
    }
}

fn answer(url: &str) -> (u16, Value) {
    let list = |items| json!({"metadata": {"resourceVersion": "7"}, "items": items});
    match url.split_once('?') {
        Some(("/api/v1/namespaces", _)) => {
            (200, list(json!([{"metadata": {"name": "kube-system", "uid": "the-id"}}])))
        }
        Some(_) => (200, list(json!([]))),
        None if url == "/version" => (200, json!({"major": "1", "minor": "36"})),
        None => (404, json!({"kind": "Status", "code": 404, "reason": "NotFound"})),
    }
}

fn site(cloud: &Cloud, cluster: &Value) -> Site {
    let site = Site::on(cloud);
    let kubeconfig = json!({
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "c"}}],
        "clusters": [{"name": "c", "cluster": cluster}],
    });
    fs::write(site.path("kubeconfig"), kubeconfig.to_string()).expect("it is written");

    site.edit("kind: polars", "kind: kubernetes\n    kubeconfig: kubeconfig");
    site.edit("rest:", "# rest:");
    site.edit("max: 2000", "min: 1, max: 1, resources: {cpu: 4, memory: 8Gi}");
    site
}

fn site_with_a_machine(cloud: &Cloud, server: &Server) -> Site {
    let mut site = site(cloud, &server.cluster());
    site.start();
    site.until("a machine", || site.report()["pools"][0]["states"]["allocated"] == 1);
    site.stop();
    site
}

#[test]
fn down_terminates_nothing_in_a_cluster_that_it_cannot_check() {
    let (cloud, server) = (Cloud::new(), Server::start());
    let site = site_with_a_machine(&cloud, &server);

    let faults = [
        ("kube-system", 429, ALWAYS),
        ("kube-system", NO_ANSWER, 4),
        ("leases", 403, ALWAYS),
        ("csistoragecapacities", 403, ALWAYS),
        ("", 401, ALWAYS),
    ];
    for (text, status, times) in faults {
        server.refuse(text, status, times);
        let (code, said) = site.call("down -f ostler.yaml --yes --now");
        assert!(code == 3 && said.contains("[OSTLER-U018]"), "{text} {status}: {said}");
        assert_eq!(cloud.machines().len(), 1);
    }

    let (code, said) = site.call("down -f ostler.yaml --yes --now --cluster-gone");
    assert!(code == 0 && cloud.machines().is_empty(), "{said}");
}

#[test]
fn down_asks_again_after_one_failed_request() {
    let (cloud, server) = (Cloud::new(), Server::start());
    let site = site(&cloud, &server.cluster());

    for status in [429, NO_ANSWER] {
        server.refuse("kube-system", status, 1);
        let (code, said) = site.call("down -f ostler.yaml --yes");
        assert!(code == 0 && said.contains("id the-id"), "{said}");
    }
}

#[test]
fn down_needs_no_flag_for_a_cluster_that_never_answers() {
    let (cloud, server) = (Cloud::new(), Server::start());
    let site = site_with_a_machine(&cloud, &server);

    server.refuse("", NO_ANSWER, ALWAYS);
    let (code, said) = site.call("down -f ostler.yaml --yes --now");
    assert!(code == 0 && cloud.machines().is_empty(), "{said}");
}

#[test]
fn a_replica_that_cannot_reach_its_lease_names_the_address_and_the_cause() {
    let (cloud, address) = (Cloud::new(), free_address().to_string());
    let mut site = site(&cloud, &json!({"server": format!("http://{address}")}));
    site.edit("kind: kubernetes", "kind: kubernetes\n    lease: {name: ostler}");
    site.spawn("run -f ostler.yaml");

    let explains = |text: &str| text.contains(&address) && text.contains("Connection refused");
    site.until("the cause", || explains(&site.call("status").1) && explains(&site.log()));
}

#[test]
fn the_proxy_of_a_kubeconfig_gets_its_password() {
    let (cloud, proxy, behind) = (Cloud::new(), Server::start(), free_address());
    let url = format!("http://me:p%40ss@{}", proxy.address);
    let site = site(&cloud, &json!({"server": format!("http://{behind}"), "proxy-url": url}));

    let (code, said) = site.call("down -f ostler.yaml --yes");
    assert!(code == 0 && said.contains("id the-id"), "{said}");
    let heard = proxy.heard.lock();
    assert!(heard.contains(&format!("CONNECT {behind}")) && heard.contains("Basic bWU6cEBzcw=="), "{heard}");
}

#[test]
fn the_proxy_of_the_environment_is_used_only_for_remote_servers() {
    let (cloud, proxy, local) = (Cloud::new(), Server::start(), Server::start());
    let savings = |cluster: &Value| {
        let site = site(&cloud, cluster);
        let mut command = site.command("savings -f ostler.yaml");
        command.env("HTTPS_PROXY", format!("me:secret@{}", proxy.address)).env("NO_PROXY", "localhost,");
        String::from_utf8_lossy(&command.output().expect("it runs").stderr).into_owned()
    };

    let said = savings(&local.cluster());
    assert!(local.heard.lock().contains("/api/v1/pods") && proxy.heard.lock().is_empty(), "{said}");

    proxy.refuse("CONNECT", 502, ALWAYS);
    let said = savings(&json!({"server": "https://cluster.invalid", "insecure-skip-tls-verify": true}));
    assert!(proxy.heard.lock().contains("CONNECT cluster.invalid:443"), "{said}");
    let route = format!("cluster.invalid (through the proxy {})", proxy.address);
    assert!(said.contains(&route) && !said.contains("secret"), "{said}");
}

#[test]
fn a_watch_that_neither_speaks_nor_ends_is_replaced_by_a_list() {
    let (cloud, server) = (Cloud::new(), Server::start());
    let mut site = site(&cloud, &server.cluster());
    site.start();
    site.until("a plan", || site.report()["pools"][0]["states"]["allocated"] == 1);
    server.heard.lock().clear();

    let is_list = |line: &str| line.contains("/api/v1/pods?") && !line.contains("watch=true");
    site.until("another list", || server.heard.lock().lines().any(is_list));
}

#[test]
fn down_needs_no_lease_in_a_cluster_that_is_gone() {
    let (cloud, server) = (Cloud::new(), Server::start());
    let site = site_with_a_machine(&cloud, &server);
    site.edit("kind: kubernetes", "kind: kubernetes\n    lease: {name: ostler}");

    server.refuse("", NO_ANSWER, ALWAYS);
    let (code, said) = site.call("down -f ostler.yaml --yes --now --cluster-gone");
    assert!(code == 0 && cloud.machines().is_empty(), "{said}");
}
