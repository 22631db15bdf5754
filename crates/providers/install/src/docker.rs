//! Builds the shell commands for the `docker` section of Ray's cluster files, with which a worker runs in a container.

use ostler_provider::shell_quote;
use serde::Deserialize;

/// The `docker` section, with the keys and defaults of Ray's cluster files. Keys for the head node are ignored.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct Docker {
    container_name: String,
    image: Option<String>,
    worker_image: Option<String>,
    run_options: Vec<String>,
    worker_run_options: Vec<String>,
    pull_before_run: bool,
    use_podman: bool,
    disable_automatic_runtime_detection: bool,
    disable_shm_size_detection: bool,
}

/// A bind mount for the container.
pub(crate) struct Mount {
    pub(crate) host_path: String,
    /// A leading `~/` stands for the home directory that the image sets.
    pub(crate) container_path: String,
}

impl Default for Docker {
    fn default() -> Self {
        Self {
            container_name: String::new(),
            image: None,
            worker_image: None,
            run_options: Vec::new(),
            worker_run_options: Vec::new(),
            pull_before_run: true,
            use_podman: false,
            disable_automatic_runtime_detection: false,
            disable_shm_size_detection: false,
        }
    }
}

impl Docker {
    /// Whether workers run in a container. As in Ray, a section without a container name or an image is ignored.
    pub(crate) fn is_used(&self) -> bool {
        !self.container_name.is_empty() && self.image().is_some()
    }

    fn image(&self) -> Option<&str> {
        self.worker_image.as_deref().or(self.image.as_deref())
    }

    pub(crate) fn program(&self) -> &'static str {
        if self.use_podman { "podman" } else { "docker" }
    }

    /// The shell command that stops the container and everything in it.
    pub(crate) fn stop_command(&self) -> String {
        format!("{} stop {}", self.program(), shell_quote(&self.container_name))
    }

    /// The shell command that runs `command` in the container. The variables are passed by name only, so that their
    /// values do not appear in the host's process list.
    pub(crate) fn exec_command<'v>(
        &self,
        command: &str,
        variables: impl Iterator<Item = &'v String>,
    ) -> String {
        let variables: String = variables.map(|name| format!("-e {name} ")).collect();
        let program = self.program();
        let container = shell_quote(&self.container_name);
        format!("{program} exec -it {variables}{container} /bin/bash -c {}", shell_quote(command))
    }

    /// A script that pulls the image, and starts the container unless it is already running. The script collects the
    /// arguments that depend on the host in `"$@"`.
    pub(crate) fn start_script(&self, mounts: &[Mount]) -> String {
        let program = self.program();
        let name = shell_quote(&self.container_name);
        let image = shell_quote(self.image().unwrap_or_default());
        let pull = if self.pull_before_run {
            format!("{program} pull {image}")
        } else {
            format!("{program} image inspect {image} >/dev/null 2>&1 || {program} pull {image}")
        };

        // As in Ray, shared memory is 30% of the available memory for the object store, plus a tenth, up to 200 GB.
        let has_shm_option = self.options().any(|option| option.contains("--shm-size"));
        let shm = if has_shm_option || self.disable_shm_size_detection {
            ""
        } else {
            r#"set -- "$@" "--shm-size=$(awk '/MemAvailable/ {s = $2 * 1024 * 0.33; if (s > 2e11) s = 2e11; printf "%.0f", s}' /proc/meminfo)b""#
        };

        // Use NVIDIA's runtime if it is installed and the host has a working GPU.
        let runtime = if self.disable_automatic_runtime_detection {
            String::new()
        } else {
            format!(
                "if {program} info -f '{{{{.Runtimes}}}}' | grep -q nvidia-container-runtime && nvidia-smi >/dev/null 2>&1; then\n\
                 set -- \"$@\" --runtime=nvidia\nfi"
            )
        };

        let mounts: String = mounts
            .iter()
            .map(|Mount { host_path, container_path }| match container_path.strip_prefix("~/") {
                Some(rest) => {
                    format!("set -- \"$@\" -v {}:\"$home\"/{}\n", shell_quote(host_path), shell_quote(rest))
                }
                None => {
                    format!("set -- \"$@\" -v {}:{}\n", shell_quote(host_path), shell_quote(container_path))
                }
            })
            .collect();
        let options = self.options().cloned().collect::<Vec<_>>().join(" ");
        format!(
            r#"set -eu
command -v {program} >/dev/null || {{ echo "{program} is not installed; install it in initialization_commands"; exit 1; }}
{pull}
[ "$({program} inspect -f '{{{{.State.Running}}}}' {name} 2>/dev/null)" != true ] || exit 0
home=$({program} inspect -f '{{{{range .Config.Env}}}}{{{{println .}}}}{{{{end}}}}' {image} | sed -n 's/^HOME=//p')
home=${{home:-/root}}
set --
{mounts}{shm}
{runtime}
{program} run --rm --name {name} -d -it -e LC_ALL=C.UTF-8 -e LANG=C.UTF-8 "$@" {options} --net=host {image} bash
"#
        )
    }

    /// The user's options for `docker run`.
    fn options(&self) -> impl Iterator<Item = &String> {
        self.run_options.iter().chain(&self.worker_run_options)
    }
}
