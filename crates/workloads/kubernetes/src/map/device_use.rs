//! A claim for whole devices of a class becomes a request for a resource, and nodes have as much of it as their
//! ResourceSlices list. Any other claim cannot be judged.

use super::devices::{Device, DeviceClaim, DeviceClaimFacts, DeviceFacts, Pool, SliceFacts};
use super::facts::{Facts, Key, Named};
use ostler_model::kube::{
    AffinityTerm, DEVICE_CLASS, DeviceClasses, Field, HOSTNAME, KubeNode, LabelOperator, LabelRequirement,
    LabelSelector, NodeOperator, NodeRequirement, NodeSelector, NodeSelectorTerm, PodSpec,
};
use ostler_model::{NodeId, Quantity, Resources};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// How many pending pods name each ResourceClaim.
pub(super) type Sharers = BTreeMap<Key, usize>;

pub(super) fn sharers(facts: &Facts) -> Sharers {
    let mut sharers = Sharers::new();
    if facts.devices.claims.iter().all(|(_, claim)| !claim.allocated.is_empty()) {
        return sharers;
    }

    for ((namespace, _), pod) in facts.pods.iter().filter(|(_, pod)| pod.node.is_none()) {
        for name in pod.devices.iter().filter(|one| one.is_shared()).filter_map(|one| one.claim.as_deref()) {
            *sharers.entry((namespace.clone(), name.into())).or_default() += 1;
        }
    }
    sharers
}

#[derive(Debug, Default)]
pub(super) struct Devices {
    facts: DeviceFacts,
    sharers: Sharers,
    /// By node, under the names of their classes and as extended resources. Withheld ones are left out.
    offered: BTreeMap<String, Resources>,
    /// The devices that are in use in a way that the requests of pods do not show.
    withheld: BTreeMap<String, Resources>,
    /// The nodes of the devices that are in use.
    hosts: BTreeMap<(Pool, String), String>,
    /// Classes with a device that is shared, partitioned or not on one node.
    uncountable: BTreeSet<Arc<str>>,
}

impl Devices {
    /// Takes in the facts, and says whether they have changed.
    pub(super) fn follow(&mut self, facts: &DeviceFacts, sharers: Sharers) -> bool {
        if self.facts == *facts && self.sharers == sharers {
            return false;
        }
        *self = Self { facts: facts.clone(), sharers, ..Self::default() };

        let mut in_use = BTreeMap::new();
        for (_, claim) in facts.claims.iter() {
            let held = claim.allocated.iter();
            in_use.extend(
                held.map(|(pool, name, class)| ((pool, name), (class.as_deref(), claim.is_extended))),
            );
        }

        for (pool, device) in current(&facts.slices) {
            let used = in_use.get(&(pool, &device.name));
            self.hosts.extend(
                used.and(device.node.clone()).map(|node| ((pool.clone(), device.name.clone()), node)),
            );

            for ((_, name), class) in
                facts.classes.iter().filter(|(_, class)| class.selects(&device.attributes))
            {
                let Some(node) = &device.node else {
                    self.uncountable.insert(name.clone());
                    continue;
                };

                self.count(node, resource(name), used.is_none_or(|(as_class, _)| *as_class == Some(&**name)));
                if let Some(extended) = class.extended_resource.as_deref() {
                    self.count(node, extended.into(), used.is_none_or(|(_, is_extended)| *is_extended));
                }
            }
        }
        true
    }

    fn count(&mut self, node: &str, resource: Arc<str>, is_offered: bool) {
        let devices = if is_offered { &mut self.offered } else { &mut self.withheld };
        devices.entry(node.to_owned()).or_default().add(&Resources([(resource, Quantity::ONE)].into()));
    }

    pub(super) fn classes(&self) -> DeviceClasses {
        let classes = self.facts.classes.iter();
        classes
            .filter_map(|((_, name), class)| {
                Some((resource(name), class.extended_resource.as_deref()?.into()))
            })
            .collect()
    }

    /// What a device plugin provides is never withheld.
    pub(super) fn withheld(&self, facts: &Facts) -> BTreeMap<NodeId, Resources> {
        let of_node = |(name, devices): (&String, &Resources)| {
            let node = &facts.nodes.get("", name)?.node;
            let mut devices = devices.clone();
            devices
                .0
                .retain(|name, _| name.starts_with(DEVICE_CLASS) || node.allocatable.get(name).is_zero());
            Some((node.id.clone(), devices))
        };
        self.withheld.iter().filter_map(of_node).collect()
    }

    /// Only ResourceSlices say which devices a node has.
    pub(super) fn equip(&self, mut node: KubeNode) -> KubeNode {
        // Any write would copy the map, which nodes of one size share.
        if node.allocatable.0.keys().any(|name| name.starts_with(DEVICE_CLASS)) {
            node.allocatable.0.retain(|name, _| !name.starts_with(DEVICE_CLASS));
        }

        // Where a device plugin provides the resource, the scheduler uses that.
        for (name, count) in self.offered.get(node.id.as_str()).into_iter().flat_map(|offered| &offered.0) {
            if node.allocatable.get(name).is_zero() {
                node.allocatable.0.insert(name.clone(), *count);
            }
        }
        node
    }

    /// Adds the devices of these claims to the requests of their pod.
    pub(super) fn request(&self, claims: &[DeviceClaim], spec: &mut PodSpec) {
        for claim in claims {
            if let Err(why) = self.add(claim, spec) {
                spec.unjudged.get_or_insert_with(|| format!("its device claim {} {why}", claim.name).into());
            }
        }
    }

    fn add(&self, entry: &DeviceClaim, spec: &mut PodSpec) -> Result<(), String> {
        let name = entry.claim.as_deref().unwrap_or_default();
        let claim = self.facts.claims.get(&spec.namespace, name);
        let requests = match (claim, &entry.template) {
            (Some(claim), _) => &claim.requests,
            (None, None) => return Err(format!("needs ResourceClaim {name}, which does not exist")),
            (None, Some(template)) => {
                let found = self.facts.templates.get(&spec.namespace, template);
                &**found
                    .ok_or_else(|| format!("needs ResourceClaimTemplate {template}, which does not exist"))?
            }
        };
        let requests = requests.as_ref().map_err(|why| *why)?;

        // Labels that no selector asks for are dropped later.
        let user = if entry.is_shared() { format!("{}/{name}", spec.namespace) } else { String::new() };
        spec.labels.extend(requests.values().map(|(class, _)| (resource(class), user.as_str().into())));

        if let Some(claim) = claim.filter(|claim| entry.is_shared() && !claim.allocated.is_empty()) {
            return self.tie_to_its_node(claim, spec);
        }

        // Pods that share a claim must share a node, and each requests its part of the devices.
        let sharers =
            self.sharers.get(&(spec.namespace.clone(), name.into())).map_or(1, |&count| count.max(1));
        if sharers > 1 {
            let label = (Arc::from(format!("resourceclaim/{user}")), Arc::from(""));
            spec.labels.extend([label.clone()]);
            spec.affinity.push(on_host(LabelSelector { labels: [label].into(), ..LabelSelector::default() }));
        }

        for (class, count) in requests.values() {
            let allocated =
                claim.iter().flat_map(|claim| &claim.allocated).filter(|(.., of)| of.as_ref() == Some(class));
            let devices = Quantity::units(count.unwrap_or_else(|| allocated.count().max(1) as i64));
            let part = Quantity::ten_thousandths((devices.as_ten_thousandths() / sharers as i128).max(1));

            spec.requests.add(&Resources([(resource(class), part)].into()));
            spec.anti_affinity.extend(count.is_none().then(|| on_host(other_users(class, &user))));
        }
        requests.values().try_for_each(|(class, _)| self.check(class))
    }

    /// The devices of an allocated claim that pods share are withheld, so the pods request none.
    fn tie_to_its_node(&self, claim: &DeviceClaimFacts, spec: &mut PodSpec) -> Result<(), String> {
        let host = claim
            .allocated
            .iter()
            .find_map(|(pool, device, _)| self.hosts.get(&(pool.clone(), device.clone())));
        let host = host.ok_or("holds devices that are not on one node")?;
        let rule = NodeRequirement {
            field: Field::Name,
            operator: NodeOperator::In,
            values: vec![host.as_str().into()],
        };

        let selector =
            spec.node_affinity.get_or_insert_with(|| NodeSelector(vec![NodeSelectorTerm::default()]));
        selector.0.iter_mut().for_each(|term| term.requirements.push(rule.clone()));
        Ok(())
    }

    fn check(&self, class: &str) -> Result<(), String> {
        if self.facts.classes.get("", class).is_none() {
            return Err(format!(
                "needs DeviceClass {class}, which is missing or has an unsupported selector"
            ));
        }
        if self.uncountable.contains(class) {
            return Err(format!("needs DeviceClass {class}, which has shared or partitioned devices"));
        }
        Ok(())
    }
}

/// The pods that claim devices of the class, except through this shared claim.
fn other_users(class: &str, shared: &str) -> LabelSelector {
    let rule = |operator, value: Option<&str>| LabelRequirement {
        key: resource(class),
        operator,
        values: value.into_iter().map(Arc::from).collect(),
    };
    let except = (!shared.is_empty()).then(|| rule(LabelOperator::NotIn, Some(shared)));

    LabelSelector {
        requirements: except.into_iter().chain([rule(LabelOperator::Exists, None)]).collect(),
        ..LabelSelector::default()
    }
}

/// Such pods of any namespace on the same node.
fn on_host(selector: LabelSelector) -> AffinityTerm {
    AffinityTerm {
        selector: Some(selector),
        namespaces: BTreeSet::new(),
        namespace_selector: Some(LabelSelector::default()),
        topology: HOSTNAME.into(),
    }
}

/// The devices of the newest generation of each pool.
fn current(slices: &Named<SliceFacts>) -> impl Iterator<Item = (&Pool, &Device)> {
    let mut newest = BTreeMap::new();
    for (_, slice) in slices.iter() {
        let generation = newest.entry(&slice.pool).or_insert(slice.generation);
        *generation = slice.generation.max(*generation);
    }

    let slices = slices.iter().filter(move |(_, slice)| newest[&slice.pool] == slice.generation);
    slices.flat_map(|(_, slice)| slice.devices.iter().map(|device| (&slice.pool, device)))
}

fn resource(class: &str) -> Arc<str> {
    format!("{DEVICE_CLASS}{class}").into()
}
