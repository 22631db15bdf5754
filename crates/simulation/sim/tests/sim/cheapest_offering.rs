//! A single pod gets the cheapest offering that a search through the whole catalogue finds, whatever it selects.
//! Only a newer generation may cost one percent more.

use crate::kube_harness::KubeWorld;
use ostler_kube_sim::random::Random;
use ostler_model::kube::{PodSpec, node_labels};
use ostler_model::{Labels, Millis, Offering};
use ostler_sim::kube::App;
use ostler_sim::load_scenario;
use std::path::Path;

const EVERY_TYPE: &str = "
workloads: {prod: {kind: kubernetes, pools: {all: {provider: cloud, max: 10, requirements: []}}}}
providers: {cloud: {}}
";

/// It selects labels of up to three types, so there may be none that has them all.
fn pod(random: &mut Random, offerings: &[(Offering, Labels)]) -> App {
    let millicores = *random.pick(&[100, 900, 1500, 3000, 7000, 30_000]);
    let mut app = App::new("one", 1, millicores, *random.pick(&[128, 2000, 7000, 60_000]));

    let mut model = random.pick(offerings);
    for _ in 0..random.between(1, 3) {
        let labels: Vec<_> = model.1.clone().into_iter().collect();
        app.spec.node_selector.extend([random.pick(&labels).clone()]);
        if random.chance(10) {
            model = random.pick(offerings);
        }
    }
    app
}

fn holds((offering, labels): &(Offering, Labels), spec: &PodSpec) -> bool {
    spec.node_selector.iter().all(|(key, value)| labels.get(key) == Some(value))
        && spec.requests.iter().all(|(name, amount)| offering.resources.get(name) >= amount)
}

fn generation(offering: &Offering) -> Option<u32> {
    node_labels(offering).get("karpenter.k8s.aws/instance-generation")?.parse().ok()
}

#[test]
#[ignore = "long tier: make test-days"]
fn a_thousand_pods_each_get_the_cheapest_offering() {
    let scenario = load_scenario(EVERY_TYPE, Path::new("all.yaml")).expect("a scenario");
    let pools = scenario.workloads[0].offerings.iter().map(|one| &one.offering);
    let offerings: Vec<(Offering, Labels)> =
        pools.map(|offering| (offering.clone(), node_labels(offering))).collect();

    let mut served = 0;
    for seed in 0..1000 {
        let app = pod(&mut Random::stream(seed, "pod"), &offerings);
        let cheapest = offerings
            .iter()
            .filter(|one| holds(one, &app.spec))
            .map(|(offering, _)| offering)
            .min_by_key(|one| one.price);

        let mut world = KubeWorld::new();
        world.kube().new_pod_delay = Millis(0);
        world.offerings = offerings.iter().map(|(offering, _)| offering.clone()).collect();
        world.app("one", app.clone());
        world.run(Millis::secs(5));

        let site = world.site();
        let bought: Vec<_> = site.records.values().filter_map(|one| site.offering(one.offering())).collect();
        assert_eq!(bought.len(), cheapest.iter().count(), "seed {seed}: {:?}", app.spec);
        if let Some(cheapest) = cheapest {
            let premium =
                if generation(bought[0]) > generation(cheapest) { cheapest.price.0 / 100 } else { 0 };
            let prices = cheapest.price.0..=cheapest.price.0 + premium;
            assert!(prices.contains(&bought[0].price.0), "seed {seed}: {} for {}", bought[0].id, cheapest.id);
        }
        served += bought.len();
    }
    assert!(served > 700, "{served}");
}
