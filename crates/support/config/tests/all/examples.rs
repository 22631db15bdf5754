//! The example configurations load without errors or warnings.

use crate::common::env;
use ostler_config::{Overrides, load, load_ray};
use std::fs::{read_dir, read_to_string};
use std::path::{Path, PathBuf};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

fn accepted(file: &Path, text: &str) {
    let (env, read) =
        (env(&[("HOME", "/home/me")]), |path: &Path| Err(format!("{} is asked for", path.display())));
    let ray = file.file_stem().is_some_and(|stem| stem.to_string_lossy().starts_with("ray"));
    let loaded = match ray {
        true => load_ray(text, file, &env, &Overrides::default()),
        false => load(text, file, &env, &read, &Overrides::default()),
    };
    let loaded = loaded.unwrap_or_else(|errors| panic!("{}: {errors}", file.display()));
    assert_eq!(loaded.warnings, [], "{}", file.display());
}

#[test]
fn examples_are_accepted() {
    let files = read_dir(root().join("examples")).expect("there are examples");
    let mut seen = 0;
    let files = files.map(|file| file.expect("a file").path());
    for file in files.filter(|file| file.extension().is_some_and(|ending| ending == "yaml")) {
        accepted(&file, &read_to_string(&file).expect("a text"));
        seen += 1;
    }
    assert!(seen >= 4, "{seen}");
}

#[test]
fn the_page_about_aws_shows_whole_files() {
    let file = root().join("docs/providers/aws.md");
    let text = read_to_string(&file).expect("a text");
    let blocks = text.split("```yaml\n").skip(1).filter_map(|block| block.split("```").next());
    let files: Vec<_> = blocks.filter(|block| block.starts_with("workloads:")).collect();
    assert_eq!(files.len(), 3);
    files.iter().for_each(|text| accepted(&file, text));
}

/// The configuration stands in a ConfigMap, indented under `ostler.yaml: |`.
#[test]
fn what_is_deployed_is_accepted() {
    let file = root().join("deploy/ostler.yaml");
    let text = read_to_string(&file).expect("a text");
    let (_, after) = text.split_once("  ostler.yaml: |\n").expect("a configuration");
    let (inner, _) = after.split_once("\n---").expect("more objects");
    let inner: Vec<&str> = inner.lines().map(|line| line.strip_prefix("    ").expect("indented")).collect();
    accepted(&file, &inner.join("\n"));
}
