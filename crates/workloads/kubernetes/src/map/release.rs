//! The differences between Kubernetes releases in how kube-scheduler interprets a pod.

use std::fmt;

/// A Kubernetes release, as the minor version of `1.x`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release(u32);

impl Release {
    /// The newest release against whose scheduler Ostler was tested. Its rules also apply to later releases, and if the
    /// release is unknown.
    pub const NEWEST: Self = Self(37);

    /// Parses the minor version that an API server reports, such as `36` or `36+`. Defaults to [`Self::NEWEST`].
    pub fn parse(minor: &str) -> Self {
        let digits = minor.split(|c: char| !c.is_ascii_digit()).next();
        digits.and_then(|digits| digits.parse().ok()).map_or(Self::NEWEST, Self)
    }

    /// A warning for users if this release is newer than [`Self::NEWEST`].
    pub fn warning(self) -> Option<String> {
        let newest = Self::NEWEST;
        (self > newest).then(|| {
            format!(
                "The cluster runs Kubernetes {self}, but the newest scheduler that this Ostler was compared with is that of {newest}. It \
                 may misjudge where pods fit: look for a newer Ostler"
            )
        })
    }

    /// Whether the scheduler checks the `declaredFeatures` of nodes by default.
    pub(super) fn declares_features(self) -> bool {
        self.0 >= 36
    }

    /// Whether pod-level resources can be resized in place.
    pub(super) fn resizes_pod_level_resources(self) -> bool {
        self.0 >= 36
    }

    /// Whether the scheduler counts a resized pod by first summing its containers' desired, allocated and actual
    /// resources, and then taking the maximum of the three sums. Earlier releases sum the maximum of each container.
    pub(super) fn sums_before_max(self) -> bool {
        self.0 >= 37
    }

    /// Whether the scheduler has the bug kubernetes/kubernetes#141526, which 1.37 fixes: a namespace selector that
    /// matches a namespace without labels (`NotIn`, `DoesNotExist`) matches every namespace. This affects only the
    /// affinity terms of the pod that is being scheduled, not those of existing pods.
    pub(super) fn widens_namespace_selectors(self) -> bool {
        (34..37).contains(&self.0)
    }
}

impl Default for Release {
    fn default() -> Self {
        Self::NEWEST
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "1.{}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minor_versions_are_parsed() {
        let cases = [("34", 34), ("36+", 36), ("37", 37), ("41", 41), ("", 37), ("odd", 37)];
        for (minor, release) in cases {
            assert_eq!(Release::parse(minor), Release(release), "{minor:?}");
        }
    }

    #[test]
    fn newer_clusters_get_a_warning() {
        let oracle = include_str!("../../../../../tools/kube-oracle/go.mod");
        let compared = format!("k8s.io/kubernetes v{}.", Release::NEWEST);
        assert!(oracle.contains(&compared), "the oracle has another scheduler than {compared}");
        assert_eq!([Release::parse("34").warning(), Release::NEWEST.warning()], [None, None]);
        let warning = Release::parse("38+").warning().expect("nobody has compared it");
        assert!(warning.contains("runs Kubernetes 1.38") && warning.contains("is that of 1.37"), "{warning}");
    }
}
