//! Tests of the Kubernetes scaling policy. Most describe a cluster as text, and compare the decision as text.

mod apply;
mod brute_force;
mod closing;
mod cost;
mod findings;
mod fixture;
mod fixture_attributes;
mod forced_removal;
mod headroom;
mod preferences;
mod properties;
mod provisioning_requests;
mod random_clusters;
mod remedies;
mod replace;
mod scale_down;
mod scale_up;
mod user_reports;
mod work_limit;

use fixture::World;
use ostler_scaling::kubernetes::decide;

/// Decides for the cluster in `text`, compares the decision with `expected`, and checks its properties.
fn check(text: &str, expected: &expect_test::Expect) {
    let world = World::of(text);
    let decision = decide(&world.problem());
    expected.assert_eq(&apply::text(&world, &decision));
    properties::hold(&world, &decision);
}
