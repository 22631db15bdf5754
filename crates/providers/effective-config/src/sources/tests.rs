//! Tests that pools with `requirements` share their catalogue, and that a change rebuilds only the pools it concerns.

use super::*;
use crate::EffectiveConfig;
use crate::tests::configuration;
use ostler_catalogue::Prices;
use ostler_config::Configuration;
use ostler_lifecycle::Instance;
use ostler_model::{NodeKind, OfferingId, PoolName, Timestamp};
use ostler_planner::{Shortlist, Snapshot};
use ostler_provider::Listing;
use std::collections::BTreeSet;
use std::sync::Mutex;

/// The pools `a` and `b` allow the same types of category m, and `c` those of category c. `b` has these settings too.
fn three_pools(settings_of_b: &str) -> Configuration {
    let pool = |name: &str, category: &str, settings: &str| {
        format!(
            "{name}: {{provider: p, max: 9, {settings} requirements: [\
             {{key: karpenter.k8s.aws/instance-category, operator: In, values: [{category}]}}, \
             {{key: kubernetes.io/arch, operator: In, values: [amd64]}}, \
             {{key: team, operator: In, values: [{name}1, {name}2]}}]}}"
        )
    };
    let pools = [pool("a", "m", ""), pool("b", "m", settings_of_b), pool("c", "c", "")].join(", ");
    configuration(&format!(
        "workloads: {{w: {{kind: kubernetes, pools: {{{pools}}}}}}}\nproviders: {{p: {{type: kwok}}}}"
    ))
}

/// A source that notes each time it builds its offerings.
#[derive(Debug)]
struct WatchedSource {
    name: PoolName,
    source: Arc<dyn OfferingSource>,
    built: Arc<Mutex<Vec<PoolName>>>,
}

impl OfferingSource for WatchedSource {
    fn offerings(&self) -> Vec<Offering> {
        self.built.lock().expect("a lock").push(self.name.clone());
        self.source.offerings()
    }

    fn has_same_offerings(&self, other: &dyn OfferingSource) -> bool {
        let other: &Self = (other as &dyn Any).downcast_ref().expect("a watched source");
        self.source.has_same_offerings(&*other.source)
    }
}

/// What the daemon and its engine keep from one configuration to the next.
#[derive(Default)]
struct Daemon {
    effective: EffectiveConfig,
    config: Option<Configuration>,
    restrictions: Restrictions,
    records: Vec<Instance>,
    shortlist: Shortlist,
}

impl Daemon {
    /// Applies a configuration, and returns the pools whose offerings were built for the shortlist. Also checks that
    /// the shortlist is the same as if all offerings had been narrowed at once.
    fn pools_built_for(&mut self, written: &Configuration) -> String {
        self.effective.keep_offerings(&written.workloads[0], self.records.iter(), [].into_iter());
        let config = self.config.insert(self.effective.configuration(written, self.config.as_ref()));
        let workload = &config.workloads[0];
        let setup = restricted_setup(workload, &self.restrictions);
        let snapshot = Snapshot {
            now: Timestamp(0),
            workload: setup.workload.clone(),
            policy: setup.policy.clone(),
            offerings: Vec::new(),
            state: None,
            listings: Default::default(),
            reports: Vec::new(),
            instances: self.records.clone(),
            memory: Default::default(),
            last_search: None,
        };

        let built = Arc::new(Mutex::new(Vec::new()));
        let mut sources = OfferingSources::new();
        for (name, source) in setup.sources.clone() {
            sources.insert(name.clone(), Arc::new(WatchedSource { name, source, built: built.clone() }));
        }
        self.shortlist.configure(setup.offerings.clone(), sources);
        let offerings = self.shortlist.update(&snapshot).expect("a shortlist");

        let mut in_full = WorkloadSetup {
            offerings: workload.all_offerings().collect(),
            sources: Default::default(),
            ..setup
        };
        self.restrictions.apply(&mut in_full);
        assert_eq!(offerings, in_full.shortlist(&snapshot));
        built.lock().expect("a lock").iter().map(PoolName::as_str).collect()
    }

    fn set_prices(&mut self, table: &str, at: Timestamp) {
        self.effective.live.entry("p".into()).or_default().update(Prices::parse(table), at);
    }
}

#[test]
fn pools_that_allow_the_same_types_share_them_and_store_one_offering_each() {
    let config = three_pools("taints: ['team=b:NoSchedule'],");
    let workload = &config.workloads[0];
    let selection = |name: &str| workload.expansion.expanded_pools()[name].selection();
    assert!(Arc::ptr_eq(selection("a"), selection("b")));
    assert!(!Arc::ptr_eq(selection("a"), selection("c")));
    assert_eq!(workload.offerings.len(), 3);
    assert!(workload.all_offerings().count() > 1000);

    let reloaded = three_pools("");
    assert!(Arc::ptr_eq(selection("c"), reloaded.workloads[0].expansion.expanded_pools()["c"].selection()));
}

#[test]
fn each_offering_is_found_by_its_id() {
    let workload = three_pools("").workloads.remove(0);
    for config in workload.clone().with_all_offerings().offerings {
        assert_eq!(workload.offering(&config.offering.id), Some(config));
    }
    for unknown in ["a", "a/m7i.large-on-demand", "a/m7i.large-spot+a1", "a/c7i.large-on-demand+a1", "d/x"] {
        assert_eq!(workload.offering(&unknown.into()), None, "{unknown}");
    }
}

#[test]
fn an_edit_rebuilds_only_its_pool() {
    let mut daemon = Daemon::default();
    assert_eq!(daemon.pools_built_for(&three_pools("")), "abc");
    assert_eq!(daemon.pools_built_for(&three_pools("")), "");
    assert_eq!(daemon.pools_built_for(&three_pools("labels: {new: label},")), "b");
}

#[test]
fn a_new_price_rebuilds_only_the_pools_that_allow_its_type() {
    let written = three_pools("");
    let mut daemon = Daemon::default();
    daemon.pools_built_for(&written);

    daemon.set_prices("c7i.large 0.05", Timestamp(1));
    assert_eq!(daemon.pools_built_for(&written), "c");
    daemon.set_prices("c7i.large 0.05", Timestamp(2));
    assert_eq!(daemon.pools_built_for(&written), "");
}

#[test]
fn a_launch_or_a_restriction_rebuilds_only_its_pool() {
    let written = three_pools("min: 1,");
    let mut daemon = Daemon::default();
    daemon.pools_built_for(&written);

    let offering = OfferingId::from("a/m5.large-on-demand+a2");
    daemon.records.push(Instance::adopted(
        "i".into(),
        1,
        offering,
        NodeKind::Worker,
        "m".into(),
        Timestamp(0),
    ));
    assert_eq!(daemon.pools_built_for(&written), "a");

    let suspended = BTreeSet::from([("w".into(), "b".into())]);
    daemon.restrictions = Restrictions::from_listing(&Listing { suspended, ..Listing::default() });
    assert_eq!(daemon.pools_built_for(&written), "b");
}
