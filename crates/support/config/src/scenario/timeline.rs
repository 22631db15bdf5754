//! Reads and validates the `timeline` of a scenario (an input file of the simulator), and expands its repeated events
//! into a sorted list.

use super::events::{Event, Pods, When};
use super::targets::Targets;
use super::{CheckObjects, ScheduledEvent, to_flow_yaml};
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, suggest};
use crate::reader::settings::{Range, Settings};
use crate::reader::value::Value;
use ostler_model::Millis;
use serde_json::Value as Json;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The maximum number of events in a scenario, counting each repetition.
const MAX_EVENTS: usize = 100_000;
/// The maximum number of Ray tasks in a scenario. The simulator keeps 56 bytes for each.
const MAX_TASKS: u64 = 8_000_000;

/// The events in the order of the file. An invalid event is `None`, so that the others can still be validated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Timeline(pub(crate) Vec<Option<Event>>);

impl Value for Timeline {
    fn description() -> String {
        Vec::<Event>::description()
    }
    fn schema(range: Range) -> Json {
        Vec::<Event>::schema(range)
    }
    fn read(cursor: &Cursor<'_>) -> Option<Self> {
        let Some(items) = cursor.items() else {
            return cursor.mismatch("a list", "write `- {at: 30s, event: NAME}`");
        };
        Some(Self(items.map(|item| Event::read(&item)).collect()))
    }
    fn fallback(_: &Cursor<'_>) -> Self {
        Self(Vec::new())
    }
}

impl Timeline {
    /// Validates the events, and returns one entry for each occurrence, sorted by time. `end` is the end of the
    /// scenario. Returns `None` if there are too many events or tasks, which is reported.
    pub(super) fn schedule(
        self,
        timeline: &Cursor<'_>,
        end: Millis,
        targets: &Targets<'_>,
        check_objects: CheckObjects,
    ) -> Option<Vec<ScheduledEvent>> {
        let mut scheduled = Vec::new();
        for (item, event) in timeline.items().into_iter().flatten().zip(self.0) {
            let when = <When as Settings>::read(&item);
            check_when(&item, &when, end);
            let Some(event) = event else { continue };
            if let Event::Apply(apply) = &event
                && let Err(reason) = check_objects(&apply.manifests)
            {
                let manifests = item.key("manifests");
                manifests.error(Code::BadForm, format!("{manifests}: {reason}"), "");
            }

            targets.check_event(&item, &event);
            let workload = targets.find_workload(&item, &event);
            let description = describe_event(&item, &event);
            for time in occurrences(&when, end).take(MAX_EVENTS + 1) {
                scheduled.push(ScheduledEvent {
                    at: time,
                    workload: workload.clone(),
                    event: event.clone(),
                    description: description.clone(),
                });
            }
            if scheduled.len() > MAX_EVENTS {
                item.error(Code::OutOfRange, format!("{item}: there are more than {MAX_EVENTS} events"), "");
                return None;
            }
        }

        let mut task_count = 0;
        for occurrence in &scheduled {
            if let Event::Tasks(tasks) = &occurrence.event {
                task_count += u64::from(tasks.count);
            }
        }
        if task_count > MAX_TASKS {
            let hint = "use fewer and longer tasks, or an earlier `end`";
            timeline.error(
                Code::OutOfRange,
                format!("{timeline} has more than {MAX_TASKS} tasks in all"),
                hint,
            );
            return None;
        }

        // The sort is stable, so simultaneous events keep the order of the file.
        scheduled.sort_by_key(|occurrence| occurrence.at);
        Some(scheduled)
    }

    /// The new names that `remove_pool` events give to pools.
    pub(super) fn renamed_pools(&self) -> BTreeSet<String> {
        let new_name = |event: &Event| match event {
            Event::RemovePool(remove_pool) => remove_pool.rename.clone(),
            _ => None,
        };
        self.0.iter().flatten().filter_map(new_name).collect()
    }

    /// The names of all apps (Deployments and similar sets of pods) that the events create.
    fn app_names(&self) -> Vec<String> {
        let mut apps = Vec::new();
        for event in self.0.iter().flatten() {
            match event {
                Event::Pods(Pods { app, .. }) => apps.push(app.clone()),
                Event::Apply(apply) => apps.extend(apply.manifests.app_names()),
                _ => {}
            }
        }
        apps
    }
}

/// The times at which an event occurs: first at its start, and then at each repetition up to `until` or the scenario's
/// `end`.
fn occurrences(when: &When, end: Millis) -> impl Iterator<Item = Millis> {
    let every = when.every;
    let until = when.until.unwrap_or(end);
    std::iter::successors(Some(when.at), move |previous| {
        let next = Millis(previous.0 + every?.0);
        (next <= until).then_some(next)
    })
}

/// Reports an event whose times contradict each other or the scenario's `end`.
fn check_when(item: &Cursor<'_>, when: &When, end: Millis) {
    let start = item.key("at");
    if when.at > end {
        let hint = format!("`end` is {end}: raise it, or let this happen earlier");
        start.error(Code::Conflict, format!("{start} is after the end of the scenario"), hint);
    }

    let until = item.key("until");
    if when.until.is_some_and(|until| until < when.at) {
        until.error(Code::Conflict, format!("{until} is before `at`"), "");
    }
    if when.until.is_some() && when.every.is_none() {
        let hint = "add `every`; how long something goes on is `lasts`";
        until.error(Code::Conflict, format!("{until} has no meaning without `every`"), hint);
    }
}

/// Reports the pools and apps in the `expect` section that do not occur in the scenario.
pub(super) fn check_expected_names<'n>(
    expect: &Cursor<'_>,
    pools: impl Iterator<Item = &'n str>,
    timeline: &Timeline,
) {
    let apps = timeline.app_names();
    report_unknown_keys(&expect.key("machines"), "pool", &pools.collect());
    report_unknown_keys(&expect.key("available"), "app", &apps.iter().map(String::as_str).collect());
}

/// Reports each key of `section` that is not `known`. `noun` is what the keys name, for the message.
fn report_unknown_keys(section: &Cursor<'_>, noun: &str, known: &BTreeSet<&str>) {
    for entry in section.entries().into_iter().flatten().filter(|entry| !known.contains(entry.key)) {
        let message = format!("{section}: there is no {noun} `{}`", entry.key);
        entry.error_at_key(Code::UnknownPool, message, suggest(entry.key, known.iter().copied()));
    }
}

/// Summarizes an event for the simulator's output, such as `tasks: count 10, shape {CPU: 1}`.
fn describe_event(item: &Cursor<'_>, event: &Event) -> Arc<str> {
    // Manifests are long, and may contain secrets, so only list their names.
    if let Event::Apply(apply) = event {
        let names: BTreeSet<String> = apply.manifests.app_names().collect();
        return format!("apply: {}", Vec::from_iter(names).join(", ")).into();
    }

    let settings: Vec<String> = item
        .entries()
        .into_iter()
        .flatten()
        .filter(|entry| !["at", "event", "every", "until"].contains(&entry.key))
        .filter_map(|entry| Some(format!("{} {}", entry.key, to_flow_yaml(&entry.node?.to_json()))))
        .collect();
    let event = item.key("event").scalar().unwrap_or_default();
    if settings.is_empty() { event.into() } else { format!("{event}: {}", settings.join(", ")).into() }
}
