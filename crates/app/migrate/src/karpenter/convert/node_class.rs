//! Converts the settings of a Karpenter node class that affect a node's allocatable resources: the disk, the pod limit
//! and the kubelet's reservations.

use super::Source;
use super::kubelet::{KubeletConversion, convert};
use ostler_catalogue::{DISK, Kubelet};
use ostler_kube_client::fields::{name, text};
use ostler_model::kube::quantity::parse_amount;
use serde_json::{Map, Value};

const GIB: f64 = (1 << 30) as f64;

/// The `spec` of the NodePool's node class, if that is among the objects.
fn spec<'o>(source: &Source<'_>, objects: &'o [Value]) -> Option<&'o Value> {
    let reference = source.at("/spec/template/spec/nodeClassRef");
    let class = objects
        .iter()
        .find(|object| object["kind"] == reference["kind"] && reference["name"] == name(object))?;
    Some(&class["spec"])
}

/// Whether the node class selects any capacity reservations.
pub(super) fn has_reservations(source: &Source<'_>, objects: &[Value]) -> bool {
    spec(source, objects).is_some_and(|spec| !spec["capacityReservationSelectorTerms"][0].is_null())
}

/// The kubelet settings of the node class, or the defaults if it is not among the objects.
pub(super) fn kubelet(source: &Source<'_>, objects: &[Value]) -> Kubelet {
    let Some(spec) = spec(source, objects) else { return Kubelet::default() };
    convert(&spec["kubelet"], &ami_family(spec)).kubelet
}

/// Sets `resources`, `local_disks` and `kubelet` of a pool from its node class, if that is in `objects`.
pub(super) fn apply(source: &mut Source<'_>, objects: &[Value], pool: &mut Value) {
    let reference = source.at("/spec/template/spec/nodeClassRef");
    let kind = text(&reference["kind"]);
    let class = text(&reference["name"]);
    let Some(spec) = spec(source, objects) else {
        return source.note(&format!(
            "{kind} {class} was not found, so the default disk and pod limit are assumed. If it has others, set `resources` of the pool"
        ));
    };

    let disk_bytes = match &*kind {
        "EC2NodeClass" => ec2_disk_bytes(spec),
        // An AKSNodeClass has a disk of 128 GB by default.
        "AKSNodeClass" => Some(spec["osDiskSizeGB"].as_f64().unwrap_or(128.0) * 1e9),
        _ => parse_size(&spec["ephemeralStorage"]["size"]),
    };
    let max_pods = match &*kind {
        "EC2NodeClass" => ec2_max_pods(spec),
        "AKSNodeClass" => spec["maxPods"].as_u64(),
        _ => None,
    };
    let KubeletConversion { kubelet, section, left_out } = convert(&spec["kubelet"], &ami_family(spec));

    let mut resources = Map::new();
    if let Some(disk_bytes) = disk_bytes {
        let mebibytes = kubelet.usable_disk(disk_bytes as u64) >> 20;
        let usable = match mebibytes % 1024 {
            0 => format!("{}Gi", mebibytes / 1024),
            _ => format!("{mebibytes}Mi"),
        };
        resources.insert(DISK.to_owned(), usable.into());
    }
    if let Some(max_pods) = max_pods {
        resources.insert("pods".to_owned(), max_pods.into());
    }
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

/// Parses a disk size such as `100Gi` into bytes.
fn parse_size(value: &Value) -> Option<f64> {
    parse_amount(DISK, value.as_str()?).ok()
}

/// The AMI family of an EC2NodeClass in lower case, such as `al2023`. It is `custom` if the class names none.
fn ami_family(spec: &Value) -> String {
    let aliases =
        spec["amiSelectorTerms"].as_array().into_iter().flatten().filter_map(|term| term["alias"].as_str());
    let named = spec["amiFamily"].as_str().into_iter().chain(aliases).next().unwrap_or("custom");
    named.split('@').next().unwrap_or_default().to_lowercase()
}

/// The pod limit of an EC2NodeClass. `None` if it depends on the instance type.
fn ec2_max_pods(spec: &Value) -> Option<u64> {
    let default = if ami_family(spec).starts_with("windows") { Some(110) } else { None };
    spec["kubelet"]["maxPods"].as_u64().or(default)
}

/// The size in bytes of the volume on which the kubelet keeps its data. `None` if Ostler's default size applies.
fn ec2_disk_bytes(spec: &Value) -> Option<f64> {
    let volumes = spec["blockDeviceMappings"].as_array().map_or(&[][..], Vec::as_slice);
    let named = |device: &str| volumes.iter().find(|volume| volume["deviceName"] == device);

    // Each AMI family keeps the kubelet's data on its own device.
    let (volume, default_size) = match &*ami_family(spec) {
        "custom" => (volumes.last(), None),
        "bottlerocket" => (named("/dev/xvdb"), None),
        windows if windows.starts_with("windows") => (named("/dev/sda1"), Some(50.0 * GIB)),
        _ => (named("/dev/xvda"), None),
    };

    // A volume with `rootVolume` takes precedence over the AMI family's device.
    let root = volumes.iter().find(|volume| volume["rootVolume"] == true);
    root.into_iter()
        .chain(volume)
        .find_map(|volume| parse_size(&volume["ebs"]["volumeSize"]))
        .or(default_size)
}
