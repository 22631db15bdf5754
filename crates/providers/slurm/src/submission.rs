//! How a machine is submitted as a job. Pure.

use crate::map::last_line;
use ostler_config::{Command, SlurmConfig, SlurmTemplate};
use ostler_model::{CloudId, FailureClass, LaunchToken, Quantity};
use ostler_provider::{LaunchSpec, ProviderError, quote, tags, variables};
use std::collections::BTreeMap;

/// What `sbatch` is called with.
pub(crate) struct Submission {
    pub(crate) options: Vec<String>,
    pub(crate) partitions: Vec<String>,
    pub(crate) script: String,
    pub(crate) environment: BTreeMap<String, String>,
}

impl std::fmt::Debug for Submission {
    /// Without the variables.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Submission").field("options", &self.options).finish_non_exhaustive()
    }
}

/// The job of one launch. What a pool sets comes after what its provider sets.
pub(crate) fn submission(
    general: &SlurmConfig,
    spec: &LaunchSpec,
    token: &LaunchToken,
) -> Result<Submission, ProviderError> {
    let site = &general.site;
    let tags = tags::write(site, spec, token)?;
    let own = template(spec)?;
    let command = own.command.as_ref().or(general.command.as_ref());
    let mut options = vec![
        format!("--job-name={}", job_name(site, token)),
        format!("--comment={}", serde_json::json!(tags)),
        // If Ostler dies between two attempts to submit, only one of the two jobs ever runs.
        "--dependency=singleton".to_owned(),
        // Ostler decides about replacements.
        "--no-requeue".to_owned(),
        "--nodes=1".to_owned(),
        "--ntasks=1".to_owned(),
    ];
    let given: Vec<String> = general.options.iter().chain(&own.options).map(ToString::to_string).collect();
    options.extend(resources(spec, &given));
    options.extend(given);
    // Without these, Ray would size its node by the whole host and not by the job.
    let mut environment = variables::for_installation(&CloudId::new(""), spec, token);
    environment.extend(general.environment.variables());
    environment.extend(own.environment.variables());
    environment.extend(spec.environment.clone());
    // The id is known only once the job has been submitted, see `script`.
    environment.extend(variables::of(&CloudId::new(""), spec, token));
    let partitions = if own.partitions.is_empty() { general.partitions.clone() } else { own.partitions };
    Ok(Submission { options, partitions, script: script(command, spec)?, environment })
}

/// Unique among the jobs of a user, and with the token first: `squeue` shows only the beginning.
fn job_name(site: &str, token: &LaunchToken) -> String {
    format!("{token}@{site}")
}

fn template(spec: &LaunchSpec) -> Result<SlurmTemplate, ProviderError> {
    if spec.template.is_null() {
        return Ok(SlurmTemplate::default());
    }
    serde_json::from_value(spec.template.clone())
        .map_err(|error| invalid(format!("pool {}: `template`: {error}", spec.pool)))
}

/// The options for the pool's resources. `sbatch` refuses, or adds up, two ways to ask for one resource, so `given` ones replace ours.
fn resources(spec: &LaunchSpec, given: &[String]) -> Vec<String> {
    let amount = |name: &str, unit: u128| {
        let amount = u128::try_from(spec.resources.get(name).as_ten_thousandths()).unwrap_or_default();
        let one = u128::try_from(Quantity::ONE.as_ten_thousandths()).unwrap_or(1);
        amount.div_ceil(one * unit)
    };
    let wanted = [
        ("--cpus-per-task=", amount("CPU", 1), "", &["--cpus-per-gpu"][..]),
        ("--gres=gpu:", amount("GPU", 1), "", &["--gpus", "-G"]),
        ("--mem=", amount("memory", 1 << 20), "M", &["--mem-per-"]),
    ];
    let is_given = |name: &&str| given.iter().any(|option| option.starts_with(name));
    let wanted =
        wanted.into_iter().filter(|(_, amount, _, others)| *amount > 0 && !others.iter().any(is_given));
    wanted.map(|(option, amount, unit, _)| format!("{option}{amount}{unit}")).collect()
}

fn script(command: Option<&Command>, spec: &LaunchSpec) -> Result<String, ProviderError> {
    let command = match command {
        Some(Command::Shell(text)) => text.clone(),
        Some(Command::Words(words)) if !words.is_empty() => {
            let quoted: Vec<_> = words.iter().map(|word| quote(word)).collect();
            format!("exec {}", quoted.join(" "))
        }
        _ => {
            let message = format!(
                "pool {}: there is nothing to run: set `command` in the provider or the pool",
                spec.pool
            );
            return Err(invalid(message));
        }
    };
    Ok(format!("#!/bin/sh\nexport RAY_CLOUD_INSTANCE_ID=\"$SLURM_JOB_ID\"\n{command}\n"))
}

fn invalid(message: String) -> ProviderError {
    ProviderError::new(FailureClass::Permanent, "OSTLER-P801", message)
}

/// What it means that `sbatch` failed with this text.
pub(crate) fn submit_error(text: &str) -> ProviderError {
    const WRONG_OPTION: [&str; 5] =
        ["mutually exclusive", "unrecognized option", "invalid option", "requires an argument", "Invalid --"];
    let wrong_option = text.lines().find(|line| WRONG_OPTION.iter().any(|words| line.contains(words)));
    let why = last_line(wrong_option.unwrap_or(text));
    let has = |words: &[&str]| words.iter().any(|word| text.contains(word));
    // Everything else was refused by Slurm, which says so in its last line.
    let class = match () {
        () if wrong_option.is_some() => FailureClass::Permanent,
        () if !has(&["Batch job submission failed", "allocation failure"])
            || has(&["Unable to contact", "timed out", "temporarily"]) =>
        {
            FailureClass::Transient
        }
        () if has(&["QOS policy", "limit"]) => FailureClass::Quota,
        () if has(&["denied", "Invalid account", "Invalid qos", "authentication", "not permitted"]) => {
            FailureClass::Denied
        }
        () => FailureClass::Permanent,
    };
    let hint = if class == FailureClass::Transient { "" } else { ". Check `partitions` and `options`" };
    ProviderError::new(class, "OSTLER-P804", format!("Slurm refuses the job: {why}{hint}"))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use expect_test::expect;
    use ostler_config::provider_for_test;
    use ostler_provider::ServedPool;
    use serde_json::{Value, json};

    pub(crate) fn spec(template: Value) -> LaunchSpec {
        let amounts = [("CPU", "3.5"), ("GPU", "2"), ("memory", "1073741825")];
        let amounts = amounts.map(|(name, amount)| (name, amount.parse().expect("an amount")));
        LaunchSpec {
            instance: "i".into(),
            resources: amounts.into_iter().collect(),
            environment: BTreeMap::from([("JOIN".into(), "a-secret".into())]),
            ..ServedPool { workload: "w".into(), pool: "p".into(), template }.trial()
        }
    }

    fn general() -> SlurmConfig {
        provider_for_test(
            "{type: slurm, site: here, command: work, partitions: [a, b], options: [--time=60]}",
        )
    }

    #[test]
    fn a_machine_becomes_a_job() {
        let template = json!({"command": ["run", "it's"], "options": ["--time=9"]});
        let job = submission(&general(), &spec(template), &"i.1".into()).expect("it is valid");
        expect![[r#"
            --job-name=i.1@here
            --comment={"ostler-attempt":"1","ostler-instance":"i","ostler-kind":"worker","ostler-pool":"p","ostler-site":"here","ostler-token":"i.1","ostler-workload":"w"}
            --dependency=singleton
            --no-requeue
            --nodes=1
            --ntasks=1
            --cpus-per-task=4
            --gres=gpu:2
            --mem=1025M
            --time=60
            --time=9
            #!/bin/sh
            export RAY_CLOUD_INSTANCE_ID="$SLURM_JOB_ID"
            exec 'run' 'it'\''s'
        "#]]
        .assert_eq(&format!("{}\n{}", job.options.join("\n"), job.script));
        assert_eq!((job.partitions.join(","), job.environment["JOIN"].as_str()), ("a,b".into(), "a-secret"));
        assert_eq!(job.environment["RAY_OVERRIDE_RESOURCES"], r#"{"CPU":3.5,"GPU":2,"memory":1073741825}"#);
    }

    #[test]
    fn mistakes_of_a_template_are_named() {
        let error = |template| {
            submission(&provider_for_test("{type: slurm}"), &spec(template), &"i.1".into())
                .expect_err("a mistake")
        };
        let nothing =
            "pool p: there is nothing to run: set `command` in the provider or the pool [OSTLER-P801]";
        assert_eq!(error(Value::Null).to_string(), nothing);
        assert!(error(json!({"comand": "x"})).to_string().contains("unknown field `comand`"));
    }

    #[test]
    fn what_sbatch_says_has_a_class() {
        let told = |text: &str| submit_error(&format!("sbatch: error: {text}\n"));
        let failed = |why: &str| told(&format!("Batch job submission failed: {why}"));
        assert_eq!(failed("Invalid partition name specified").class, FailureClass::Permanent);
        assert_eq!(
            failed("Invalid account or account/partition combination specified").class,
            FailureClass::Denied
        );
        assert_eq!(
            failed("Job violates accounting/QOS policy (job submit limit)").class,
            FailureClass::Quota
        );
        assert_eq!(
            failed("Unable to contact slurm controller (connect failure)").class,
            FailureClass::Transient
        );
        assert_eq!(told("Socket timed out on send/recv operation").class, FailureClass::Transient);
    }
}
