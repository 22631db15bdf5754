//! The settings of a pool's kubelets that change what each instance type offers.

use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::{Settings, settings};
use crate::reader::value::{NodeResources, Text, texts};
use ostler_catalogue::{DISK, Kubelet, Reserved, Threshold};
use serde_json::{Value as Json, json};

settings! {
    /// What the kubelet keeps from pods. This describes the nodes, and does not configure them.
    struct KubeletSettings("workloads.NAME.pools.POOL.kubelet") {
        /// The kubelet's `kubeReserved`: `cpu`, `memory` and `ephemeral-storage`.
        kube_reserved: NodeResources = ("the defaults of the instance type");
        /// The kubelet's `systemReserved`, with the same keys.
        system_reserved: NodeResources = ("none");
        /// `memory.available` in the kubelet's `evictionHard`, as a quantity or a percentage.
        eviction_memory: Option<Threshold> = ("100Mi");
        /// `nodefs.available` in the kubelet's `evictionHard`, as a quantity or a percentage.
        eviction_disk: Option<Threshold> = ("10%");
        /// The kubelet's `podsPerCore`. 0 means no limit.
        pods_per_core: u32 = 0;
    }
}

texts! { Threshold }

impl Text for Threshold {
    const NAME: &'static str = "eviction threshold";
    const EXAMPLE: &'static str = "5%";
    const SCHEMA: fn() -> Json = || json!({ "type": ["string", "integer"] });
    fn parse(text: &str) -> Option<Self> {
        Self::read(text)
    }
}

pub(super) fn read(at: &Cursor<'_>) -> Kubelet {
    let settings = <KubeletSettings as Settings>::read(at);
    Kubelet {
        kube_reserved: reserved(&settings.kube_reserved, &at.key("kube_reserved")),
        system_reserved: reserved(&settings.system_reserved, &at.key("system_reserved")),
        memory_available: settings.eviction_memory,
        nodefs_available: settings.eviction_disk,
        pods_per_core: settings.pods_per_core,
    }
}

fn reserved(NodeResources(amounts): &NodeResources, at: &Cursor<'_>) -> Reserved {
    let mut reserved = Reserved::default();
    for (name, amount) in &amounts.0 {
        if !reserved.set(name, amount.to_f64()) {
            let at = at.key(name);
            let message = format!("{at}: the kubelet cannot reserve this resource");
            at.error(Code::UnknownChoice, message, format!("use `cpu`, `memory` or `{DISK}`"));
        }
    }
    reserved
}
