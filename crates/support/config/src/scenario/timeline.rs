//! The items of a timeline: reading each by itself, and what cannot be.

use super::events::{Event, Pods, When};
use super::flow;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, suggest};
use crate::reader::settings::Range;
use crate::reader::value::Value;
use ostler_model::Millis;
use serde_json::Value as Json;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The events in the order of the file; `None` for one that cannot be read, so that all others are checked too.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Timeline(pub(crate) Vec<Option<Event>>);

impl Value for Timeline {
    fn what() -> String {
        Vec::<Event>::what()
    }
    fn schema(range: Range) -> Json {
        Vec::<Event>::schema(range)
    }
    fn read(at: &Cursor<'_>) -> Option<Self> {
        let Some(items) = at.items() else {
            return at.mismatch("a list", "write `- {at: 30s, event: NAME}`");
        };
        Some(Self(items.map(|item| Event::read(&item)).collect()))
    }
    fn unset(_: &Cursor<'_>) -> Self {
        Self(Vec::new())
    }
}

/// Reports times that contradict each other.
pub(super) fn check_when(at: &Cursor<'_>, when: &When, end: Millis) {
    let (begins, until) = (at.key("at"), at.key("until"));
    if when.at > end {
        let hint = format!("`end` is {end}: raise it, or let this happen earlier");
        begins.error(Code::Conflict, format!("{begins} is after the end of the scenario"), hint);
    }
    if when.until.is_some_and(|until| until < when.at) {
        until.error(Code::Conflict, format!("{until} is before `at`"), "");
    }
    if when.until.is_some() && when.every.is_none() {
        let hint = "add `every`; how long something goes on is `lasts`";
        until.error(Code::Conflict, format!("{until} has no meaning without `every`"), hint);
    }
}

/// Reports names in `expect` that the scenario does not have.
pub(super) fn check_names<'n>(
    expect: &Cursor<'_>,
    pools: impl Iterator<Item = &'n str>,
    timeline: &Timeline,
) {
    let mut apps = Vec::new();
    for event in timeline.0.iter().flatten() {
        match event {
            Event::Pods(Pods { app, .. }) => apps.push(app.clone()),
            Event::Apply(apply) => apps.extend(apply.manifests.names()),
            _ => {}
        }
    }

    for (key, what, known) in [
        ("machines", "pool", pools.collect::<BTreeSet<&str>>()),
        ("available", "app", apps.iter().map(String::as_str).collect()),
    ] {
        let section = expect.key(key);
        for name in section.entries().into_iter().flatten().filter(|name| !known.contains(name.key)) {
            let message = format!("{section}: there is no {what} `{}`", name.key);
            name.file.error(
                Code::UnknownPool,
                name.key_at,
                message,
                suggest(name.key, known.iter().copied()),
            );
        }
    }
}

/// An item as it is in the file, for people: `tasks: count 10, shape {CPU: 1}`.
pub(super) fn words(at: &Cursor<'_>, event: &Event) -> Arc<str> {
    // Manifests are long, and may hold secrets.
    if let Event::Apply(apply) = event {
        let names: BTreeSet<String> = apply.manifests.names().collect();
        return format!("apply: {}", Vec::from_iter(names).join(", ")).into();
    }

    let settings = at.entries().into_iter().flatten();
    let settings = settings.filter(|entry| !["at", "event", "every", "until"].contains(&entry.key));
    let setting = |entry: Cursor<'_>| Some(format!("{} {}", entry.key, flow(&entry.node?.to_json())));
    let settings: Vec<String> = settings.filter_map(setting).collect();
    let event = at.key("event").scalar().unwrap_or_default();
    if settings.is_empty() { event.into() } else { format!("{event}: {}", settings.join(", ")).into() }
}
