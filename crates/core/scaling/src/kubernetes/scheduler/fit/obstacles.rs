//! Lists every reason why a pod does not fit on a node. The scheduler stops at the first filter that fails, but advice
//! to the user must cover all of them.

use super::{FilterContext, FilterResult, affinity, explain, node_affinity, ports, spread, taints, volumes};
use crate::decision::Unfit;
use crate::kubernetes::scheduler::cluster::{NodeIx, SimulatedCluster};
use alloc::string::ToString;
use alloc::vec::Vec;
use ostler_model::SpecIx;
use ostler_model::kube::{Filter, VolumeConstraint};

/// Runs one filter for a pod and a node.
type Check = fn(&FilterContext<'_, '_>) -> FilterResult;

/// Filters that contribute only their first rejection, each with the function that implements it.
const FIRST_REJECTION_ONLY: [(Filter, Check); 5] = [
    (Filter::NodePorts, ports::check),
    (Filter::VolumeRestrictions, volumes::check_exclusive),
    (Filter::NodeVolumeLimits, volumes::check_attach_limits),
    (Filter::PodTopologySpread, |context| spread::check(context, &[])),
    (Filter::InterPodAffinity, affinity::check),
];

/// Checks that run unconditionally, because they belong to no filter or test themselves whether theirs is enabled.
const UNCONDITIONAL: [Check; 3] =
    [|context| context.check_supported(), volumes::check_topology, |context| context.check_features()];

impl SimulatedCluster<'_> {
    /// All reasons why the pod does not fit on the node. The list is empty if the pod fits. A shortage of a resource is
    /// always an [`Unfit::NoRoom`], even if the pod exceeds the whole node.
    pub(in crate::kubernetes) fn obstacles(&self, spec: SpecIx, node: NodeIx) -> Vec<Unfit> {
        let context = match self.filter_context(spec, node) {
            Ok(context) => context,
            Err(rejection) => return alloc::vec![explain::describe(self, spec, node, rejection)],
        };

        let mut obstacles = context.missing_volumes();
        if self.is_enabled(Filter::TaintToleration) {
            obstacles.extend(context.untolerated_taints());
        }
        if self.is_enabled(Filter::NodeAffinity) {
            obstacles.extend(context.unmet_labels());
        }
        if self.is_enabled(Filter::NodeResourcesFit) {
            obstacles.extend(context.insufficient_resources());
        }

        let enabled = FIRST_REJECTION_ONLY.into_iter().filter(|&(filter, _)| self.is_enabled(filter));
        for check in enabled.map(|(_, check)| check).chain(UNCONDITIONAL) {
            if let Err(rejection) = check(&context) {
                obstacles.push(explain::describe(self, spec, node, rejection));
            }
        }
        obstacles
    }
}

impl FilterContext<'_, '_> {
    fn missing_volumes(&self) -> Vec<Unfit> {
        if volumes::check_none_missing(self).is_ok() {
            return Vec::new();
        }

        let missing = self.spec.volumes.iter().filter_map(|volume| match volume {
            VolumeConstraint::Missing { what } => Some(Unfit::VolumeMissing { what: what.to_string() }),
            _ => None,
        });
        missing.collect()
    }

    fn untolerated_taints(&self) -> impl Iterator<Item = Unfit> {
        taints::untolerated(&self.node.object.taints, self.spec)
            .map(|taint| Unfit::Taint { taint: taint.to_string() })
    }

    fn unmet_labels(&self) -> impl Iterator<Item = Unfit> {
        node_affinity::unmet_labels(self.spec, self.node)
            .into_iter()
            .map(|unmet| Unfit::NodeSelector { label: unmet.key.into(), wanted: unmet.wanted })
    }

    fn insufficient_resources(&self) -> impl Iterator<Item = Unfit> {
        let amounts = self.cluster.request(self.spec_ix).iter().zip(self.cluster.free(self.node_ix));
        amounts
            .enumerate()
            .filter(|&(_, (&requested, &free))| requested > 0 && requested > free)
            .map(|(column, _)| explain::no_room(self.cluster, self.spec_ix, self.node_ix, column))
    }
}
