//! The kubelet settings of a node class as the `kubelet` of a pool.

use crate::common::convert::number;
use ostler_catalogue::{DISK, Kubelet, Reserved, Threshold};
use ostler_kube_client::fields::text;
use ostler_model::kube::quantity::quantity;
use serde_json::Value;

/// What changes a node's allocatable resources. Soft eviction thresholds do not.
#[derive(Default)]
pub(super) struct Converted {
    pub(super) kubelet: Kubelet,
    /// The same as the section of a pool, or `null` if nothing is set.
    pub(super) section: Value,
    /// The settings whose values are not plain quantities, such as expressions.
    pub(super) left_out: Vec<String>,
}

/// `family` is the family of the node class's images.
pub(super) fn convert(settings: &Value, family: &str) -> Converted {
    let mut converted = Converted::default();
    converted.kubelet = Kubelet {
        kube_reserved: converted.add_reservation(settings, "kubeReserved", "kube_reserved"),
        system_reserved: converted.add_reservation(settings, "systemReserved", "system_reserved"),
        memory_available: converted.add_threshold(settings, "memory.available", "eviction_memory"),
        nodefs_available: converted.add_threshold(settings, "nodefs.available", "eviction_disk"),
        pods_per_core: 0,
    };

    // Bottlerocket has no such setting, so Karpenter ignores it there.
    if let Some(pods) = settings["podsPerCore"].as_u64().and_then(|pods| u16::try_from(pods).ok())
        && family != "bottlerocket"
    {
        converted.kubelet.pods_per_core = pods.into();
        converted.section["pods_per_core"] = pods.into();
    }
    if settings["maxPods"].is_string() {
        converted.left_out.push("maxPods".to_owned());
    }
    converted
}

impl Converted {
    fn add_reservation(&mut self, settings: &Value, theirs: &str, ours: &str) -> Reserved {
        let mut reserved = Reserved::default();
        for resource in ["cpu", "memory", DISK] {
            let Some(written) = settings[theirs].get(resource).map(text) else { continue };
            let Ok(amount) = quantity(resource, &written) else {
                self.left_out.push(format!("{theirs}.{resource}"));
                continue;
            };

            reserved.set(resource, amount);
            self.section[ours][resource] = number(&written);
        }
        reserved
    }

    fn add_threshold(&mut self, settings: &Value, signal: &str, ours: &str) -> Option<Threshold> {
        let written = text(settings["evictionHard"].get(signal)?);
        let threshold = Threshold::read(&written);
        match threshold {
            Some(_) => self.section[ours] = written.into(),
            None => self.left_out.push(format!("evictionHard.{signal}")),
        }
        threshold
    }
}
