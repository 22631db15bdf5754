//! Machines that run before Ostler starts, as after a handover.

use crate::world::{World, named_id};
use ostler_config::scenario::Scenario;
use ostler_model::{CloudId, InstanceId, LaunchToken, NodeKind, Offering, ProviderId, WorkloadId};
use ostler_provider::{LaunchSpec, tags};
use std::collections::BTreeMap;

impl World {
    pub(crate) fn inherit_machines(&mut self, scenario: &Scenario) {
        let offerings = scenario.workloads.iter().flat_map(|workload| &workload.offerings);
        let machines = offerings.flat_map(|config| {
            let count = scenario.machines.get(&config.offering.id).copied().unwrap_or(0);
            std::iter::repeat_n(&config.offering, count as usize)
        });
        for (number, offering) in machines.enumerate() {
            self.inherit(&offering.pool.workload, &offering.pool.provider, offering, number);
        }
    }

    /// The machine has Ostler's tags, so Ostler adopts it.
    pub(crate) fn inherit(
        &mut self,
        workload: &WorkloadId,
        provider: &ProviderId,
        offering: &Offering,
        number: usize,
    ) -> CloudId {
        let name = format!("i{number}");
        let spec = LaunchSpec {
            workload: workload.clone(),
            pool: offering.id.clone(),
            instance: InstanceId::new(name.as_str()),
            attempt: 0,
            kind: NodeKind::Worker,
            instance_type: offering.instance_type.clone(),
            resources: offering.resources.clone(),
            labels: offering.labels.clone(),
            taints: Default::default(),
            tags: BTreeMap::new(),
            template: serde_json::Value::Null,
            environment: BTreeMap::new(),
        };
        let tags =
            tags::write("sim", &spec, &LaunchToken::of(&spec.instance, 0)).expect("it has no tags of a user");

        let id = CloudId::new(name);
        self.clouds
            .get_mut(provider)
            .expect("each pool has a provider in the scenario")
            .insert(id.clone(), tags);
        named_id(provider, &id)
    }
}
