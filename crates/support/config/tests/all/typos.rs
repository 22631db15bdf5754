//! Typos and ambiguous notations get a specific diagnostic, and never silently change the meaning of a value.

use crate::common::{check, general};
use expect_test::expect;
use ostler_config::scenario::load_scenario;
use std::path::Path;

/// A valid file, with one part replaced.
fn with(part: &str, typed: &str) -> String {
    const VALID: &str = "\
workloads:
  train:
    kind: ray
    policy:
      idle_timeout: 5min
    pools:
      workers: {provider: here, max: 4, price: 1, resources: {CPU: 4}}
      more:
        provider: here
        resources: {CPU: 1}
        max: 2
        price: 2
providers:
  here: {type: process, command: sleep 1000}
";
    assert!(VALID.contains(part), "{part}");
    VALID.replacen(part, typed, 1)
}

/// One line for each problem of each variant.
fn problems(part: &str, variants: &[&str]) -> String {
    let of = |typed: &&str| {
        let all = general(&with(part, typed)).map_or_else(|errors| errors.all, |loaded| loaded.warnings);
        let line = |one: &ostler_config::Diagnostic| {
            let message = one.message.replace("workloads.train.", "").replace('\u{200b}', "");
            format!(
                "  {:?} in line {}: {message}; {}\n",
                one.severity,
                one.location.expect("a place").line,
                one.hint
            )
        };
        format!("{}\n{}", typed.escape_debug(), all.iter().map(line).collect::<String>())
    };
    variants.iter().map(of).collect()
}

#[test]
fn durations() {
    let typed =
        ["5M", "1h30M", "5 M", "1:30", "300", "1.5", "1,5h", "-1", "off", "None", "${IDLE}", "5m", "2months"];
    expect![[r#"
        5M
          Error in line 5: `policy.idle_timeout`: `5M` is ambiguous; write `5min` for minutes, or `5months` for months
        1h30M
          Error in line 5: `policy.idle_timeout`: `1h30M` is ambiguous; write `1h30min` for minutes, or `1h30months` for months
        5 M
          Error in line 5: `policy.idle_timeout`: `5 M` is ambiguous; write `5 min` for minutes, or `5 months` for months
        1:30
          Error in line 5: `policy.idle_timeout`: `1:30` is ambiguous; write `1h30min` for hours, or `1min30s` for minutes
        300
          Error in line 5: `policy.idle_timeout`: `300` has no unit; write `300s` for seconds, or `300min` for minutes
        1.5
          Error in line 5: `policy.idle_timeout`: `1.5` has no unit; write `1.5s` for seconds, or `1.5min` for minutes
        1,5h
          Error in line 5: `policy.idle_timeout`: `1,5h` is not a valid duration; write `1.5h`, with a decimal point
        -1
          Error in line 5: `policy.idle_timeout`: `-1` is not a valid duration; write `never` for no limit
        off
          Error in line 5: `policy.idle_timeout` must be a duration such as `30s`, not `true` or `false`; write `never`
        None
          Error in line 5: `policy.idle_timeout`: `None` is not a valid duration; write `never` for no limit
        ${IDLE}
          Error in line 5: `policy.idle_timeout`: `${IDLE}` is not a valid duration; Ostler does not expand variables: write the value itself, or run `envsubst` on the file first
        5m
        2months
    "#]].assert_eq(&problems("5min", &typed));
}

#[test]
fn a_scenario_refuses_an_ambiguous_duration() {
    let text = "end: 30min\nproviders: {cloud: {}}\nworkloads:\n  ray: {kind: ray, policy: {idle_timeout: 5M}}\ntimeline: []\n";
    let errors = load_scenario(text, Path::new("day.yaml")).expect_err("it is refused").to_string();
    assert!(
        errors.contains("day.yaml:4:") && errors.contains("`5min` for minutes, or `5months`"),
        "{errors}"
    );
}

#[test]
fn numbers() {
    let prices = ["price: 0,20", "price: 1,200", "price: $0.20", "price: 0.20 USD", "price: '0.2'"];
    let counts =
        ["max: \"8\"", "max: ${MAX}", "max: 010", "max: 08", "max: 1 000", "max: 1,000,000", "max: 8.0"];
    let in_braces = ["price: 0,10", "price: 1,000", "price: ${PRICE}"];
    let found =
        [problems("price: 2", &prices), problems("max: 2", &counts), problems("price: 1", &in_braces)];
    expect![[r#"
        price: 0,20
          Error in line 12: `pools.more.price` must be a number, not text; write `0.20`, with a decimal point
        price: 1,200
          Error in line 12: `pools.more.price` must be a number, not text; write `1.200` if the comma is a decimal point, or `1200` if it separates thousands
        price: $0.20
          Error in line 12: `pools.more.price` must be a number, not text; write `0.2`
        price: 0.20 USD
          Error in line 12: `pools.more.price` must be a number, not text; write `0.2`
        price: \'0.2\'
          Error in line 12: `pools.more.price` must be a number, not text; remove the quotes
        max: \"8\"
          Error in line 11: `pools.more.max` must be a whole number, not text; remove the quotes
        max: ${MAX}
          Error in line 11: `pools.more.max` must be a whole number, not text; Ostler does not expand variables: write the value itself, or run `envsubst` on the file first
        max: 010
          Error in line 11: `pools.more.max`: `010` is ambiguous; write `10`, or `8` if you mean the octal number
        max: 08
          Error in line 11: `pools.more.max` must be a whole number, not text; write `8`
        max: 1 000
          Error in line 11: `pools.more.max` must be a whole number, not text; write `1000`
        max: 1,000,000
          Error in line 11: `pools.more.max` must be a whole number, not text; write `1000000`, without commas
        max: 8.0
        price: 0,10
          Error in line 7: `0,10` is ambiguous: it may be one number, or two entries of this section; write `0.10`, with a decimal point
        price: 1,000
          Error in line 7: `1,000` is ambiguous: it may be one number, or two entries of this section; write `1.000` if the comma is a decimal point, or `1000` if it separates thousands
        price: ${PRICE}
          Error in line 7: not valid YAML: while parsing a flow mapping, did not find expected ',' or '}'; Ostler does not expand variables: write the value itself, or run `envsubst` on the file first
    "#]].assert_eq(&found.concat());
}

#[test]
fn resources() {
    let typed = [
        "cpu: 4",
        "CPU: 4, nvidia.com/gpu: 1",
        "CPU: 4, gpu: 1, GPU: 1",
        "CPU: 4, memory: 16",
        "CPU: 4, memory: 512m",
        "CPU: 4, memory: 16g",
        "CPU: 4, memory: 1,5Gi",
        "CPU: 500M",
        "CPU: 0,5",
        "CPU: 500m, memory: 16e9, GPU: 0, licence: 5",
    ];
    expect![[r#"
        cpu: 4
          Warning in line 7: `pools.workers.resources.cpu` is a custom resource to Ray, so work that needs `CPU` does not launch these machines; write `CPU`
        CPU: 4, nvidia.com/gpu: 1
          Warning in line 7: `pools.workers.resources.nvidia.com/gpu` is a custom resource to Ray, so work that needs `GPU` does not launch these machines; write `GPU`
        CPU: 4, gpu: 1, GPU: 1
        CPU: 4, memory: 16
          Warning in line 7: `pools.workers.resources.memory`: `16` means 16 bytes; add a unit, as in `16Gi` or `16Mi`
        CPU: 4, memory: 512m
          Warning in line 7: `pools.workers.resources.memory`: `512m` means 0.512 bytes; `m` means thousandths; write `512Mi` for mebibytes
        CPU: 4, memory: 16g
          Error in line 7: `pools.workers.resources.memory`: `16g` is not a valid quantity; write `16Gi` for powers of 1024, or `16G` for powers of 1000
        CPU: 4, memory: 1,5Gi
          Error in line 7: `1,5Gi` is ambiguous: it may be one number, or two entries of this section; write `1.5Gi`, with a decimal point
        CPU: 500M
          Warning in line 7: `pools.workers.resources.CPU`: `500M` means 500000000; write `500m` for thousandths, or `500` for whole ones
        CPU: 0,5
          Error in line 7: `0,5` is ambiguous: it may be one number, or two entries of this section; write `0.5`, with a decimal point
        CPU: 500m, memory: 16e9, GPU: 0, licence: 5
    "#]].assert_eq(&problems("CPU: 4", &typed));
}

#[test]
fn a_no_break_space_is_named_in_its_own_line() {
    check(
        general(&with("kind: ray", "kind:\u{a0}ray")),
        expect![[r#"
            error: not valid YAML: this is a no-break space (U+00A0) [OSTLER-C002]
             --> ostler.yaml:3:10
            3 |     kind: ray
              |          ^
             hint: replace it with a plain space

            1 error"#]],
    );
}

#[test]
fn other_characters_that_look_right() {
    let kinds = ["kind\u{ff1a}ray", "kind: \u{201c}ray\u{201d}", "kind: ray\u{200b}", "kind: ray # a\u{a0}b"];
    let found = [
        problems("kind: ray", &kinds),
        problems(
            "        max: 2",
            &["\u{a0}\u{a0}\u{a0}\u{a0}\u{a0}\u{a0}\u{a0}\u{a0}max: 2", "        max:\u{a0}2"],
        ),
        problems("CPU: 4", &["CPU: 4,\u{a0}GPU: 1", "CPU: \u{ff14}", "\u{ff23}PU: 4"]),
        problems("sleep 1000", &["sleep\u{a0}1000", "'echo \u{a0}'"]),
    ];
    expect![[r#"
        kind：ray
          Error in line 3: not valid YAML: this is a full-width colon (U+FF1A); replace it with `: `
        kind: “ray”
          Error in line 3: `kind`: unknown kind `“ray”`; column 11 has a typographic quote (U+201C): replace it with `"`
        kind: ray\u{200b}
          Error in line 3: `kind`: unknown kind `ray`; column 14 has a zero-width space (U+200B): remove it
        kind: ray # a\u{a0}b
        \u{a0}\u{a0}\u{a0}\u{a0}\u{a0}\u{a0}\u{a0}\u{a0}max: 2
          Error in line 11: not valid YAML: this is a no-break space (U+00A0); replace it with a plain space
                max:\u{a0}2
          Error in line 11: not valid YAML: this is a no-break space (U+00A0); replace it with a plain space
        CPU: 4,\u{a0}GPU: 1
          Warning in line 7: this text contains a no-break space (U+00A0); replace it with a plain space, or put the text in quotes
        CPU: ４
          Error in line 7: `pools.workers.resources.CPU`: `４` is not a valid quantity; column 68 has a full-width character (U+FF14): replace it with `4`
        ＣPU: 4
          Warning in line 7: this text contains a full-width character (U+FF23); replace it with `C`, or put the text in quotes
        sleep\u{a0}1000
          Warning in line 14: this text contains a no-break space (U+00A0); replace it with a plain space, or put the text in quotes
        \'echo \u{a0}\'
    "#]].assert_eq(&found.concat());
}

#[test]
fn what_surrounds_a_file() {
    let starts = ["```yaml\nworkloads:", "---\n---\nworkloads:", "x-base: &base {max: 1}\nworkloads:"];
    let ends = [
        "1000}\n---",
        "1000}\n...",
        "1000}\nstore: {path: '${HOME}/x.db'}",
        "1000, environment: {TEAM: '${TEAM}'}}",
    ];
    expect![[r#"
        ```yaml\nworkloads:
          Error in line 1: not valid YAML: unexpected character: ``'; remove the lines that begin with three backticks: they belong to Markdown
        ---\n---\nworkloads:
        x-base: &base {max: 1}\nworkloads:
        1000}\n---
        1000}\n...
        1000}\nstore: {path: \'${HOME}/x.db\'}
          Warning in line 15: `store.path` is used as it is written, with its `$`; Ostler does not expand variables: write `~/` in a path, or run `envsubst` on the file first
        1000, environment: {TEAM: \'${TEAM}\'}}
          Warning in line 14: `providers.here.environment.TEAM` is used as it is written, with its `$`; Ostler does not expand variables: write the value itself, or run `envsubst` on the file first
    "#]].assert_eq(&[problems("workloads:", &starts), problems("1000}", &ends)].concat());
}
