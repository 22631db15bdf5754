//! Tells operators what is suspected, on what evidence, and when it is tried again.

use super::{LaunchFault, Suspect};
use crate::attempts::attributes::{Attribute, Attributes};
use crate::draft::Draft;
use crate::plan::Subject;
use crate::reason::Reason;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// So many of the failed offerings are named.
const EXAMPLES: usize = 3;

/// The refusals and crashes of a single offering show in its own row of the report.
pub(crate) fn warn(draft: &mut Draft<'_>) {
    let (policy, now) = (&draft.snapshot.policy, draft.snapshot.now);
    let mut warnings = Vec::new();
    for suspect in &draft.memory.attempts.suspects {
        let has_no_row =
            suspect.is_wide() || matches!(suspect.fault, LaunchFault::Late | LaunchFault::Unusable);
        let retry_at = suspect.retry_at(policy);
        let until = retry_at.max(suspect.avoided_until(policy));
        let is_configured = suspect.failed.iter().any(|one| draft.offering(&one.offering).is_some());
        if !has_no_row || !is_configured || suspect.failures < 2 || now >= until {
            continue;
        }

        let reason = Reason::LaunchesFail {
            suspect: describe(draft, suspect),
            fault: suspect.fault,
            failures: suspect.failures,
            latest: suspect.failed.iter().rev().take(EXAMPLES).map(|one| one.offering.clone()).collect(),
            retry_at: (now < retry_at).then_some(retry_at),
            last_resort_until: (now >= retry_at).then_some(until),
        };
        warnings.push((Subject::Pool(suspect.pool.as_str().into()), reason));
    }
    for (subject, reason) in warnings {
        draft.warn(subject, reason);
    }
}

/// The suspect as a selector, such as `general{family=c6g, zone=a|b}`.
fn describe(draft: &Draft<'_>, suspect: &Suspect) -> String {
    if let [only] = &suspect.failed[..] {
        return only.offering.as_str().into();
    }

    let evidence = suspect.evidence(&suspect.failed);
    let of_pool = draft.snapshot.offerings.iter().filter(|offering| offering.pool.name == suspect.pool);
    let mut covered: Vec<Attributes> = of_pool.map(Attributes::of).collect();
    let mut terms = Vec::new();
    for attribute in evidence.blamed() {
        // An attribute that rules out no further offering would only make the name longer.
        let before = covered.len();
        covered.retain(|offering| evidence.has_failed(attribute, offering));
        if covered.len() < before {
            terms.push(term(attribute, &evidence.failed));
        }
    }

    if terms.is_empty() {
        suspect.pool.as_str().into()
    } else {
        format!("{}{{{}}}", suspect.pool, terms.join(", "))
    }
}

fn term(attribute: Attribute, failed: &[&Attributes]) -> String {
    let (name, value): (&str, fn(&Attributes) -> &str) = match attribute {
        Attribute::Size => {
            return format!("cpu>={}", failed.iter().map(|one| one.cpus).min().unwrap_or_default());
        }
        Attribute::Accelerators => return "accelerators".into(),
        Attribute::Architecture | Attribute::Platform => {
            ("arch", |one| if one.is_arm { "arm64" } else { "amd64" })
        }
        Attribute::CapacityType => ("capacity-type", |one| &one.capacity_type),
        Attribute::Category => ("category", |one| ostler_model::Scope::category(&one.instance_type)),
        Attribute::Family => ("family", Attributes::family),
        Attribute::InstanceType => ("type", |one| &one.instance_type),
        Attribute::Zone => ("zone", |one| &one.zone),
    };
    let values: BTreeSet<&str> = failed.iter().map(|one| value(one)).collect();
    format!("{name}={}", Vec::from_iter(values).join("|"))
}
