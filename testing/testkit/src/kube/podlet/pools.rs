//! The kubelet of nodes that an autoscaler creates.

use super::{HEARTBEAT, LOOK_EVERY, World};
use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt;
use kube::api::{Api, ListParams, Patch, PatchParams};
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Instant;

impl World {
    /// Makes each new node of a pool ready, and keeps it so.
    pub(super) async fn serve_pools(&self) {
        let nodes: Api<Node> = Api::all(self.client.clone());
        let mut heard: BTreeMap<String, Instant> = BTreeMap::new();
        loop {
            for machine in self.machines.iter().filter(|machine| machine.is_pool) {
                let listed = nodes.list_metadata(&ListParams::default().labels(&machine.name)).await;
                for name in listed.iter().flatten().map(ResourceExt::name_any) {
                    if heard.get(&name).is_some_and(|at| at.elapsed() < HEARTBEAT) {
                        continue;
                    }
                    let now = k8s_openapi::jiff::Timestamp::now().to_string();
                    let mut ready = json!({"type": "Ready", "status": "True", "reason": "Podlet", "lastHeartbeatTime": now});
                    if !heard.contains_key(&name) {
                        ready["lastTransitionTime"] = now.into();
                    }
                    self.pooled.lock().insert(name.clone(), machine.clone());
                    let status = Patch::Strategic(json!({"status": {"conditions": [ready]}}));
                    if nodes.patch_status(&name, &PatchParams::default(), &status).await.is_ok() {
                        heard.insert(name, Instant::now());
                    }
                }
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}
