//! What a machine's processes get to know: pure, from the launch to an argument list and variables.

use ostler_config::{Command, ProcessConfig, ProcessTemplate};
use ostler_model::{CloudId, FailureClass, LaunchToken};
use ostler_provider::{LaunchSpec, ProviderError, variables};
use serde::Deserialize;
use std::collections::BTreeMap;

/// Which state directory a process belongs to.
pub(crate) const STATE_ID: &str = "OSTLER_STATE_ID";
/// Where that directory is, so that its machines are found again if it was removed.
pub(crate) const STATE_DIR: &str = "OSTLER_STATE_DIR";
/// A small number from which a machine can work out ports of its own.
pub(crate) const SLOT: &str = "OSTLER_SLOT";

/// A command ready to be started.
#[derive(Debug, PartialEq)]
pub(crate) struct Start {
    /// Program and arguments, never empty.
    pub(crate) argv: Vec<String>,
    /// All that the configuration, the workload and we say.
    pub(crate) environment: BTreeMap<String, String>,
}

/// The command of one machine. Later variables win: the provider's, the pool's, the workload's, ours.
pub(crate) fn start(
    config: &ProcessConfig,
    site: &str,
    id: &CloudId,
    slot: u32,
    spec: &LaunchSpec,
    token: &LaunchToken,
) -> Result<Start, ProviderError> {
    let template = template(spec)?;
    let mut environment = config.environment.variables();
    environment.extend(template.environment.variables());
    environment.extend(spec.environment.clone());
    environment.extend(variables::of(id, spec, token));
    environment.insert(SLOT.to_owned(), slot.to_string());
    environment.insert(STATE_ID.to_owned(), site.to_owned());
    if let Ok(dir) = std::path::absolute(&config.state_dir) {
        environment.insert(STATE_DIR.to_owned(), dir.display().to_string());
    }
    let argv = match template.command.as_ref().or(config.command.as_ref()) {
        Some(Command::Shell(text)) => vec!["/bin/sh".into(), "-c".into(), text.clone()],
        Some(Command::Words(argv)) if !argv.is_empty() => {
            argv.iter().map(|argument| fill(argument, &environment)).collect::<Result<_, _>>()?
        }
        _ => return Err(no_command(spec)),
    };
    Ok(Start { argv, environment })
}

/// The pool's template. The configuration does not check the templates of single offerings, so they are checked here.
fn template(spec: &LaunchSpec) -> Result<ProcessTemplate, ProviderError> {
    if spec.template.is_null() {
        return Ok(ProcessTemplate::default());
    }
    let invalid = |message: String| ProviderError::new(FailureClass::Permanent, "OSTLER-P101", message);
    let template = ProcessTemplate::deserialize(&spec.template)
        .map_err(|error| invalid(format!("pool {}: {error}", spec.pool)))?;

    for name in template.environment.0.keys() {
        if name.is_empty() || name.contains(['=', '\0']) {
            return Err(invalid(format!(
                "environment: {name:?} cannot be the name of a variable; rename it"
            )));
        }
    }
    Ok(template)
}

/// Replaces each `${NAME}` of an argument.
fn fill(argument: &str, environment: &BTreeMap<String, String>) -> Result<String, ProviderError> {
    let mut filled = String::new();
    let mut rest = argument;
    while let Some((before, after)) = rest.split_once("${") {
        let (name, tail) = after.split_once('}').ok_or_else(|| bad_argument(argument, "a } is missing"))?;
        let value =
            environment.get(name).ok_or_else(|| bad_argument(argument, &format!("no variable {name:?}")))?;
        filled.push_str(before);
        filled.push_str(value);
        rest = tail;
    }
    filled.push_str(rest);
    Ok(filled)
}

fn bad_argument(argument: &str, why: &str) -> ProviderError {
    let message = format!("command: {why} in {argument:?}. Set the variable under `environment`");
    ProviderError::new(FailureClass::Permanent, "OSTLER-P106", message)
}

fn no_command(spec: &LaunchSpec) -> ProviderError {
    let message = format!("pool {}: `command` is missing. Set it in the pool or in its provider", spec.pool);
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
            pool: "p".into(),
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

    fn started(template: serde_json::Value) -> Result<Start, ProviderError> {
        let config = provider_for_test(
            "{type: process, command: usual, state_dir: /tmp, environment: {A: '1', B: '1'}}",
        );
        start(&config, "site", &"local-i.2".into(), 3, &spec(template), &"i.2".into())
    }

    #[test]
    fn a_machine_knows_who_it_is() {
        let start = started(json!(null)).expect("a good launch");
        assert_eq!(start.argv, ["/bin/sh", "-c", "usual"]);
        let lines: Vec<_> =
            start.environment.iter().map(|(name, value)| format!("{name}={value}\n")).collect();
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
    fn an_argument_is_filled() {
        let template =
            json!({"command": ["run", "--pool=${OSTLER_POOL}-${B}", "$HOME"], "environment": {"B": "2"}});
        assert_eq!(started(template).expect("a good launch").argv, ["run", "--pool=p-2", "$HOME"]);
    }

    /// A template that is refused, and what is said about it.
    fn check(template: serde_json::Value, expected: Expect) {
        expected.assert_eq(&started(template).expect_err("a mistake").to_string());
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
