//! Creates the machines that already run when a simulated Ostler first starts, as when it takes over from another
//! autoscaler.

use crate::environment::{Environment, qualified_id};
use ostler_config::scenario::Scenario;
use ostler_model::{CloudId, InstanceId, LaunchToken, NodeKind, Offering, ProviderId, WorkloadId};
use ostler_provider::{LaunchSpec, tags};
use std::collections::BTreeMap;

impl Environment {
    /// Creates the machines that the scenario's `machines` section lists. That section has a count for each offering,
    /// which is one kind of machine of a pool.
    pub(crate) fn inherit_machines(&mut self, scenario: &Scenario) {
        let mut number = 0;
        for config in scenario.workloads.iter().flat_map(|workload| &workload.offerings) {
            let offering = &config.offering;
            let count = scenario.machines.get(&offering.id).copied().unwrap_or(0);
            for _ in 0..count {
                self.inherit_machine(&offering.pool.workload, &offering.pool.provider, offering, number);
                number += 1;
            }
        }
    }

    /// Creates a running machine with Ostler's tags, so that Ostler adopts it, and returns its id. `number` makes the
    /// id unique.
    pub(crate) fn inherit_machine(
        &mut self,
        workload: &WorkloadId,
        provider: &ProviderId,
        offering: &Offering,
        number: usize,
    ) -> CloudId {
        let name = format!("i{number}");
        let spec = LaunchSpec {
            workload: workload.clone(),
            offering: offering.id.clone(),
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
        let tags = tags::write("sim", &spec, &LaunchToken::from_attempt(&spec.instance, 0))
            .expect("it has no tags of a user");

        let id = CloudId::new(name);
        self.clouds
            .get_mut(provider)
            .expect("each pool has a provider in the scenario")
            .insert(id.clone(), tags);
        qualified_id(provider, &id)
    }
}
