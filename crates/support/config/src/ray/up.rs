//! Models how `ray up` treats a cluster file: the defaults that it adds, the settings that it rejects, and how it
//! starts the head. `ostler check --ray` uses this to report problems before the user runs `ray up`.
//!
//! A file is *prepared* once `ray up` has completed it and copied it to the head, as `~/ray_bootstrap_config.yaml`.

use crate::ray::cluster_file::RayCluster;
use crate::ray::provider::LOCAL_NODE_TYPE;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, redact_secret, suggest};
use crate::reader::yaml::{self, Value};
use std::sync::Arc;

/// The command that starts Ostler. It belongs at the end of `head_start_ray_commands`.
const START_OSTLER: &str = "ostler start --ray ~/ray_bootstrap_config.yaml";
/// The variables that the head needs for Ostler. They are exported in front of the whole command, so that its shell
/// syntax does not matter. `ray up` passes its own variables in the same way.
const EXPORT_VARIABLES: &str =
    "export RAY_enable_autoscaler_v2=1 RAY_max_resource_shapes_per_load_report=-1; ";
/// The default port of the GCS.
const GCS_PORT: u16 = 6379;

/// The file's `provider.type`, or an empty string. It is available even if the `provider` section is not read.
pub(crate) fn provider_type<'a>(root: &Cursor<'a>) -> &'a str {
    let entry = root.node.and_then(|root| root.entry("provider")?.value.entry("type"));
    match entry.map(|entry| &entry.value.value) {
        Some(Value::Text(name)) => name,
        _ => "",
    }
}

/// Whether the installed Ray accepts a top-level key that Ostler does not know. That Ray may be newer than Ostler.
pub(crate) fn ray_accepts_key(root: &Cursor<'_>, key: &str) -> bool {
    // `ray up` adds `no_restart` after it has validated the file, so all other keys have passed.
    if root.key("no_restart").is_set() {
        return true;
    }
    let Some(search_path) = root.file.env_var("PATH") else { return false };
    installed_schema(&search_path).is_some_and(|schema| schema["properties"][key].is_object())
}

/// The JSON schema for cluster files of the first `ray` on `search_path`. For `ENV/bin/ray`, it is looked up under
/// `ENV/lib/*/site-packages` and `ENV/lib/*/dist-packages`.
fn installed_schema(search_path: &str) -> Option<serde_json::Value> {
    let program =
        std::env::split_paths(search_path).find_map(|directory| directory.join("ray").canonicalize().ok())?;
    let python_dirs = std::fs::read_dir(program.parent()?.with_file_name("lib")).ok()?;

    for python_dir in python_dirs.flatten() {
        for packages in ["site-packages", "dist-packages"] {
            let path = python_dir.path().join(packages).join("ray/autoscaler/ray-schema.json");
            if let Ok(text) = std::fs::read_to_string(path) {
                return serde_json::from_str(&text).ok();
            }
        }
    }
    None
}

/// The node types that `ray up` adds to a file without any. The first is also the default for `head_node_type`. Empty
/// if `provider` is not one of Ray's own.
pub(crate) fn default_node_types(provider: &str) -> &'static [&'static str] {
    match provider {
        "aws" | "azure" | "aliyun" | "external" => &["ray.head.default", "ray.worker.default"],
        "gcp" => &["ray_head_default", "ray_worker_small"],
        "vsphere" => &["ray.head.default", "worker", "worker_2"],
        "local" => &[LOCAL_NODE_TYPE],
        _ => &[],
    }
}

/// The `head_start_ray_commands` that `ray up` uses if the file has none.
fn default_head_commands(provider: &str) -> Vec<Arc<str>> {
    const CONFIG: &str = "--autoscaling-config=~/ray_bootstrap_config.yaml";
    let (ulimit, options) = match provider {
        "aws" | "azure" | "gcp" => {
            ("ulimit -n 65536; ", format!("--object-manager-port=8076 {CONFIG} --dashboard-host=0.0.0.0"))
        }
        "vsphere" => ("ulimit -n 65536; ", format!("{CONFIG} --dashboard-host=0.0.0.0")),
        "local" => ("ulimit -c unlimited; ", CONFIG.to_owned()),
        _ => ("", CONFIG.to_owned()),
    };
    vec!["ray stop".into(), format!("{ulimit}ray start --head --port={GCS_PORT} {options}").into()]
}

/// Splits a shell command roughly into words, also at `=`, quotes and shell operators.
fn words(command: &str) -> impl Iterator<Item = &str> {
    command.split(|c: char| c.is_whitespace() || "=;&|()'\"\\".contains(c)).filter(|word| !word.is_empty())
}

/// The port of the GCS from `ray start --head --port=…`. `None` if there is none, or it is 0 or the default.
pub(crate) fn gcs_port(cluster: &RayCluster) -> Option<u16> {
    let port = cluster.head_start_ray_commands.iter().flatten().find_map(|command| head_port(command))?;
    (port != 0 && port != GCS_PORT).then_some(port)
}

/// The `--port` in the part of a shell command that has `--head`.
fn head_port(command: &str) -> Option<u16> {
    let joined = command.replace("\\\n", " ");
    let ray_start = joined.split([';', '&', '|', '\n']).find(|part| starts_head(part))?;
    words(ray_start).skip_while(|word| *word != "--port").nth(1)?.parse().ok()
}

fn starts_head(command: &str) -> bool {
    words(command).any(|word| word == "--head")
}

/// Warns if the head's start commands would not start Ostler, and shows how to change them.
pub(crate) fn check_head_starts_ostler(cluster: &RayCluster, root: &Cursor<'_>) {
    let commands = match &cluster.head_start_ray_commands {
        Some(commands) => commands.clone(),
        None if cluster.is_prepared() => return,
        None => default_head_commands(provider_type(root)),
    };
    let all_words: Vec<&str> = commands.iter().flat_map(|command| words(command)).collect();
    let is_ostler = |word: &str| word.rsplit('/').next().is_some_and(|name| name.starts_with("ostler"));

    // `ostler start` takes the place of Ray's own autoscaler, even if that was started before.
    if all_words.windows(2).any(|pair| is_ostler(pair[0]) && pair[1] == "start") {
        return;
    }

    // Always warn if the commands start Ray's own autoscaler. Otherwise, only `ostler check` warns, and only if no
    // command mentions Ostler.
    let starts_ray_autoscaler =
        all_words.contains(&"--autoscaling-config") && !all_words.contains(&"--no-monitor");
    let is_check = root.file.overrides.check_only;
    let should_warn = starts_ray_autoscaler || (is_check && !all_words.iter().any(|word| is_ostler(word)));
    if !should_warn {
        return;
    }

    let address = gcs_port(cluster).map(|port| format!(" --address 127.0.0.1:{port}")).unwrap_or_default();
    let start = format!("{START_OSTLER}{address}");
    // The commands may contain secrets, which must not get into a log.
    let hint = if is_check && commands.iter().all(|command| redact_secret(command) == **command) {
        format!("to start Ostler, write\nhead_start_ray_commands:{}", suggested_commands(&commands, &start))
    } else {
        format!("to start Ostler, add `{start}` as the last of these commands")
    };

    let cursor = root.key("head_start_ray_commands");
    let location = if cursor.is_set() { cursor.key_location } else { root.key("provider").key_location };
    let problem = if starts_ray_autoscaler { "starts Ray's own autoscaler" } else { "does not start Ostler" };
    cursor.file.warning(Code::RayMonitor, location, format!("{cursor}: `ray up` {problem}"), hint);
}

/// Warns if Ray's autoscaler would restart stopped workers with their image and packages in place. Ostler terminates
/// idle workers, so each launch repeats their setup.
pub(crate) fn check_reuse_of_stopped_machines(cluster: &RayCluster, root: &Cursor<'_>) {
    let provider = root.key("provider");
    let is_reused_by_default = match provider_type(root) {
        "aws" | "azure" | "aliyun" => true,
        "gcp" => false,
        _ => return,
    };
    let cursor = provider.key("cache_stopped_nodes");
    let is_reused = match cursor.node.map(|node| &node.value) {
        Some(Value::Flag(is_reused)) => *is_reused,
        _ => is_reused_by_default,
    };

    let has_image = cluster.docker.as_object().is_some_and(|docker| !docker.is_empty());
    let commands =
        [&cluster.initialization_commands, &cluster.setup_commands, &cluster.worker_setup_commands];
    let has_commands = commands.iter().any(|commands| commands.iter().flatten().next().is_some());
    if is_reused && (has_image || has_commands) {
        let message = format!(
            "{cursor}: Ray's autoscaler restarts stopped workers, but Ostler terminates them and sets up each one anew"
        );
        let hint = "put slow setup into the machine image, and write `cache_stopped_nodes: False`";
        cursor.warning_at_key(Code::NoEffect, message, hint);
    }
}

/// Formats the head's `commands` as a YAML list, with the variables that Ostler needs, and with `start_ostler` at the
/// end.
fn suggested_commands(commands: &[Arc<str>], start_ostler: &str) -> String {
    let mut list = String::new();
    for command in commands {
        if starts_head(command) {
            list += &yaml_list_item(&format!("{EXPORT_VARIABLES}{command}"));
        } else {
            list += &yaml_list_item(command);
        }
    }
    list + &yaml_list_item(start_ostler)
}

/// Formats a command as an item of a YAML list, on a new line. It uses the most readable style that preserves the
/// command: plain, a literal block, or double quotes.
fn yaml_list_item(command: &str) -> String {
    let body = command.strip_suffix('\n').unwrap_or(command);
    let fits_in_block = body.starts_with(|c: char| c.is_ascii_graphic())
        && body.ends_with(|c: char| c.is_ascii_graphic())
        && body.chars().all(|c| c == '\n' || c == ' ' || c.is_ascii_graphic());
    if !fits_in_block {
        return format!("\n  - {}", serde_json::Value::from(command));
    }

    let has_yaml_syntax =
        command.contains(": ") || command.contains(" #") || command.contains('\n') || command.ends_with(':');
    let can_be_plain = command.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/')
        && !has_yaml_syntax
        && matches!(yaml::parse_plain_scalar(command), Value::Text(_));
    if can_be_plain {
        return format!("\n  - {command}");
    }

    // `|-` strips the final line break of a block, and `|` keeps it.
    let chomping = if body == command { "-" } else { "" };
    format!("\n  - |{chomping}\n    {}", body.replace('\n', "\n    "))
}

/// Reports the settings that `ray up` would reject. They are errors if `requires_ray_up`, which means that Ostler
/// cannot use the file without `ray up`, and warnings otherwise.
pub(crate) fn check_refusals(cluster: &RayCluster, root: &Cursor<'_>, requires_ray_up: bool) {
    const DOCKER_KEYS: [&str; 11] = [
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
    let report = |cursor: &Cursor<'_>, what_is_refused: &str, hint: String| {
        let message = format!("{cursor}: `ray up` refuses {what_is_refused}");
        if requires_ray_up {
            cursor.error_at_key(Code::RayRefuses, message, hint);
        } else {
            cursor.warning_at_key(Code::RayRefuses, message, hint);
        }
    };

    for key in ["head_node", "worker_nodes"] {
        let cursor = root.key(key);
        if cursor.entries().is_some_and(|mut entries| entries.next().is_some()) {
            report(&cursor, "this setting of Ray 1", "move it to `node_config` of a node type".to_owned());
        }
    }

    let docker = root.key("docker");
    for unknown in docker.entries().into_iter().flatten().filter(|entry| !DOCKER_KEYS.contains(&entry.key)) {
        report(&unknown, "this unknown setting", suggest(unknown.key, DOCKER_KEYS));
    }
    let docker_has = |key: &str| cluster.docker[key].as_str().is_some_and(|text| !text.is_empty());
    let has_image = docker_has("image") || (docker_has("head_image") && docker_has("worker_image"));
    if docker_has("container_name") != has_image {
        report(&docker, "an incomplete container", "set both `image` and `container_name`".to_owned());
    }

    // Without `head_node_type`, Ostler uses the only node type for the head, but `ray up` requires that type to have
    // Ray's default name.
    let types = &cluster.available_node_types.0;
    if requires_ray_up
        && cluster.head_node_type.is_none()
        && let [(only, _)] = &types[..]
        && let Some(default) = default_node_types(provider_type(root)).first()
        && only != default
    {
        report(&root.key("head_node_type"), "a file without it", format!("set it to `{only}`"));
    }

    let minimum: u64 = types.iter().map(|(_, node_type)| u64::from(node_type.min_workers)).sum();
    if requires_ray_up && minimum > u64::from(cluster.max_workers) {
        let hint = format!("the node types' `min_workers` add up to {minimum}");
        report(&root.key("max_workers"), &format!("a maximum of {}", cluster.max_workers), hint);
    }
}
