//! Checks whether a pod fits on a node, by reimplementing the filter plugins of kube-scheduler.
//!
//! The filters run in the scheduler's order, and the first one that rejects the node gives the reason.
//! `docs/internals/kubernetes-filters.md` describes how they are compared with the real scheduler, and what they omit.

mod affinity;
mod explain;
pub mod node_affinity;
mod obstacles;
mod ports;
mod resources;
mod spread;
pub mod taints;
mod volumes;

pub(in crate::kubernetes) use volumes::is_exclusive;

pub(in crate::kubernetes) use spread::AssumedDomains;

use super::cluster::{Node, NodeIx, SimulatedCluster, SpecInfo};
use crate::decision::Unfit;
use crate::kubernetes::types::NoPlaceReason;
use ostler_model::SpecIx;
use ostler_model::kube::{Filter, PodSpec};

/// The pod and the node that the filters examine.
#[derive(Clone, Copy)]
struct FilterContext<'c, 'a> {
    cluster: &'c SimulatedCluster<'a>,
    spec: &'a PodSpec,
    spec_ix: SpecIx,
    /// The pod's constraints, translated to the ids of pod counters, host ports and volumes.
    spec_info: &'c SpecInfo,
    node: &'c Node<'a>,
    node_ix: NodeIx,
    /// Whether pods of equal or higher priority that are nominated to the node count as if they ran there.
    with_nominated: bool,
    /// Whether the terms of [`PodSpec::one_way_anti_affinity`] are checked. They apply only while the pod itself is
    /// scheduled, and do not keep later pods away from it.
    with_one_way_anti_affinity: bool,
}

/// Why a filter rejects a node. It holds only numbers, so that a check allocates nothing. [`explain`] adds the names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rejection {
    UnknownSpec,
    UnknownNode,
    /// The pod has a requirement that Ostler cannot evaluate, such as a shared device.
    UnsupportedSpec,
    /// Holds an index into [`PodSpec::volumes`], like the other variants for volumes.
    VolumeMissing(usize),
    Unschedulable,
    Taint,
    NodeAffinity,
    Port(u16),
    /// Holds the column of the resource of which too little is free.
    Resource(usize),
    VolumeInUse(usize),
    VolumeLimit(usize),
    VolumeTopology(usize),
    /// Holds an index into [`PodSpec::spread`].
    Spread(usize),
    /// Holds an index into [`PodSpec::affinity`].
    Affinity(usize),
    /// Holds the id of the term's topology key.
    AntiAffinity(u32),
    /// The node does not declare a feature that the pod requires.
    Feature,
}

type FilterResult = Result<(), Rejection>;

impl<'a> SimulatedCluster<'a> {
    /// Checks a pod against a node, and returns the reason of the first filter that rejects the node. The time depends
    /// only on the pod's own constraints, and only an error allocates.
    pub fn check_fit(&self, spec: SpecIx, node: NodeIx) -> Result<(), Unfit> {
        self.run_filters(spec, node).map_err(|rejection| explain::describe(self, spec, node, rejection))
    }

    /// Whether the pod passes all filters on the node. Never allocates.
    pub fn fits(&self, spec: SpecIx, node: NodeIx) -> bool {
        self.run_filters(spec, node).is_ok()
    }

    /// Whether the node satisfies the pod's anti-affinity terms in [`PodSpec::one_way_anti_affinity`].
    pub(in crate::kubernetes) fn satisfies_one_way_anti_affinity(&self, spec: SpecIx, node: NodeIx) -> bool {
        !self.is_enabled(Filter::InterPodAffinity)
            || self
                .filter_context(spec, node)
                .is_ok_and(|context| affinity::check_one_way_anti_affinity(&context).is_ok())
    }

    /// Whether the pod would fit if it had been scheduled before the pods that its
    /// [one-way anti-affinity](PodSpec::one_way_anti_affinity) selects.
    pub(in crate::kubernetes) fn fits_ignoring_one_way_anti_affinity(
        &self,
        spec: SpecIx,
        node: NodeIx,
    ) -> bool {
        self.filter_context(spec, node)
            .is_ok_and(|context| FilterContext { with_one_way_anti_affinity: false, ..context }.run().is_ok())
    }

    /// Whether the pod fits, or is first rejected by a topology spread constraint or a pod affinity or anti-affinity.
    pub(in crate::kubernetes) fn fits_ignoring_topology(&self, spec: SpecIx, node: NodeIx) -> bool {
        matches!(
            self.run_filters(spec, node),
            Ok(()) | Err(Rejection::Spread(_) | Rejection::Affinity(_) | Rejection::AntiAffinity(_))
        )
    }

    /// Runs only the filters that relate the pod to other pods. Resources, node affinity and taints are skipped, so the
    /// node's instance type may still change. `assumed` has an entry for each topology spread constraint, or is empty.
    pub(in crate::kubernetes) fn passes_inter_pod_filters(
        &self,
        spec: SpecIx,
        node: NodeIx,
        assumed: &[AssumedDomains],
    ) -> bool {
        let Ok(context) = self.filter_context(spec, node) else { return false };
        (!self.is_enabled(Filter::PodTopologySpread) || spread::check(&context, assumed).is_ok())
            && (!self.is_enabled(Filter::InterPodAffinity) || affinity::check(&context).is_ok())
            && (!self.is_enabled(Filter::NodePorts) || ports::check(&context).is_ok())
            && (!self.is_enabled(Filter::VolumeRestrictions) || volumes::check_exclusive(&context).is_ok())
            && (!self.is_enabled(Filter::NodeVolumeLimits) || volumes::check_attach_limits(&context).is_ok())
    }

    /// The category of the first filter that rejects the node, or `None` if the pod fits.
    pub(in crate::kubernetes) fn rejection_category(
        &self,
        spec: SpecIx,
        node: NodeIx,
    ) -> Option<NoPlaceReason> {
        Some(match self.run_filters(spec, node).err()? {
            Rejection::Spread(_) => NoPlaceReason::Spread,
            Rejection::Affinity(_) | Rejection::AntiAffinity(_) => NoPlaceReason::Affinity,
            Rejection::VolumeMissing(_)
            | Rejection::VolumeInUse(_)
            | Rejection::VolumeLimit(_)
            | Rejection::VolumeTopology(_) => NoPlaceReason::Volume,
            Rejection::Port(_) => NoPlaceReason::Port,
            Rejection::Resource(_) => NoPlaceReason::InsufficientResources,
            _ => NoPlaceReason::NoMatchingNode,
        })
    }

    /// Whether a pod that is already on the node would pass the filters if it were scheduled last. Changes nothing.
    pub(in crate::kubernetes) fn still_fits(&mut self, spec: SpecIx, node: NodeIx) -> bool {
        let checkpoint = self.checkpoint();
        let fits = self.unplace(spec, node) && self.fits(spec, node);
        self.revert(checkpoint);
        fits
    }

    /// Whether the node's labels, taints, cordon and features allow the pod, whatever else runs on the node. The
    /// results are cached.
    pub fn passes_static_filters(&self, spec: SpecIx, node: NodeIx) -> bool {
        self.filter_context(spec, node).is_ok_and(|context| {
            context.spec.unsupported.is_none()
                && context.check_cordon_taints_and_labels().is_ok()
                && context.check_features().is_ok()
        })
    }

    /// Looks up the pod and the node, and counts one check.
    fn filter_context(&self, spec_ix: SpecIx, node_ix: NodeIx) -> Result<FilterContext<'_, 'a>, Rejection> {
        self.fit_checks.set(self.fit_checks.get() + 1);
        let spec = self.spec(spec_ix).ok_or(Rejection::UnknownSpec)?;
        let spec_info = self.spec_info(spec_ix).ok_or(Rejection::UnknownSpec)?;
        let node = self.get_node(node_ix).ok_or(Rejection::UnknownNode)?;
        Ok(FilterContext {
            cluster: self,
            spec,
            spec_ix,
            spec_info,
            node,
            node_ix,
            with_nominated: false,
            with_one_way_anti_affinity: true,
        })
    }

    fn run_filters(&self, spec: SpecIx, node: NodeIx) -> FilterResult {
        self.filter_context(spec, node)?.run()
    }
}

impl<'c> FilterContext<'c, '_> {
    /// Runs all filters. Like kube-scheduler, runs them twice if pods are nominated to the node: once with those pods,
    /// and once without, because an affinity must not rely on a pod that may never arrive.
    fn run(self) -> FilterResult {
        if self.node.nominations > 0 {
            FilterContext { with_nominated: true, ..self }.run_once()?;
        }
        self.run_once()
    }

    /// Runs the enabled filters in the order of kube-scheduler's default profile.
    fn run_once(&self) -> FilterResult {
        self.check_supported()?;
        volumes::check_none_missing(self)?;
        self.check_cordon_taints_and_labels()?;
        if self.is_enabled(Filter::NodePorts) {
            ports::check(self)?;
        }
        if self.is_enabled(Filter::NodeResourcesFit) {
            resources::check(self)?;
        }
        if self.is_enabled(Filter::VolumeRestrictions) {
            volumes::check_exclusive(self)?;
        }
        if self.is_enabled(Filter::NodeVolumeLimits) {
            volumes::check_attach_limits(self)?;
        }
        volumes::check_topology(self)?;
        if self.is_enabled(Filter::PodTopologySpread) {
            spread::check(self, &[])?;
        }
        if self.is_enabled(Filter::InterPodAffinity) {
            affinity::check(self)?;
        }
        self.check_features()
    }

    /// Rejects every node for a pod with a requirement that Ostler cannot evaluate.
    fn check_supported(&self) -> FilterResult {
        if self.spec.unsupported.is_some() { Err(Rejection::UnsupportedSpec) } else { Ok(()) }
    }

    /// The filters NodeUnschedulable, TaintToleration and NodeAffinity.
    fn check_cordon_taints_and_labels(&self) -> FilterResult {
        let results = self.cluster.static_filters.results(self.spec_info.constraint_class, self.node);
        if self.is_enabled(Filter::NodeUnschedulable) && !results.is_schedulable() {
            return Err(Rejection::Unschedulable);
        }
        if self.is_enabled(Filter::TaintToleration) && !results.tolerates_taints() {
            return Err(Rejection::Taint);
        }
        if self.is_enabled(Filter::NodeAffinity) && !results.matches_node_affinity() {
            return Err(Rejection::NodeAffinity);
        }
        Ok(())
    }

    /// The filter NodeDeclaredFeatures.
    fn check_features(&self) -> FilterResult {
        let results = self.cluster.static_filters.results(self.spec_info.constraint_class, self.node);
        if self.is_enabled(Filter::NodeDeclaredFeatures) && !results.has_features() {
            return Err(Rejection::Feature);
        }
        Ok(())
    }

    fn is_enabled(&self, filter: Filter) -> bool {
        self.cluster.is_enabled(filter)
    }

    /// The node's domain under a topology key, or [`NO_DOMAIN`](super::cluster::NO_DOMAIN) if it lacks the label.
    fn domain(&self, key: u32) -> u32 {
        self.cluster.topology.domain(self.node_ix.0 as usize, key)
    }

    /// The pods of equal or higher priority that are nominated to the node. Empty unless `with_nominated` is set.
    fn nominated(&self) -> impl Iterator<Item = (SpecIx, &'c SpecInfo)> + use<'c, '_> {
        let cluster = self.cluster;
        let node = self.node_ix;
        let priority = self.spec.priority;
        let nominations = if self.with_nominated { cluster.nominations() } else { &[] };
        nominations
            .iter()
            .filter(move |nomination| nomination.active && nomination.node == node)
            .filter(move |nomination| {
                cluster.spec(nomination.spec).is_some_and(|spec| spec.priority >= priority)
            })
            .filter_map(move |nomination| Some((nomination.spec, cluster.spec_info(nomination.spec)?)))
    }
}
