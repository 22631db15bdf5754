//! Turns the setup section of a pool's template into the steps that make a machine a worker. There is no IO here.
//!
//! The order follows `ray up`: copy files, run the initialization commands, start the Docker container if there is one,
//! and run the setup and start commands.

use crate::docker::{Docker, Mount};
use crate::ssh::BOOT_ID_EXPRESSION;
use ostler_config::InstallTemplate;
use ostler_model::FailureClass;
use ostler_provider::variables::SESSION;
use ostler_provider::{ProviderError, shell_quote};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The instructions for setting up a new machine, under the keys of Ray's cluster files, such as `setup_commands`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Recipe {
    template: InstallTemplate,
    /// The template's `docker` section, which the configuration crate does not parse.
    docker: Option<Docker>,
}

/// One step of an installation, with a title for logs and status.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Step {
    pub(crate) title: String,
    pub(crate) action: Action,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Runs a shell command on the machine.
    Run(String),
    /// Copies a local file or directory with these rsync `options`. If `optional`, a missing source is skipped.
    Copy { from: String, to: String, options: Vec<String>, optional: bool },
    /// Closes the shared SSH connection. A command may have added the user to the `docker` group, which takes effect
    /// only with a new login.
    LogOut,
}

impl Recipe {
    /// Parses the setup instructions in a pool's template, and ignores its other settings.
    ///
    /// # Errors
    /// `OSTLER-P726`: a setting has the wrong type.
    pub fn from_template(pool: &str, template: &Value) -> Result<Self, ProviderError> {
        if template.is_null() {
            return Ok(Self::default());
        }
        let invalid_template = |error: serde_json::Error| {
            let message = format!("pool {pool}: the template cannot be read: {error}");
            ProviderError::new(FailureClass::Permanent, "OSTLER-P726", message)
        };
        let template = InstallTemplate::deserialize(template).map_err(invalid_template)?;
        let docker = Option::deserialize(&template.docker).map_err(invalid_template)?;
        Ok(Self { template, docker })
    }

    /// Whether the recipe copies any files, which requires `rsync`.
    pub fn copies_files(&self) -> bool {
        !self.template.file_mounts.is_empty() || !self.template.cluster_synced_files.is_empty()
    }

    /// The local sources of `file_mounts`, which must exist.
    pub(crate) fn sources(&self) -> impl Iterator<Item = &Arc<str>> {
        self.template.file_mounts.values()
    }

    /// The shell command that stops the worker's container, whose processes cannot be found from the host. `None` if
    /// the recipe uses no container.
    pub fn stop_command(&self) -> Option<String> {
        self.docker().map(Docker::stop_command)
    }

    fn docker(&self) -> Option<&Docker> {
        self.docker.as_ref().filter(|docker| docker.is_used())
    }

    /// Builds all steps. `name` is the base name of the machine's files in `~/.ostler`. The steps expect that
    /// [`environment_script`] has written `variables` to `<name>.env` there.
    pub(crate) fn steps(&self, name: &str, cluster: &str, variables: &BTreeMap<String, String>) -> Vec<Step> {
        let load_variables = format!(". ~/.ostler/{name}.env");
        let on_host = |command: &str| in_login_shell(&format!("{load_variables} && ({command})"));
        // With a container, commands run inside it, except for those that call Docker itself.
        let on_worker = |command: &str| match self.docker() {
            Some(docker) if !command.starts_with(docker.program()) => {
                let exec = docker.exec_command(&in_login_shell(&format!("({command})")), variables.keys());
                format!("{load_variables} && {exec}")
            }
            _ => on_host(command),
        };

        let mut steps = self.copy_steps(cluster);
        for step in numbered_steps("initialization command", &self.template.initialization_commands, on_host)
        {
            steps.push(step);
            steps.push(Step { title: "logging out".to_owned(), action: Action::LogOut });
        }

        if let Some(docker) = self.docker() {
            let mounts: Vec<Mount> = self
                .template
                .file_mounts
                .keys()
                .map(|path| Mount { host_path: mount_point(cluster, path), container_path: path.to_string() })
                .collect();
            steps.push(Step {
                title: "starting the container".to_owned(),
                action: Action::Run(format!("sh -c {}", shell_quote(&docker.start_script(&mounts)))),
            });
        }
        steps.extend(numbered_steps("setup command", &self.template.setup_commands, on_worker));

        // The start commands form a single step that ends by writing a marker file, because none of them may be
        // repeated once the worker is running.
        let mut start: Vec<String> =
            self.template.start_commands.iter().map(|command| on_worker(command)).collect();
        start.push(format!("printf %s {} >~/.ostler/{name}.started", start_marker(variables)));
        start.push(format!("rm -f ~/.ostler/{name}.env"));
        let title = "start commands".to_owned();
        steps
            .push(Step { title, action: Action::Run(format!("sh -c {}", shell_quote(&start.join(" && ")))) });
        steps
    }

    /// Builds the steps that copy `file_mounts`, and then the optional `cluster_synced_files`.
    fn copy_steps(&self, cluster: &str) -> Vec<Step> {
        let mut options = Vec::new();
        for pattern in &self.template.rsync_exclude {
            options.extend(["--exclude".to_owned(), pattern.to_string()]);
        }
        for file in &self.template.rsync_filter {
            options.extend(["--filter".to_owned(), format!("dir-merge,- {file}")]);
        }

        let copy = |from: &str, to: &str, optional| {
            let to = if self.docker().is_some() { mount_point(cluster, to) } else { to.to_owned() };
            let action = Action::Copy { from: from.to_owned(), to, options: options.clone(), optional };
            Step { title: format!("copying {from}"), action }
        };
        let mounts = self.template.file_mounts.iter().map(|(to, from)| copy(from, to, false));
        mounts.chain(self.template.cluster_synced_files.iter().map(|path| copy(path, path, true))).collect()
    }
}

/// Builds the script that writes `variables` to `~/.ostler/<name>.env`, readable only by the user, and removes files
/// older than a week there. If the worker has already been started since the last boot, it prints `started` instead of
/// writing. That start must have been for the current Ray session (the variable [`SESSION`]), which changes when the
/// head is started anew. If the session is unknown, any start counts.
pub(crate) fn environment_script(name: &str, variables: &BTreeMap<String, String>) -> String {
    let lines: String =
        variables.iter().map(|(name, value)| format!("export {name}={}\n", shell_quote(value))).collect();
    let start_marker = start_marker(variables);
    format!(
        r#"umask 077
mkdir -p ~/.ostler && cd ~/.ostler || exit
find . -type f -mtime +7 -exec rm -f {{}} +
case $(cat {name}.started 2>/dev/null) in {start_marker}*) echo started; exit 0 ;; esac
cat >{name}.env <<'END OF VARIABLES'
{lines}END OF VARIABLES
"#
    )
}

/// The content of the `.started` marker, as a shell word: the machine's boot id, and the cluster's session if known.
fn start_marker(variables: &BTreeMap<String, String>) -> String {
    let session =
        variables.get(SESSION).map(|session| shell_quote(&format!(" {session}"))).unwrap_or_default();
    format!("\"{BOOT_ID_EXPRESSION}\"{session}")
}

/// Builds one step per command, with a title such as `setup command 1 of 3 (pip install …)`. `wrap` turns a command
/// into the full command line for the machine.
fn numbered_steps(kind: &str, commands: &[Arc<str>], wrap: impl Fn(&str) -> String) -> Vec<Step> {
    let count = commands.len();
    let mut steps = Vec::with_capacity(count);
    for (index, command) in commands.iter().enumerate() {
        let excerpt: String = command.trim().chars().take(60).collect();
        let title = format!("{kind} {} of {count} ({excerpt})", index + 1);
        steps.push(Step { title, action: Action::Run(wrap(command)) });
    }
    steps
}

/// Wraps a command in an interactive login shell, as `ray up` does, since many users set their `PATH` in `.bashrc`.
fn in_login_shell(command: &str) -> String {
    let command = format!("source ~/.bashrc; export OMP_NUM_THREADS=1 PYTHONWARNINGS=ignore; {command}");
    format!("bash --login -c -i {}", shell_quote(&command))
}

/// The path on the host from which `path` is mounted into the container. It is the one that Ray uses.
fn mount_point(cluster: &str, path: &str) -> String {
    format!("/tmp/ray_tmp_mount/{cluster}/{}", path.trim_start_matches('/'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;
    use serde_json::json;

    fn steps(template: Value) -> String {
        let recipe = Recipe::from_template("p", &template).expect("it is right");
        let variables = BTreeMap::from([("RAY_HEAD_IP".to_owned(), "10.0.0.1".to_owned())]);
        let line = |step: Step| match step.action {
            Action::Run(command) => format!("{}:\n  {command}\n", step.title),
            Action::Copy { from, to, options, .. } => format!("{}: {from} → {to} {options:?}\n", step.title),
            Action::LogOut => format!("{}\n", step.title),
        };
        recipe.steps("m", "demo", &variables).into_iter().map(line).collect()
    }

    #[test]
    fn commands_run_as_in_a_terminal() {
        expect![[r#"
            copying /etc/app: /etc/app → ~/app ["--exclude", "*.pyc", "--filter", "dir-merge,- .gitignore"]
            setup command 1 of 1 (pip install 'x>1'):
              bash --login -c -i 'source ~/.bashrc; export OMP_NUM_THREADS=1 PYTHONWARNINGS=ignore; . ~/.ostler/m.env && (pip install '\''x>1'\'')'
            start commands:
              sh -c 'bash --login -c -i '\''source ~/.bashrc; export OMP_NUM_THREADS=1 PYTHONWARNINGS=ignore; . ~/.ostler/m.env && (ray stop)'\'' && printf %s "$(cat /proc/sys/kernel/random/boot_id)-$(cut -d '\'' '\'' -f 22 /proc/1/stat 2>/dev/null || true)" >~/.ostler/m.started && rm -f ~/.ostler/m.env'
        "#]]
        .assert_eq(&steps(json!({
            "node_config": {"InstanceType": "m5.large"},
            "setup_commands": ["pip install 'x>1'"],
            "start_commands": ["ray stop"],
            "file_mounts": {"~/app": "/etc/app"},
            "rsync_exclude": ["*.pyc"],
            "rsync_filter": [".gitignore"],
            "docker": {},
        })));
    }

    #[test]
    fn a_wrong_type_is_named() {
        let error =
            Recipe::from_template("p", &json!({"setup_commands": "x"})).expect_err("a text is no list");
        expect![[r#"pool p: the template cannot be read: invalid type: string "x", expected a sequence [OSTLER-P726]"#]]
            .assert_eq(&error.to_string());
    }
}
