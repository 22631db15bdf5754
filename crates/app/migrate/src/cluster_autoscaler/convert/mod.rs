//! An `ostler.yaml` from Cluster Autoscaler's flags and its groups. Whatever has no counterpart gets a note.

mod pool;
mod priorities;
mod settings;

pub use crate::cluster_autoscaler::installation::objects;

use crate::cluster_autoscaler::flags::Flags;
use crate::cluster_autoscaler::installation::{Installation, container};
use crate::common::convert::Converted;
use crate::common::survey::Survey;
use ostler_config::write_settings;
use ostler_kube_client::fields::name;
use ostler_kube_client::label_value;
use ostler_model::Access;
use priorities::Priorities;
use serde_json::{Map, Value, json};

const HEADER: &str = "\
# Converted from Cluster Autoscaler. Check this file with `ostler check --live`, and try it with `ostler savings -f`.
# docs/guides/cluster-autoscaler.md shows how to switch with `ostler handover`, and how to go back.
";

/// Ostler needs these, and the policy in Cluster Autoscaler's manual lacks them.
const MISSING_PERMISSIONS: [&str; 5] = [
    "autoscaling:SetInstanceProtection",
    "ec2:CreateTags",
    "ec2:DescribeInstances",
    "ec2:DescribeInstanceStatus",
    "ec2:DescribeSpotInstanceRequests",
];

/// Converts the Deployment among the objects. Its groups are read from AWS.
///
/// # Errors
/// There is not exactly one such Deployment, it scales no group of AWS, or AWS cannot be asked.
pub async fn configuration(objects: &[Value], pods: &Survey) -> Result<Converted, String> {
    let Installation { deployment, mut flags, region, account, groups } =
        Installation::find(objects, Access::ReadOnly).await?;
    let mut notes = Vec::new();

    let startup_taints = [flags.take_all("startup-taint"), flags.take_all("ignore-taint")].concat();
    let gpu_threshold = flags.take("scale-down-gpu-utilization-threshold");
    let mut workload = settings::of_workload(flags, &mut notes);
    let priorities = (workload["expander"] == "priority").then(|| Priorities::read(objects, &mut notes));

    let mut pools = Map::new();
    for group in &groups {
        let failed = |error| format!("Auto Scaling group {}: {error}", group.name);
        let managed = account.node_group(group).await.map_err(failed)?;
        let hardware = account.hardware(group).await.map_err(failed)?;
        let name = unused_name(
            &pools,
            managed
                .as_ref()
                .map(|one| &one.nodegroup_name)
                .or(group.tags.get("alpha.eksctl.io/nodegroup-name"))
                .unwrap_or(&group.name),
        );

        let source = pool::Source {
            group,
            managed: managed.unwrap_or_default(),
            hardware,
            objects,
            notes: &mut notes,
        };
        let mut pool = source.convert(&startup_taints, gpu_threshold.as_deref());
        if let Some(priorities) = &priorities {
            pool["priority"] = priorities.of(&group.name).into();
        }
        pools.insert(name, pool);
    }
    workload["pools"] = pools.into();
    let namespace = deployment["metadata"]["namespace"].as_str().unwrap_or("kube-system");
    workload["cluster_autoscaler"] = json!({"namespace": namespace, "name": name(&deployment)});
    pods.add_schedulers(&mut workload, &mut notes);

    let of_eks = groups
        .iter()
        .any(|group| group.is_managed)
        .then_some(". It also needs eks:DescribeNodegroup, which some roles lack");
    notes.push(format!(
        "Beyond Cluster Autoscaler's documented IAM policy, Ostler needs {}{}. Grant these before the switch; docs/providers/aws.md has the policy",
        MISSING_PERMISSIONS.join(", "),
        of_eks.unwrap_or_default()
    ));
    notes.push(
        "Unlike Cluster Autoscaler, Ostler lets Jobs finish. See `scale_down.let_jobs_finish`".to_owned(),
    );

    let mut settings = String::from("workloads:\n  cluster:\n");
    write_settings(&mut settings, &workload, 4);
    settings.push_str("providers:\n");
    write_settings(&mut settings, &json!({"aws": {"type": "aws", "region": region}}), 2);
    Ok(Converted::new(HEADER, &notes, &settings))
}

/// The settings of the workload alone, which need no cloud. `None` if no Deployment runs Cluster Autoscaler.
///
/// # Errors
/// Its flags cannot be read.
pub fn workload_settings(objects: &[Value]) -> Result<Option<Value>, String> {
    let flags = objects.iter().find_map(container).map(Flags::of).transpose()?;
    Ok(flags.map(|flags| settings::of_workload(flags, &mut Vec::new())))
}

fn unused_name(pools: &Map<String, Value>, wanted: &str) -> String {
    let base = label_value(&wanted.chars().take(58).collect::<String>());
    let numbered = (2..).map(|number| format!("{base}-{number}"));
    std::iter::once(base.clone()).chain(numbered).find(|name| !pools.contains_key(name)).unwrap_or_default()
}
