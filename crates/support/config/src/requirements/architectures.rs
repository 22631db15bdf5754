//! Warns about pools that may launch both amd64 and arm64 machines without listing either. Arm types are often the
//! cheapest, and kube-scheduler does not know for which architecture an image was built, so pods could crash on them.

use crate::configuration::OfferingConfig;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use ostler_catalogue::{Label, PricedType, Requirement, listed_values};
use ostler_model::kube::ARCH;

/// A label whose key ends with one of these is assumed to determine the architecture.
const ARCHITECTURE_KEY_SUFFIXES: [&str; 5] =
    ["/arch", "/instance-type", "/instance-family", "/instance-cpu-manufacturer", "/sku-name"];

/// Checks a pool with `requirements`. `offerings` are the instance types that meet them.
pub(crate) fn check_requirements(
    requirements: &[Requirement],
    offerings: &[PricedType],
    cursor: &Cursor<'_>,
) {
    if listed_values(requirements, ARCH).is_some() {
        return;
    }
    let Some(amd) = first_type(offerings, "amd64") else { return };
    let Some(arm) = first_type(offerings, "arm64") else { return };

    let message = format!(
        "{cursor} allow both amd64 ({amd}) and arm64 ({arm}), so an image that is built for only one of them can crash"
    );
    let hint = format!(
        "add `{{key: {ARCH}, operator: In, values: [amd64]}}`, or list both if all your images run on both"
    );
    cursor.warning(Code::TwoArchitectures, message, hint);
}

/// The name of the first instance type with this architecture.
fn first_type<'o>(offerings: &'o [PricedType], architecture: &str) -> Option<&'o str> {
    let label = Label::Is(architecture.to_owned());
    offerings
        .iter()
        .find(|offering| offering.machine.label(ARCH) == label)
        .map(|offering| &*offering.machine.name)
}

/// Checks a pool of the `nodeclaims` provider that has no `requirements`, so that Karpenter chooses its instance types.
pub(crate) fn check_node_claims(offerings: &[OfferingConfig], cursor: &Cursor<'_>) {
    if offerings.iter().all(has_one_architecture) {
        return;
    }

    let message = format!(
        "{cursor} names no instance type and no architecture, so Karpenter may launch both amd64 and arm64, and an image \
         that is built for only one of them can crash"
    );
    cursor.warning(Code::TwoArchitectures, message, format!("add the label `{ARCH}: amd64`, or `arm64`"));
}

/// Whether the instance type, a label or a requirement in the template determines the architecture of an offering (one
/// kind of machine of the pool).
fn has_one_architecture(OfferingConfig { offering, template, .. }: &OfferingConfig) -> bool {
    let label_keys = offering.labels.keys().map(|key| &**key);
    let requirements = template["requirements"].as_array().into_iter().flatten();
    let required_keys = requirements
        .filter(|requirement| requirement["operator"] == "In")
        .filter_map(|requirement| requirement["key"].as_str());

    !offering.instance_type.is_empty()
        || label_keys
            .chain(required_keys)
            .any(|key| ARCHITECTURE_KEY_SUFFIXES.iter().any(|suffix| key.ends_with(suffix)))
}
