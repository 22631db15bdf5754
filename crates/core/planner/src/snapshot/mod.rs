//! Everything that a plan depends on.

pub(crate) mod addresses;
pub(crate) mod assumed;
pub(crate) mod looks;
pub(crate) mod notices;

use crate::memory::Memory;
use crate::polars::target_status::TargetStatus;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::kube::{Cluster, KubePolicy};
use ostler_model::{
    CloudInstance, EffectReport, Observed, Offering, Policy, ProviderId, Timestamp, WorkloadId, WorkloadState,
};
use serde::{Deserialize, Serialize};

/// One workload at one moment: the newest observations of it and of its providers, its records, and its policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The time.
    pub now: Timestamp,
    pub workload: WorkloadId,
    /// How to scale it.
    pub policy: Policy,
    /// Its offerings, in the order of the configuration, which decides ties.
    #[serde(rename = "pools")]
    pub offerings: Vec<Offering>,
    /// The newest observation of it; `None` before the first.
    pub state: Option<Observed<WorkloadState>>,
    /// The newest listing of its machines by each provider; absent before the first.
    pub listings: BTreeMap<ProviderId, Observed<Vec<CloudInstance>>>,
    /// Results of effects since the last committed plan, and accepted launches whose machines have not appeared yet.
    pub reports: Vec<EffectReport>,
    /// Its records, including final ones that have not been deleted yet.
    pub instances: Vec<Instance>,
    /// What the planner remembers between plans.
    pub memory: Memory,
}

impl Snapshot {
    /// The settings and the observed state of a Kubernetes cluster. `None` for other workloads, or if it could not be
    /// observed.
    pub fn kubernetes(&self) -> Option<(&KubePolicy, &Cluster)> {
        self.policy.kubernetes().zip(self.seen()?.0.cluster.as_deref())
    }

    pub(crate) fn target_status(&self) -> TargetStatus<'_> {
        TargetStatus {
            now: self.now,
            workload: &self.workload,
            policy: &self.policy,
            offerings: &self.offerings,
            memory: &self.memory,
            instances: self.instances.iter().collect(),
            listings: &self.listings,
            state: self.state.as_ref(),
        }
    }

    /// The workload's state, if the newest observation succeeded.
    pub fn seen(&self) -> Option<(&WorkloadState, Timestamp)> {
        let observed = self.state.as_ref()?;
        observed.result.as_ref().ok().map(|state| (state, observed.at))
    }
}
