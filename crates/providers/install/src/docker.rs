//! The `docker` section of Ray's cluster files: on such machines, commands run in a container.

use ostler_provider::quote;
use serde::Deserialize;

/// As in Ray's cluster files. What is only for the head is not read.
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
    /// Ray takes an empty section, or one without a container's name, for none.
    pub(crate) fn is_used(&self) -> bool {
        !self.container_name.is_empty() && self.image().is_some()
    }

    fn image(&self) -> Option<&str> {
        self.worker_image.as_deref().or(self.image.as_deref())
    }

    pub(crate) fn program(&self) -> &'static str {
        if self.use_podman { "podman" } else { "docker" }
    }

    /// The shell command that ends the container, and all that runs in it.
    pub(crate) fn stop(&self) -> String {
        format!("{} stop {}", self.program(), quote(&self.container_name))
    }

    /// The shell command that runs another one in the container. Variables are passed by name, so that their values are in no list of
    /// processes.
    pub(crate) fn exec<'v>(&self, command: &str, variables: impl Iterator<Item = &'v String>) -> String {
        let variables: String = variables.map(|name| format!("-e {name} ")).collect();
        let (program, container) = (self.program(), quote(&self.container_name));
        format!("{program} exec -it {variables}{container} /bin/bash -c {}", quote(command))
    }

    /// A script that starts the container unless it runs. `mounts`: directories of the host, and where the container has them.
    pub(crate) fn start(&self, mounts: &[(String, String)]) -> String {
        let (program, name) = (self.program(), quote(&self.container_name));
        let image = quote(self.image().unwrap_or_default());
        let pull = match self.pull_before_run {
            true => format!("{program} pull {image}"),
            false => format!("{program} image inspect {image} >/dev/null 2>&1 || {program} pull {image}"),
        };
        let shm = self.options().any(|option| option.contains("--shm-size"));
        // As Ray does: 30 % of the memory for the object store, and a tenth more.
        let shm = match shm || self.disable_shm_size_detection {
            true => "",
            false => {
                r#"set -- "$@" "--shm-size=$(awk '/MemAvailable/ {s = $2 * 1024 * 0.33; if (s > 2e11) s = 2e11; printf "%.0f", s}' /proc/meminfo)b""#
            }
        };
        let runtime = match self.disable_automatic_runtime_detection {
            true => String::new(),
            false => format!(
                "if {program} info -f '{{{{.Runtimes}}}}' | grep -q nvidia-container-runtime && nvidia-smi >/dev/null 2>&1; then\n\
                 set -- \"$@\" --runtime=nvidia\nfi"
            ),
        };
        let mounts: String = mounts
            .iter()
            .map(|(from, to)| match to.strip_prefix("~/") {
                Some(rest) => format!("set -- \"$@\" -v {}:\"$home\"/{}\n", quote(from), quote(rest)),
                None => format!("set -- \"$@\" -v {}:{}\n", quote(from), quote(to)),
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

    fn options(&self) -> impl Iterator<Item = &String> {
        self.run_options.iter().chain(&self.worker_run_options)
    }
}
