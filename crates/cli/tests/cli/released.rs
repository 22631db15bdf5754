//! Backward compatibility: every name and JSON field of a release must remain. `data/released` lists them, and may only
//! grow.

use crate::harness::TestEnv;
use ostler_console::{Counters, ReadModel};
use ostler_planner::REASONS;
use ostler_testkit::project;
use ostler_wire::{Recording, Status};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

type Names = BTreeSet<String>;

/// `UPDATE_EXPECT=1` adds new names to the list. Nothing takes one away.
#[test]
fn every_released_name_is_still_offered() {
    let path = PathBuf::from(project("crates/cli/tests/data/released/names.txt"));
    let released: Names = read(&path).lines().map(str::to_owned).collect();
    let mut offered = Names::new();
    for add in [commands, outputs, settings, metrics, literals] {
        add(&mut offered);
    }
    offered.extend(REASONS.iter().map(|reason| format!("reason {}", reason.code)));

    let gone: Vec<_> = released.difference(&offered).collect();
    assert!(gone.is_empty(), "these were released and must stay: {gone:#?}");
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        let list: String = offered.iter().map(|name| format!("{name}\n")).collect();
        return fs::write(path, list).expect("the list can be written");
    }
    let new: Vec<_> = offered.difference(&released).collect();
    assert!(new.is_empty(), "run this test with UPDATE_EXPECT=1 to promise that these stay: {new:#?}");
}

#[test]
fn status_keeps_every_released_field() {
    keeps_every_field("status", |released| {
        let status = Status::deserialize(released).expect("a status");
        serde_json::to_value(status).expect("it is JSON")
    });
}

#[test]
fn plans_keep_every_released_field() {
    keeps_every_field("plan", |released| {
        let recording = Recording::from_text(&recording_with(released)).expect("a recording");
        json(Recording::plan_text(&recording.plan.expect("a plan")).as_bytes()).remove(0)
    });
}

/// A Kubernetes cluster with an unneeded node, as release 0.3.0 showed it.
#[derive(Debug)]
struct UnneededNode;

impl ReadModel for UnneededNode {
    fn status(&self) -> Status {
        let documents = json(include_bytes!("../data/released/status-3c758af8.jsonl"));
        Status::deserialize(&documents[0]).expect("a status")
    }

    fn counters(&self) -> Counters {
        Counters::default()
    }

    fn readiness(&self) -> Result<(), String> {
        Ok(())
    }
}

#[test]
fn a_fact_with_a_new_label_keeps_its_name_in_json() {
    let test_env = TestEnv::serving_model(Arc::new(UnneededNode), None);
    let explain = |format: &str| {
        test_env.command(&format!("explain i-692269c1-3 --format {format}")).output().expect("it runs").stdout
    };

    let text = String::from_utf8(explain("text")).expect("it is text");
    assert!(text.contains("\n  removal ") && !text.contains("goes"), "{text}");

    let facts = json(&explain("json")).remove(0)[0]["facts"].take();
    let is_released = |fact: &Value| fact["name"] == "goes" && fact["label"] == "removal";
    assert!(facts.as_array().is_some_and(|facts| facts.iter().any(is_released)), "{facts}");
}

/// Reads the documents that releases have printed, and prints them again as today's commands would.
fn keeps_every_field(kind: &str, print_again: impl Fn(&Value) -> Value) {
    let folder = files(project("crates/cli/tests/data/released").as_ref());
    let named =
        |file: &&PathBuf| file.file_name().is_some_and(|name| name.to_string_lossy().starts_with(kind));
    let (mut lost, mut documents) = (Names::new(), 0);
    for file in folder.iter().filter(named) {
        for released in json(read(file).as_bytes()) {
            compare(&released, &print_again(&released), kind, &mut lost);
            documents += 1;
        }
    }
    assert!(documents > 0 && lost.is_empty(), "these were released and must stay: {lost:#?}");
}

fn compare(released: &Value, today: &Value, path: &str, lost: &mut Names) {
    match (released, today) {
        (Value::Object(released), Value::Object(today)) => {
            for (name, value) in released {
                match today.get(name) {
                    Some(today) => compare(value, today, &format!("{path}.{name}"), lost),
                    None => drop(lost.insert(format!("{path}.{name}"))),
                }
            }
        }
        (Value::Array(released), Value::Array(today)) if released.len() == today.len() => {
            released.iter().zip(today).for_each(|(a, b)| compare(a, b, &format!("{path}[]"), lost));
        }
        _ if released != today => drop(lost.insert(format!("{path}: {released} became {today}"))),
        _ => {}
    }
}

/// Subcommands and their flags, as `--help` lists them.
fn commands(names: &mut Names) {
    let test_env = TestEnv::new();
    let help = |command: &str| {
        let output = test_env.command(&format!("{command} --help")).output().expect("it runs");
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    let overview = help("");
    let (common, others) = overview.split_once("Other commands:").expect("two lists");
    let common = common.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let others = others.split([' ', ',', '\n']).take_while(|word| *word != "Options:");
    for command in common.chain(others.filter(|word| !word.is_empty())) {
        names.insert(format!("command {command}"));
        for line in
            help(command).lines().filter(|line| line.starts_with("  -") || line.starts_with("      --"))
        {
            let flags = line.split_whitespace().take_while(|word| word.starts_with('-'));
            names.extend(flags.map(|flag| format!("flag {command} {}", flag.trim_end_matches(','))));
        }
    }
}

/// The fields of `--format json`, except for `status` and `plan`.
fn outputs(names: &mut Names) {
    let test_env = TestEnv::serving(None);
    let write = |name: &str, text: &str| fs::write(test_env.path().join(name), text).expect("a file");
    fs::copy(project("crates/support/wire/tests/format_1/store.sqlite"), test_env.path().join("store.db"))
        .expect("a copy");
    // With the plan of another cluster, the recording differs from what any planner makes of it.
    write("recording.json", &recording_with(&sample("polars")["plan"]));
    write("scenario.yaml", crate::sim::SPOT);
    fs::copy(project("crates/support/wire/tests/format_2/ray.changes"), test_env.path().join("ray.changes"))
        .expect("a copy");
    write("invalid.yaml", "workloads: 7");
    write(
        "broken.yaml",
        "{providers: {p: {type: exec, command: [./missing]}},
          workloads: {w: {kind: polars, rest: {listen: '127.0.0.1:0'}, pools: {a: {provider: p, max: 1}}}}}",
    );
    for (name, arguments) in [
        ("check", "check invalid.yaml"),
        ("check", "check broken.yaml --live"),
        ("explain", "explain i-0000002a"),
        ("journal", "journal --store store.db"),
        ("plan --diff", "plan recording.json --diff"),
        ("replay", "replay recording.json"),
        ("savings --from", "savings --from ray.changes"),
        ("sim", "sim scenario.yaml"),
        ("sim --compare", "sim scenario.yaml --compare ray,ray-exact"),
    ] {
        let output = test_env.command(&format!("{arguments} --format json")).output().expect("it runs");
        let documents = json(&output.stdout);
        assert!(!documents.is_empty(), "{arguments}: {}", test_env.shown(&output));
        documents.iter().for_each(|document| fields(document, &format!("json {name} "), names));
    }
}

fn fields(value: &Value, path: &str, names: &mut Names) {
    for item in value.as_array().into_iter().flatten() {
        fields(item, &format!("{path}[]"), names);
    }
    for (name, value) in value.as_object().into_iter().flatten() {
        let path = format!("{path}.{name}");
        fields(value, &path, names);
        names.insert(path);
    }
}

/// The settings of `ostler.yaml` and of scenarios, and the words that they take.
fn settings(names: &mut Names) {
    properties(&ostler_config::schema(), "setting ", names);
    let mut scenario = ostler_config::scenario::scenario_schema();
    // These are the settings of `ostler.yaml` again.
    scenario["properties"]["workloads"] = Value::Null;
    properties(&scenario, "scenario ", names);
}

fn properties(schema: &Value, path: &str, names: &mut Names) {
    let list = |key: &str| schema[key].as_array().into_iter().flatten();
    let own = || schema["properties"].as_object().into_iter().flatten();
    let tag = own().find_map(|(_, property)| property["const"].as_str());
    let path = tag.map_or_else(|| path.to_owned(), |tag| format!("{path}({tag})"));
    for (name, property) in own() {
        names.insert(format!("{path}.{name}"));
        properties(property, &format!("{path}.{name}"), names);
    }
    names.extend(list("enum").map(|word| format!("{path} = {word}")));
    list("oneOf").chain(list("anyOf")).for_each(|choice| properties(choice, &path, names));
    for (key, step) in [("additionalProperties", ".*"), ("items", "[]")] {
        if schema[key].is_object() {
            properties(&schema[key], &format!("{path}{step}"), names);
        }
    }
}

/// The metrics that are served, and the labels that the generated reference gives them.
fn metrics(names: &mut Names) {
    let test_env = TestEnv::serving(None);
    let agent: ureq::Agent = ureq::Agent::config_builder().proxy(None).build().into();
    let mut answer = agent.get(format!("{}/metrics", test_env.api())).call().expect("it answers");
    let served = answer.body_mut().read_to_string().expect("it is text");
    names.extend(served.lines().filter_map(|line| Some(format!("metric {}", line.strip_prefix("# TYPE ")?))));
    for row in
        read(project("docs/reference/metrics.md").as_ref()).lines().filter(|line| line.starts_with("| `"))
    {
        let cells: Vec<&str> = row.split('|').map(|cell| cell.trim().trim_matches('`')).collect();
        let labels = cells[3].split("`, `").filter(|label| !label.is_empty());
        names.extend(labels.map(|label| format!("label {} {label}", cells[1])));
    }
}

/// Routes, annotations, labels and taints have no list of their own, so they are found in the sources.
fn literals(names: &mut Names) {
    let crates = PathBuf::from(project("crates"));
    let is_source = |file: &PathBuf| {
        file.strip_prefix(&crates).is_ok_and(|path| path.iter().take(3).any(|part| part == "src"))
    };
    for file in files(&crates).into_iter().filter(is_source) {
        let text = read(&file);
        let source = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        for (start, kind) in [(".route(\"", "route "), ("\"ostler.dev/", "key ostler.dev/")] {
            let found = source.split(start).skip(1).filter_map(|rest| rest.split('"').next());
            names.extend(found.map(|name| format!("{kind}{name}")));
        }
    }
}

/// A recording of the first release.
fn sample(workload: &str) -> Value {
    json(read(project(&format!("crates/support/wire/tests/format_1/{workload}.json")).as_ref()).as_bytes())
        .remove(0)
}

fn recording_with(plan: &Value) -> String {
    let mut recording = sample("ray");
    recording["plan"] = plan.clone();
    recording.to_string()
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).expect("a folder").flatten().map(|entry| entry.path());
    entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Any number of documents, one after the other.
fn json(text: &[u8]) -> Vec<Value> {
    serde_json::Deserializer::from_slice(text).into_iter().collect::<Result<_, _>>().expect("it is JSON")
}
