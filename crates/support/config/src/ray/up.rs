//! What `ray up` makes of a cluster file: the defaults that it adds, what it refuses, and how it starts the head.

use crate::ray::cluster_file::RayCluster;
use crate::ray::provider::LOCAL_NODE_TYPE;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, blank_secret, suggest};
use crate::reader::yaml::{self, Value};
use std::sync::Arc;

/// The last of the head's start commands.
const START: &str = "ostler start --ray ~/ray_bootstrap_config.yaml";
/// Put before a whole command, so that its shell syntax does not matter. `ray up` passes its own variables in the same way.
const VARIABLES: &str = "export RAY_enable_autoscaler_v2=1 RAY_max_resource_shapes_per_load_report=-1; ";
const GCS_PORT: u16 = 6379;

/// The file's `provider.type`, which is known even if the provider itself is not read.
pub(crate) fn provider_type<'a>(root: &Cursor<'a>) -> &'a str {
    let entry = root.node.and_then(|root| root.entry("provider")?.value.entry("type"));
    match entry.map(|entry| &entry.value.value) {
        Some(Value::Text(name)) => name,
        _ => "",
    }
}

/// Does the user's Ray know this top-level key? It may be newer than Ostler.
pub(crate) fn allows(root: &Cursor<'_>, key: &str) -> bool {
    // `ray up` adds this key after it has checked the file.
    root.key("no_restart").is_set()
        || root
            .file
            .variable("PATH")
            .and_then(|path| installed_schema(&path))
            .is_some_and(|schema| schema["properties"][key].is_object())
}

/// The schema for cluster files of the first `ray` on this search path.
fn installed_schema(search_path: &str) -> Option<serde_json::Value> {
    let program =
        std::env::split_paths(search_path).find_map(|directory| directory.join("ray").canonicalize().ok())?;
    let pythons = std::fs::read_dir(program.parent()?.with_file_name("lib")).ok()?;

    let packages = pythons
        .flatten()
        .flat_map(|python| ["site-packages", "dist-packages"].map(|name| python.path().join(name)));
    let mut texts = packages
        .filter_map(|packages| std::fs::read_to_string(packages.join("ray/autoscaler/ray-schema.json")).ok());
    serde_json::from_str(&texts.next()?).ok()
}

/// The node types of a file that has none of its own. The first is also the default for `head_node_type`.
pub(crate) fn default_node_types(provider: &str) -> &'static [&'static str] {
    match provider {
        "aws" | "azure" | "aliyun" | "external" => &["ray.head.default", "ray.worker.default"],
        "gcp" => &["ray_head_default", "ray_worker_small"],
        "vsphere" => &["ray.head.default", "worker", "worker_2"],
        "local" => &[LOCAL_NODE_TYPE],
        _ => &[],
    }
}

fn default_head_commands(provider: &str) -> Vec<Arc<str>> {
    const CONFIG: &str = "--autoscaling-config=~/ray_bootstrap_config.yaml";
    let (limit, options) = match provider {
        "aws" | "azure" | "gcp" => {
            ("ulimit -n 65536; ", format!("--object-manager-port=8076 {CONFIG} --dashboard-host=0.0.0.0"))
        }
        "vsphere" => ("ulimit -n 65536; ", format!("{CONFIG} --dashboard-host=0.0.0.0")),
        "local" => ("ulimit -c unlimited; ", CONFIG.to_owned()),
        _ => ("", CONFIG.to_owned()),
    };
    vec!["ray stop".into(), format!("{limit}ray start --head --port={GCS_PORT} {options}").into()]
}

fn words(command: &str) -> impl Iterator<Item = &str> {
    command.split(|c: char| c.is_whitespace() || "=;&|()'\"\\".contains(c)).filter(|word| !word.is_empty())
}

/// The port of the GCS, if the command that starts the head names another one than the usual.
pub(crate) fn gcs_port(cluster: &RayCluster) -> Option<u16> {
    let port = |command: &Arc<str>| {
        let lines = command.replace("\\\n", " ");
        let head =
            lines.split([';', '&', '|', '\n']).find(|part| words(part).any(|word| word == "--head"))?;
        words(head).skip_while(|word| *word != "--port").nth(1)?.parse().ok()
    };
    cluster
        .head_start_ray_commands
        .iter()
        .flatten()
        .find_map(port)
        .filter(|port| ![0, GCS_PORT].contains(port))
}

/// Warns if `ray up` would not start Ostler, and shows the section with which it would.
pub(crate) fn check_start(cluster: &RayCluster, root: &Cursor<'_>) {
    let at = root.key("head_start_ray_commands");
    let commands = cluster
        .head_start_ray_commands
        .clone()
        .or_else(|| (!cluster.is_prepared()).then(|| default_head_commands(provider_type(root))));
    let Some(commands) = commands else { return };
    let all: Vec<&str> = commands.iter().flat_map(|command| words(command)).collect();
    let is_ostler = |word: &str| word.rsplit('/').next().is_some_and(|name| name.starts_with("ostler"));
    let starts_monitor = all.contains(&"--autoscaling-config") && !all.contains(&"--no-monitor");
    let replaces_it = all.windows(2).any(|pair| is_ostler(pair[0]) && pair[1] == "start");
    let is_checked = root.file.overrides.check_only;
    if replaces_it || !starts_monitor && (!is_checked || all.iter().any(|word| is_ostler(word))) {
        return;
    }
    let what = if starts_monitor { "starts Ray's own autoscaler" } else { "does not start Ostler" };
    let address = gcs_port(cluster).map(|port| format!(" --address 127.0.0.1:{port}")).unwrap_or_default();
    let start = format!("{START}{address}");
    // The commands may hold secrets, which must not get into a log.
    let hint = if is_checked && commands.iter().all(|command| blank_secret(command) == **command) {
        let with_variables = |command: &Arc<str>| match words(command).any(|word| word == "--head") {
            true => format!("{VARIABLES}{command}"),
            false => command.to_string(),
        };
        let items: String =
            commands.iter().map(with_variables).chain([start]).map(|one| item(&one)).collect();
        format!("to start Ostler, write\nhead_start_ray_commands:{items}")
    } else {
        format!("to start Ostler, add `{start}` as the last of these commands")
    };
    let place = if at.is_set() { at.key_at } else { root.key("provider").key_at };
    at.file.warning(Code::RayMonitor, place, format!("{at}: `ray up` {what}"), hint);
}

/// A command as an item of a YAML list, on a new line.
fn item(command: &str) -> String {
    let body = command.strip_suffix('\n').unwrap_or(command);
    let is_simple = body.starts_with(|c: char| c.is_ascii_graphic())
        && body.ends_with(|c: char| c.is_ascii_graphic())
        && body.chars().all(|c| c == '\n' || c == ' ' || c.is_ascii_graphic());
    let is_plain = command.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/')
        && !(command.contains(": ")
            || command.contains(" #")
            || command.contains('\n')
            || command.ends_with(':'))
        && matches!(yaml::resolve(command), Value::Text(_));
    match (is_simple, is_plain) {
        (true, true) => format!("\n  - {command}"),
        (true, false) => {
            format!("\n  - |{}\n    {}", if body == command { "-" } else { "" }, body.replace('\n', "\n    "))
        }
        (false, _) => format!("\n  - {}", serde_json::Value::from(command)),
    }
}

/// Reports what `ray up` would refuse. `is_needed`: Ostler cannot use the file without `ray up` either.
pub(crate) fn check_refusals(cluster: &RayCluster, root: &Cursor<'_>, is_needed: bool) {
    const DOCKER: [&str; 11] = [
        "image",
        "container_name",
        "pull_before_run",
        "run_options",
        "head_image",
        "head_run_options",
        "worker_image",
        "worker_run_options",
        "disable_automatic_runtime_detection",
        "disable_shm_size_detection",
        "use_podman",
    ];
    let refuse = |at: &Cursor<'_>, why: &str, hint: String| {
        let message = format!("{at}: `ray up` refuses {why}");
        match is_needed {
            true => at.file.error(Code::RayRefuses, at.key_at, message, hint),
            false => at.file.warning(Code::RayRefuses, at.key_at, message, hint),
        }
    };
    for key in ["head_node", "worker_nodes"] {
        let at = root.key(key);
        if at.entries().is_some_and(|mut entries| entries.next().is_some()) {
            refuse(&at, "this setting of Ray 1", "move it to `node_config` of a node type".to_owned());
        }
    }
    let docker = root.key("docker");
    for unknown in docker.entries().into_iter().flatten().filter(|entry| !DOCKER.contains(&entry.key)) {
        refuse(&unknown, "this unknown setting", suggest(unknown.key, DOCKER));
    }
    let has = |key: &str| cluster.docker[key].as_str().is_some_and(|text| !text.is_empty());
    if has("container_name") != (has("image") || has("head_image") && has("worker_image")) {
        refuse(&docker, "an incomplete container", "set both `image` and `container_name`".to_owned());
    }
    let types = &cluster.available_node_types.0;
    let default = default_node_types(provider_type(root)).first();
    if let ([(only, _)], None, Some(default)) = (&types[..], &cluster.head_node_type, default)
        && only != default
        && is_needed
    {
        refuse(&root.key("head_node_type"), "a file without it", format!("set it to `{only}`"));
    }
    let minimum: u64 = types.iter().map(|(_, node_type)| u64::from(node_type.min_workers)).sum();
    if is_needed && minimum > u64::from(cluster.max_workers) {
        let hint = format!("the node types' `min_workers` add up to {minimum}");
        refuse(&root.key("max_workers"), &format!("a maximum of {}", cluster.max_workers), hint);
    }
}
