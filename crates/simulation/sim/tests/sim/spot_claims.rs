//! Tests for the alternative instance types that a spot launch may name.

use ostler_model::Offering;
use ostler_planner::SpotAlternatives;
use ostler_sim::{Simulation, load_scenario};
use std::collections::BTreeMap;
use std::path::Path;

const ONE_POD: &str =
    "timeline: [{at: 0s, event: pods, app: api, replicas: 1, requests: {cpu: 3, memory: 4Gi}}]";

/// The planned offering and the alternatives of each launch, when the first ones are open.
fn claims(workload: &str, pool: &str, rest: &str) -> Vec<(Offering, Vec<Offering>)> {
    let text = format!(
        "end: 4min
speed: {{poll: 30s}}
providers: {{cloud: {{boots: 60s}}}}
workloads:
  prod:
    kind: kubernetes
    scale_down: {{unneeded: 30s}}
    {workload}
    pools:
      general:
        provider: cloud
        max: 100
        {pool}
        requirements:
        - {{key: karpenter.k8s.aws/instance-category, operator: In, values: [c, m, r]}}
        - {{key: karpenter.k8s.aws/instance-cpu, operator: In, values: ['4']}}
        - {{key: karpenter.sh/capacity-type, operator: In, values: [spot]}}
{rest}"
    );
    let scenario =
        load_scenario(&text, Path::new("day.yaml")).unwrap_or_else(|problems| panic!("{problems}"));
    let mut simulation = Simulation::new(scenario);
    (simulation.snapshots, simulation.keeps_empty_plan_snapshots) = (Some(Vec::new()), true);
    simulation.run().unwrap_or_else(|broken| panic!("{broken}"));
    let site = simulation.env.workloads.values().next().expect("a workload");

    let mut open = SpotAlternatives::default();
    for snapshot in simulation.snapshots.iter().flatten() {
        open.update(&site.setup.offerings, snapshot);
        let records = snapshot.instances.iter();
        let claims: Vec<_> = records
            .filter_map(|one| Some((site.offering(one.offering())?.clone(), open.get(one.id())?.to_vec())))
            .collect();
        if !claims.is_empty() {
            return claims;
        }
    }
    panic!("nothing was launched");
}

#[test]
fn a_claim_names_many_types_up_to_the_ceiling() {
    let (planned, others) = claims("", "", ONE_POD).remove(0);
    assert!(others.len() >= 10, "{}", others.len());
    for other in others {
        assert!(other.price.0 * 2 <= planned.price.0 * 3, "{}", other.id);
        assert!(other.resources.get("memory") >= planned.resources.get("memory"), "{}", other.id);
    }
}

#[test]
fn no_named_type_takes_more_of_a_limit() {
    let (planned, others) = claims("", "limits: {resources: {memory: 8Gi}}", ONE_POD).remove(0);
    assert!(!others.is_empty());
    assert!(others.iter().all(|other| other.capacity("memory") <= planned.capacity("memory")));

    let (planned, others) = claims("limits: {per_hour: 10}", "", ONE_POD).remove(0);
    assert!(others.iter().all(|other| other.price <= planned.price));
}

#[test]
fn open_claims_together_cannot_overfill_a_market() {
    let claims = claims("", "", &ONE_POD.replace("replicas: 1", "replicas: 12"));
    assert_eq!(claims.len(), 12);

    let mut named = BTreeMap::new();
    for (planned, others) in &claims {
        assert!(others.len() >= 3, "{} has {} alternatives", planned.id, others.len());
        for offering in others.iter().chain([planned]) {
            *named.entry(&offering.id).or_insert(0) += 1;
        }
    }
    assert!(named.values().all(|&claims| claims <= 4), "{named:?}");
}

#[test]
fn a_replacement_keeps_half_of_its_saving() {
    let inherited = format!("machines: {{general/r6i.xlarge-spot: 1}}\n{ONE_POD}");
    let (planned, others) = claims("", "", &inherited).remove(0);

    let halfway = planned.price.0.midpoint(252_000);
    assert!(!others.is_empty() && halfway * 2 < planned.price.0 * 3);
    assert!(others.iter().all(|other| other.price.0 <= halfway));
}
