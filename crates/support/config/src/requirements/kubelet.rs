//! The `kubelet` section of a pool with `requirements`. Its reservations and eviction thresholds are subtracted from
//! the capacity of each instance type to predict the allocatable resources of its nodes.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::{Settings, settings};
use crate::reader::value::{NodeResources, Text, text_values};
use ostler_catalogue::{DISK, Kubelet, Reserved, Threshold};
use serde_json::{Value as Json, json};

settings! {
    /// The resources that the kubelet reserves, which pods cannot use. This section describes the nodes, and does not
    /// configure them.
    struct KubeletSettings("workloads.NAME.pools.POOL.kubelet") {
        /// The kubelet's `kubeReserved`: `cpu`, `memory` and `ephemeral-storage`.
        kube_reserved: NodeResources = ("the defaults of the instance type");
        /// The kubelet's `systemReserved`, with the same keys as `kube_reserved`.
        system_reserved: NodeResources = ("none");
        /// `memory.available` in the kubelet's `evictionHard`, as a quantity or a percentage.
        eviction_memory: Option<Threshold> = ("100Mi");
        /// `nodefs.available` in the kubelet's `evictionHard`, as a quantity or a percentage.
        eviction_disk: Option<Threshold> = ("10%");
        /// The kubelet's `podsPerCore`. 0 means no limit.
        pods_per_core: u32 = 0;
    }
}

text_values! { Threshold }

impl Text for Threshold {
    const NAME: &'static str = "eviction threshold";
    const EXAMPLE: &'static str = "5%";
    const SCHEMA: fn() -> Json = || json!({ "type": ["string", "integer"] });
    fn parse(text: &str) -> Option<Self> {
        Self::parse(text)
    }
}

/// Reads and validates a `kubelet` section.
pub(super) fn read(cursor: &Cursor<'_>) -> Kubelet {
    let settings = <KubeletSettings as Settings>::read(cursor);
    Kubelet {
        kube_reserved: read_reserved(&settings.kube_reserved, &cursor.key("kube_reserved")),
        system_reserved: read_reserved(&settings.system_reserved, &cursor.key("system_reserved")),
        memory_available: settings.eviction_memory,
        nodefs_available: settings.eviction_disk,
        pods_per_core: settings.pods_per_core,
    }
}

/// Converts `kube_reserved` or `system_reserved`, and reports the resources that the kubelet cannot reserve.
fn read_reserved(NodeResources(amounts): &NodeResources, cursor: &Cursor<'_>) -> Reserved {
    let mut reserved = Reserved::default();
    for (name, amount) in &amounts.0 {
        if !reserved.set(name, amount.to_f64()) {
            let cursor = cursor.key(name);
            let message = format!("{cursor}: the kubelet cannot reserve this resource");
            cursor.error(Code::UnknownChoice, message, format!("use `cpu`, `memory` or `{DISK}`"));
        }
    }
    reserved
}
