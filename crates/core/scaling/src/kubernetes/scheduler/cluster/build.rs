//! Builds a [`SimulatedCluster`] from a snapshot of the real cluster.

use super::columns::Columns;
use super::node::Node;
use super::spec_info::SpecTables;
use super::static_filters::StaticFilters;
use super::topology::Topology;
use super::{DisabledFilters, NodeIx, Nomination, SimulatedCluster};
use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;
use ostler_model::NodeId;
use ostler_model::kube::{Cluster, Filter, Pod, PodSpec};

impl<'a> SimulatedCluster<'a> {
    /// Indexes the cluster's specs and `extra_specs`, and then adds the cluster's nodes and pods.
    pub(super) fn build(
        cluster: &'a Cluster,
        disabled_filters: DisabledFilters,
        extra_specs: &'a [PodSpec],
    ) -> Self {
        let specs: Vec<&PodSpec> = cluster.specs.iter().chain(extra_specs).collect();
        let columns = Columns::new(&specs);
        let topology = Topology::new(&specs);
        let (static_filters, constraint_classes) = StaticFilters::new(&specs);
        let tables = SpecTables::new(&specs, &constraint_classes, &topology, &cluster.namespaces);

        // The order is reversed so that, of two nodes with the same name, the first one ends up in the map.
        let names =
            cluster.nodes.iter().enumerate().rev().map(|(index, node)| (node.id.clone(), index as u32));
        let by_name: BTreeMap<NodeId, u32> = names.collect();
        let bound_node = |pod: &Pod| by_name.get(pod.node.as_ref()?).copied().map(NodeIx);

        let mut simulated = Self {
            cluster,
            spec_infos: tables.spec_infos,
            disabled_filters,
            columns,
            topology,
            static_filters,
            spreads: tables.spreads,
            affinities: tables.affinities,
            anti_affinities: tables.anti_affinities,
            ports: tables.ports,
            volume_users: vec![0; tables.drivers.len()],
            drivers: tables.drivers,
            nodes: Vec::with_capacity(cluster.nodes.len()),
            bound_nodes: cluster.pods.iter().map(bound_node).collect(),
            by_name,
            free: Vec::new(),
            capacity: Vec::new(),
            nominations: Vec::new(),
            undo_log: Vec::new(),
            fit_checks: core::cell::Cell::new(0),
            specs,
        };
        simulated.mark_bin_packable_specs();
        for node in &cluster.nodes {
            let class = simulated.static_filters.register_node(node);
            simulated.push_node(Node::new(node, None, class));
        }
        simulated.add_bound_and_nominated_pods();
        simulated
    }

    /// Finds the specs that can be bin-packed, because only their requests and the static filters (those that check a
    /// node's labels, taints, cordon and features) decide where they fit. Constraints whose filter is disabled do not
    /// count.
    fn mark_bin_packable_specs(&mut self) {
        let checks_ports = self.is_enabled(Filter::NodePorts);
        let checks_spread = self.is_enabled(Filter::PodTopologySpread);
        let checks_affinity = self.is_enabled(Filter::InterPodAffinity);
        let checks_resources = self.is_enabled(Filter::NodeResourcesFit);

        for (info, spec) in self.spec_infos.iter_mut().zip(&self.specs) {
            // The anti-affinity of another pod constrains this pod too.
            let has_affinity = info.affinity.is_some()
                || !info.anti_affinity.is_empty()
                || !info.one_way_anti_affinity.is_empty()
                || !info.matched_anti_affinities.is_empty();
            let depends_on_other_pods = (checks_ports && !info.ports.is_empty())
                || (checks_spread && !info.spread.is_empty())
                || (checks_affinity && has_affinity);
            info.is_bin_packable = checks_resources
                && !depends_on_other_pods
                && spec.volumes.is_empty()
                && spec.unsupported.is_none();
        }
    }

    /// Puts every bound pod on its node, and records the nominations of pending pods.
    fn add_bound_and_nominated_pods(&mut self) {
        let cluster = self.cluster;
        for (index, pod) in (0..).zip(&cluster.pods) {
            let has_known_spec = pod.spec.index() < self.spec_infos.len();
            if !has_known_spec {
                continue;
            }

            if let Some(node) = self.bound_node(index) {
                self.push_bound_pod(pod.spec, node, pod.terminating);
            } else if let Some(name) = &pod.nominated
                && pod.is_pending()
                && let Some(node) = self.node_by_name(name.as_str())
            {
                self.nodes[node.index()].nominations += 1;
                self.nominations.push(Nomination { pod: index, spec: pod.spec, node, active: true });
            }
        }
    }
}
