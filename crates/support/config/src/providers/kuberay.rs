//! The settings of the `kuberay` provider, which scales the worker groups of a RayCluster.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use super::interface::{ListingProperties, ProviderSettings};
use crate::kubernetes::KubeConnection;
use crate::reader::settings::settings;
use crate::reader::value::OrNever;
use ostler_model::ProviderId;
use serde_json::Value as Json;
use std::path::Path;

settings! {
    /// Scales the worker groups of a RayCluster. The KubeRay operator creates and deletes the pods. Each pool is the
    /// worker group with the same name.
    struct KubeRayConfig("providers.NAME (type: kuberay)") {
        /// The name of the RayCluster.
        cluster: String = required;
        /// The namespace of the RayCluster.
        namespace: String = "default";
        /// How long a pod may wait for a node. After that, Ostler deletes it and tries other pools first. Allow enough
        /// time for nodes to be added.
        give_up_after: OrNever = "5min";
        /// Annotate the head pod, and worker pods that may be busy, so that node autoscalers do not remove their nodes.
        /// `false` removes these annotations.
        mark_busy: bool = true;
        /// How long a worker must have been idle before the annotations of `mark_busy` are removed.
        unmark_after: OrNever = "1min";
        /// How to reach the API server.
        connection: KubeConnection = flat;
    }
}

impl ProviderSettings for KubeRayConfig {
    fn site_mut(&mut self) -> Option<&mut String> {
        // The pods belong to one RayCluster, so no `site` tag is needed to mark those of this installation.
        None
    }

    /// Determines which machines the provider lists. A reload must not change it while there are any.
    fn identity(&self, _: &ProviderId) -> String {
        format!("kuberay {}/{} {:?}", self.namespace, self.cluster, self.connection)
    }

    /// The part of the identity that must also stay the same across restarts.
    fn stored_identity(&self, _: &ProviderId, _: &Path) -> String {
        "`type: kuberay`".to_owned()
    }

    fn listing_properties(&self) -> ListingProperties {
        ListingProperties::KUBERNETES
    }

    fn launch_hash_input(&self, _: Json) -> Json {
        // A machine is outdated if its launch hash has changed. The RayCluster defines the pods of a worker group, so
        // no setting here goes into that hash.
        Json::Null
    }
}
