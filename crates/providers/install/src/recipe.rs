//! What makes a machine a worker, as steps. Pure.

use crate::docker::Docker;
use crate::ssh::LIFE;
use ostler_config::InstallTemplate;
use ostler_model::FailureClass;
use ostler_provider::variables::SESSION;
use ostler_provider::{ProviderError, quote};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// What to do on a new machine, in the words of Ray's cluster files. Other settings of a template are none of its business.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Recipe {
    template: InstallTemplate,
    /// The template's `docker` section, which the configuration passes on unread.
    docker: Option<Docker>,
}

/// One step, and its name for people.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Step {
    pub(crate) title: String,
    pub(crate) work: Work,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Work {
    /// A shell command on the machine.
    Run(String),
    /// A copy of a local file or directory; one that is missing may be `optional`.
    Copy { from: String, to: String, options: Vec<String>, optional: bool },
    /// The end of the shared connection. A login gets its groups only once, and a command may have added the user to `docker`.
    LogOut,
}

impl Recipe {
    /// Reads the settings of a pool's template.
    ///
    /// # Errors
    /// `OSTLER-P726`: a setting has the wrong type.
    pub fn of(pool: &str, template: &Value) -> Result<Self, ProviderError> {
        if template.is_null() {
            return Ok(Self::default());
        }
        let unreadable = |error: serde_json::Error| {
            let message = format!("pool {pool}: the template cannot be read: {error}");
            ProviderError::new(FailureClass::Permanent, "OSTLER-P726", message)
        };
        let template = InstallTemplate::deserialize(template).map_err(unreadable)?;
        let docker = Option::deserialize(&template.docker).map_err(unreadable)?;
        Ok(Self { template, docker })
    }

    /// Whether machines need `rsync`.
    pub fn copies_files(&self) -> bool {
        !self.template.file_mounts.is_empty() || !self.template.cluster_synced_files.is_empty()
    }

    /// The files and directories on this host that must exist.
    pub(crate) fn sources(&self) -> impl Iterator<Item = &Arc<str>> {
        self.template.file_mounts.values()
    }

    /// The shell command that ends what a search for processes would not find: the container.
    pub fn stop_command(&self) -> Option<String> {
        self.docker().map(Docker::stop)
    }

    fn docker(&self) -> Option<&Docker> {
        self.docker.as_ref().filter(|docker| docker.is_used())
    }

    /// All steps. `name` is that of the machine's files in `~/.ostler`, where [`environment`] has put `variables`.
    pub(crate) fn steps(&self, name: &str, cluster: &str, variables: &BTreeMap<String, String>) -> Vec<Step> {
        let given = format!(". ~/.ostler/{name}.env");
        let here = |command: &str| in_login_shell(&format!("{given} && ({command})"));
        // A command for Docker itself is for the host.
        let inside = |command: &str| match self.docker() {
            Some(docker) if !command.starts_with(docker.program()) => {
                let exec = docker.exec(&in_login_shell(&format!("({command})")), variables.keys());
                format!("{given} && {exec}")
            }
            _ => here(command),
        };
        let mut steps = self.copies(cluster);
        for step in numbered("initialization command", &self.template.initialization_commands, here) {
            steps.extend([step, Step { title: "logging out".to_owned(), work: Work::LogOut }]);
        }
        if let Some(docker) = self.docker() {
            let mounts =
                self.template.file_mounts.keys().map(|to| (mount_point(cluster, to), to.to_string()));
            let start = docker.start(&mounts.collect::<Vec<_>>());
            steps.push(Step {
                title: "starting the container".to_owned(),
                work: Work::Run(format!("sh -c {}", quote(&start))),
            });
        }
        steps.extend(numbered("setup command", &self.template.setup_commands, inside));
        // In one go, and noted on the machine: once the worker has been started, nothing of this may be repeated.
        let mut start: Vec<String> =
            self.template.start_commands.iter().map(|command| inside(command)).collect();
        start.push(format!("printf %s {} >~/.ostler/{name}.started", started_for(variables)));
        start.push(format!("rm -f ~/.ostler/{name}.env"));
        let title = "start commands".to_owned();
        steps.push(Step { title, work: Work::Run(format!("sh -c {}", quote(&start.join(" && ")))) });
        steps
    }

    fn copies(&self, cluster: &str) -> Vec<Step> {
        let exclude =
            self.template.rsync_exclude.iter().flat_map(|what| ["--exclude".to_owned(), what.to_string()]);
        let filter = self
            .template
            .rsync_filter
            .iter()
            .flat_map(|file| ["--filter".to_owned(), format!("dir-merge,- {file}")]);
        let options: Vec<String> = exclude.chain(filter).collect();
        let copy = |from: &str, to: &str, optional| {
            let to = if self.docker().is_some() { mount_point(cluster, to) } else { to.to_owned() };
            let work = Work::Copy { from: from.to_owned(), to, options: options.clone(), optional };
            Step { title: format!("copying {from}"), work }
        };
        let mounts = self.template.file_mounts.iter().map(|(to, from)| copy(from, to, false));
        mounts.chain(self.template.cluster_synced_files.iter().map(|path| copy(path, path, true))).collect()
    }
}

/// A script that puts the variables on the machine, where only its user can read them. It prints `started` if the worker has been started
/// already, for this session of the cluster or, while that is not known, for any.
pub(crate) fn environment(name: &str, variables: &BTreeMap<String, String>) -> String {
    let lines: String =
        variables.iter().map(|(name, value)| format!("export {name}={}\n", quote(value))).collect();
    let started_for = started_for(variables);
    format!(
        r#"umask 077
mkdir -p ~/.ostler && cd ~/.ostler || exit
find . -type f -mtime +7 -exec rm -f {{}} +
case $(cat {name}.started 2>/dev/null) in {started_for}*) echo started; exit 0 ;; esac
cat >{name}.env <<'END OF VARIABLES'
{lines}END OF VARIABLES
"#
    )
}

/// A shell word for this boot of the machine and this session of the cluster.
fn started_for(variables: &BTreeMap<String, String>) -> String {
    let session = variables.get(SESSION).map(|session| quote(&format!(" {session}"))).unwrap_or_default();
    format!("\"{LIFE}\"{session}")
}

fn numbered(what: &str, commands: &[Arc<str>], run: impl Fn(&str) -> String) -> Vec<Step> {
    let count = commands.len();
    let step = |(n, command): (usize, &Arc<str>)| {
        let short: String = command.trim().chars().take(60).collect();
        Step { title: format!("{what} {} of {count} ({short})", n + 1), work: Work::Run(run(command)) }
    };
    commands.iter().enumerate().map(step).collect()
}

/// As `ray up` runs them: many people set up their path in `.bashrc`.
fn in_login_shell(command: &str) -> String {
    let command = format!("source ~/.bashrc; export OMP_NUM_THREADS=1 PYTHONWARNINGS=ignore; {command}");
    format!("bash --login -c -i {}", quote(&command))
}

/// Where Ray puts files that a container mounts.
fn mount_point(cluster: &str, path: &str) -> String {
    format!("/tmp/ray_tmp_mount/{cluster}/{}", path.trim_start_matches('/'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;
    use serde_json::json;

    fn steps(template: Value) -> String {
        let recipe = Recipe::of("p", &template).expect("it is right");
        let variables = BTreeMap::from([("RAY_HEAD_IP".to_owned(), "10.0.0.1".to_owned())]);
        let line = |step: Step| match step.work {
            Work::Run(command) => format!("{}:\n  {command}\n", step.title),
            Work::Copy { from, to, options, .. } => format!("{}: {from} → {to} {options:?}\n", step.title),
            Work::LogOut => format!("{}\n", step.title),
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
        let error = Recipe::of("p", &json!({"setup_commands": "x"})).expect_err("a text is no list");
        expect![[r#"pool p: the template cannot be read: invalid type: string "x", expected a sequence [OSTLER-P726]"#]]
            .assert_eq(&error.to_string());
    }
}
