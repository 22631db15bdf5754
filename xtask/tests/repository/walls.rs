//! The walls between the rooms, and the rules that the tree keeps by itself. See `ARCHITECTURE.md`.

use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Rings from the inside out. A crate depends on crates of lower rings, and on those of its own ring only where
/// `may_also` says so.
const RINGS: &[&[&str]] = &[
    &["ostler-model", "ostler-polars-scheduler"],
    &["ostler-packing", "ostler-lifecycle", "ostler-drain"],
    &["ostler-planner", "ostler-audit", "ostler-kube-sim", "ostler-ray-cases"],
    &["ostler-engine", "ostler-catalogue"],
    &[
        "ostler-config",
        "ostler-http",
        "ostler-install",
        "ostler-kube-client",
        "ostler-provider",
        "ostler-replicas",
        "ostler-savings",
        "ostler-store",
        "ostler-wire",
        "ostler-workload",
    ],
    &[
        "ostler-provider-aws",
        "ostler-provider-exec",
        "ostler-provider-externalgrpc",
        "ostler-provider-kuberay",
        "ostler-provider-kwok",
        "ostler-provider-process",
        "ostler-provider-cluster-api",
        "ostler-provider-nodeclaims",
        "ostler-provider-slurm",
        "ostler-provider-pods",
        "ostler-provider-ray",
        "ostler-provider-ssh",
        "ostler-store-kubernetes",
        "ostler-workload-kubernetes",
        "ostler-workload-polars",
        "ostler-workload-ray",
    ],
    &[
        "ostler-cluster-autoscaler",
        "ostler-console",
        "ostler-daemon",
        "ostler-sim",
        "ostler-demo",
        "ostler-generators",
        "ostler-cli",
        "ostler-testkit",
        "ostler-e2e",
        "xtask",
    ],
];

/// Steps within a ring that are meant.
const MAY_ALSO: &[(&str, &str)] = &[
    ("ostler-install", "ostler-provider"), // its errors are a provider's
    ("ostler-replicas", "ostler-provider"),
    ("ostler-audit", "ostler-planner"),  // it judges plans
    ("ostler-daemon", "ostler-console"), // it fills the read model
    ("ostler-demo", "ostler-console"),   // a simulated cluster on the same page
    ("ostler-demo", "ostler-sim"),
    ("ostler-cli", "ostler-cluster-autoscaler"),
    ("ostler-cli", "ostler-daemon"),
    ("ostler-cli", "ostler-demo"),
    ("ostler-cli", "ostler-console"),
    ("ostler-cli", "ostler-sim"),
    ("ostler-e2e", "ostler-testkit"),
    ("ostler-generators", "ostler-sim"),
    ("xtask", "ostler-generators"),
    ("xtask", "ostler-sim"),
];

/// The pure rings: no clock, no IO, no randomness, no hash order.
const PURE: &[&str] = &[
    "ostler-model",
    "ostler-packing",
    "ostler-lifecycle",
    "ostler-drain",
    "ostler-planner",
    "ostler-audit",
    "ostler-engine",
];
/// What the pure rings may use of others. They do no IO, since jiff is used only with its built-in time zones.
const PURE_MAY_USE: &[&str] = &["jiff", "serde"];

/// No source names these dependencies: the code that is generated for gRPC does.
const GENERATED_CODE_USES: &[&str] = &["prost", "tonic-prost"];

/// A file longer than this is split: the only limit on sizes, the rest is a habit.
const LINES_MAX: usize = 600;

struct Package {
    name: String,
    root: PathBuf,
    /// Dependencies of the built crate, without those of its tests.
    uses: BTreeSet<String>,
    /// Dependencies of its tests, examples and build script.
    also_uses: BTreeSet<String>,
}

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask lies in the workspace").to_owned()
}

fn packages() -> Vec<Package> {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--no-deps", "--format-version=1", "--offline"])
        .current_dir(workspace())
        .output()
        .expect("cargo runs");
    let metadata: Value = serde_json::from_slice(&output.stdout).expect("cargo metadata is JSON");
    let list = metadata["packages"].as_array().expect("it lists packages").iter();
    list.map(|package| Package {
        name: text(&package["name"]),
        root: Path::new(&text(&package["manifest_path"]))
            .parent()
            .expect("a manifest lies somewhere")
            .to_owned(),
        uses: dependencies(package, Value::is_null),
        also_uses: dependencies(package, Value::is_string),
    })
    .collect()
}

fn dependencies(package: &Value, has_kind: fn(&Value) -> bool) -> BTreeSet<String> {
    let all = package["dependencies"].as_array().expect("it lists dependencies").iter();
    all.filter(|one| has_kind(&one["kind"])).map(|one| text(&one["name"])).collect()
}

fn text(value: &Value) -> String {
    value.as_str().expect("a text").to_owned()
}

fn ring_of(name: &str) -> Option<usize> {
    RINGS.iter().position(|ring| ring.contains(&name))
}

#[test]
fn every_crate_has_a_ring_and_depends_inwards() {
    let packages = packages();
    let ours: BTreeMap<&str, usize> =
        packages.iter().filter_map(|p| Some((p.name.as_str(), ring_of(&p.name)?))).collect();
    let mut found = Vec::new();
    for package in &packages {
        let Some(ring) = ring_of(&package.name) else {
            found.push(format!("{} has no ring: add it to RINGS and to ARCHITECTURE.md", package.name));
            continue;
        };
        for used in package.uses.iter().filter(|used| ours.contains_key(used.as_str())) {
            let inward = ours[used.as_str()] < ring;
            if !inward && !MAY_ALSO.contains(&(package.name.as_str(), used)) {
                found.push(format!("{} may not depend on {used}", package.name));
            }
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn the_folder_crates_holds_exactly_what_the_command_is_built_from() {
    let packages = packages();
    let product = needed_by("ostler-cli", &packages);

    for Package { name, root, .. } in &packages {
        let is_in_crates = root.starts_with(workspace().join("crates"));
        assert_eq!(is_in_crates, product.contains(name.as_str()), "{name} is in the wrong folder");
    }
}

/// Tests of many crates use `testkit`. If it needed a crate that decides, each edit there would rebuild them all.
#[test]
fn the_testkit_needs_nothing_that_decides() {
    assert!(!needed_by("ostler-testkit", &packages()).contains("ostler-packing"));
}

/// A crate and all that it depends on, directly or through other crates of the workspace.
fn needed_by<'a>(name: &'a str, packages: &'a [Package]) -> BTreeSet<&'a str> {
    let mut needed = BTreeSet::new();
    let mut unvisited = vec![name];

    while let Some(name) = unvisited.pop() {
        if needed.insert(name)
            && let Some(package) = packages.iter().find(|package| package.name == name)
        {
            unvisited.extend(package.uses.iter().map(String::as_str));
        }
    }
    needed
}

#[test]
fn the_pure_rings_use_nothing_that_does_io() {
    let mut found = Vec::new();
    for package in packages().iter().filter(|package| PURE.contains(&package.name.as_str())) {
        for used in &package.uses {
            if ring_of(used).is_none() && !PURE_MAY_USE.contains(&used.as_str()) {
                found.push(format!(
                    "{} uses {used}, which is not on the list of the pure rings",
                    package.name
                ));
            }
        }
        let lib =
            std::fs::read_to_string(package.root.join("src/lib.rs")).expect("a pure crate is a library");
        if !lib.contains("#![no_std]") {
            found.push(format!("{} is not no_std", package.name));
        }
        for file in sources(&package.root.join("src")) {
            let source = std::fs::read_to_string(&file).expect("a source can be read");
            for (n, line) in source.lines().enumerate() {
                let for_tests =
                    n > 0 && source.lines().nth(n - 1).is_some_and(|before| before.trim() == "#[cfg(test)]");
                if line.trim() == "extern crate std;" && !for_tests {
                    found.push(format!("{}:{}: std outside of tests", file.display(), n + 1));
                }
            }
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn providers_and_workloads_never_meet() {
    for package in packages() {
        let of = |prefix: &str| package.uses.iter().any(|used| used.starts_with(prefix));
        if package.name.starts_with("ostler-provider") {
            assert!(!of("ostler-workload"), "{} knows a workload", package.name);
        }
        if package.name.starts_with("ostler-workload") {
            assert!(!of("ostler-provider"), "{} knows a provider", package.name);
        }
    }
}

#[test]
fn every_dependency_is_used() {
    let read = |file: &PathBuf| std::fs::read_to_string(file).expect("a source can be read");
    let (mut found, mut used) = (Vec::new(), BTreeSet::new());
    for package in packages() {
        let built = package.root.join("src");
        for (names, folder) in [(&package.uses, &built), (&package.also_uses, &package.root)] {
            let source: String = sources(folder).iter().map(read).collect();
            for name in names {
                let generated =
                    GENERATED_CODE_USES.contains(&name.as_str()) && package.root.join("build.rs").exists();
                if !generated && *name != package.name && !names_crate(&source, name) {
                    found.push(format!("{} does not use {name} in {}", package.name, folder.display()));
                }
                used.insert(name.clone());
            }
        }
    }
    let manifest = read(&workspace().join("Cargo.toml"));
    let declared = manifest.lines().skip_while(|line| *line != "[workspace.dependencies]").skip(1);
    for line in declared.take_while(|line| !line.starts_with('[')) {
        if let Some((name, _)) = line.split_once(" = ").filter(|(name, _)| !used.contains(*name)) {
            found.push(format!("no crate uses {name} of the workspace's dependencies"));
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

/// Does a path in this source start with the crate?
fn names_crate(source: &str, name: &str) -> bool {
    let name = name.replace('-', "_");
    source.match_indices(&name).any(|(at, _)| {
        let (before, after) = (&source[..at], &source[at + name.len()..]);
        let starts_here = !before.ends_with(|c: char| c.is_alphanumeric() || c == '_');
        starts_here && (after.starts_with("::") || after.starts_with(" as "))
    })
}

#[test]
fn every_crate_has_the_lints_of_the_workspace() {
    for package in packages() {
        let manifest =
            std::fs::read_to_string(package.root.join("Cargo.toml")).expect("a manifest can be read");
        assert!(manifest.contains("[lints]\nworkspace = true"), "{} has lints of its own", package.name);
    }
}

/// A crate without unit tests has no program for them, so its first one would silently not run.
#[test]
fn no_unit_test_is_turned_off() {
    let read = |file: PathBuf| std::fs::read_to_string(file).expect("a file can be read");
    for Package { name, root, .. } in packages() {
        let source: String = sources(&root.join("src")).into_iter().map(read).collect();
        let has_tests = source.contains("#[test]") || source.contains("#[tokio::test");
        let are_off = read(root.join("Cargo.toml")).contains("\ntest = false");
        assert!(!(has_tests && are_off), "remove `test = false` from the manifest of {name}");
    }
}

#[test]
fn no_source_is_too_long_and_nothing_is_left_to_do() {
    let mut found = Vec::new();
    for package in packages() {
        for file in sources(&package.root) {
            let source = std::fs::read_to_string(&file).expect("a source can be read");
            let lines = source.lines().count();
            if lines > LINES_MAX {
                found.push(format!("{}: {lines} lines, split it", file.display()));
            }
            for mark in [concat!("FIX", "ME"), concat!("TO", "DO"), concat!("XX", "X:")] {
                if source.contains(mark) {
                    found.push(format!(
                        "{}: holds {mark}: do it, or say in the documents why not",
                        file.display()
                    ));
                }
            }
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn links_between_documents_lead_somewhere() {
    let root = workspace();
    let mut documents: Vec<PathBuf> = files(&root.join("docs"), "md");
    documents.extend(["README.md", "ARCHITECTURE.md", "CHANGELOG.md"].map(|name| root.join(name)));
    let mut found = Vec::new();
    for document in documents {
        let text =
            std::fs::read_to_string(&document).unwrap_or_else(|e| panic!("{}: {e}", document.display()));
        for link in text.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            let target = link.split('#').next().unwrap_or("");
            let outside = link.contains("://") || link.starts_with("mailto:") || target.is_empty();
            if !outside && !document.parent().expect("a document lies somewhere").join(target).exists() {
                found.push(format!("{}: {link}", document.display()));
            }
        }
    }
    assert!(found.is_empty(), "links that lead nowhere:\n{}", found.join("\n"));
}

#[test]
fn every_code_of_an_error_is_in_the_documents() {
    let root = workspace();
    let pages = files(&root.join("docs"), "md")
        .into_iter()
        .map(|page| std::fs::read_to_string(page).unwrap_or_default());
    let pages: String = pages.collect();
    let mut missing = BTreeSet::new();
    for package in packages() {
        for file in sources(&package.root.join("src")) {
            let source = std::fs::read_to_string(&file).expect("a source can be read");
            for after in source.split("OSTLER-").skip(1) {
                let code: String = after.chars().take_while(char::is_ascii_alphanumeric).collect();
                let is_code = code.len() == 4 && code[1..].bytes().all(|b| b.is_ascii_digit());
                if is_code && !pages.contains(&format!("OSTLER-{code}")) {
                    missing.insert(format!("OSTLER-{code} ({})", file.display()));
                }
            }
        }
    }
    assert!(missing.is_empty(), "put these into docs/reference/errors.md: {missing:#?}");
}

fn sources(dir: &Path) -> Vec<PathBuf> {
    files(dir, "rs")
}

fn files(dir: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() && path.file_name().is_some_and(|name| name != "target") {
            found.extend(files(&path, extension));
        } else if path.extension().is_some_and(|e| e == extension) {
            found.push(path);
        }
    }
    found.sort();
    found
}
