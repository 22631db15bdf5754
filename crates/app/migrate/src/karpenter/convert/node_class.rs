//! What a node class says about the disk, the pods and the kubelet of its nodes.

use super::Source;
use super::kubelet::{Converted, convert};
use ostler_catalogue::{DISK, Kubelet};
use ostler_kube_client::fields::{name, text};
use ostler_model::kube::quantity::quantity;
use serde_json::{Map, Value, json};

const GIB: f64 = (1 << 30) as f64;

fn spec<'o>(source: &Source<'_>, objects: &'o [Value]) -> Option<&'o Value> {
    let wanted = source.at("/spec/template/spec/nodeClassRef");
    let is_it = |object: &&Value| object["kind"] == wanted["kind"] && wanted["name"] == name(object);
    objects.iter().find(is_it).map(|object| &object["spec"])
}

pub(super) fn has_reservations(source: &Source<'_>, objects: &[Value]) -> bool {
    spec(source, objects).is_some_and(|spec| !spec["capacityReservationSelectorTerms"][0].is_null())
}

pub(super) fn kubelet(source: &Source<'_>, objects: &[Value]) -> Kubelet {
    let Some(spec) = spec(source, objects) else { return Kubelet::default() };
    convert(&spec["kubelet"], &family(spec)).kubelet
}

/// Sets `resources`, `local_disks` and `kubelet` of a pool from its node class, if that is in `objects`.
pub(super) fn apply(source: &mut Source<'_>, objects: &[Value], pool: &mut Value) {
    let wanted = source.at("/spec/template/spec/nodeClassRef");
    let (kind, class) = (text(&wanted["kind"]), text(&wanted["name"]));
    let Some(spec) = spec(source, objects) else {
        return source.note(&format!(
            "{kind} {class} was not found, so the default disk and pod limit are assumed. If it has others, set `resources` of the pool"
        ));
    };
    let is_windows = family(spec).starts_with("windows");
    let (bytes, pods) = match &*kind {
        "EC2NodeClass" => (ec2_disk(spec), spec["kubelet"]["maxPods"].as_u64().or(is_windows.then_some(110))),
        "AKSNodeClass" => {
            (Some(spec["osDiskSizeGB"].as_f64().unwrap_or(128.0) * 1e9), spec["maxPods"].as_u64())
        }
        _ => (size(&spec["ephemeralStorage"]["size"]), None),
    };
    let Converted { kubelet, section, left_out } = convert(&spec["kubelet"], &family(spec));

    let mut resources = Map::new();
    let usable = bytes.map(|bytes| kubelet.usable_disk(bytes as u64) >> 20);
    resources.extend(usable.map(|mebibytes| match mebibytes % 1024 {
        0 => (DISK.to_owned(), json!(format!("{}Gi", mebibytes / 1024))),
        _ => (DISK.to_owned(), json!(format!("{mebibytes}Mi"))),
    }));
    resources.extend(pods.map(|pods| ("pods".to_owned(), pods.into())));
    if !resources.is_empty() {
        pool["resources"] = resources.into();
    }
    if spec["instanceStorePolicy"] == "RAID0" {
        pool["local_disks"] = true.into();
    }
    if !section.is_null() {
        pool["kubelet"] = section;
    }
    if !left_out.is_empty() {
        source.note(&format!(
            "{kind} {class} sets {} of the kubelet to something other than a plain quantity. Ostler learns \
             the effect from the pool's first nodes",
            left_out.join(", ")
        ));
    }
}

fn size(value: &Value) -> Option<f64> {
    quantity(DISK, value.as_str()?).ok()
}

/// The family of its images in lower case, such as `al2023`.
fn family(spec: &Value) -> String {
    let aliases =
        spec["amiSelectorTerms"].as_array().into_iter().flatten().filter_map(|term| term["alias"].as_str());
    let named = spec["amiFamily"].as_str().into_iter().chain(aliases).next().unwrap_or("custom");
    named.split('@').next().unwrap_or_default().to_lowercase()
}

/// The size of the volume on which the kubelet keeps its data; `None` if that is the usual one.
fn ec2_disk(spec: &Value) -> Option<f64> {
    let (family, volumes) =
        (family(spec), spec["blockDeviceMappings"].as_array().map_or(&[][..], Vec::as_slice));
    let named = |device: &str| volumes.iter().find(|volume| volume["deviceName"] == device);
    let (volume, usual) = match &*family {
        "custom" => (volumes.last(), None),
        "bottlerocket" => (named("/dev/xvdb"), None),
        windows if windows.starts_with("windows") => (named("/dev/sda1"), Some(50.0 * GIB)),
        _ => (named("/dev/xvda"), None),
    };
    let root = volumes.iter().find(|volume| volume["rootVolume"] == true);
    root.into_iter().chain(volume).find_map(|volume| size(&volume["ebs"]["volumeSize"])).or(usual)
}
