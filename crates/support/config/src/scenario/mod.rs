//! Scenario files: a world, and what happens in it over time. `ostler-sim` plays them; `docs/guides/scenarios.md` explains them.

mod apply;
mod change;
mod choices;
mod events;
mod habits;
mod quotes;
mod timeline;
mod write;

pub use crate::reader::write::flow;
pub use apply::{Apply, Objects, app_name};
pub use change::Change;
pub use choices::{CallFault, Found, MistakeKind, Operation, ProviderCall, Rejoin, Scoring, StoreFault};
pub use events::{
    BadRecords, Bounds, Calls, Clock, Cloud, DaemonSet, DeleteNodes, DenyWrites, Event, Expect, Hang, Kill,
    Mistake, NeverJoin, NotReady, OddNodes, Operate, Outage, Outdate, Pause, PlacementGroup, Pods, Query,
    Reclaim, Refuse, RejectDrains, RemovePool, ReplaceHead, RequestResources, Restart, Silence, Speed,
    StoreTrouble, Strays, Suspend, Tasks, When,
};
pub use habits::Habits;
pub use quotes::Quotes;
pub use write::{WrittenWorkload, write_resources, write_span, write_workload};

use crate::configuration::{Overrides, ProviderConfig, WorkloadConfig, WorkloadKind};
use crate::kubernetes::{self, KubeConnection};
use crate::ostler::Workload;
use crate::pools::check_bounds;
use crate::providers::{KwokConfig, Providers};
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, Diagnostics, suggest};
use crate::reader::document::{section_schema, write_section, write_section_without};
use crate::reader::file::File;
use crate::reader::settings::{Section, Settings};
use crate::reader::value::Value;
use crate::reader::yaml::{self, Dialect};
use crate::requirements::{self, PriceConfig};
use crate::{polars, ray};
use events::World;
use ostler_model::{Millis, OfferingId, ProviderId, WorkloadId};
use serde_json::{Value as Json, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use timeline::Timeline;

/// Events of one scenario, repeated ones counted as often as they happen.
const EVENTS_MAX: usize = 100_000;
/// The simulator keeps every task, in 56 bytes.
const TASKS_MAX: u64 = 8_000_000;
/// Machines at the start of a scenario.
const MACHINES_MAX: u64 = 10_000;
/// Looks in a long scenario that does not say how often there are any, and the longest time between two of them.
const LOOKS: u64 = 3600;
const LOOK_AT_LEAST_EVERY: Millis = Millis::secs(30);

/// A scenario that can be played.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scenario {
    /// The random seed.
    pub seed: u64,
    /// How long it lasts.
    pub end: Millis,
    /// What is scaled.
    pub workloads: Vec<WorkloadConfig>,
    /// How the machines of each pool behave.
    pub habits: BTreeMap<(WorkloadId, OfferingId), Habits>,
    /// Where machines come from.
    pub providers: BTreeMap<ProviderId, Cloud>,
    /// How many machines of each offering run at the start.
    pub machines: BTreeMap<OfferingId, u32>,
    /// How fast things are.
    pub speed: Speed,
    /// How kube-scheduler chooses between nodes.
    pub scoring: Scoring,
    /// What happens, in order of time.
    pub timeline: Vec<Happening>,
    /// What must be true at the end.
    pub expect: Expect,
}

/// Something that happens once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Happening {
    /// Time since the start.
    pub at: Millis,
    /// The workload that it is about, if it is about one.
    pub workload: Option<WorkloadId>,
    /// What.
    pub event: Event,
    /// The same as it is in the file, for people.
    pub words: Arc<str>,
}

/// Reads a scenario file.
///
/// # Errors
/// All problems, if at least one is an error.
pub fn load_scenario(text: &str, path: &Path) -> Result<Scenario, Diagnostics> {
    load_changed_scenario(text, path, &[])
}

/// Reads a scenario file as it would be with these changes.
///
/// # Errors
/// All problems, if at least one is an error.
pub fn load_changed_scenario(text: &str, path: &Path, changes: &[Change]) -> Result<Scenario, Diagnostics> {
    load_checked_scenario(text, path, changes, |_| Ok(()))
}

/// Says what is wrong with the manifests of an event.
pub type CheckObjects = fn(&Objects) -> Result<(), String>;

/// The same for a caller who knows what Kubernetes objects mean.
///
/// # Errors
/// All problems, if at least one is an error.
pub fn load_checked_scenario(
    text: &str,
    path: &Path,
    changes: &[Change],
    check: CheckObjects,
) -> Result<Scenario, Diagnostics> {
    let (overrides, no_variables) = (Overrides::default(), |_: &str| None);
    let file = File::of_scenario(path, text, &no_variables, &overrides);
    let root = yaml::parse(text, Dialect::Ostler, &file);
    let root = root.map(|root| changes.iter().fold(root, |root, change| change::apply(&root, change, &file)));
    let scenario = root.as_deref().and_then(|root| read(&Cursor::root(&file, Some(root)), check));
    file.verdict()?;
    Ok(scenario.expect("without a scenario there is an error"))
}

fn read(root: &Cursor<'_>, check: CheckObjects) -> Option<Scenario> {
    let World { seed, end, workloads, providers, machines, mut speed, scoring, timeline, expect } =
        root.section(None)?;
    set_speed(&mut speed, &root.key("speed"), end);
    let clouds = root.key("providers");
    let simulated = |(name, cloud): &(String, Cloud)| {
        let prices = PriceConfig {
            prices_url: None,
            prices_every: Millis(0),
            prices_file: None,
            prices: cloud.prices.clone(),
            discounts: cloud.discounts.clone(),
        };
        prices.check(&clouds.key(name));
        let connection = KubeConnection { kubeconfig: None, context: None };
        (name.as_str().into(), ProviderConfig::Kwok(KwokConfig { connection, prices }))
    };
    let known: Providers = providers.0.iter().map(simulated).collect();
    let named = root.key("workloads");
    let workload = |(name, workload): (String, Workload)| {
        let (id, at) = (WorkloadId::from(name.as_str()), named.key(&name));
        let workload = match workload {
            Workload::Kubernetes(settings) => kubernetes::workload(id, settings, &at, &known),
            Workload::Polars(settings) => polars::cluster(id, settings, &at, &known),
            Workload::Ray(settings) => ray::workload(id, settings, &at, &known),
        };
        requirements::expand(workload, &at, (&known, &clouds), &|_| {
            Err("a scenario reads no files".to_owned())
        })
    };
    let workloads: Vec<WorkloadConfig> = workloads.0.into_iter().map(workload).collect();
    let mut habits = BTreeMap::new();
    for workload in &workloads {
        for configured in &workload.offerings {
            habits.insert((workload.id.clone(), configured.offering.id.clone()), Habits::of(configured));
        }
    }
    check_machines(&root.key("machines"), &machines, &workloads);
    let targets = Targets { workloads: &workloads, providers: &known, renamed: renamed(&timeline) };
    let groups =
        workloads.iter().flat_map(|workload| &workload.offerings).map(|one| one.offering.pool.name.as_str());
    timeline::check_names(&root.key("expect"), targets.pools().chain(groups), &timeline);
    let timeline_at = root.key("timeline");
    let items = timeline_at.items().into_iter().flatten();
    let mut happenings = Vec::new();
    for (at, event) in items.zip(timeline.0) {
        let when = <When as Settings>::read(&at);
        timeline::check_when(&at, &when, end);
        let Some(event) = event else { continue };
        if let Event::Apply(apply) = &event
            && let Err(why) = check(&apply.manifests)
        {
            at.key("manifests").error(Code::BadForm, format!("{}: {why}", at.key("manifests")), "");
        }

        let workload = targets.of(&at, &event);
        let words = timeline::words(&at, &event);
        let happening =
            |at| Happening { at, workload: workload.clone(), event: event.clone(), words: words.clone() };
        happenings.extend(times(&when, end).take(EVENTS_MAX + 1).map(happening));
        if happenings.len() > EVENTS_MAX {
            at.error(Code::OutOfRange, format!("{at}: there are more than {EVENTS_MAX} events"), "");
            return None;
        }
    }
    let tasks = happenings
        .iter()
        .map(|one| if let Event::Tasks(tasks) = &one.event { tasks.count.into() } else { 0 });
    if tasks.sum::<u64>() > TASKS_MAX {
        let hint = "use fewer and longer tasks, or an earlier `end`";
        timeline_at.error(
            Code::OutOfRange,
            format!("{timeline_at} has more than {TASKS_MAX} tasks in all"),
            hint,
        );
        return None;
    }
    happenings.sort_by_key(|happening| happening.at);
    let providers = providers.0.into_iter().map(|(name, cloud)| (name.into(), cloud)).collect();
    let seed = seed.into();
    Some(Scenario {
        seed,
        end,
        workloads,
        habits,
        providers,
        machines,
        speed,
        scoring,
        timeline: happenings,
        expect,
    })
}

fn check_machines(at: &Cursor<'_>, machines: &BTreeMap<OfferingId, u32>, workloads: &[WorkloadConfig]) {
    let offerings = || workloads.iter().flat_map(|workload| &workload.offerings).map(|one| &one.offering);
    for id in machines.keys() {
        let at = at.key(id.as_str());
        let example = offerings().find(|offering| offering.pool.name.as_str() == id.as_str());
        match (offerings().filter(|offering| offering.id == *id).count(), example) {
            (1, _) => {}
            (0, Some(example)) => {
                let hint = format!("name one of them, such as `{}`", example.id);
                at.error(Code::UnknownPool, format!("{at}: pool `{id}` consists of offerings"), hint);
            }
            (0, None) => {
                let hint = suggest(id.as_str(), offerings().map(|offering| offering.id.as_str()));
                at.error(Code::UnknownPool, format!("{at}: there is no pool or offering `{id}`"), hint);
            }
            _ => {
                at.error(Code::Conflict, format!("{at}: several workloads have a pool `{id}`"), "rename one")
            }
        }
    }

    if machines.values().copied().map(u64::from).sum::<u64>() > MACHINES_MAX {
        at.error(Code::OutOfRange, format!("{at} has more than {MACHINES_MAX} machines in all"), "");
    }
}

/// In a long scenario, the default is fewer looks.
fn set_speed(speed: &mut Speed, at: &Cursor<'_>, end: Millis) {
    if !at.key("poll").is_set() {
        speed.poll = Millis(end.0 / LOOKS).clamp(speed.poll, LOOK_AT_LEAST_EVERY);
    }
    if speed.call_max.is_some_and(|most| most < speed.call) {
        let at = at.key("call_max");
        at.error(Code::Conflict, format!("{at} is shorter than `call`, which is {}", speed.call), "");
    }
}

fn times(when: &When, end: Millis) -> impl Iterator<Item = Millis> {
    let (every, until) = (when.every, when.until.unwrap_or(end));
    let next = move |at: &Millis| Some(Millis(at.0 + every?.0)).filter(|at| *at <= until);
    std::iter::successors(Some(when.at), next)
}

/// Names that pools get in the course of the scenario.
fn renamed(timeline: &Timeline) -> BTreeSet<String> {
    let name = |event: &Event| match event {
        Event::RemovePool(RemovePool { rename, .. }) => rename.clone(),
        _ => None,
    };
    timeline.0.iter().flatten().filter_map(name).collect()
}

/// What events can be about.
struct Targets<'a> {
    workloads: &'a [WorkloadConfig],
    providers: &'a Providers,
    renamed: BTreeSet<String>,
}

impl Targets<'_> {
    /// Every name that a pool ever has.
    fn pools(&self) -> impl Iterator<Item = &str> {
        let configured = self.workloads.iter().flat_map(|w| &w.offerings).map(|one| one.offering.id.as_str());
        configured.chain(self.renamed.iter().map(String::as_str))
    }

    /// The workload that the event names, or the only one that it can be about.
    fn of(&self, at: &Cursor<'_>, event: &Event) -> Option<WorkloadId> {
        self.check_provider(at);
        if let Event::Bounds(Bounds { min, max, .. }) = event {
            check_bounds(at, ("min", *min), ("`max`", *max));
        }
        if let Event::Prices(Quotes { table: Some(table), .. }) = event
            && let Err(why) = ostler_catalogue::Prices::read(table)
        {
            at.key("table").error(Code::BadPrices, format!("{}: {why}", at.key("table")), "");
        }
        let fits: fn(&WorkloadKind) -> bool = match event {
            Event::Calls(_)
            | Event::Prices(_)
            | Event::Outage(_)
            | Event::Strays(_)
            | Event::Store(_)
            | Event::Restart(_)
            | Event::Pause(_)
            | Event::Clock(_) => return None,
            Event::Tasks(_)
            | Event::PlacementGroup(_)
            | Event::RequestResources(_)
            | Event::Mistake(Mistake { kind: MistakeKind::BusyHost, .. })
            | Event::ReplaceHead(_) => |kind| matches!(kind, WorkloadKind::Ray(_)),
            Event::DenyWrites(_) | Event::Mistake(Mistake { kind: MistakeKind::DownElsewhere, .. }) => {
                |kind| matches!(kind, WorkloadKind::Kubernetes(_))
            }
            Event::OddNodes(order) if order.running || !order.taints.is_empty() => {
                |kind| matches!(kind, WorkloadKind::Kubernetes(_))
            }
            Event::OddNodes(_) | Event::Mistake(Mistake { kind: MistakeKind::WrongCluster, .. }) => {
                |kind| !matches!(kind, WorkloadKind::Polars(..))
            }
            Event::Pods(_)
            | Event::Apply(_)
            | Event::DaemonSet(_)
            | Event::NotReady(_)
            | Event::Suspend(_)
            | Event::Operate(Operate {
                action: Operation::Annotate | Operation::DisableScaleDown | Operation::ZeroBudget,
                ..
            })
            | Event::DeleteNodes(_) => |kind| matches!(kind, WorkloadKind::Kubernetes(_)),
            Event::Query(_) => |kind| matches!(kind, WorkloadKind::Polars(..)),
            _ => |_| true,
        };
        let (name, pool) = (at.key("workload"), at.key("pool"));
        let text = |at: &Cursor<'_>| at.node.and_then(|_| at.scalar());
        let (name_is, pool_is) = (text(&name), text(&pool));
        let named = |w: &&WorkloadConfig| name_is.as_ref().is_none_or(|name| w.id.as_str() == name);
        let has_pool = |w: &&WorkloadConfig| {
            let is_it = |name: &String| {
                let takes_offerings = matches!(
                    event,
                    Event::Operate(_)
                        | Event::Outdate(_)
                        | Event::OddNodes(_)
                        | Event::Refuse(_)
                        | Event::Suspend(_)
                        | Event::Kill(_)
                        | Event::Reclaim(_)
                );
                w.offerings.iter().any(|one| {
                    one.offering.id.as_str() == name
                        || takes_offerings && one.offering.pool.name.as_str() == name
                })
            };
            pool_is.as_ref().is_none_or(|name| is_it(name) || self.renamed.contains(name))
        };
        let found: Vec<_> = self.workloads.iter().filter(|w| fits(&w.kind)).filter(named).collect();
        let with_pool: Vec<_> = found.iter().filter(|w| has_pool(w)).collect();
        match (with_pool.as_slice(), found.is_empty()) {
            ([one], _) => Some(one.id.clone()),
            ([], true) => {
                let names = self.workloads.iter().filter(|w| fits(&w.kind)).map(|w| w.id.as_str());
                let hint = suggest(name_is.as_deref().unwrap_or_default(), names);
                name.error(Code::UnknownChoice, format!("{at}: there is no workload for this event"), hint);
                None
            }
            ([], false) => {
                let wrong = pool_is.unwrap_or_default();
                let names = found.iter().flat_map(|w| &w.offerings).map(|one| one.offering.id.as_str());
                pool.error(
                    Code::UnknownPool,
                    format!("{pool}: there is no pool `{wrong}`"),
                    suggest(&wrong, names),
                );
                None
            }
            _ => {
                let message = format!("{at}: this event could apply to several workloads");
                at.error(Code::MissingKey, message, "name one with `workload`");
                None
            }
        }
    }

    fn check_provider(&self, at: &Cursor<'_>) {
        let at = at.key("provider");
        let Some(name) = at.node.and_then(|_| at.scalar()) else { return };
        if !self.providers.contains_key(name.as_str()) {
            let names = self.providers.keys().map(ProviderId::as_str);
            at.error(
                Code::UnknownProvider,
                format!("{at}: there is no provider `{name}`"),
                suggest(&name, names),
            );
        }
    }
}

/// The JSON schema of scenario files (draft 2020-12).
pub fn scenario_schema() -> Json {
    let mut schema = section_schema(&Section::of::<World>());
    schema["$schema"] = json!("https://json-schema.org/draft/2020-12/schema");
    schema["title"] = json!("Scenario for Ostler's simulator");
    schema
}

/// `docs/reference/scenarios.md`.
pub fn scenario_page() -> String {
    let mut page = String::from(
        "# Scenarios\n\nThis page is generated from the declarations in `crates/support/config/src/scenario`. Start with \
         [Write a scenario](../guides/scenarios.md). The settings of `workloads` are those of [`ostler.yaml`](configuration.md).\n",
    );
    let mut world = Section::of::<World>();
    world.settings.iter_mut().filter(|setting| setting.spec.name == "workloads").for_each(|setting| {
        setting.sections = Vec::new;
    });
    write_section(&mut page, &world);

    let shared = [Section { title: "Every event", ..Section::of::<events::When>() }];
    write_section(&mut page, &shared[0]);
    for event in Event::sections() {
        write_section_without(&mut page, &event, &shared);
    }
    page
}
