//! Polars clusters in `ostler.yaml`.

use expect_test::{Expect, expect};
use ostler_config::{Code, Overrides, ProbeKind, WorkloadKind, load};
use ostler_model::Millis;
use std::path::Path;

const HERE: &str = "
providers:
  here: {type: process, command: exec worker}
";

fn read(text: &str) -> Result<ostler_config::Loaded, ostler_config::Diagnostics> {
    let (env, read) = (|_: &str| None, |_: &Path| Err("no files here".to_owned()));
    load(&format!("{text}{HERE}"), Path::new("/etc/ostler.yaml"), &env, &read, &Overrides::default())
}

fn check(text: &str, expected: &Expect) {
    let errors = read(text).expect_err("it is not valid").to_string();
    expected.assert_eq(&errors);
}

#[test]
fn ten_lines_are_enough() {
    let loaded = read(
        "
workloads:
  analytics:
    kind: polars
    rest: {listen: '127.0.0.1:4001'}
    ready: {probe: tcp, port: 5051, start_deadline: 2min}
    pools:
      spot: {provider: here, max: 8}
      steady: {provider: here, min: 1, max: 2}
",
    );
    let workload = &loaded.expect("it is valid").configuration.workloads[0];
    let WorkloadKind::Polars(polars, probe) = &workload.kind else { panic!("a Polars cluster") };
    assert_eq!((probe.probe, probe.port), (ProbeKind::Tcp, Some(5051)));
    assert_eq!((polars.max_body_bytes, &polars.grpc), (4 << 20, &None));
    assert!(workload.policy.polars().is_some());
    assert_eq!(workload.policy.timeouts.allocate, Millis::secs(120));
    // A second attempt would be a second worker of the same name.
    assert_eq!(workload.policy.timeouts.request_retries, 0);
    let offerings: Vec<_> = workload
        .offerings
        .iter()
        .map(|one| (one.offering.id.as_str(), one.offering.min, one.offering.max))
        .collect();
    assert_eq!(offerings, [("spot", 0, 8), ("steady", 1, 2)]);
}

#[test]
fn open_to_strangers_only_in_so_many_words() {
    let text = |more: &str| {
        format!(
            "
workloads:
  a:
    kind: polars
    rest: {{listen: '0.0.0.0:4001'}}
    grpc: {{listen: '0.0.0.0:4002'}}
    {more}
    pools: {{w: {{provider: here, max: 8}}}}
"
        )
    };
    check(
        &text("max_workers: 8"),
        &expect![[r#"
            warning: `workloads.a`: a worker counts as available as soon as its machine runs [OSTLER-C036]
             --> /etc/ostler.yaml:3:3
            3 |   a:
              |   ^
             hint: let Ostler ask the worker, such as `ready: {probe: tcp, port: PORT}`, or set `ready: {probe: running}`

            error: `workloads.a.rest` would be open to other hosts on 0.0.0.0:4001 without any protection [OSTLER-C027]
             --> /etc/ostler.yaml:5:11
            5 |     rest: {listen: '0.0.0.0:4001'}
              |           ^
             hint: set `networks` or `token_file` under `access`, `client_ca_file` under `tls`, or for REST `secret_path_file`; or allow it with `insecure: true` under `access`

            error: `workloads.a.grpc` would be open to other hosts on 0.0.0.0:4002 without any protection [OSTLER-C027]
             --> /etc/ostler.yaml:6:11
            6 |     grpc: {listen: '0.0.0.0:4002'}
              |           ^
             hint: set `networks` or `token_file` under `access`, `client_ca_file` under `tls`, or for REST `secret_path_file`; or allow it with `insecure: true` under `access`

            2 errors, 1 warning"#]],
    );
    for more in [
        "tls: {certificate_file: c, key_file: k, client_ca_file: ca}",
        "access: {networks: [10.0.0.0/8]}",
        "access: {token_file: t}",
        "access: {insecure: true}",
    ] {
        assert!(read(&text(more)).is_ok(), "{more}");
    }
}

/// A scheduler that names the service is refused by default: `ostler check` says so before it happens.
#[test]
fn a_service_for_other_hosts_lists_its_names() {
    let text = |access: &str| {
        format!(
            "
workloads:
  a:
    kind: polars
    rest: {{listen: '10.0.0.7:8080'}}
    access: {{networks: [10.0.0.0/8]{access}}}
    pools: {{w: {{provider: here, max: 8}}}}
"
        )
    };
    let warnings = |access: &str| {
        let mut found = read(&text(access)).expect("only warnings").warnings;
        found.retain(|warning| warning.code == Code::NoHostNames);
        found
    };
    expect![[r#"
        warning: `workloads.a.rest` will refuse schedulers whose `uri` has a host name [OSTLER-C033]
         --> /etc/ostler.yaml:5:11
        5 |     rest: {listen: '10.0.0.7:8080'}
          |           ^
         hint: list the name, such as `access: {host_names: [my-scaler.internal]}`, or `[]` if the `uri` has an IP address"#]].assert_eq(&warnings("").iter().map(ToString::to_string).collect::<String>());
    for access in [", host_names: [my-scaler.internal]", ", host_names: []", ", token_file: t"] {
        assert_eq!(warnings(access), [], "{access}");
    }
    check(
        &text(", host_names: ['http://my-scaler.internal:8080']"),
        &expect![[r#"
            warning: `workloads.a`: a worker counts as available as soon as its machine runs [OSTLER-C036]
             --> /etc/ostler.yaml:3:3
            3 |   a:
              |   ^
             hint: let Ostler ask the worker, such as `ready: {probe: tcp, port: PORT}`, or set `ready: {probe: running}`

            warning: `workloads.a.rest` will refuse schedulers whose `uri` has a host name [OSTLER-C033]
             --> /etc/ostler.yaml:5:11
            5 |     rest: {listen: '10.0.0.7:8080'}
              |           ^
             hint: list the name, such as `access: {host_names: [my-scaler.internal]}`, or `[]` if the `uri` has an IP address

            error: `workloads.a.access.host_names`: `http://my-scaler.internal:8080` is not a valid host name [OSTLER-C015]
             --> /etc/ostler.yaml:6:51
            6 |     access: {networks: [10.0.0.0/8], host_names: ['http://my-scaler.internal:8080']}
              |                                                   ^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^
             hint: write it like `my-scaler.internal`

            1 error, 2 warnings"#]],
    );
}

#[test]
fn tls_has_two_files_and_is_the_same_for_all_on_one_address() {
    let text = "
workloads:
  a:
    kind: polars
    rest: {listen: '127.0.0.1:1', path: /a}
    tls: {certificate_file: tls/cert.pem, key_file: /etc/key.pem}
    pools: {w: {provider: here, max: 8}}
";
    let loaded = read(text).expect("it is valid");
    let WorkloadKind::Polars(polars, _) = &loaded.configuration.workloads[0].kind else {
        panic!("a Polars cluster")
    };
    let tls = polars.tls.as_ref().expect("it is given");
    assert_eq!(tls.certificate_file, Path::new("/etc/tls/cert.pem"));
    assert_eq!((tls.key_file.as_path(), &tls.client_ca_file), (Path::new("/etc/key.pem"), &None));
    check(
        &format!(
            "{text}
  b:
    kind: polars
    rest: {{listen: '127.0.0.1:1', path: /b}}
    tls: {{certificate_file: cert.pem}}
    pools: {{w: {{provider: here, max: 8}}}}
"
        ),
        &expect![[r#"
            warning: `workloads.a`: a worker counts as available as soon as its machine runs [OSTLER-C036]
             --> /etc/ostler.yaml:3:3
            3 |   a:
              |   ^
             hint: let Ostler ask the worker, such as `ready: {probe: tcp, port: PORT}`, or set `ready: {probe: running}`

            warning: `workloads.b`: a worker counts as available as soon as its machine runs [OSTLER-C036]
             --> /etc/ostler.yaml:9:3
            9 |   b:
              |   ^
             hint: let Ostler ask the worker, such as `ready: {probe: tcp, port: PORT}`, or set `ready: {probe: running}`

            error: `workloads.b.tls.key_file` is required [OSTLER-C012]
              --> /etc/ostler.yaml:12:5
            12 |     tls: {certificate_file: cert.pem}
               |     ^^^
             hint: PEM file with the private key of the certificate.

            error: `workloads.b.tls` differs from that of `a` [OSTLER-C024]
              --> /etc/ostler.yaml:12:10
            12 |     tls: {certificate_file: cert.pem}
               |          ^
             hint: on the same address, `tls` must be the same

            2 errors, 2 warnings"#]],
    );
    let plain = text.replace("    tls: {certificate_file: tls/cert.pem, key_file: /etc/key.pem}\n", "");
    let other = plain.replace("workloads:\n", "").replace("  a:", "  b:").replace("/a", "/b");
    check(
        &format!("{text}{other}"),
        &expect![[r#"
            warning: `workloads.a`: a worker counts as available as soon as its machine runs [OSTLER-C036]
             --> /etc/ostler.yaml:3:3
            3 |   a:
              |   ^
             hint: let Ostler ask the worker, such as `ready: {probe: tcp, port: PORT}`, or set `ready: {probe: running}`

            warning: `workloads.b`: a worker counts as available as soon as its machine runs [OSTLER-C036]
             --> /etc/ostler.yaml:9:3
            9 |   b:
              |   ^
             hint: let Ostler ask the worker, such as `ready: {probe: tcp, port: PORT}`, or set `ready: {probe: running}`

            error: `workloads.b.tls` differs from that of `a` [OSTLER-C024]
             --> /etc/ostler.yaml:9:3
            9 |   b:
              |   ^
             hint: on the same address, `tls` must be the same

            1 error, 2 warnings"#]],
    );
}

#[test]
fn everything_that_is_wrong_at_once() {
    check(
        "
workloads:
  a:
    kind: polars
    rest: {listen: 'localhost', path: analytics}
    access: {networks: [10.0.0.0/33]}
    ready: {probe: tcp}
    pools: {w: {provider: there, min: 9, max: 8}}
  b:
    kind: polars
    pools: {w: {provider: here, max: 8}}
  c: {kind: polars, grpc: {listen: '127.0.0.1:1'}, pools: {w: {provider: here, max: 8}}}
  d: {kind: polars, grpc: {listen: '127.0.0.1:1'}, pools: {w: {provider: here, max: 8}}}
",
        &expect![[r#"
            error: `workloads.a.rest.listen`: `localhost` is not a valid address with a port [OSTLER-C015]
             --> /etc/ostler.yaml:5:20
            5 |     rest: {listen: 'localhost', path: analytics}
              |                    ^^^^^^^^^^^
             hint: write it like `127.0.0.1:4001`

            error: `workloads.a.rest.path`: `analytics` is not a valid path [OSTLER-C015]
             --> /etc/ostler.yaml:5:39
            5 |     rest: {listen: 'localhost', path: analytics}
              |                                       ^^^^^^^^^
             hint: write it like `/analytics`

            error: `workloads.a.access.networks`: `10.0.0.0/33` is not a valid network [OSTLER-C015]
             --> /etc/ostler.yaml:6:25
            6 |     access: {networks: [10.0.0.0/33]}
              |                         ^^^^^^^^^^^
             hint: write it like `10.1.0.0/16`

            error: `workloads.a.ready.port` is required for this probe [OSTLER-C012]
             --> /etc/ostler.yaml:7:20
            7 |     ready: {probe: tcp}
              |                    ^^^

            error: `workloads.a.pools.w.provider`: there is no provider `there` [OSTLER-C022]
             --> /etc/ostler.yaml:8:27
            8 |     pools: {w: {provider: there, min: 9, max: 8}}
              |                           ^^^^^
             hint: did you mean `here`?

            error: `workloads.a.pools.w.min` is 9, but `max` is only 8 [OSTLER-C020]
             --> /etc/ostler.yaml:8:39
            8 |     pools: {w: {provider: there, min: 9, max: 8}}
              |                                       ^

            error: `workloads.b`: `rest` or `grpc` is required [OSTLER-C012]
             --> /etc/ostler.yaml:9:3
            9 |   b:
              |   ^
             hint: set the address that the scheduler asks, such as `rest: {listen: 127.0.0.1:4001}`

            warning: `workloads.b`: a worker counts as available as soon as its machine runs [OSTLER-C036]
             --> /etc/ostler.yaml:9:3
            9 |   b:
              |   ^
             hint: let Ostler ask the worker, such as `ready: {probe: tcp, port: PORT}`, or set `ready: {probe: running}`

            warning: `workloads.c`: a worker counts as available as soon as its machine runs [OSTLER-C036]
              --> /etc/ostler.yaml:12:3
            12 |   c: {kind: polars, grpc: {listen: '127.0.0.1:1'}, pools: {w: {provider: here, max: 8}}}
               |   ^
             hint: let Ostler ask the worker, such as `ready: {probe: tcp, port: PORT}`, or set `ready: {probe: running}`

            warning: `workloads.d`: a worker counts as available as soon as its machine runs [OSTLER-C036]
              --> /etc/ostler.yaml:13:3
            13 |   d: {kind: polars, grpc: {listen: '127.0.0.1:1'}, pools: {w: {provider: here, max: 8}}}
               |   ^
             hint: let Ostler ask the worker, such as `ready: {probe: tcp, port: PORT}`, or set `ready: {probe: running}`

            error: `workloads.d.grpc` is already used by `c` [OSTLER-C024]
              --> /etc/ostler.yaml:13:27
            13 |   d: {kind: polars, grpc: {listen: '127.0.0.1:1'}, pools: {w: {provider: here, max: 8}}}
               |                           ^
             hint: use another port, or for REST another `path`

            8 errors, 3 warnings"#]],
    );
}
