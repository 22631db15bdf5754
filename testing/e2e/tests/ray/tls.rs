//! A cluster whose connections are encrypted.

use ostler_e2e::{World, alone, pools, step};
use ostler_testkit::ray::{Cluster, NEWEST, Options};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use std::net::UdpSocket;
use std::path::Path;

/// The address that Ray finds for this host: the one with a way out. Nothing is sent.
fn own_address() -> String {
    let way_out = UdpSocket::bind("0.0.0.0:0").and_then(|socket| {
        socket.connect("8.8.8.8:80")?;
        socket.local_addr()
    });
    way_out.map_or_else(|_| "127.0.0.1".to_owned(), |address| address.ip().to_string())
}

/// An authority, and one certificate for everybody on this host; the variables that tell Ray of them.
fn certificates(dir: &Path) -> Vec<(String, String)> {
    let key = || KeyPair::generate().expect("a key");
    let params = |hosts: &[&str]| {
        let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
        CertificateParams::new(hosts).expect("names of hosts")
    };
    let (mut authority, authority_key) = (params(&[]), key());
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    // A certificate that is named like its authority counts as signed by itself.
    authority.distinguished_name.push(DnType::CommonName, "authority");
    let ca = authority.self_signed(&authority_key).expect("a certificate").pem();
    let member_key = key();
    let member = params(&["127.0.0.1", "localhost", &own_address()]);
    let member =
        member.signed_by(&member_key, &Issuer::new(authority, authority_key)).expect("a certificate");
    let write = |name: &str, text: &str| {
        let path = dir.join(name);
        std::fs::write(&path, text).expect("a file");
        path.display().to_string()
    };
    let files = [
        ("RAY_USE_TLS", "1".to_owned()),
        ("RAY_TLS_CA_CERT", write("ca.crt", &ca)),
        ("RAY_TLS_SERVER_CERT", write("tls.crt", &member.pem())),
        ("RAY_TLS_SERVER_KEY", write("tls.key", &member_key.serialize_pem())),
    ];
    files.map(|(name, value)| (name.to_owned(), value)).into()
}

#[test]
fn workers_join_a_cluster_with_tls() {
    let _alone = alone();
    let dir = tempfile::tempdir().expect("a directory");
    step("a head with certificates");
    let cluster = Cluster::start(Options { environment: certificates(dir.path()), ..Options::of(NEWEST) });
    step("Ostler finds them where Ray does, and so does its machine");
    let types = ["small: {resources: {CPU: 1}, max_workers: 1, min_workers: 1}"];
    let world = World::start(&cluster, &pools(&cluster, "max_workers: 1", &types));
    world.settle("small 1 running");
}
