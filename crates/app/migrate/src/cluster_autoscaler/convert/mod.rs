//! Converts Cluster Autoscaler's flags and Auto Scaling groups to an `ostler.yaml`. Each setting without a counterpart
//! gets a note for the user.

mod pool;
mod priorities;
mod settings;

pub use crate::cluster_autoscaler::installation::objects;

use crate::cluster_autoscaler::flags::Flags;
use crate::cluster_autoscaler::installation::{Installation, container};
use crate::common::convert::Converted;
use crate::common::survey::PodSurvey;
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

/// The IAM permissions that Ostler needs, and that the policy in Cluster Autoscaler's documentation lacks.
const MISSING_PERMISSIONS: [&str; 5] = [
    "autoscaling:SetInstanceProtection",
    "ec2:CreateTags",
    "ec2:DescribeInstances",
    "ec2:DescribeInstanceStatus",
    "ec2:DescribeSpotInstanceRequests",
];

/// Converts the Cluster Autoscaler Deployment among the objects. Its groups are read from AWS.
///
/// # Errors
/// There is not exactly one Cluster Autoscaler, it scales no Auto Scaling group, or a call to AWS has failed.
pub async fn configuration(objects: &[Value], pods: &PodSurvey) -> Result<Converted, String> {
    let Installation { deployment, mut flags, region, account, groups } =
        Installation::find(objects, Access::ReadOnly).await?;
    let mut notes = Vec::new();

    // These flags become settings of the pools. All others belong to the workload.
    let startup_taints = [flags.take_all("startup-taint"), flags.take_all("ignore-taint")].concat();
    let gpu_threshold = flags.take("scale-down-gpu-utilization-threshold");
    let mut workload = settings::convert_flags(flags, &mut notes);
    let priorities =
        if workload["expander"] == "priority" { Some(Priorities::read(objects, &mut notes)) } else { None };

    let mut pools = Map::new();
    for group in &groups {
        let failed = |error| format!("Auto Scaling group {}: {error}", group.name);
        let managed = account.node_group(group).await.map_err(failed)?;
        let hardware = account.hardware(group).await.map_err(failed)?;

        // Prefer the name of the EKS or eksctl node group, which is the name that the user chose.
        let preferred_name = match &managed {
            Some(node_group) => &node_group.nodegroup_name,
            None => group.tags.get("alpha.eksctl.io/nodegroup-name").unwrap_or(&group.name),
        };
        let name = unused_name(&pools, preferred_name);

        let source = pool::Source {
            group,
            managed: managed.unwrap_or_default(),
            hardware,
            objects,
            notes: &mut notes,
        };
        let mut pool = source.convert(&startup_taints, gpu_threshold.as_deref());
        if let Some(priorities) = &priorities {
            pool["priority"] = priorities.for_group(&group.name).into();
        }
        pools.insert(name, pool);
    }
    workload["pools"] = pools.into();
    let namespace = deployment["metadata"]["namespace"].as_str().unwrap_or("kube-system");
    workload["cluster_autoscaler"] = json!({"namespace": namespace, "name": name(&deployment)});
    pods.add_schedulers(&mut workload, &mut notes);

    let eks_remark = if groups.iter().any(|group| group.is_managed) {
        ". It also needs eks:DescribeNodegroup, which some roles lack"
    } else {
        ""
    };
    notes.push(format!(
        "Beyond Cluster Autoscaler's documented IAM policy, Ostler needs {}{}. Grant these before the switch; docs/providers/aws.md has the policy",
        MISSING_PERMISSIONS.join(", "),
        eks_remark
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

/// Converts only the workload's settings, which needs no access to AWS. `None` if no Deployment runs Cluster
/// Autoscaler.
///
/// # Errors
/// Its flags cannot be read.
pub fn workload_settings(objects: &[Value]) -> Result<Option<Value>, String> {
    let flags = objects.iter().find_map(container).map(Flags::parse).transpose()?;
    Ok(flags.map(|flags| settings::convert_flags(flags, &mut Vec::new())))
}

/// A pool name that is a valid label value and is not in use yet: `wanted`, or else `wanted-2`, `wanted-3` and so on.
fn unused_name(pools: &Map<String, Value>, wanted: &str) -> String {
    // A label value has at most 63 characters, so leave room for the suffix.
    let base = label_value(&wanted.chars().take(58).collect::<String>());
    let numbered = (2..).map(|number| format!("{base}-{number}"));
    std::iter::once(base.clone()).chain(numbered).find(|name| !pools.contains_key(name)).unwrap_or_default()
}
