//! What one pool wants, and the offerings that follow from it.

use super::labels::{TypeLabels, ZONE_ID};
use super::open_labels::{self, OpenLabels};
use crate::configuration::{OfferingConfig, WorkloadConfig};
use crate::hash::launch_hash;
use crate::providers::ProviderConfig;
use crate::providers::aws::{AwsTemplate, CapacityType};
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::Settings;
use crate::reader::value::{NodeResources, Value};
use ostler_catalogue::{
    AWS, CAPACITY_TYPE, Capacity, Catalogue, Identity, NodeClass, Operator, PricedType, Prices, Requirement,
    Shape, VARIANTS_MAX, Wish, describes_type, listed,
};
use ostler_model::kube::{
    ARCH, DeviceClasses, EFA, INSTANCE_TYPE, OS, OWN_POOL, WINDOWS_ADDRESS, ZONE, label_value,
};
use ostler_model::{Labels, Offering, OfferingId, Pool, Quantity, Resources};
use serde_json::{Value as Json, json};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The node classes of these API groups launch EC2's types, or simulate whatever they are given.
const EC2_CLASSES: [&str; 3] = [AWS[0], AWS[1], "karpenter.kwok.sh"];
/// Labels that a cloud sets, and whose values Ostler does not know.
const CLOUD_LABELS: [&str; 5] = [
    "eks.amazonaws.com/",
    "kubernetes.azure.com/",
    "topology.k8s.aws/",
    "topology.kubernetes.io/",
    "karpenter.",
];

/// A pool with `requirements`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Wanted {
    pub(super) wish: Wish,
    /// Without live prices.
    pub(super) catalogue: Catalogue,
    /// Requirements on types that the catalogue cannot judge.
    pub(super) undecided: Vec<Requirement>,
    /// Requirements on other labels that only Karpenter can judge.
    pub(super) passed_on: Vec<Requirement>,
    /// The combinations of the user's own labels. Each has its offerings, and adds this to their names.
    pub(super) variants: Vec<(String, Labels)>,
    pub(super) open: OpenLabels,
    /// The pool is a NodePool that Ostler follows.
    pub(super) is_followed: bool,
    time_slices: u32,
    labels: TypeLabels,
    launcher: Launcher,
}

/// Each kind of provider needs other fields in the template to launch one offering.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Launcher {
    Karpenter,
    Ec2 { subnets: Vec<String> },
    Simulated,
}

impl Wanted {
    pub(super) fn of(
        mut requirements: Vec<Requirement>,
        configured: &OfferingConfig,
        at: &Cursor<'_>,
        (workload, provider): (&WorkloadConfig, &ProviderConfig),
        catalogue: Catalogue,
    ) -> Self {
        let chosen = configured.offering.labels.iter().filter(|(key, _)| is_chosen(key));
        requirements.extend(chosen.map(|(key, value)| Requirement::new(key, Operator::In, [&**value])));
        let is_kubernetes = workload.policy.kubernetes().is_some();
        let launcher = Launcher::of(provider, &at.key("template"), &mut requirements);
        let class = configured.template["node_class"]["group"].as_str();
        let catalogue =
            Catalogue { is_ec2: class.is_none_or(|group| EC2_CLASSES.contains(&group)), ..catalogue };
        let (variants, passed_on) = variants(&requirements, &configured.offering.labels);
        let can_label = is_kubernetes && !matches!(launcher, Launcher::Ec2 { .. });
        let open =
            OpenLabels(passed_on.iter().filter(|one| can_label && is_users(&one.key)).cloned().collect());
        let time_slices = time_slices(&at.key("time_slices"));
        let domain = class.filter(|group| AWS.contains(group)).unwrap_or(AWS[0]);
        let labels = match launcher {
            _ if !is_kubernetes => TypeLabels::default(),
            Launcher::Ec2 { .. } => TypeLabels::of_a_kubelet(),
            _ => TypeLabels::of_karpenter(catalogue.is_ec2.then_some(domain), &requirements)
                .with_class(&configured.template["node_class"]),
        };
        let is_followed = configured.template["node_pool"]["followed"] == true;
        let wish = Wish {
            preferences: preferences(&requirements, &launcher, is_kubernetes),
            requirements,
            shape: if is_kubernetes { node_shape(at) } else { Shape::Worker },
            // A pod that waits for a higher limit is then told so.
            limits: if is_followed { Resources::default() } else { configured.offering.pool.limits.clone() },
            // Without subnets, the launch template decides the zone.
            by_zone: is_kubernetes && launcher != Launcher::Ec2 { subnets: Vec::new() },
            ..Wish::default()
        };
        let undecided = catalogue.undecided(&wish).into_iter().cloned().collect();
        Self {
            wish,
            catalogue,
            undecided,
            passed_on,
            variants,
            open,
            is_followed,
            time_slices,
            labels,
            launcher,
        }
    }

    pub(super) fn subnets(&self) -> &[String] {
        if let Launcher::Ec2 { subnets } = &self.launcher { subnets } else { &[] }
    }

    /// What the pool wants, as far as its subnets and the images of its node class allow it.
    pub(super) fn wish_within(&self, live: &Prices, class: &NodeClass) -> Wish {
        let mut wish = Wish { reach: self.reach(live), ..self.wish.clone() };
        // As a requirement, this would also remove the nodes whose image has left the class.
        if !class.architectures.is_empty() {
            wish.preferences.push(Requirement::new(
                ARCH,
                Operator::In,
                class.architectures.iter().map(String::as_str),
            ));
        }
        wish
    }

    /// See [`Wish::default_zones`]. `template` is that of the pool.
    pub(super) fn default_zones(
        &self,
        template: &Json,
        class: &NodeClass,
        of_cluster: &BTreeSet<String>,
    ) -> BTreeSet<String> {
        // Only Karpenter judges the requirements of the template, so a zone could contradict them.
        let mut unjudged = template["requirements"].as_array().into_iter().flatten();
        if self.launcher != Launcher::Karpenter
            || unjudged.any(|one| one["key"] == ZONE || one["key"] == ZONE_ID)
        {
            return BTreeSet::new();
        }

        // The cluster may use only some of the pool's zones, so Karpenter can still be left to choose.
        if class.zones.is_empty() {
            return of_cluster.iter().cloned().chain([String::new()]).collect();
        }

        let is_allowed = |id: &String| ostler_catalogue::allow(&self.wish.requirements, ZONE_ID, id);
        class.zones.iter().filter(|&zone| class.zone_ids.get(zone).is_none_or(is_allowed)).cloned().collect()
    }

    /// The zones of its subnets, once the provider has told them.
    fn reach(&self, live: &Prices) -> Option<BTreeSet<String>> {
        let zones: BTreeSet<String> =
            self.subnets().iter().filter_map(|subnet| live.subnets.get(subnet).cloned()).collect();
        Some(zones).filter(|zones| !zones.is_empty())
    }

    /// What all offerings of one instance type have in common. `written` is the pool as it was read.
    pub(super) fn of_type(
        &self,
        pool: &Arc<Pool>,
        written: &OfferingConfig,
        priced_type: &PricedType,
        device_classes: &DeviceClasses,
    ) -> OfferingConfig {
        let mut config = written.clone();
        let offering = &mut config.offering;
        offering.instance_type.clone_from(&priced_type.identity.instance_type);
        offering.resources = priced_type.resources.clone();
        offering.labels.extend(self.labels.required(&priced_type.machine));

        offering.min = 0;
        offering.pool = pool.clone();

        let Some(node) = &mut offering.node else {
            offering.resources.overwrite(&written.offering.resources);
            return config;
        };
        // A simulated node has only the labels that its launch asks for.
        let expected = if self.launcher == Launcher::Simulated {
            &mut offering.labels
        } else {
            &mut node.provider_labels
        };
        expected.extend(self.labels.expected(&priced_type.machine));
        offering.capacity = priced_type.machine.capacity();
        crate::kubernetes::count_as_a_node(offering);
        offering.labels.extend(self.open.defaults());
        offering.resources.overwrite(&self.add_ons(priced_type, device_classes, &written.offering));
        config
    }

    /// What drivers in the cluster make of the hardware, unless the pool declares it.
    fn add_ons(
        &self,
        priced_type: &PricedType,
        device_classes: &DeviceClasses,
        pool: &Offering,
    ) -> Resources {
        const GPU: &str = "nvidia.com/gpu";
        let has = &priced_type.resources;

        let classes = device_classes.iter().map(|(class, resource)| (&**class, has.get(resource)));
        let slices = (self.time_slices > 1).then(|| (GPU, has.get(GPU).times(self.time_slices.into())));
        let is_windows = !ostler_catalogue::allow(&self.wish.requirements, OS, "linux")
            || pool.labels.get(OS).is_some_and(|os| &**os == "windows");
        let addresses = priced_type.machine.windows_addresses().filter(|_| is_windows);
        let addresses = addresses.map(|count| (WINDOWS_ADDRESS, Quantity::units(count.into())));

        let all = classes.chain(slices).chain(addresses);
        all.filter(|(name, amount)| !amount.is_zero() && !pool.resources.0.contains_key(*name)).collect()
    }

    /// `own` are the labels of a variant.
    pub(super) fn offering(
        &self,
        of_type: &OfferingConfig,
        id: OfferingId,
        priced_type: &PricedType,
        own: &Labels,
        live: &Prices,
        class: &NodeClass,
    ) -> OfferingConfig {
        let mut config = of_type.clone();
        self.instruct(&mut config.template, &priced_type.identity, live);
        let offering = &mut config.offering;
        // What the catalogue says may change, and must make no machine outdated.
        offering.launch_hash = launch_hash(&json!([offering.launch_hash, own]));
        offering.labels.extend(own.clone().into_iter().chain(self.place(&priced_type.identity)));
        offering.price = priced_type.priced.price;

        offering.is_sold_out = !priced_type.is_sold;
        offering.capacity_type = Some(priced_type.identity.capacity.name().into());

        let Some(node) = &mut offering.node else { return named(config, id) };
        if priced_type.identity.capacity != Capacity::Spot {
            node.terms.interruption_rate = 0;
        }
        if let Some(zone_id) = class.zone_ids.get(&priced_type.identity.zone) {
            node.provider_labels.insert(ZONE_ID.into(), zone_id.as_str().into());
        }
        named(config, id)
    }

    /// The same offering with Elastic Fabric Adapters, if its type can have some. It counts as a millionth dearer, so only pods
    /// that request them get it.
    pub(super) fn with_efa(
        &self,
        plain: &OfferingConfig,
        priced_type: &PricedType,
    ) -> Option<OfferingConfig> {
        let efas = Quantity::units(priced_type.machine.efas().into());
        let can_be_asked_for =
            self.wish.shape != Shape::Worker && !matches!(self.launcher, Launcher::Ec2 { .. });
        if efas.is_zero() || !can_be_asked_for || plain.offering.resources.0.contains_key(EFA) {
            return None;
        }

        let mut config = plain.clone();
        config.offering.price.0 = plain.offering.price.0.saturating_add(1);
        config.offering.resources.0.insert(EFA.into(), efas);
        config.offering.capacity.0.insert(EFA.into(), efas);
        Some(named(config, OfferingId::new(format!("{}+efa", plain.offering.id))))
    }

    /// The labels for the zone and the capacity type.
    fn place(&self, Identity { capacity, zone, .. }: &Identity) -> Labels {
        let mut labels = Labels::new();
        labels.insert(ZONE.into(), zone.as_str().into());
        // Nobody gives this label to the nodes of plain instances.
        if !matches!(self.launcher, Launcher::Ec2 { .. }) {
            labels.insert(CAPACITY_TYPE.into(), capacity.name().into());
        }
        labels.retain(|_, value| !value.is_empty());
        labels
    }

    /// Adds to the template what the provider does not learn from the pool's labels and its instance type.
    fn instruct(&self, template: &mut Json, identity: &Identity, live: &Prices) {
        if !template.is_object() {
            *template = json!({});
        }
        let zone = &identity.zone;
        match &self.launcher {
            Launcher::Karpenter => {
                let on_zone = self.wish.requirements.iter().filter(|one| one.key == ZONE && zone.is_empty());
                let open = self.undecided.iter().chain(&self.passed_on).chain(on_zone);
                let written = template["requirements"].as_array().into_iter().flatten().cloned();
                let as_json = |one: &Requirement| json!({"key": one.key, "operator": one.operator.name(), "values": one.values});
                template["requirements"] = written.chain(open.map(as_json)).collect();
            }
            Launcher::Ec2 { subnets } => {
                template["capacity_types"] = json!([identity.capacity.name()]);
                if !zone.is_empty() {
                    let may_be_there =
                        |subnet: &&String| live.subnets.get(*subnet).is_none_or(|own| own == zone);
                    template["subnets"] = subnets.iter().filter(may_be_there).cloned().collect();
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
    /// Adds what the provider's own settings require.
    fn of(provider: &ProviderConfig, template: &Cursor<'_>, requirements: &mut Vec<Requirement>) -> Self {
        let ProviderConfig::Aws(config) = provider else {
            return if matches!(provider, ProviderConfig::NodeClaims(_)) {
                Self::Karpenter
            } else {
                Self::Simulated
            };
        };
        let (own, general) = (<AwsTemplate as Settings>::read(template).launch, &config.template);
        let capacity_types =
            if own.capacity_types.is_empty() { &general.capacity_types } else { &own.capacity_types };
        if !capacity_types.is_empty() && requirements.iter().all(|one| one.key != CAPACITY_TYPE) {
            let name = |of: &CapacityType| if *of == CapacityType::Spot { "spot" } else { "on-demand" };
            requirements.push(Requirement::new(CAPACITY_TYPE, Operator::In, capacity_types.iter().map(name)));
        }
        if ostler_catalogue::allow(requirements, CAPACITY_TYPE, "reserved")
            && requirements.iter().any(|one| one.key == CAPACITY_TYPE)
        {
            requirements.push(Requirement::new(CAPACITY_TYPE, Operator::NotIn, ["reserved"]));
        }
        Self::Ec2 { subnets: if own.subnets.is_empty() { general.subnets.clone() } else { own.subnets } }
    }
}

/// The same offering with these values of open labels. It counts as a millionth dearer, so only pods that select them get it.
pub(super) fn with_labels(plain: &OfferingConfig, labels: &Labels) -> OfferingConfig {
    let mut config = plain.clone();
    config.offering.price.0 = plain.offering.price.0.saturating_add(1);
    config.offering.labels.extend(labels.clone());
    named(config, OfferingId::new(format!("{}{}", plain.offering.id, open_labels::suffix(labels))))
}

/// Whether the label is not one that a cloud or the kubelet sets.
fn is_users(key: &str) -> bool {
    let of_kubelet =
        ["kubernetes.io/", "node.kubernetes.io/", "beta.kubernetes.io/", "failure-domain.", "topology."];
    !CLOUD_LABELS.iter().chain(&of_kubelet).any(|prefix| key.starts_with(prefix))
}

fn named(mut config: OfferingConfig, id: OfferingId) -> OfferingConfig {
    if let Some(node) = &mut config.offering.node
        && node.provider_labels.contains_key(OWN_POOL)
    {
        node.provider_labels.insert(OWN_POOL.into(), label_value(id.as_str()).into());
    }
    config.offering.id = id;
    config
}

/// Whether each offering has its own value of this label.
fn is_chosen(key: &str) -> bool {
    describes_type(key) || [ZONE, CAPACITY_TYPE].contains(&key)
}

fn time_slices(at: &Cursor<'_>) -> u32 {
    let slices = at.node.and_then(|_| u32::read(at)).unwrap_or(1);
    if slices == 0 {
        at.error(Code::OutOfRange, format!("{at} must be at least 1"), "");
    }
    slices
}

fn node_shape(pool: &Cursor<'_>) -> Shape {
    let (resources, local_disks) = (pool.key("resources"), pool.key("local_disks"));
    let fixed = resources.node.and_then(|_| NodeResources::read(&resources));
    Shape::Node {
        fixed: fixed.map_or_else(Resources::default, |fixed| fixed.0),
        local_disks: local_disks.node.and_then(|_| bool::read(&local_disks)).unwrap_or_default(),
        kubelet: super::kubelet::read(&pool.key("kubelet")),
    }
}

/// An image boots on one architecture only. Workers that compute all the time would be throttled on burstable types.
fn preferences(requirements: &[Requirement], launcher: &Launcher, is_kubernetes: bool) -> Vec<Requirement> {
    let is_listed =
        |end: &str| requirements.iter().any(|one| one.key.ends_with(end) && one.operator == Operator::In);
    let has_one_image = !is_kubernetes || matches!(launcher, Launcher::Ec2 { .. });
    let architecture =
        (has_one_image && !is_listed(ARCH)).then(|| Requirement::new(ARCH, Operator::In, ["amd64"]));
    let is_open = !is_kubernetes
        && !["/instance-category", "/instance-family", INSTANCE_TYPE].into_iter().any(is_listed);
    let steady =
        is_open.then(|| Requirement::new(&format!("{}/instance-category", AWS[0]), Operator::NotIn, ["t"]));
    architecture.into_iter().chain(steady).collect()
}

/// The combinations of the labels that the requirements list, and the requirements that give no label.
fn variants(requirements: &[Requirement], declared: &Labels) -> (Vec<(String, Labels)>, Vec<Requirement>) {
    let (mut variants, mut rest) = (vec![(String::new(), Labels::new())], Vec::new());
    let keys: BTreeSet<&str> = requirements.iter().map(|one| &*one.key).collect();
    for key in keys.into_iter().filter(|key| !is_chosen(key) && !declared.contains_key(*key)) {
        let is_of_cloud = CLOUD_LABELS.iter().any(|prefix| key.starts_with(prefix));
        let mut values = listed(requirements, key).filter(|_| !is_of_cloud).unwrap_or_default();
        if key == OS && values.contains(&"linux") {
            values = vec!["linux"];
        }
        if values.is_empty() || variants.len() * values.len() > VARIANTS_MAX {
            rest.extend(requirements.iter().filter(|one| one.key == key).cloned());
            continue;
        }
        let with = |(name, labels): &(String, Labels), value: &str| {
            let mut labels = labels.clone();
            labels.insert(key.into(), value.into());
            (if values.len() > 1 { format!("{name}+{value}") } else { name.clone() }, labels)
        };
        variants =
            variants.iter().flat_map(|variant| values.iter().map(|value| with(variant, value))).collect();
    }
    (variants, rest)
}
