//! Matches a pod's tolerations against taints, for kube-scheduler's TaintToleration and NodeUnschedulable filters.

use ostler_model::kube::{Compare, PodSpec, Taint, TaintEffect, Toleration};

/// A pod may run on a cordoned node only if it tolerates this taint.
const UNSCHEDULABLE_TAINT: &str = "node.kubernetes.io/unschedulable";

/// The first `NoSchedule` or `NoExecute` taint that the pod does not tolerate.
pub fn first_untolerated<'t>(taints: &'t [Taint], spec: &PodSpec) -> Option<&'t Taint> {
    untolerated(taints, spec).next()
}

/// All `NoSchedule` and `NoExecute` taints that the pod does not tolerate.
pub(super) fn untolerated<'t>(taints: &'t [Taint], spec: &PodSpec) -> impl Iterator<Item = &'t Taint> {
    taints
        .iter()
        .filter(|taint| taint.effect != TaintEffect::PreferNoSchedule)
        .filter(|taint| !is_tolerated(&spec.tolerations, &taint.key, &taint.value, taint.effect))
}

/// Whether the pod may be scheduled on a cordoned node.
pub fn tolerates_cordon(spec: &PodSpec) -> bool {
    is_tolerated(&spec.tolerations, UNSCHEDULABLE_TAINT, "", TaintEffect::NoSchedule)
}

fn is_tolerated(tolerations: &[Toleration], key: &str, value: &str, effect: TaintEffect) -> bool {
    tolerations.iter().any(|toleration| tolerates(toleration, key, value, effect))
}

/// Whether one toleration matches the taint with this key, value and effect.
fn tolerates(toleration: &Toleration, key: &str, value: &str, effect: TaintEffect) -> bool {
    // A toleration without an effect matches every effect, and one without a key matches every key.
    if toleration.effect.is_some_and(|tolerated| tolerated != effect) {
        return false;
    }
    if toleration.key.as_ref().is_some_and(|tolerated| &**tolerated != key) {
        return false;
    }

    match (&toleration.value, toleration.compare) {
        // The operator `Exists`.
        (None, None) => true,
        // The operator `Equal`.
        (Some(tolerated), None) => &**tolerated == value,
        // The operators `Gt` and `Lt`.
        (bound, Some(compare)) => {
            let Some(bound) = bound.as_deref().and_then(parse_decimal) else { return false };
            let Some(value) = parse_decimal(value) else { return false };
            match compare {
                Compare::Greater => value > bound,
                Compare::Less => value < bound,
            }
        }
    }
}

/// Parses an integer as strictly as the operators `Gt` and `Lt` do: `+1`, `01` and `-0` are invalid.
fn parse_decimal(text: &str) -> Option<i64> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    let is_canonical = text == "0" || !digits.starts_with('0');
    let is_numeric = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    if is_canonical && is_numeric { text.parse().ok() } else { None }
}
