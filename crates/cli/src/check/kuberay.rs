//! `ostler check` for KubeRay's manifests: shows what each worker group offers to Ray.

use super::{CheckArgs, Exit, Format, Out, Trouble, Verdict, found};
use ostler_config::{Diagnostics, Loaded, WorkloadConfig};
use ostler_model::{Labels, Offering};
use serde_json::{Map, Value, json};

pub(super) fn report(args: &CheckArgs, clusters: &[Loaded], out: &mut Out) -> Result<Exit, Trouble> {
    if args.live {
        return Err(Trouble::Configuration(
            "error: --live needs an ostler.yaml or a Ray cluster file; check a manifest without it"
                .to_owned(),
        ));
    }
    let warnings =
        Diagnostics { all: clusters.iter().flat_map(|one| one.warnings.clone()).collect(), left_off: 0 };
    let clusters = clusters.iter().flat_map(|one| &one.configuration.workloads);

    if matches!(args.format.format, Format::Json) {
        let mistakes = warnings.all.iter().map(found).collect();
        let mut verdict =
            json!(Verdict { ok: true, mistakes, left_off: 0, problems: None, warnings: Vec::new() });
        verdict["worker_groups"] = clusters.flat_map(worker_groups).map(as_json).collect();
        out.json(&verdict)?;
        return Ok(Exit::Done);
    }

    for cluster in clusters {
        out.line(&format!("Ray cluster {}", cluster.id))?;
        let rows: Vec<_> = worker_groups(cluster).map(row).collect();
        out.lines(crate::table::table(2, &["group", "pods", "each pod offers", "labels"], &rows))?;
    }
    if !warnings.all.is_empty() {
        out.lines(warnings.to_string().lines())?;
    }
    super::say(args, None, warnings.all.is_empty(), out)?;
    Ok(Exit::Done)
}

fn worker_groups(cluster: &WorkloadConfig) -> impl Iterator<Item = &Offering> {
    cluster
        .offerings
        .iter()
        .map(|one| &one.offering)
        .filter(|group| cluster.policy.head_pool() != Some(&group.id))
}

fn row(group: &Offering) -> Vec<String> {
    vec![
        group.id.to_string(),
        format!("{} to {}", group.min, group.max),
        group.resources.to_string(),
        pairs(&group.labels),
    ]
}

fn pairs(labels: &Labels) -> String {
    labels.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(", ")
}

fn as_json(group: &Offering) -> Value {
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
