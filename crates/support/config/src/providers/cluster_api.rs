//! The settings of the `cluster-api` provider, which scales the MachineDeployments and MachineSets of Cluster API.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use super::interface::{ListingProperties, PoolTemplate, ProviderSettings};
use crate::kubernetes::KubeConnection;
use crate::reader::settings::settings;
use ostler_model::ProviderId;
use serde::Deserialize;
use std::path::Path;

settings! {
    /// Scales MachineDeployments and MachineSets of Cluster API. `docs/providers/cluster-api.md` shows how.
    struct ClusterApiConfig("providers.NAME (type: cluster-api)") {
        /// How to reach the API server of the management cluster.
        connection: KubeConnection = flat;
        /// The namespace of the machines.
        namespace: Option<String> = ("the one of the context, or of Ostler's own pod");
        /// Use only MachineDeployments and MachineSets of this cluster.
        cluster: Option<String> = ("all clusters in the namespace");
        /// The API group of the Cluster API objects. OpenShift's is `machine.openshift.io`.
        api_group: String = "cluster.x-k8s.io";
        /// Identifies the machines of this Ostler installation, in an annotation.
        site: String = ("the provider's name");
    }

    /// Which machines belong to the pool. Without any setting, it is the MachineDeployment with the pool's name.
    #[derive(Default, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    struct ClusterApiTemplate("workloads.NAME.pools.POOL.template (provider type: cluster-api)") {
        /// The name of the MachineDeployment to scale.
        machine_deployment: Option<String> = ("the pool's name");
        /// The name of the MachineSet to scale.
        machine_set: Option<String> = ("none");
        /// A label selector that matches exactly one MachineDeployment or MachineSet, such as `tier=general`.
        selector: Option<String> = ("none");
    }
}

/// The identity of a provider determines which machines it lists, and must not change while it has any. `site` is the
/// name that distinguishes this installation of Ostler from others.
impl ProviderSettings for ClusterApiConfig {
    fn site_mut(&mut self) -> Option<&mut String> {
        Some(&mut self.site)
    }

    fn identity(&self, _: &ProviderId) -> String {
        format!("cluster-api {} {:?} {:?}", self.site, self.namespace, self.connection)
    }

    fn stored_identity(&self, _: &ProviderId, _: &Path) -> String {
        "`type: cluster-api`".to_owned()
    }

    fn listing_properties(&self) -> ListingProperties {
        // A machine is found through its MachineDeployment or MachineSet, so only while a pool names that object.
        ListingProperties { are_found_by_pool: true, ..ListingProperties::KUBERNETES }
    }

    fn check_template(&self, pool: &PoolTemplate<'_>) {
        pool.template.check_section::<ClusterApiTemplate>();
    }
}
