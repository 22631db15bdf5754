//! The analyzed `requirements` of one pool, and how to build its offerings. An offering is one kind of machine: an
//! instance type that meets the requirements, with one capacity type in one zone.
//!
//! Requirements on the instance type, zone and capacity type become a query of the catalogue, which holds the known
//! types and their prices. A requirement on a custom label that lists a few values, such as `team In [red, blue]`,
//! gives one *variant* of each offering per value. Any other requirement is passed on to Karpenter, and its label may
//! be an [open label](super::open_labels), whose value is chosen by the pods that select it.

use super::labels::{TypeLabels, ZONE_ID};
use super::open_labels::OpenLabels;
use crate::configuration::{OfferingConfig, WorkloadConfig};
use crate::hash::launch_hash;
use crate::providers::ProviderConfig;
use crate::providers::aws::{self, AwsTemplate};
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::Settings;
use crate::reader::value::NodeResources;
use ostler_catalogue::{
    AWS_LABEL_DOMAINS, CAPACITY_TYPE, CapacityType, Catalogue, CatalogueQuery, Identity, NodeClass, Operator,
    PricedType, Prices, Requirement, ResourceModel, VARIANTS_MAX, is_instance_type_label, listed_values,
};
use ostler_model::kube::{
    ARCH, DeviceClasses, EFA, INSTANCE_TYPE, OS, OSTLER_POOL_LABEL, WINDOWS_ADDRESS, ZONE, label_value,
};
use ostler_model::{Labels, Offering, OfferingId, Pool, Quantity, Resources};
use serde_json::{Value as Json, json};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The API groups of the node classes that launch EC2 instance types, or that can simulate any type (KWOK).
const EC2_CLASS_GROUPS: [&str; 3] = [AWS_LABEL_DOMAINS[0], AWS_LABEL_DOMAINS[1], "karpenter.kwok.sh"];
/// The prefixes of the labels that a cloud sets, and whose values Ostler does not know.
const CLOUD_LABEL_PREFIXES: [&str; 5] = [
    "eks.amazonaws.com/",
    "kubernetes.azure.com/",
    "topology.k8s.aws/",
    "topology.kubernetes.io/",
    "karpenter.",
];

/// A pool with `requirements`, prepared for expansion into offerings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PoolRequirements {
    /// The query that selects the pool's instance types from the catalogue.
    pub(super) query: CatalogueQuery,
    /// The provider's catalogue, without live prices.
    pub(super) catalogue: Catalogue,
    /// The requirements on instance types that the catalogue cannot evaluate.
    pub(super) undecided: Vec<Requirement>,
    /// The requirements on other labels that cannot be expanded into variants. They are passed on to Karpenter, which
    /// can evaluate them.
    pub(super) passed_on: Vec<Requirement>,
    /// Each combination of values of the custom labels gets its own offerings.
    pub(super) variants: Vec<Variant>,
    /// The variant without custom labels, for offerings that no longer meet the requirements.
    pub(super) no_variant: Variant,
    /// The custom labels whose values are chosen by pods.
    pub(super) open_labels: OpenLabels,
    /// Whether the pool is converted from a Karpenter NodePool whenever that changes (`follow_node_pools`).
    pub(super) is_followed: bool,
    /// How many `nvidia.com/gpu` the device plugin advertises for each physical GPU.
    time_slices: u32,
    /// Predicts the labels that a node gets from its instance type. A launch asks for the *requested* ones, and the
    /// provider sets the *expected* ones by itself.
    type_labels: TypeLabels,
    launcher: Launcher,
}

/// One combination of the custom label values that the requirements of a pool list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Variant {
    /// What the variant adds to the id of an offering, such as `+red`.
    pub(super) suffix: String,
    pub(super) labels: Labels,
    launch_hash: String,
}

impl Variant {
    fn new(pool_template: &Offering, suffix: String, labels: Labels) -> Self {
        // A machine is outdated if its launch hash differs from the offering's. The hash omits everything from the
        // catalogue, because a change there must not make machines outdated.
        let launch_hash = launch_hash(&json!([pool_template.launch_hash, labels]));
        Self { suffix, labels, launch_hash }
    }
}

/// What launches the machines of a pool. Each launcher needs different fields in the template of an offering.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Launcher {
    /// The `nodeclaims` provider.
    Karpenter,
    /// The `aws` provider.
    Ec2 { subnets: Vec<String> },
    /// The `kwok` provider, or a provider of the simulator.
    Simulated,
}

impl PoolRequirements {
    /// Analyzes the `requirements` of the pool at `cursor`. `pool_template` holds the pool's own settings, as the
    /// single offering that the pool has before the expansion.
    pub(super) fn new(
        mut requirements: Vec<Requirement>,
        pool_template: &OfferingConfig,
        cursor: &Cursor<'_>,
        workload: &WorkloadConfig,
        provider: &ProviderConfig,
        catalogue: Catalogue,
    ) -> Self {
        // A pool label such as `kubernetes.io/arch: arm64` restricts the instance types like a requirement.
        for (key, value) in pool_template.offering.labels.iter() {
            if varies_by_offering(key) {
                requirements.push(Requirement::new(key, Operator::In, [&**value]));
            }
        }
        // For the `aws` provider, this also appends requirements on the capacity type.
        let launcher = Launcher::new(provider, &cursor.key("template"), &mut requirements);
        let is_kubernetes = workload.policy.kubernetes().is_some();
        let node_class = &pool_template.template["node_class"];
        let class_group = node_class["group"].as_str();
        let catalogue = Catalogue {
            is_ec2: class_group.is_none_or(|group| EC2_CLASS_GROUPS.contains(&group)),
            ..catalogue
        };

        let CustomLabels { variants, passed_on } =
            expand_custom_labels(&requirements, &pool_template.offering.labels);
        // Open labels need a launcher that can set labels on a Kubernetes node.
        let open_labels = if is_kubernetes && !launcher.is_ec2() {
            OpenLabels(
                passed_on.iter().filter(|requirement| is_custom_label(&requirement.key)).cloned().collect(),
            )
        } else {
            OpenLabels::default()
        };
        let time_slices = read_time_slices(&cursor.key("time_slices"));

        // Only Kubernetes nodes get labels from their instance type, and which ones depends on the launcher.
        let type_labels = if !is_kubernetes {
            TypeLabels::default()
        } else if launcher.is_ec2() {
            TypeLabels::for_kubelet()
        } else {
            let domain =
                class_group.filter(|group| AWS_LABEL_DOMAINS.contains(group)).unwrap_or(AWS_LABEL_DOMAINS[0]);
            let aws_domain = if catalogue.is_ec2 { Some(domain) } else { None };
            TypeLabels::for_karpenter(aws_domain, &requirements).with_node_class(node_class)
        };

        let is_followed = pool_template.template["node_pool"]["followed"] == true;
        let query = CatalogueQuery {
            // Unlike a requirement, a preference is dropped if no instance type would be left.
            preferences: default_preferences(&requirements, &launcher, is_kubernetes),
            requirements,
            // How the usable resources of a type are computed: as a node's allocatable, or as a Ray or Polars worker's.
            shape: if is_kubernetes { read_resource_model(cursor) } else { ResourceModel::Worker },
            // The query drops the types that exceed these limits. A pool from a NodePool keeps them, so that a pending
            // pod can report the limit as its reason.
            limits: if is_followed {
                Resources::default()
            } else {
                pool_template.offering.pool.limits.clone()
            },
            // Kubernetes pods can select a zone, so each zone gets its own offerings. The exception is EC2 without
            // subnets, where the launch template determines the zone.
            by_zone: is_kubernetes && launcher != Launcher::Ec2 { subnets: Vec::new() },
            ..CatalogueQuery::default()
        };
        let undecided = catalogue.undecided(&query).into_iter().cloned().collect();
        Self {
            query,
            catalogue,
            undecided,
            passed_on,
            variants: variants
                .into_iter()
                .map(|(suffix, labels)| Variant::new(&pool_template.offering, suffix, labels))
                .collect(),
            no_variant: Variant::new(&pool_template.offering, String::new(), Labels::new()),
            open_labels,
            is_followed,
            time_slices,
            type_labels,
            launcher,
        }
    }

    /// The configured subnets of a pool of the `aws` provider. Empty for other providers.
    pub(super) fn subnets(&self) -> &[String] {
        if let Launcher::Ec2 { subnets } = &self.launcher { subnets } else { &[] }
    }

    /// The catalogue query, narrowed to the zones of the pool's subnets and the architectures of its node class's
    /// images. `provider_data` is the provider's latest price list, which also has the zone of each subnet.
    pub(super) fn narrowed_query(&self, provider_data: &Prices, class: &NodeClass) -> CatalogueQuery {
        // `reach` is the set of zones in which the pool can launch, or `None` for any zone.
        let mut query = CatalogueQuery { reach: self.subnet_zones(provider_data), ..self.query.clone() };
        query.class_zones = self.class_zones(class);
        // Only a preference: a requirement would also remove the nodes whose image is no longer in the node class.
        if !class.architectures.is_empty() {
            let architectures = class.architectures.iter().map(String::as_str);
            query.preferences.push(Requirement::new(ARCH, Operator::In, architectures));
        }
        query
    }

    /// The zones for an instance type if neither the requirements nor the prices name any. `template` is that of the
    /// pool.
    ///
    /// An empty name in the set stands for an additional offering whose zone Karpenter chooses. An empty set means
    /// that the provider always chooses the zone.
    pub(super) fn default_zones(
        &self,
        template: &Json,
        class: &NodeClass,
        cluster_zones: &BTreeSet<String>,
    ) -> BTreeSet<String> {
        // Only Karpenter evaluates the requirements in the template, so a zone chosen here could contradict them.
        let mut template_requirements = template["requirements"].as_array().into_iter().flatten();
        if self.launcher != Launcher::Karpenter
            || template_requirements
                .any(|requirement| requirement["key"] == ZONE || requirement["key"] == ZONE_ID)
        {
            return BTreeSet::new();
        }

        // If the zones of the node class are unknown, the cluster may use only some of them. So also let Karpenter
        // choose.
        self.class_zones(class)
            .unwrap_or_else(|| cluster_zones.iter().cloned().chain([String::new()]).collect())
    }

    /// The zones of the node class's subnets whose ids meet the requirements. `None` if the class shows no subnets.
    fn class_zones(&self, class: &NodeClass) -> Option<BTreeSet<String>> {
        let is_allowed =
            |id: &String| ostler_catalogue::requirements_allow(&self.query.requirements, ZONE_ID, id);
        let allowed = class.zones.iter().filter(|&zone| class.zone_ids.get(zone).is_none_or(is_allowed));
        (!class.zones.is_empty()).then(|| allowed.cloned().collect())
    }

    /// The zones of the pool's subnets. `None` until the provider has reported any.
    fn subnet_zones(&self, provider_data: &Prices) -> Option<BTreeSet<String>> {
        let zones: BTreeSet<String> =
            self.subnets().iter().filter_map(|subnet| provider_data.subnets.get(subnet).cloned()).collect();
        (!zones.is_empty()).then_some(zones)
    }

    /// Builds what all offerings of one instance type share: the pool's own settings from `pool_template`, with the
    /// type's resources and labels.
    pub(super) fn base_offering(
        &self,
        pool: &Arc<Pool>,
        pool_template: &Offering,
        priced_type: &PricedType,
        device_classes: &DeviceClasses,
    ) -> Offering {
        let mut offering = pool_template.clone();
        offering.instance_type.clone_from(&priced_type.identity.instance_type);
        offering.resources = priced_type.resources.clone();
        // An offering's own labels are requested at launch.
        offering.labels.extend(self.type_labels.requested(&priced_type.machine));

        // The minimum applies to the pool as a whole, and any of its offerings may provide it.
        offering.min = 0;
        offering.pool = pool.clone();

        // Only Kubernetes offerings have a node template. For Ray and Polars, the pool's own `resources` take
        // precedence.
        let Some(node) = offering.node_mut() else {
            offering.resources.overwrite(&pool_template.resources);
            return offering;
        };

        // The labels that the provider sets by itself are not requested, and only tell the planner what the node will
        // have. Nothing would set them on a simulated node, so there they are requested too.
        let expected = if self.launcher == Launcher::Simulated {
            &mut offering.labels
        } else {
            &mut node.provider_labels
        };
        expected.extend(self.type_labels.expected(&priced_type.machine));
        // The pool's limits count the whole machine, before the kubelet's reservations. A limit on `nodes` needs one
        // unit of that pseudo-resource in the capacity.
        offering.capacity = priced_type.machine.capacity();
        crate::kubernetes::add_nodes_pseudo_resource(&mut offering);
        // Open labels have their default values here. The values that pods select get offerings of their own.
        offering.labels.extend(self.open_labels.defaults());
        offering.resources.overwrite(&self.extended_resources(priced_type, device_classes, pool_template));
        offering
    }

    /// The resources that drivers in the cluster advertise for the hardware, except for those that the pool's own
    /// settings (`pool_template`) declare.
    fn extended_resources(
        &self,
        priced_type: &PricedType,
        device_classes: &DeviceClasses,
        pool_template: &Offering,
    ) -> Resources {
        const GPU: &str = "nvidia.com/gpu";
        let hardware = &priced_type.resources;

        // A DRA device class has as many devices as the resource that it corresponds to.
        let mut extended: Vec<(&str, Quantity)> =
            device_classes.iter().map(|(class, resource)| (&**class, hardware.get(resource))).collect();
        if self.time_slices > 1 {
            extended.push((GPU, hardware.get(GPU).times(self.time_slices.into())));
        }

        // Each Windows pod on EKS requests a private IP address as a resource.
        let is_windows = !ostler_catalogue::requirements_allow(&self.query.requirements, OS, "linux")
            || pool_template.labels.get(OS).is_some_and(|os| &**os == "windows");
        if is_windows && let Some(count) = priced_type.machine.windows_addresses() {
            extended.push((WINDOWS_ADDRESS, Quantity::units(count.into())));
        }

        extended
            .into_iter()
            .filter(|(name, amount)| !amount.is_zero() && !pool_template.resources.0.contains_key(*name))
            .collect()
    }

    /// Builds the offering for one zone, capacity type and variant, except for its id. `base` is what all offerings of
    /// its instance type share.
    pub(super) fn build_offering(
        &self,
        base: &Offering,
        priced_type: &PricedType,
        variant: &Variant,
        class: &NodeClass,
    ) -> Offering {
        let Identity { capacity, zone, .. } = &priced_type.identity;
        let mut offering = base.clone();
        offering.launch_hash.clone_from(&variant.launch_hash);
        offering.price = priced_type.priced.price;
        offering.capacity_type = Some(capacity.name().into());
        // The planner tries an offering last while the provider reports no capacity for it.
        offering.is_sold_out = !priced_type.is_sold;

        offering.labels.extend(variant.labels.clone());
        if !zone.is_empty() {
            offering.labels.insert(ZONE.into(), zone.as_str().into());
        }
        // Without Karpenter, nothing sets the capacity type label on a node.
        if !self.launcher.is_ec2() {
            offering.labels.insert(CAPACITY_TYPE.into(), capacity.name().into());
        }

        // The rest applies only to Kubernetes. The pool's `interruption_rate` counts only for its spot offerings.
        let Some(node) = offering.node_mut() else { return offering };
        if *capacity != CapacityType::Spot {
            node.terms.interruption_rate = 0;
        }
        if let Some(zone_id) = class.zone_ids.get(zone) {
            node.provider_labels.insert(ZONE_ID.into(), zone_id.as_str().into());
        }
        offering
    }

    /// How many Elastic Fabric Adapters a launch of this type can request. `None` if the type has none, the launcher
    /// cannot request them, or the pool already declares them.
    pub(super) fn requestable_efas(&self, priced_type: &PricedType) -> Option<Quantity> {
        let efas = priced_type.machine.efas();
        if efas == 0 || !self.can_request_efas() || priced_type.resources.0.contains_key(EFA) {
            return None;
        }
        Some(Quantity::units(efas.into()))
    }

    /// Only Kubernetes nodes can have Elastic Fabric Adapters, and the `aws` provider cannot request them.
    fn can_request_efas(&self) -> bool {
        self.query.shape != ResourceModel::Worker && !self.launcher.is_ec2()
    }

    /// Whether an instance type gets offerings with the same suffixes in both pools, apart from those of open labels.
    pub(super) fn has_same_suffixes(&self, other: &Self) -> bool {
        let suffixes = self.variants.iter().map(|variant| &variant.suffix);
        suffixes.eq(other.variants.iter().map(|variant| &variant.suffix))
            && self.query.shape == other.query.shape
            && self.can_request_efas() == other.can_request_efas()
    }

    /// Adds to the template what the provider needs for a launch, besides the offering's labels and instance type.
    pub(super) fn fill_template(&self, template: &mut Json, identity: &Identity, provider_data: &Prices) {
        if !template.is_object() {
            *template = json!({});
        }
        let zone = &identity.zone;
        match &self.launcher {
            Launcher::Karpenter => {
                // Karpenter must evaluate what Ostler has not, including the zone if the offering leaves it open.
                let mut delegated: Vec<&Requirement> = self.undecided.iter().chain(&self.passed_on).collect();
                if zone.is_empty() {
                    delegated
                        .extend(self.query.requirements.iter().filter(|requirement| requirement.key == ZONE));
                }

                let mut requirements = template["requirements"].as_array().cloned().unwrap_or_default();
                for Requirement { key, operator, values } in delegated {
                    requirements.push(json!({"key": key, "operator": operator.name(), "values": values}));
                }
                template["requirements"] = Json::Array(requirements);
            }
            Launcher::Ec2 { subnets } => {
                template["capacity_types"] = json!([identity.capacity.name()]);
                if !zone.is_empty() {
                    // Keep the subnets in that zone, and those whose zone is not known yet.
                    let may_be_in_zone = |subnet: &&String| {
                        provider_data.subnets.get(*subnet).is_none_or(|subnet_zone| subnet_zone == zone)
                    };
                    template["subnets"] = subnets.iter().filter(may_be_in_zone).cloned().collect();
                    if !template["parameters"].is_object() {
                        template["parameters"] = json!({});
                    }
                    template["parameters"]["Placement.AvailabilityZone"] = zone.as_str().into();
                }
            }
            Launcher::Simulated => {}
        }
    }
}

impl Launcher {
    /// The launcher for a provider. For `aws`, this also adds the `requirements` that follow from its launch settings.
    fn new(provider: &ProviderConfig, template: &Cursor<'_>, requirements: &mut Vec<Requirement>) -> Self {
        let provider_launch = match provider {
            ProviderConfig::Aws(config) => &config.template,
            ProviderConfig::NodeClaims(_) => return Self::Karpenter,
            _ => return Self::Simulated,
        };
        let pool_launch = <AwsTemplate as Settings>::read(template).launch;

        // `capacity_types` applies unless a requirement already selects the capacity type.
        let capacity_types = if pool_launch.capacity_types.is_empty() {
            &provider_launch.capacity_types
        } else {
            &pool_launch.capacity_types
        };
        if !capacity_types.is_empty()
            && requirements.iter().all(|requirement| requirement.key != CAPACITY_TYPE)
        {
            let names = capacity_types.iter().map(|capacity_type| {
                if *capacity_type == aws::CapacityType::Spot { "spot" } else { "on-demand" }
            });
            requirements.push(Requirement::new(CAPACITY_TYPE, Operator::In, names));
        }

        // The `aws` provider launches only spot and on-demand instances.
        if ostler_catalogue::requirements_allow(requirements, CAPACITY_TYPE, "reserved")
            && requirements.iter().any(|requirement| requirement.key == CAPACITY_TYPE)
        {
            requirements.push(Requirement::new(CAPACITY_TYPE, Operator::NotIn, ["reserved"]));
        }

        let subnets = if pool_launch.subnets.is_empty() {
            provider_launch.subnets.clone()
        } else {
            pool_launch.subnets
        };
        Self::Ec2 { subnets }
    }

    fn is_ec2(&self) -> bool {
        matches!(self, Self::Ec2 { .. })
    }
}

/// Whether a label is the user's own, as opposed to one that a cloud or the kubelet sets.
fn is_custom_label(key: &str) -> bool {
    let kubelet_prefixes =
        ["kubernetes.io/", "node.kubernetes.io/", "beta.kubernetes.io/", "failure-domain.", "topology."];
    !CLOUD_LABEL_PREFIXES.iter().chain(&kubelet_prefixes).any(|prefix| key.starts_with(prefix))
}

/// Sets the id of an offering, and the node label that repeats it.
pub(super) fn set_id(offering: &mut Offering, id: OfferingId) {
    if let Some(node) = offering.node_mut()
        && node.provider_labels.contains_key(OSTLER_POOL_LABEL)
    {
        node.provider_labels.insert(OSTLER_POOL_LABEL.into(), label_value(id.as_str()).into());
    }
    offering.id = id;
}

/// Whether the value of a label follows from an offering's instance type, zone or capacity type.
fn varies_by_offering(key: &str) -> bool {
    is_instance_type_label(key) || [ZONE, CAPACITY_TYPE].contains(&key)
}

fn read_time_slices(cursor: &Cursor<'_>) -> u32 {
    let slices = cursor.read_if_set::<u32>().unwrap_or(1);
    if slices == 0 {
        cursor.error(Code::OutOfRange, format!("{cursor} must be at least 1"), "");
    }
    slices
}

/// Reads the settings of a Kubernetes pool that determine the allocatable resources of each instance type.
fn read_resource_model(pool: &Cursor<'_>) -> ResourceModel {
    ResourceModel::Node {
        fixed: pool.key("resources").read_if_set::<NodeResources>().unwrap_or_default().0,
        local_disks: pool.key("local_disks").read_if_set().unwrap_or_default(),
        kubelet: super::kubelet::read(&pool.key("kubelet")),
    }
}

/// Preferences that avoid unsuitable instance types, unless the requirements explicitly list such types.
fn default_preferences(
    requirements: &[Requirement],
    launcher: &Launcher,
    is_kubernetes: bool,
) -> Vec<Requirement> {
    let is_listed = |key_suffix: &str| {
        requirements
            .iter()
            .any(|requirement| requirement.key.ends_with(key_suffix) && requirement.operator == Operator::In)
    };
    let mut preferences = Vec::new();

    // A machine image boots on only one architecture, so assume amd64.
    let has_one_image = !is_kubernetes || launcher.is_ec2();
    if has_one_image && !is_listed(ARCH) {
        preferences.push(Requirement::new(ARCH, Operator::In, ["amd64"]));
    }

    // Ray and Polars workers compute all the time, so burstable types (`t3` and so on) would throttle them.
    if !is_kubernetes && !["/instance-category", "/instance-family", INSTANCE_TYPE].into_iter().any(is_listed)
    {
        preferences.push(Requirement::new(
            &format!("{}/instance-category", AWS_LABEL_DOMAINS[0]),
            Operator::NotIn,
            ["t"],
        ));
    }
    preferences
}

/// The result of [`expand_custom_labels`].
struct CustomLabels {
    /// Each combination of label values, with the suffix that it adds to the id of an offering.
    variants: Vec<(String, Labels)>,
    /// The requirements that could not be turned into variants.
    passed_on: Vec<Requirement>,
}

/// Builds a variant for each combination of the values that the requirements list. For example, `team In [red, blue]`
/// gives the variants `+red` and `+blue`. Labels that vary by offering, or that the pool has `declared`, are skipped.
fn expand_custom_labels(requirements: &[Requirement], declared: &Labels) -> CustomLabels {
    let mut variants = vec![(String::new(), Labels::new())];
    let mut passed_on = Vec::new();
    let keys: BTreeSet<&str> = requirements.iter().map(|requirement| &*requirement.key).collect();
    for key in keys {
        if varies_by_offering(key) || declared.contains_key(key) {
            continue;
        }

        // Ostler cannot choose the value of a label that the cloud sets. If Linux is allowed, it is the only OS used.
        let is_cloud_label = CLOUD_LABEL_PREFIXES.iter().any(|prefix| key.starts_with(prefix));
        let mut values =
            if is_cloud_label { Vec::new() } else { listed_values(requirements, key).unwrap_or_default() };
        if key == OS && values.contains(&"linux") {
            values = vec!["linux"];
        }
        if values.is_empty() || variants.len() * values.len() > VARIANTS_MAX {
            passed_on.extend(requirements.iter().filter(|requirement| requirement.key == key).cloned());
            continue;
        }

        // A label with a single value does not distinguish variants, so it adds nothing to their suffix.
        let mut combined = Vec::new();
        for (suffix, labels) in &variants {
            for &value in &values {
                let mut labels = labels.clone();
                labels.insert(key.into(), value.into());
                let suffix = if values.len() > 1 { format!("{suffix}+{value}") } else { suffix.clone() };
                combined.push((suffix, labels));
            }
        }
        variants = combined;
    }
    CustomLabels { variants, passed_on }
}
