//! Converts the `kubelet` settings of a Karpenter node class to the `kubelet` section of a pool.

use crate::common::convert::number;
use ostler_catalogue::{DISK, Kubelet, Reserved, Threshold};
use ostler_kube_client::fields::text;
use ostler_model::kube::quantity::parse_amount;
use serde_json::Value;

/// The kubelet settings that reduce a node's allocatable resources. Soft eviction thresholds do not, and are ignored.
#[derive(Default)]
pub(super) struct KubeletConversion {
    pub(super) kubelet: Kubelet,
    /// The same settings as the `kubelet` section of a pool, or `null` if none is set.
    pub(super) section: Value,
    /// The names of the settings that are skipped because their values are not plain quantities, such as expressions.
    pub(super) left_out: Vec<String>,
}

/// Converts `spec.kubelet` of a node class. `family` is the class's AMI family in lower case.
pub(super) fn convert(settings: &Value, family: &str) -> KubeletConversion {
    let mut converted = KubeletConversion::default();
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

impl KubeletConversion {
    /// Converts the reservation in the kubelet's `field`, and writes it to the pool's `setting`.
    fn add_reservation(&mut self, settings: &Value, field: &str, setting: &str) -> Reserved {
        let mut reserved = Reserved::default();
        for resource in ["cpu", "memory", DISK] {
            let Some(written) = settings[field].get(resource).map(text) else { continue };
            let Ok(amount) = parse_amount(resource, &written) else {
                self.left_out.push(format!("{field}.{resource}"));
                continue;
            };

            reserved.set(resource, amount);
            self.section[setting][resource] = number(&written);
        }
        reserved
    }

    /// Converts the hard eviction threshold for `signal`, and writes it to the pool's `setting`.
    fn add_threshold(&mut self, settings: &Value, signal: &str, setting: &str) -> Option<Threshold> {
        let written = text(settings["evictionHard"].get(signal)?);
        let threshold = Threshold::parse(&written);
        match threshold {
            Some(_) => self.section[setting] = written.into(),
            None => self.left_out.push(format!("evictionHard.{signal}")),
        }
        threshold
    }
}
