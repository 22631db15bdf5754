//! Warns operators about groups of failed launches: which offerings (kinds of machine of a pool) are suspected of the
//! same fault, which of them have failed, and when they will be tried again.

use super::{LaunchFault, Suspect};
use crate::attempts::attributes::{Attribute, Attributes};
use crate::draft::Draft;
use crate::plan::Subject;
use crate::reason::Reason;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_model::FailureScope;

/// The most failed offerings that a warning lists by name.
const EXAMPLES_MAX: usize = 3;

/// Adds a warning for each [`Suspect`] (a group of related failures) that has failed repeatedly, and still restricts
/// launches.
pub(crate) fn warn_about_suspects(draft: &mut Draft<'_>) {
    let policy = &draft.snapshot.policy;
    let now = draft.snapshot.now;
    let mut warnings = Vec::new();
    for suspect in &draft.memory.attempts.suspects {
        // The refusals and crashes of a single offering already show in that offering's row of the report. A *widened*
        // suspect spans several offerings.
        let needs_warning =
            suspect.is_widened() || matches!(suspect.fault, LaunchFault::Late | LaunchFault::Unusable);
        let is_configured = suspect.failed.iter().any(|attempt| draft.offering(&attempt.offering).is_some());
        let retry_at = suspect.retry_at(policy);
        let restricted_until = retry_at.max(suspect.avoided_until(policy));
        if !needs_warning || !is_configured || suspect.total_failures < 2 || now >= restricted_until {
            continue;
        }

        let is_backing_off = now < retry_at;
        let newest_failures = suspect.failed.iter().rev().take(EXAMPLES_MAX);
        let reason = Reason::LaunchesFail {
            suspect: describe(draft, suspect),
            fault: suspect.fault,
            failures: suspect.total_failures,
            latest: newest_failures.map(|attempt| attempt.offering.clone()).collect(),
            retry_at: if is_backing_off { Some(retry_at) } else { None },
            last_resort_until: if is_backing_off { None } else { Some(restricted_until) },
        };
        warnings.push((Subject::Pool(suspect.pool.as_str().into()), reason));
    }
    for (subject, reason) in warnings {
        draft.warn(subject, reason);
    }
}

/// Formats the suspected offerings as a selector, such as `general{family=c6g, zone=a|b}`. The result is the offering's
/// id if only one has failed, and the pool's name if the whole pool is suspected.
fn describe(draft: &Draft<'_>, suspect: &Suspect) -> String {
    if let [only] = &suspect.failed[..] {
        return only.offering.as_str().into();
    }

    let evidence = suspect.evidence(&suspect.failed);
    let of_pool = draft.snapshot.offerings.iter().filter(|offering| offering.pool.name == suspect.pool);
    let mut covered: Vec<Attributes> = of_pool.map(Attributes::from_offering).collect();
    let mut terms = Vec::new();
    for attribute in evidence.blamed_attributes() {
        // An attribute that rules out no further offering would only make the selector longer.
        let count_before = covered.len();
        covered.retain(|offering| evidence.any_failure_shares(attribute, offering));
        if covered.len() < count_before {
            terms.push(selector_term(attribute, &evidence.failed));
        }
    }

    if terms.is_empty() {
        suspect.pool.as_str().into()
    } else {
        format!("{}{{{}}}", suspect.pool, terms.join(", "))
    }
}

/// Formats the values that the failed offerings have for one attribute, such as `zone=a|b`.
fn selector_term(attribute: Attribute, failed: &[&Attributes]) -> String {
    match attribute {
        Attribute::Size => {
            let fewest_cpus = failed.iter().map(|attributes| attributes.cpus).min().unwrap_or_default();
            format!("cpu>={fewest_cpus}")
        }
        Attribute::Accelerators => "accelerators".into(),
        Attribute::Architecture | Attribute::Platform => {
            format_values("arch", failed, |attributes| if attributes.is_arm { "arm64" } else { "amd64" })
        }
        Attribute::CapacityType => {
            format_values("capacity-type", failed, |attributes| &attributes.capacity_type)
        }
        Attribute::Category => {
            format_values("category", failed, |attributes| FailureScope::category(&attributes.instance_type))
        }
        Attribute::Family => format_values("family", failed, Attributes::family),
        Attribute::InstanceType => format_values("type", failed, |attributes| &attributes.instance_type),
        Attribute::Zone => format_values("zone", failed, |attributes| &attributes.zone),
    }
}

/// Formats `name=a|b`, with the distinct values in sorted order.
fn format_values(name: &str, failed: &[&Attributes], value_of: fn(&Attributes) -> &str) -> String {
    let values: BTreeSet<&str> = failed.iter().map(|attributes| value_of(attributes)).collect();
    format!("{name}={}", Vec::from_iter(values).join("|"))
}
