//! Builds the command line and the environment variables of a machine's first process from the configuration and the
//! launch.
//!
//! With the process provider, a *machine* is one run of a configured command on Ostler's own host, with all processes
//! that it starts. The *state directory* holds the provider's records of these machines.

use ostler_config::{Command, ProcessConfig, ProcessTemplate};
use ostler_model::{CloudId, FailureClass, LaunchToken};
use ostler_provider::{LaunchSpec, ProviderError, variables};
use serde::Deserialize;
use std::collections::BTreeMap;

/// The variable with the id of the state directory that a process belongs to.
pub(crate) const STATE_ID: &str = "OSTLER_STATE_ID";
/// The variable with the path of the state directory, by which its machines are found again if it is deleted.
pub(crate) const STATE_DIR: &str = "OSTLER_STATE_DIR";
/// The variable with a small number that is unique among live machines, from which a machine can derive its own ports.
pub(crate) const SLOT: &str = "OSTLER_SLOT";

/// The fully expanded command of one machine.
#[derive(Debug, PartialEq)]
pub(crate) struct MachineCommand {
    /// The program and its arguments. Never empty.
    pub(crate) argv: Vec<String>,
    /// The variables to set, apart from those that are inherited from Ostler.
    pub(crate) environment: BTreeMap<String, String>,
}

impl MachineCommand {
    /// Builds the command for a launch. The pool's `command` overrides the provider's. `site` is the value for
    /// [`STATE_ID`], and `slot` that for [`SLOT`].
    pub(crate) fn new(
        config: &ProcessConfig,
        site: &str,
        id: &CloudId,
        slot: u32,
        spec: &LaunchSpec,
        token: &LaunchToken,
    ) -> Result<Self, ProviderError> {
        let template = parse_template(spec)?;

        // Later variables override earlier ones: the provider's, the pool's, the workload's, and finally Ostler's own.
        let mut environment = config.environment.variables();
        environment.extend(template.environment.variables());
        environment.extend(spec.environment.clone());
        environment.extend(variables::for_machine(id, spec, token));
        environment.insert(SLOT.to_owned(), slot.to_string());
        environment.insert(STATE_ID.to_owned(), site.to_owned());
        if let Ok(dir) = std::path::absolute(&config.state_dir) {
            environment.insert(STATE_DIR.to_owned(), dir.display().to_string());
        }

        let argv = match template.command.as_ref().or(config.command.as_ref()) {
            Some(Command::Shell(text)) => vec!["/bin/sh".into(), "-c".into(), text.clone()],
            Some(Command::Words(argv)) if !argv.is_empty() => argv
                .iter()
                .map(|argument| expand_variables(argument, &environment))
                .collect::<Result<_, _>>()?,
            _ => return Err(missing_command_error(spec)),
        };
        Ok(Self { argv, environment })
    }
}

/// Parses and validates the launch's template. A pool can have a template for each kind of machine that it launches,
/// and those are not validated when the configuration is loaded.
fn parse_template(spec: &LaunchSpec) -> Result<ProcessTemplate, ProviderError> {
    if spec.template.is_null() {
        return Ok(ProcessTemplate::default());
    }
    let invalid = |message: String| ProviderError::new(FailureClass::Permanent, "OSTLER-P101", message);
    let template = ProcessTemplate::deserialize(&spec.template)
        .map_err(|error| invalid(format!("pool {}: {error}", spec.offering)))?;

    for name in template.environment.0.keys() {
        if name.is_empty() || name.contains(['=', '\0']) {
            return Err(invalid(format!(
                "environment: {name:?} cannot be the name of a variable; rename it"
            )));
        }
    }
    Ok(template)
}

/// Replaces each `${NAME}` in an argument with the value of that variable. An unknown variable is an error.
fn expand_variables(argument: &str, environment: &BTreeMap<String, String>) -> Result<String, ProviderError> {
    let mut expanded = String::new();
    let mut rest = argument;
    while let Some((before, after)) = rest.split_once("${") {
        let (name, tail) = after.split_once('}').ok_or_else(|| argument_error(argument, "a } is missing"))?;
        let value = environment
            .get(name)
            .ok_or_else(|| argument_error(argument, &format!("no variable {name:?}")))?;
        expanded.push_str(before);
        expanded.push_str(value);
        rest = tail;
    }
    expanded.push_str(rest);
    Ok(expanded)
}

fn argument_error(argument: &str, reason: &str) -> ProviderError {
    let message = format!("command: {reason} in {argument:?}. Set the variable under `environment`");
    ProviderError::new(FailureClass::Permanent, "OSTLER-P106", message)
}

fn missing_command_error(spec: &LaunchSpec) -> ProviderError {
    let message =
        format!("pool {}: `command` is missing. Set it in the pool or in its provider", spec.offering);
    ProviderError::new(FailureClass::Permanent, "OSTLER-P105", message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::{Expect, expect};
    use ostler_config::provider_for_test;
    use ostler_model::NodeKind;
    use serde_json::json;

    fn spec(template: serde_json::Value) -> LaunchSpec {
        let amounts = [("CPU", "4"), ("memory", "8589934592.5"), ("TPU", "0.5"), ("node_a", "1")]
            .map(|(name, amount)| (name, amount.parse().expect("an amount")));
        LaunchSpec {
            workload: "w".into(),
            offering: "p".into(),
            instance: "i".into(),
            attempt: 2,
            kind: NodeKind::Worker,
            instance_type: "big".into(),
            resources: amounts.into_iter().collect(),
            labels: [("zone".into(), "a".into()), ("team".into(), "blue".into())].into(),
            taints: Default::default(),
            tags: BTreeMap::new(),
            template,
            environment: BTreeMap::from([
                ("RAY_ADDRESS".into(), "127.0.0.1:6379".into()),
                ("A".into(), "3".into()),
            ]),
        }
    }

    fn command_for(template: serde_json::Value) -> Result<MachineCommand, ProviderError> {
        let config = provider_for_test(
            "{type: process, command: usual, state_dir: /tmp, environment: {A: '1', B: '1'}}",
        );
        MachineCommand::new(&config, "site", &"local-i.2".into(), 3, &spec(template), &"i.2".into())
    }

    #[test]
    fn the_environment_describes_the_machine() {
        let command = command_for(json!(null)).expect("a good launch");
        assert_eq!(command.argv, ["/bin/sh", "-c", "usual"]);
        let lines: Vec<_> =
            command.environment.iter().map(|(name, value)| format!("{name}={value}\n")).collect();
        expect![[r#"
            A=3
            B=1
            OSTLER_ATTEMPT=2
            OSTLER_INSTANCE_ID=i
            OSTLER_LABELS=team=blue,zone=a
            OSTLER_LAUNCH_TOKEN=i.2
            OSTLER_MEMORY=8589934592
            OSTLER_NODE_KIND=worker
            OSTLER_NUM_CPUS=4
            OSTLER_NUM_GPUS=0
            OSTLER_POOL=p
            OSTLER_RESOURCES={"TPU":0.5,"node_a":1.0}
            OSTLER_SLOT=3
            OSTLER_STATE_DIR=/tmp
            OSTLER_STATE_ID=site
            OSTLER_WORKLOAD=w
            RAY_ADDRESS=127.0.0.1:6379
            RAY_CLOUD_INSTANCE_ID=local-i.2
            RAY_CLOUD_INSTANCE_TYPE_NAME=big
            RAY_NODE_TYPE_NAME=p
        "#]]
        .assert_eq(&lines.concat());
    }

    #[test]
    fn variables_in_arguments_are_expanded() {
        let template =
            json!({"command": ["run", "--pool=${OSTLER_POOL}-${B}", "$HOME"], "environment": {"B": "2"}});
        assert_eq!(command_for(template).expect("a good launch").argv, ["run", "--pool=p-2", "$HOME"]);
    }

    /// Checks the error message for an invalid template.
    fn check(template: serde_json::Value, expected: Expect) {
        expected.assert_eq(&command_for(template).expect_err("a mistake").to_string());
    }

    #[test]
    fn mistakes_are_named() {
        check(
            json!({"command": ["run", "${NOPE}"]}),
            expect![[
                r#"command: no variable "NOPE" in "${NOPE}". Set the variable under `environment` [OSTLER-P106]"#
            ]],
        );
        check(
            json!({"command": ["run", "${NOPE"]}),
            expect![[
                r#"command: a } is missing in "${NOPE". Set the variable under `environment` [OSTLER-P106]"#
            ]],
        );
        check(
            json!({"command": []}),
            expect!["pool p: `command` is missing. Set it in the pool or in its provider [OSTLER-P105]"],
        );
        check(
            json!({"comand": "x"}),
            expect!["pool p: unknown field `comand`, expected `command` or `environment` [OSTLER-P101]"],
        );
        check(
            json!({"environment": {"A=B": "x"}}),
            expect![[r#"environment: "A=B" cannot be the name of a variable; rename it [OSTLER-P101]"#]],
        );
    }
}
