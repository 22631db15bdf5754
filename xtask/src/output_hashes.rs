//! Hashes what the readers and converters make of YAML files, so that two builds can be compared.
//!
//! Each input is named by a hash of its text, so the result does not change when files move.

use crate::files::{files, read};
use crate::seeds;
use clap::Args;
use ostler_config::Overrides;
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

/// The commands that get each input on stdin. None of them connects to anything.
const COMMANDS: [&str; 6] = [
    "check -",
    "check - --ray",
    "check - --format json",
    "offerings - --format json",
    "init --from-karpenter --file -",
    "init --from-cluster-api --file -",
];

#[derive(Debug, Args)]
pub(crate) struct OutputHashes {
    /// The folders whose YAML files, and YAML blocks in Markdown files, are the inputs.
    #[arg(default_values = ["crates", "deploy", "docs", "examples", "testing"])]
    folders: Vec<PathBuf>,
    /// The command to run. Build it first.
    #[arg(long, default_value = "target/debug/ostler")]
    ostler: PathBuf,
    /// How many inputs to process at a time.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Print everything about the input with this hash, to find where two builds differ.
    #[arg(long, value_name = "HASH")]
    print: Option<String>,
}

/// What one command, or the reader of launch hashes, made of an input.
struct Recorded {
    title: String,
    text: String,
}

pub(crate) fn run(args: &OutputHashes) -> Result<bool, String> {
    let mut inputs = Vec::from_iter(inputs(&args.folders)?);
    if let Some(wanted) = &args.print {
        inputs.retain(|input| hash(input) == *wanted);
    }

    let results =
        seeds::play(0, inputs.len() as u64, args.jobs, |n| record(&args.ostler, &inputs[n as usize]));
    for (input, outputs) in inputs.iter().zip(results.into_values()) {
        if args.print.is_some() {
            println!("{input}");
        }
        for Recorded { title, text } in outputs? {
            println!("{}  {}  {title}", hash(input), hash(&text));
            if args.print.is_some() {
                println!("{text}");
            }
        }
    }
    Ok(true)
}

fn inputs(folders: &[PathBuf]) -> Result<BTreeSet<String>, String> {
    let mut inputs = BTreeSet::new();
    for folder in folders {
        for file in files(folder, "yaml")? {
            inputs.insert(read(&file)?);
        }
        for page in files(folder, "md")? {
            for block in read(&page)?.split("\n```yaml\n").skip(1) {
                let (yaml, _) = block.split_once("```").unwrap_or((block, ""));
                inputs.insert(yaml.to_owned());
            }
        }
    }
    Ok(inputs)
}

fn record(ostler: &Path, input: &str) -> Result<Vec<Recorded>, String> {
    let mut recorded = vec![Recorded { title: "launch hashes".to_owned(), text: launch_hashes(input) }];
    for command in COMMANDS {
        let output =
            execute(ostler, command, input).map_err(|error| format!("{}: {error}", ostler.display()))?;
        let stdout = String::from_utf8_lossy(&output.stdout);
        let stderr = String::from_utf8_lossy(&output.stderr);
        recorded.push(Recorded {
            title: command.to_owned(),
            text: format!("{}\n{stdout}{stderr}", output.status),
        });

        // A converter's result is a configuration, and has launch hashes of its own.
        if command.starts_with("init") && output.status.success() {
            recorded.push(Recorded {
                title: format!("launch hashes of {command}"),
                text: launch_hashes(&stdout),
            });
        }
    }
    Ok(recorded)
}

fn execute(ostler: &Path, arguments: &str, input: &str) -> std::io::Result<Output> {
    let mut child = Command::new(ostler)
        .args(arguments.split(' '))
        .env_clear()
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    // Each command reads all of its input before it writes, so neither pipe can fill up.
    child.stdin.take().expect("stdin is piped").write_all(input.as_bytes())?;
    child.wait_with_output()
}

/// One line for each offering, if the text is an `ostler.yaml`, a Ray cluster file or a manifest of KubeRay.
fn launch_hashes(text: &str) -> String {
    let path = Path::new("ostler.yaml");
    let overrides = Overrides { check_only: true, ..Overrides::default() };
    let no_file = |_: &Path| Err("only the input itself is read".to_owned());

    let mut configurations = Vec::new();
    configurations.extend(ostler_config::load(text, path, &|_| None, &no_file, &overrides));
    configurations.extend(ostler_config::load_ray(text, path, &|_| None, &overrides));
    if let Some(Ok(clusters)) = ostler_config::load_kuberay_manifests(text, path, &overrides) {
        configurations.extend(clusters);
    }

    let mut lines = String::new();
    for workload in configurations.iter().flat_map(|loaded| &loaded.configuration.workloads) {
        for offering in workload.all_offerings() {
            lines += &format!("{} {} {}\n", workload.id, offering.id, offering.launch_hash);
        }
    }
    lines
}

fn hash(text: &str) -> String {
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}
