//! Reads the scenario files of the simulator (`ostler sim`). A scenario has workloads as in `ostler.yaml`, simulated
//! providers, a timeline of events, and expectations for the result. `docs/guides/scenarios.md` explains how to write
//! one.
//!
//! A workload is a cluster to scale. Each of its pools has one or more *offerings*, the kinds of machine that it can
//! launch.

mod apply;
mod change;
mod choices;
mod events;
mod machine_behaviour;
mod price_change;
mod targets;
mod timeline;
mod write;

pub use crate::reader::write::to_flow_yaml;
pub use apply::{Apply, Objects, app_name};
pub use change::Change;
pub use choices::{
    CallFault, MistakeKind, Operation, ProviderCall, Rejoin, Scoring, StoreFault, SurvivingRecords,
};
pub use events::{
    BadRecords, Bounds, Calls, Clock, Cloud, DaemonSet, DeleteNodes, DenyWrites, Event, Expect, Hang, Kill,
    Mistake, NeverJoin, NotReady, OddNodes, Operate, Outage, Outdate, Pause, PlacementGroup, Pods, Query,
    Reclaim, Refuse, RejectDrains, RemovePool, ReplaceHead, RequestResources, Restart, Silence, Speed,
    StoreFailure, Strays, Suspend, Tasks, When,
};
pub use machine_behaviour::MachineBehaviour;
pub use price_change::PriceChange;
pub use write::{WrittenWorkload, format_duration, resources_to_json, write_workload};

use crate::configuration::{Overrides, ProviderConfig, WorkloadConfig};
use crate::kubernetes::{self, KubeConnection};
use crate::ostler::Workload;
use crate::providers::{KwokConfig, Providers};
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, Diagnostics, suggest};
use crate::reader::document::{section_schema, write_section, write_section_without};
use crate::reader::file::SourceFile;
use crate::reader::settings::Section;
use crate::reader::value::{Named, Value};
use crate::reader::yaml::{self, Dialect};
use crate::requirements::{self, PriceConfig};
use crate::{polars, ray};
use events::ScenarioFile;
use ostler_model::{Millis, OfferingId, ProviderId, WorkloadId};
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use targets::Targets;

/// The maximum number of machines at the start of a scenario.
const MAX_MACHINES: u64 = 10_000;
/// The number of polls to aim for in a long scenario that does not set `speed.poll`.
const TARGET_POLL_COUNT: u64 = 3600;
/// The longest poll interval that a scenario gets by default.
const MAX_DEFAULT_POLL_INTERVAL: Millis = Millis::secs(30);

/// A validated scenario, ready to be simulated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scenario {
    /// The random seed.
    pub seed: u64,
    /// The simulated duration.
    pub end: Millis,
    pub workloads: Vec<WorkloadConfig>,
    /// How the machines of each offering behave.
    pub machine_behaviours: BTreeMap<(WorkloadId, OfferingId), MachineBehaviour>,
    /// The settings of the simulated providers.
    pub providers: BTreeMap<ProviderId, Cloud>,
    /// How many machines of each offering run at the start.
    pub machines: BTreeMap<OfferingId, u32>,
    /// The poll interval, and the latencies of calls and clusters.
    pub speed: Speed,
    /// How kube-scheduler chooses between nodes.
    pub scoring: Scoring,
    /// The events, sorted by time.
    pub timeline: Vec<ScheduledEvent>,
    /// The assertions on the result.
    pub expect: Expect,
}

/// One occurrence of an event. An event with `every` has several.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScheduledEvent {
    /// The time since the start of the scenario.
    pub at: Millis,
    /// The workload that the event applies to. `None` if it affects a provider or Ostler itself.
    pub workload: Option<WorkloadId>,
    pub event: Event,
    /// A summary for the simulator's output, such as `tasks: count 10, shape {CPU: 1}`.
    pub description: Arc<str>,
}

/// Reads a scenario file.
///
/// # Errors
/// All problems, if at least one is an error.
pub fn load_scenario(text: &str, path: &Path) -> Result<Scenario, Diagnostics> {
    load_changed_scenario(text, path, &[])
}

/// Reads a scenario file, with some of its settings overridden by `changes`.
///
/// # Errors
/// All problems, if at least one is an error.
pub fn load_changed_scenario(text: &str, path: &Path, changes: &[Change]) -> Result<Scenario, Diagnostics> {
    load_checked_scenario(text, path, changes, |_| Ok(()))
}

/// Validates the manifests of an `apply` event. The error is a message for the user.
pub type CheckObjects = fn(&Objects) -> Result<(), String>;

/// Like [`load_changed_scenario`], but also validates the manifests of `apply` events with `check_objects`. This crate
/// cannot interpret Kubernetes objects itself.
///
/// # Errors
/// All problems, if at least one is an error.
pub fn load_checked_scenario(
    text: &str,
    path: &Path,
    changes: &[Change],
    check_objects: CheckObjects,
) -> Result<Scenario, Diagnostics> {
    let overrides = Overrides::default();
    let file = SourceFile::for_scenario(path, text, &|_| None, &overrides);

    let mut scenario = None;
    if let Some(mut root) = yaml::parse(text, Dialect::Ostler, &file) {
        for change in changes {
            root = change::apply(&root, change, &file);
        }
        scenario = read_scenario(&Cursor::root(&file, Some(&root)), check_objects);
    }
    file.into_result()?;
    Ok(scenario.expect("without a scenario there is an error"))
}

/// Converts the parsed file to a scenario. Returns `None` only after reporting an error.
fn read_scenario(root: &Cursor<'_>, check_objects: CheckObjects) -> Option<Scenario> {
    let ScenarioFile { seed, end, workloads, providers, machines, mut speed, scoring, timeline, expect } =
        root.read_section()?;
    complete_speed(&mut speed, &root.key("speed"), end);

    let provider_configs = as_kwok_providers(&providers, &root.key("providers"));
    let workloads = build_workloads(workloads, root, &provider_configs);
    let mut machine_behaviours = BTreeMap::new();
    for workload in &workloads {
        for config in &workload.offerings {
            machine_behaviours.insert(
                (workload.id.clone(), config.offering.id.clone()),
                MachineBehaviour::from_offering(config),
            );
        }
    }
    check_machines(&root.key("machines"), &machines, &workloads);

    let targets = Targets {
        workloads: &workloads,
        providers: &provider_configs,
        renamed_pools: timeline.renamed_pools(),
    };
    timeline::check_expected_names(&root.key("expect"), targets.pool_and_offering_names(), &timeline);
    let timeline = timeline.schedule(&root.key("timeline"), end, &targets, check_objects)?;

    Some(Scenario {
        seed: seed.into(),
        end,
        workloads,
        machine_behaviours,
        providers: providers.0.into_iter().map(|(name, provider)| (name.into(), provider)).collect(),
        machines,
        speed,
        scoring,
        timeline,
        expect,
    })
}

/// Validates the prices of the simulated providers, and represents each as a `kwok` provider, so that pools can be
/// validated as in `ostler.yaml`.
fn as_kwok_providers(providers: &Named<Cloud>, providers_cursor: &Cursor<'_>) -> Providers {
    let mut configs = Providers::new();
    for (name, provider) in &providers.0 {
        let prices = PriceConfig {
            prices_url: None,
            prices_every: Millis(0),
            prices_file: None,
            prices: provider.prices.clone(),
            discounts: provider.discounts.clone(),
        };
        prices.check(&providers_cursor.key(name));
        let connection = KubeConnection { kubeconfig: None, context: None };
        configs.insert(name.as_str().into(), ProviderConfig::Kwok(KwokConfig { connection, prices }));
    }
    configs
}

/// Validates and converts the workloads, and expands their pools with `requirements`.
fn build_workloads(
    sections: Named<Workload>,
    root: &Cursor<'_>,
    providers: &Providers,
) -> Vec<WorkloadConfig> {
    let workloads_cursor = root.key("workloads");
    let providers_cursor = root.key("providers");
    let read_file = |_: &Path| Err("a scenario reads no files".to_owned());

    let mut workloads = Vec::new();
    for (name, section) in sections.0 {
        let id = WorkloadId::from(name.as_str());
        let cursor = workloads_cursor.key(&name);
        let workload = match section {
            Workload::Kubernetes(settings) => kubernetes::build_workload(id, settings, &cursor, providers),
            Workload::Polars(settings) => {
                polars::build_workload_without_service(id, settings, &cursor, providers)
            }
            Workload::Ray(settings) => ray::build_workload(id, settings, &cursor, providers),
        };
        let workload = requirements::expand(workload, &cursor, providers, &providers_cursor, &read_file);
        workloads.push(workload.with_all_offerings());
    }
    workloads
}

/// Checks that each key of the `machines` section names exactly one offering, and that the total is within the limit.
fn check_machines(section: &Cursor<'_>, machines: &BTreeMap<OfferingId, u32>, workloads: &[WorkloadConfig]) {
    let offerings =
        || workloads.iter().flat_map(|workload| &workload.offerings).map(|config| &config.offering);
    for id in machines.keys() {
        let match_count = offerings().filter(|offering| offering.id == *id).count();
        if match_count == 1 {
            continue;
        }

        let entry = section.key(id.as_str());
        if match_count > 1 {
            entry.error(
                Code::Conflict,
                format!("{entry}: several workloads have a pool `{id}`"),
                "rename one",
            );
        } else if let Some(example) = offerings().find(|offering| offering.pool.name.as_str() == id.as_str())
        {
            let hint = format!("name one of them, such as `{}`", example.id);
            entry.error(Code::UnknownPool, format!("{entry}: pool `{id}` consists of offerings"), hint);
        } else {
            let hint = suggest(id.as_str(), offerings().map(|offering| offering.id.as_str()));
            entry.error(Code::UnknownPool, format!("{entry}: there is no pool or offering `{id}`"), hint);
        }
    }

    if machines.values().copied().map(u64::from).sum::<u64>() > MAX_MACHINES {
        section.error(
            Code::OutOfRange,
            format!("{section} has more than {MAX_MACHINES} machines in all"),
            "",
        );
    }
}

/// Fills in the default poll interval, and validates the `speed` section.
fn complete_speed(speed: &mut Speed, section: &Cursor<'_>, end: Millis) {
    // A long scenario polls less often, so that it is simulated faster. One of 10 hours polls every 10 seconds.
    if !section.key("poll").is_set() {
        speed.poll = Millis(end.0 / TARGET_POLL_COUNT).clamp(speed.poll, MAX_DEFAULT_POLL_INTERVAL);
    }

    if speed.call_max.is_some_and(|max| max < speed.call) {
        let call_max = section.key("call_max");
        call_max.error(
            Code::Conflict,
            format!("{call_max} is shorter than `call`, which is {}", speed.call),
            "",
        );
    }
}

/// The JSON schema of scenario files (draft 2020-12).
pub fn scenario_schema() -> Json {
    let mut schema = section_schema(&Section::new::<ScenarioFile>());
    schema["$schema"] = json!("https://json-schema.org/draft/2020-12/schema");
    schema["title"] = json!("Scenario for Ostler's simulator");
    schema
}

/// Generates the Markdown of `docs/reference/scenarios.md`.
pub fn scenario_page() -> String {
    let mut page = String::from(
        "# Scenarios\n\nThis page is generated from the declarations in `crates/support/config/src/scenario`. Start with \
         [Write a scenario](../guides/scenarios.md). The settings of `workloads` are those of [`ostler.yaml`](configuration.md).\n",
    );

    // The settings of workloads are documented on the configuration page, so omit their sections here.
    let mut top_level = Section::new::<ScenarioFile>();
    for setting in &mut top_level.settings {
        if setting.spec.name == "workloads" {
            setting.sections = Vec::new;
        }
    }
    write_section(&mut page, &top_level);

    let shared = [Section { title: "Every event", ..Section::new::<events::When>() }];
    write_section(&mut page, &shared[0]);
    for event in Event::sections() {
        write_section_without(&mut page, &event, &shared);
    }
    page
}
