//! Input that is not valid YAML, contains secrets, or is crafted to exhaust time or memory.

use crate::common::{check, general, ray_in};
use expect_test::expect;
use std::fmt::Write;

#[test]
fn broken_yaml() {
    check(
        ray_in("cluster_name: x\n  max_workers: 3\n", &[]),
        expect![[r#"
            error: not valid YAML: mapping values are not allowed in this context [OSTLER-C002]
             --> cluster.yaml:2:14
            2 |   max_workers: 3
              |              ^
             hint: check this line and the one above it for indentation, a missing `:`, or an open quote or bracket

            1 error"#]],
    );
    check(
        ray_in("a:\n\tb: 1\n", &[]),
        expect![[r#"
            error: not valid YAML: tabs disallowed within this context (block indentation) [OSTLER-C002]
             --> cluster.yaml:2:2
            2 |  b: 1
              |  ^
             hint: indent with spaces instead of tabs

            1 error"#]],
    );
    check(
        ray_in("a: [1, 2\n", &[]),
        expect![[r#"
            error: not valid YAML: unclosed bracket '[' [OSTLER-C002]
             --> cluster.yaml:1:4
            1 | a: [1, 2
              |    ^
             hint: check this line and the one above it for indentation, a missing `:`, or an open quote or bracket

            1 error"#]],
    );
    check(
        ray_in("", &[]),
        expect![[r#"
        error: the file is empty [OSTLER-C003]
         --> cluster.yaml:1:1

        1 error"#]],
    );
    check(
        ray_in("# nothing\n", &[]),
        expect![[r#"
        error: the file is empty [OSTLER-C003]
         --> cluster.yaml:1:1
        1 | # nothing
          | ^

        1 error"#]],
    );
    check(
        ray_in("- a\n- b\n", &[]),
        expect![[r#"
            error: the file must be a section, not a list [OSTLER-C013]
             --> cluster.yaml:1:1
            1 | - a
              | ^
             hint: write `key: value` below it, indented

            1 error"#]],
    );
    check(
        ray_in("a: 1\n---\nb: 2\n", &[]),
        expect![[r#"
            error: a second document starts here, but there can be only one [OSTLER-C003]
             --> cluster.yaml:2:1
            2 | ---
              | ^^^
             hint: remove it together with its `---`

            1 error"#]],
    );
    check(
        ray_in("? [a]\n: 1\n", &[]),
        expect![[r#"
            error: a key must be text, not a list or a section [OSTLER-C013]
             --> cluster.yaml:1:3
            1 | ? [a]
              |   ^
             hint: put it in quotes

            1 error"#]],
    );
    check(
        ray_in("cluster_name: !secret x\n<<: 3\n", &[]),
        expect![[r#"
            error: `provider` is required [OSTLER-C012]
             --> cluster.yaml:1:1
            1 | cluster_name: !secret x
              | ^
             hint: Where machines come from.

            error: unknown tag `!secret` [OSTLER-C013]
             --> cluster.yaml:1:23
            1 | cluster_name: !secret x
              |                       ^

            error: `<<` must be a section, not a number [OSTLER-C013]
             --> cluster.yaml:2:5
            2 | <<: 3
              |     ^
             hint: write `<<: *name`

            3 errors"#]],
    );
}

#[test]
fn secrets_are_blanked_out() {
    let text = "workloads: {}\nproviders:\n  p: {type: process, command: x, environment: {API_TOKEN: hunter2, A: 1}}\n";
    check(
        general(text),
        expect![[r#"
            error: `providers.p.environment.A` must be text, not a number [OSTLER-C013]
             --> ostler.yaml:3:71
            3 |   p: {type: process, command: x, environment: {API_TOKEN: ***
             hint: put it in quotes

            1 error"#]],
    );
}

#[test]
fn bombs_are_refused_before_they_unfold() {
    let mut aliases = String::from("a0: &a0 [x, x, x, x, x, x, x, x, x]\n");
    let mut merges = String::from("m0: &m0 {k0: 1}\n");
    for n in 1..30 {
        let last = n - 1;
        let _ = writeln!(aliases, "a{n}: &a{n} [{}]", vec![format!("*a{last}"); 9].join(", "));
        let _ = writeln!(
            merges,
            "m{n}: &m{n}\n  k{n}: &k{n} {{<<: [{}]}}",
            vec![format!("*m{last}"); 9].join(", ")
        );
    }
    let cases = [
        ("aliases", aliases),
        ("depth", format!("a: {}", "[".repeat(100_000))),
        ("block depth", (0..2000).map(|n| format!("{}a:\n", " ".repeat(n))).collect()),
        ("size", format!("a: {}", "x".repeat(5 << 20))),
        ("values", format!("a: [{}]", "1,".repeat(600_000))),
        ("keys", (0..300_000).map(|n| format!("k{n}: 1\n")).collect()),
        ("self", "a: &a [*a]\n".to_owned()),
        ("text", format!("a: &a {}\nb: [{}]\n", "x".repeat(1 << 20), "*a, ".repeat(4000))),
        ("keys of aliases", format!("a: &a {}\nb: [{}]\n", "x".repeat(1 << 20), "{? *a : 1}, ".repeat(4000))),
        (
            "merged keys",
            format!(
                "base: &b {{{}}}\n{}",
                (0..10_000).map(|n| format!("k{n}: 1, ")).collect::<String>(),
                (0..10_000).map(|n| format!("m{n}: {{<<: *b}}\n")).collect::<String>()
            ),
        ),
    ];
    for (name, text) in cases {
        let errors = ray_in(&text, &[]).expect_err(name);
        assert_eq!(errors.all[0].code.text(), "OSTLER-C001", "{name}: {errors}");
    }
    ray_in(&merges, &[]).expect_err("no cluster");

    let offerings = (0..1000).map(|n| format!("o{n}: {{}}, ")).collect::<String>();
    let template = "1, ".repeat(10_000);
    let copies = format!(
        "workloads: {{w: {{kind: kubernetes, pools: {{p: {{provider: p, max: 1, offerings: {{{offerings}}}, \
         template: [{template}]}}}}}}}}\nproviders: {{p: {{type: externalgrpc, address: 'a:1'}}}}\n"
    );
    let errors = general(&copies).expect_err("a template for each of a thousand offerings");
    assert_eq!(errors.all[0].code.text(), "OSTLER-C001", "{errors}");
}

#[test]
fn at_most_a_hundred_errors_are_shown() {
    let text: String = (0..250).map(|n| format!("unknown{n}: 1\n")).collect();
    let errors = ray_in(&text, &[]).expect_err("refused");
    assert_eq!(errors.all.len() + errors.omitted, 250 + 2, "two are missing");
    assert!(errors.to_string().ends_with("100 errors, and 152 more that are not shown"), "{errors}");
}
