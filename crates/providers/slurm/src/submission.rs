//! Builds the `sbatch` options, script and environment for a launch, and classifies the errors of `sbatch`.

use crate::commands::last_error_line;
use ostler_config::{Command, SlurmConfig, SlurmTemplate};
use ostler_model::{CloudId, FailureClass, LaunchToken, Quantity};
use ostler_provider::{LaunchSpec, ProviderError, shell_quote, tags, variables};
use std::collections::BTreeMap;

/// The job of one launch, ready to be passed to `sbatch`.
pub(crate) struct Submission {
    /// The command-line options, apart from `--partition`. If an option is repeated, the last one wins.
    pub(crate) options: Vec<String>,
    /// The partitions in which the job may run. Empty means Slurm's default partition.
    pub(crate) partitions: Vec<String>,
    pub(crate) script: String,
    pub(crate) environment: BTreeMap<String, String>,
}

impl std::fmt::Debug for Submission {
    /// Shows only the options, since the script and the environment may contain secrets.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Submission").field("options", &self.options).finish_non_exhaustive()
    }
}

impl Submission {
    /// Builds the job for a launch. The settings of the pool's template override those of the provider.
    pub(crate) fn new(
        config: &SlurmConfig,
        spec: &LaunchSpec,
        token: &LaunchToken,
    ) -> Result<Self, ProviderError> {
        let site = &config.site;
        let tags = tags::write(site, spec, token)?;
        let template = parse_template(spec)?;
        let command = template.command.as_ref().or(config.command.as_ref());

        let mut options = vec![
            format!("--job-name={}", job_name(site, token)),
            format!("--comment={}", serde_json::json!(tags)),
            // If a crash makes Ostler submit the job twice, the two jobs have the same name and never run together.
            "--dependency=singleton".to_owned(),
            // Ostler, not Slurm, decides whether a failed job is replaced.
            "--no-requeue".to_owned(),
            "--nodes=1".to_owned(),
            "--ntasks=1".to_owned(),
        ];
        let user_options: Vec<String> =
            config.options.iter().chain(&template.options).map(ToString::to_string).collect();
        options.extend(resource_options(spec, &user_options));
        options.extend(user_options);

        // `for_installation` includes `RAY_OVERRIDE_RESOURCES`, without which Ray would report the resources of the
        // whole host instead of the job's.
        let mut environment = variables::for_installation(&CloudId::new(""), spec, token);
        environment.extend(config.environment.variables());
        environment.extend(template.environment.variables());
        environment.extend(spec.environment.clone());
        // Set the variables that identify the machine again, so that the user's cannot override them. The machine id is
        // left empty: it is the job id, which the batch script exports.
        environment.extend(variables::for_machine(&CloudId::new(""), spec, token));

        let partitions =
            if template.partitions.is_empty() { config.partitions.clone() } else { template.partitions };
        Ok(Self { options, partitions, script: batch_script(command, spec)?, environment })
    }
}

/// Returns a name that is unique among the user's jobs, from the launch's idempotency `token` and the `site`, which
/// names this installation of Ostler. The token comes first, because `squeue` truncates names.
fn job_name(site: &str, token: &LaunchToken) -> String {
    format!("{token}@{site}")
}

/// Parses the `template` setting of the launch's pool.
fn parse_template(spec: &LaunchSpec) -> Result<SlurmTemplate, ProviderError> {
    if spec.template.is_null() {
        return Ok(SlurmTemplate::default());
    }
    serde_json::from_value(spec.template.clone())
        .map_err(|error| template_error(format!("pool {}: `template`: {error}", spec.offering)))
}

/// Returns the options that request the pool's CPUs, GPUs and memory.
///
/// `sbatch` rejects, or adds up, two different options for one resource. A resource is therefore left out if the user
/// requests it in another way, for example with `--mem-per-cpu`.
fn resource_options(spec: &LaunchSpec, user_options: &[String]) -> Vec<String> {
    let has_option = |prefix: &str| user_options.iter().any(|option| option.starts_with(prefix));
    let mut options = Vec::new();

    let cpus = whole_units(spec, "CPU", 1);
    if cpus > 0 && !has_option("--cpus-per-gpu") {
        options.push(format!("--cpus-per-task={cpus}"));
    }
    let gpus = whole_units(spec, "GPU", 1);
    if gpus > 0 && !has_option("--gpus") && !has_option("-G") {
        options.push(format!("--gres=gpu:{gpus}"));
    }
    let mebibytes = whole_units(spec, "memory", 1 << 20);
    if mebibytes > 0 && !has_option("--mem-per-") {
        options.push(format!("--mem={mebibytes}M"));
    }
    options
}

/// Returns the launch's amount of `resource` in multiples of `unit`, rounded up: 3.5 CPUs become 4.
fn whole_units(spec: &LaunchSpec, resource: &str, unit: u128) -> u128 {
    let amount = u128::try_from(spec.resources.get(resource).as_ten_thousandths()).unwrap_or_default();
    let scale = u128::try_from(Quantity::ONE.as_ten_thousandths()).unwrap_or(1);
    amount.div_ceil(scale * unit)
}

/// Returns the job's shell script, which exports the job id as the machine id and then runs `command`.
fn batch_script(command: Option<&Command>, spec: &LaunchSpec) -> Result<String, ProviderError> {
    let command = match command {
        Some(Command::Shell(text)) => text.clone(),
        Some(Command::Words(words)) if !words.is_empty() => {
            let quoted: Vec<_> = words.iter().map(|word| shell_quote(word)).collect();
            format!("exec {}", quoted.join(" "))
        }
        _ => {
            let message = format!(
                "pool {}: there is nothing to run: set `command` in the provider or the pool",
                spec.offering
            );
            return Err(template_error(message));
        }
    };
    Ok(format!("#!/bin/sh\nexport RAY_CLOUD_INSTANCE_ID=\"$SLURM_JOB_ID\"\n{command}\n"))
}

fn template_error(message: String) -> ProviderError {
    ProviderError::new(FailureClass::Permanent, "OSTLER-P801", message)
}

/// Classifies a failure of `sbatch` by its standard error.
pub(crate) fn submit_error(stderr: &str) -> ProviderError {
    const USAGE_ERRORS: [&str; 5] =
        ["mutually exclusive", "unrecognized option", "invalid option", "requires an argument", "Invalid --"];
    let usage_error = stderr.lines().find(|line| USAGE_ERRORS.iter().any(|phrase| line.contains(phrase)));
    let mentions = |phrases: &[&str]| phrases.iter().any(|phrase| stderr.contains(phrase));
    let is_rejection = mentions(&["Batch job submission failed", "allocation failure"]);

    let class = if usage_error.is_some() {
        FailureClass::Permanent
    } else if !is_rejection || mentions(&["Unable to contact", "timed out", "temporarily"]) {
        FailureClass::Transient
    } else if mentions(&["QOS policy", "limit"]) {
        FailureClass::Quota
    } else if mentions(&["denied", "Invalid account", "Invalid qos", "authentication", "not permitted"]) {
        FailureClass::Denied
    } else {
        FailureClass::Permanent
    };

    // A usage error can be on any line. For all other failures, Slurm gives the reason in the last line.
    let reason = last_error_line(usage_error.unwrap_or(stderr));
    let hint = if class == FailureClass::Transient { "" } else { ". Check `partitions` and `options`" };
    ProviderError::new(class, "OSTLER-P804", format!("Slurm refuses the job: {reason}{hint}"))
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
            ..ServedPool { workload: "w".into(), offering: "p".into(), template }.dry_run_spec()
        }
    }

    fn provider_config() -> SlurmConfig {
        provider_for_test(
            "{type: slurm, site: here, command: work, partitions: [a, b], options: [--time=60]}",
        )
    }

    #[test]
    fn a_machine_becomes_a_job() {
        let template = json!({"command": ["run", "it's"], "options": ["--time=9"]});
        let job = Submission::new(&provider_config(), &spec(template), &"i.1".into()).expect("it is valid");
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
            Submission::new(&provider_for_test("{type: slurm}"), &spec(template), &"i.1".into())
                .expect_err("a mistake")
        };
        let nothing =
            "pool p: there is nothing to run: set `command` in the provider or the pool [OSTLER-P801]";
        assert_eq!(error(Value::Null).to_string(), nothing);
        assert!(error(json!({"comand": "x"})).to_string().contains("unknown field `comand`"));
    }

    #[test]
    fn sbatch_errors_are_classified() {
        let error_for = |text: &str| submit_error(&format!("sbatch: error: {text}\n"));
        let failed = |why: &str| error_for(&format!("Batch job submission failed: {why}"));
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
        assert_eq!(error_for("Socket timed out on send/recv operation").class, FailureClass::Transient);
    }
}
