//! Takes a permission away from the account `ostler`, and gives it back.

use ostler_provider::conformance::Disturbance;
use ostler_testkit::kube::Lab;
use serde_json::json;
use std::time::{Duration, Instant};

/// The rule of a role that allows terminations.
pub(crate) struct Rule {
    /// The namespace of the account, and of the role if it has one.
    pub(crate) namespace: &'static str,
    pub(crate) role: &'static str,
    pub(crate) index: usize,
    pub(crate) verb: &'static str,
    pub(crate) resource: &'static str,
}

impl Rule {
    /// An API server neither omits objects from a list nor prints anything, so it can only deny. `others` are the rule's other verbs.
    pub(crate) async fn disturb(&self, lab: &Lab, others: &[&str], disturbance: Option<Disturbance>) -> bool {
        let is_allowed = match disturbance {
            None => true,
            Some(Disturbance::DeniedTermination) => false,
            Some(_) => return false,
        };
        let verbs: Vec<&str> = others.iter().copied().chain(is_allowed.then_some(self.verb)).collect();
        let patch =
            json!([{"op": "replace", "path": format!("/rules/{}/verbs", self.index), "value": verbs}]);
        let patched =
            lab.kubectl(&["patch", "-n", self.namespace, self.role, "--type=json", "-p", &patch.to_string()]);
        assert!(patched.status.success(), "{patched:?}");
        let account = format!("--as=system:serviceaccount:{}:ostler", self.namespace);
        let (question, began) =
            (["auth", "can-i", "-n", self.namespace, self.verb, self.resource, &account], Instant::now());
        while lab.kubectl(&question).status.success() != is_allowed {
            assert!(began.elapsed() < Duration::from_secs(60), "the role has not taken effect");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        true
    }
}
