//! The [`Snapshot`], which is the only input of a plan. The submodules index its contents, and fill in what an
//! observation leaves out. A *workload* is one cluster that Ostler scales, and an *instance record* is Ostler's stored
//! state of one machine.

pub(crate) mod addresses;
pub(crate) mod assumed_records;
pub(crate) mod listing_times;
pub(crate) mod notices;

use crate::memory::Memory;
use crate::polars::snapshot_view::SnapshotView;
use crate::search::SearchResult;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::kube::{Cluster, KubePolicy};
use ostler_model::{
    CloudInstance, EffectReport, Failure, Node, Observed, Offering, Policy, ProviderId, Timestamp,
    WorkloadId, WorkloadState,
};
use serde::{Deserialize, Serialize};

/// One workload at one moment: the newest observations of it and of its providers, its records, and its policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The current time. The planner reads no clock.
    pub now: Timestamp,
    pub workload: WorkloadId,
    /// The workload's scaling settings.
    pub policy: Policy,
    /// The kinds of machine that the workload may launch, in the order of the configuration, which breaks ties.
    #[serde(rename = "pools")]
    pub offerings: Vec<Offering>,
    /// The newest observation of the workload's nodes and demand. `None` before the first poll.
    pub state: Option<Observed<WorkloadState>>,
    /// Each provider's newest listing of the workload's machines. A provider is absent before its first poll.
    pub listings: BTreeMap<ProviderId, Observed<Vec<CloudInstance>>>,
    /// The results of launches, drains and other calls since the last committed plan. An accepted launch stays here
    /// until its machine appears.
    pub reports: Vec<EffectReport>,
    /// The workload's instance records, including those in a final state that have not been deleted yet.
    pub instances: Vec<Instance>,
    /// The planner's state as of the last committed plan.
    pub memory: Memory,
    /// The result of the last search for savings in a Kubernetes cluster. Without one, the plan searches by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_search: Option<Arc<SearchResult>>,
}

impl Snapshot {
    /// The settings and the observed state of a Kubernetes cluster. `None` for other workloads, or if it could not be
    /// observed.
    pub fn kubernetes(&self) -> Option<(&KubePolicy, &Cluster)> {
        self.policy.kubernetes().zip(self.observed_state()?.0.cluster.as_deref())
    }

    /// A borrowed view of the snapshot, for the code that the planner shares with the handlers of operator commands and
    /// Polars requests.
    pub(crate) fn view(&self) -> SnapshotView<'_> {
        SnapshotView {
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

    /// The machines in all successful listings.
    pub(crate) fn listed_machines(&self) -> impl Iterator<Item = &CloudInstance> + Clone {
        self.listings.values().flat_map(|listing| listing.result.iter().flatten())
    }

    /// The machines in all successful listings, each with its provider.
    pub(crate) fn listed_machines_with_provider(
        &self,
    ) -> impl Iterator<Item = (&ProviderId, &CloudInstance)> + Clone {
        self.listings.iter().flat_map(|(provider, listing)| {
            listing.result.iter().flatten().map(move |machine| (provider, machine))
        })
    }

    /// The workload's nodes. Empty if the workload could not be observed.
    pub(crate) fn observed_nodes(&self) -> &[Node] {
        self.observed_state().map_or(&[], |(state, _)| state.nodes.as_slice())
    }

    /// Why the newest observation of the workload failed. `None` if it succeeded, or if there has been none.
    pub(crate) fn observation_failure(&self) -> Option<&Failure> {
        self.state.as_ref()?.result.as_ref().err()
    }

    /// The workload's state and the time of its observation, if the newest observation succeeded.
    pub fn observed_state(&self) -> Option<(&WorkloadState, Timestamp)> {
        let observed = self.state.as_ref()?;
        observed.result.as_ref().ok().map(|state| (state, observed.at))
    }
}
