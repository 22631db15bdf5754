//! The rules for dependencies between crates, and other rules of the repository. See `ARCHITECTURE.md`.

use serde_json::Value;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The folders of `crates`. A crate may depend only on crates of its own folder, and of those before it.
const FOLDERS: [&str; 7] = ["core", "support", "providers", "workloads", "simulation", "app", "cli"];

/// The only crates of `providers` and `workloads` that other crates of the same folder may depend on.
const SHARED: [&str; 4] = ["ostler-provider", "ostler-replicas", "ostler-install", "ostler-workload"];

/// The libraries that `core` may use. They do no IO, since jiff is used only with its built-in time zones.
const CORE_MAY_USE: [&str; 2] = ["jiff", "serde"];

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

impl Package {
    /// Its folder in `crates`, or `None` if it only tests the product.
    fn folder(&self) -> Option<&str> {
        self.root.strip_prefix(workspace().join("crates")).ok()?.iter().next()?.to_str()
    }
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

/// Each crate of the product, with each crate of the workspace that it depends on.
fn product_dependencies(packages: &[Package]) -> Vec<(&Package, &Package)> {
    let mut pairs = Vec::new();
    for user in packages.iter().filter(|package| package.folder().is_some()) {
        for used in packages.iter().filter(|package| user.uses.contains(&package.name)) {
            pairs.push((user, used));
        }
    }
    pairs
}

#[test]
fn a_crate_depends_only_on_its_own_folder_and_those_before_it() {
    let rank = |package: &Package| {
        let rank = FOLDERS.iter().position(|&folder| Some(folder) == package.folder());
        rank.unwrap_or_else(|| panic!("{} is in none of the folders {FOLDERS:?}", package.name))
    };
    for (user, used) in product_dependencies(&packages()) {
        assert!(rank(used) <= rank(user), "{} may not depend on {}", user.name, used.name);
    }
}

#[test]
fn providers_and_workloads_know_only_the_shared_crates_of_their_own_folder() {
    let is_adapter = |package: &Package| matches!(package.folder(), Some("providers" | "workloads"));
    for (user, used) in product_dependencies(&packages()) {
        if is_adapter(user) && is_adapter(used) {
            let is_allowed = user.folder() == used.folder() && SHARED.contains(&used.name.as_str());
            assert!(is_allowed, "{} may not depend on {}", user.name, used.name);
        }
    }
}

#[test]
fn the_folder_crates_holds_exactly_what_the_command_is_built_from() {
    let packages = packages();
    let product = needed_by("ostler-cli", &packages);

    for package in &packages {
        let name = package.name.as_str();
        assert_eq!(package.folder().is_some(), product.contains(name), "{name} is in the wrong folder");
    }
}

/// Tests of many crates use `testkit`. If it needed a crate that decides, each edit there would rebuild them all.
#[test]
fn the_testkit_needs_nothing_that_decides() {
    assert!(!needed_by("ostler-testkit", &packages()).contains("ostler-scaling"));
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
fn the_core_uses_nothing_that_does_io() {
    let mut found = Vec::new();
    for package in packages().iter().filter(|package| package.folder() == Some("core")) {
        for used in &package.uses {
            if !used.starts_with("ostler-") && !CORE_MAY_USE.contains(&used.as_str()) {
                found.push(format!("{} uses {used}, which is not in CORE_MAY_USE", package.name));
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
