//! `ostler check` for a RayCluster, RayJob or RayService manifest: shows the resources and labels that each worker
//! group offers to Ray.

use super::{CheckArgs, CheckOutput, CliError, Exit, Format, Output, to_json_diagnostic};
use ostler_config::{Diagnostics, Loaded, WorkloadConfig};
use ostler_model::{Labels, Offering};
use serde_json::{Map, Value, json};

/// Prints the worker groups and the warnings of manifests that have loaded without errors.
pub(super) fn report(args: &CheckArgs, clusters: &[Loaded], out: &mut Output) -> Result<Exit, CliError> {
    if args.live {
        return Err(CliError::Configuration(
            "error: --live needs an ostler.yaml or a Ray cluster file; check a manifest without it"
                .to_owned(),
        ));
    }
    let warnings =
        Diagnostics { all: clusters.iter().flat_map(|loaded| loaded.warnings.clone()).collect(), omitted: 0 };
    let clusters = clusters.iter().flat_map(|loaded| &loaded.configuration.workloads);

    if matches!(args.format.format, Format::Json) {
        let diagnostics = warnings.all.iter().map(to_json_diagnostic).collect();
        let mut output =
            json!(CheckOutput { ok: true, diagnostics, omitted: 0, problems: None, warnings: Vec::new() });
        output["worker_groups"] = clusters.flat_map(worker_groups).map(group_to_json).collect();
        out.json(&output)?;
        return Ok(Exit::Success);
    }

    for cluster in clusters {
        out.line(&format!("Ray cluster {}", cluster.id))?;
        let rows: Vec<_> = worker_groups(cluster).map(table_row).collect();
        out.lines(crate::table::table(2, &["group", "pods", "each pod offers", "labels"], &rows))?;
    }
    if !warnings.all.is_empty() {
        out.lines(warnings.to_string().lines())?;
    }
    super::print_result(args, None, warnings.all.is_empty(), out)?;
    Ok(Exit::Success)
}

/// The groups of a RayCluster other than the head. Ostler represents each group as one [`Offering`], a kind of machine
/// that it can launch.
fn worker_groups(cluster: &WorkloadConfig) -> impl Iterator<Item = &Offering> {
    cluster
        .offerings
        .iter()
        .map(|configured| &configured.offering)
        .filter(|group| cluster.policy.head_pool() != Some(&group.id))
}

fn table_row(group: &Offering) -> Vec<String> {
    vec![
        group.id.to_string(),
        format!("{} to {}", group.min, group.max),
        group.resources.to_string(),
        format_labels(&group.labels),
    ]
}

fn format_labels(labels: &Labels) -> String {
    labels.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(", ")
}

fn group_to_json(group: &Offering) -> Value {
    let amounts = group
        .resources
        .iter()
        .map(|(name, amount)| (name.to_string(), json!(amount.as_ten_thousandths() as f64 / 1e4)));
    json!({
        "cluster": group.pool.workload,
        "name": group.id,
        "min_pods": group.min,
        "max_pods": group.max,
        "resources": amounts.collect::<Map<_, _>>(),
        "labels": group.labels,
    })
}
