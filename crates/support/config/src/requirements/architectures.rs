//! Warns of pools that may launch amd64 and arm64 machines without saying so. Arm types are often the cheapest, and the
//! scheduler does not know for which architecture an image was built.

use crate::configuration::OfferingConfig;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use ostler_catalogue::{Label, PricedType, Requirement, listed};
use ostler_model::kube::ARCH;

/// A label whose key has one of these endings is taken to decide the architecture.
const DECIDING_KEYS: [&str; 5] =
    ["/arch", "/instance-type", "/instance-family", "/instance-cpu-manufacturer", "/sku-name"];

/// For a pool with `requirements`, which expand to `offerings`.
pub(crate) fn check_requirements(requirements: &[Requirement], offerings: &[PricedType], at: &Cursor<'_>) {
    if listed(requirements, ARCH).is_some() {
        return;
    }
    let (Some(amd), Some(arm)) = (first_type(offerings, "amd64"), first_type(offerings, "arm64")) else {
        return;
    };

    let message = format!(
        "{at} allow both amd64 ({amd}) and arm64 ({arm}), so an image that is built for only one of them can crash"
    );
    let hint = format!(
        "add `{{key: {ARCH}, operator: In, values: [amd64]}}`, or list both if all your images run on both"
    );
    at.warning(Code::TwoArchitectures, message, hint);
}

fn first_type<'o>(offerings: &'o [PricedType], architecture: &str) -> Option<&'o str> {
    let wanted = Label::Is(architecture.to_owned());
    offerings.iter().find(|one| one.machine.label(ARCH) == wanted).map(|one| &*one.machine.name)
}

/// For a pool of Karpenter that describes its machines itself.
pub(crate) fn check_node_claims(offerings: &[OfferingConfig], at: &Cursor<'_>) {
    if offerings.iter().all(has_one_architecture) {
        return;
    }

    let message = format!(
        "{at} names no instance type and no architecture, so Karpenter may launch both amd64 and arm64, and an image \
         that is built for only one of them can crash"
    );
    at.warning(Code::TwoArchitectures, message, format!("add the label `{ARCH}: amd64`, or `arm64`"));
}

fn has_one_architecture(OfferingConfig { offering, template, .. }: &OfferingConfig) -> bool {
    let labels = offering.labels.keys().map(|key| &**key);
    let requirements = template["requirements"].as_array().into_iter().flatten();
    let required = requirements.filter(|one| one["operator"] == "In").filter_map(|one| one["key"].as_str());

    !offering.instance_type.is_empty()
        || labels.chain(required).any(|key| DECIDING_KEYS.iter().any(|end| key.ends_with(end)))
}
