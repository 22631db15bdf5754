//! Nodes that Cluster API creates.

use crate::kubernetes::KubeConnection;
use crate::reader::settings::settings;

settings! {
    /// Scales MachineDeployments and MachineSets of Cluster API. `docs/providers/cluster-api.md` shows how.
    struct ClusterApiConfig("providers.NAME (type: cluster-api)") {
        /// How to reach the API server of the management cluster.
        connection: KubeConnection = flat;
        /// The namespace of the machines.
        namespace: Option<String> = ("the one of the context, or of Ostler's own pod");
        /// Use only MachineDeployments and MachineSets of this cluster.
        cluster: Option<String> = ("all clusters in the namespace");
        /// The API group. OpenShift's is `machine.openshift.io`.
        api_group: String = "cluster.x-k8s.io";
        /// Marks the machines of this Ostler.
        site: String = ("the provider's name");
    }

    /// Which machines belong to the pool. Without any setting, it is the MachineDeployment with the pool's name.
    struct ClusterApiTemplate("workloads.NAME.pools.POOL.template (provider type: cluster-api)") {
        /// The name of a MachineDeployment.
        machine_deployment: Option<String> = ("the pool's name");
        /// The name of a MachineSet.
        machine_set: Option<String> = ("none");
        /// Labels that only one MachineDeployment has, such as `tier=general`.
        selector: Option<String> = ("none");
    }
}
