//! Validates the workloads, pools and providers that the events of a scenario refer to, and finds the workload that
//! each event applies to.
//!
//! A scenario is an input file of the simulator, and a workload is one of its clusters. An *offering* is one kind of
//! machine in a pool. Its id is `POOL/OFFERING`, or just `POOL` if the pool has only one kind.

use super::choices::{MistakeKind, Operation};
use super::events::{Bounds, Event, Mistake, Operate};
use super::price_change::PriceChange;
use crate::configuration::{WorkloadConfig, WorkloadKind};
use crate::pools::check_bounds;
use crate::providers::Providers;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, suggest};
use ostler_model::{ProviderId, WorkloadId};
use std::collections::BTreeSet;

/// Everything that an event can refer to.
pub(super) struct Targets<'a> {
    pub(super) workloads: &'a [WorkloadConfig],
    pub(super) providers: &'a Providers,
    /// The names that pools get from `remove_pool` events during the scenario.
    pub(super) renamed_pools: BTreeSet<String>,
}

impl Targets<'_> {
    /// Every name that a pool or an offering has at some time in the scenario.
    pub(super) fn pool_and_offering_names(&self) -> impl Iterator<Item = &str> {
        let offerings = self.workloads.iter().flat_map(|workload| &workload.offerings);
        let configured =
            offerings.flat_map(|config| [config.offering.id.as_str(), config.offering.pool.name.as_str()]);
        configured.chain(self.renamed_pools.iter().map(String::as_str))
    }

    /// Validates the provider, the bounds and the price table of the event at `item`, if it has any.
    pub(super) fn check_event(&self, item: &Cursor<'_>, event: &Event) {
        let provider = item.key("provider");
        if let Some(name) = provider.scalar()
            && !self.providers.contains_key(name.as_str())
        {
            let hint = suggest(&name, self.providers.keys().map(ProviderId::as_str));
            provider.error(Code::UnknownProvider, format!("{provider}: there is no provider `{name}`"), hint);
        }

        if let Event::Bounds(Bounds { min, max, .. }) = event {
            check_bounds(item, "min", *min, "`max`", *max);
        }
        if let Event::Prices(PriceChange { table: Some(table), .. }) = event
            && let Err(reason) = ostler_catalogue::Prices::parse(table)
        {
            item.key("table").error(Code::BadPrices, format!("{}: {reason}", item.key("table")), "");
        }
    }

    /// The workload that the event at `item` applies to: the only one that matches its kind, `workload` and `pool`.
    /// Returns `None` if the event needs no workload, or if there is not exactly one, which is reported.
    pub(super) fn find_workload(&self, item: &Cursor<'_>, event: &Event) -> Option<WorkloadId> {
        let scope = WorkloadScope::for_event(event)?;
        let workload_cursor = item.key("workload");
        let pool_cursor = item.key("pool");
        let workload_name = workload_cursor.scalar();
        let pool_name = pool_cursor.scalar();

        let in_scope = || self.workloads.iter().filter(|workload| scope.includes(&workload.kind));
        let mut candidates: Vec<&WorkloadConfig> = in_scope().collect();
        if let Some(name) = &workload_name {
            candidates.retain(|workload| workload.id.as_str() == name);
        }
        if candidates.is_empty() {
            let names = in_scope().map(|workload| workload.id.as_str());
            let hint = suggest(workload_name.as_deref().unwrap_or_default(), names);
            workload_cursor.error(
                Code::UnknownChoice,
                format!("{item}: there is no workload for this event"),
                hint,
            );
            return None;
        }

        // If the pool gets this name only later, by a `remove_pool` event, no workload has it yet. So it cannot narrow
        // down the workloads.
        if let Some(name) = &pool_name
            && !self.renamed_pools.contains(name)
        {
            if !candidates.iter().any(|workload| has_pool(workload, name, event)) {
                let offerings = candidates.iter().flat_map(|workload| &workload.offerings);
                let hint = suggest(name, offerings.map(|config| config.offering.id.as_str()));
                pool_cursor.error(
                    Code::UnknownPool,
                    format!("{pool_cursor}: there is no pool `{name}`"),
                    hint,
                );
                return None;
            }
            candidates.retain(|workload| has_pool(workload, name, event));
        }

        let [workload] = candidates[..] else {
            let message = format!("{item}: this event could apply to several workloads");
            item.error(Code::MissingKey, message, "name one with `workload`");
            return None;
        };
        Some(workload.id.clone())
    }
}

/// Whether `name` is valid as the `pool` of `event` in a workload. Every event accepts the id of an offering, and some
/// also accept the name of a pool with several offerings.
fn has_pool(workload: &WorkloadConfig, name: &str, event: &Event) -> bool {
    let accepts_whole_pool = matches!(
        event,
        Event::Operate(_)
            | Event::Outdate(_)
            | Event::OddNodes(_)
            | Event::Refuse(_)
            | Event::Suspend(_)
            | Event::Kill(_)
            | Event::Reclaim(_)
    );
    workload.offerings.iter().any(|config| {
        config.offering.id.as_str() == name
            || (accepts_whole_pool && config.offering.pool.name.as_str() == name)
    })
}

/// The kinds of workload that an event can apply to.
#[derive(Clone, Copy)]
enum WorkloadScope {
    Ray,
    Kubernetes,
    Polars,
    RayOrKubernetes,
    Any,
}

impl WorkloadScope {
    /// Returns `None` for an event that affects a provider or Ostler itself, instead of a workload.
    fn for_event(event: &Event) -> Option<Self> {
        let scope = match event {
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
            | Event::ReplaceHead(_) => Self::Ray,

            Event::Pods(_)
            | Event::Apply(_)
            | Event::DaemonSet(_)
            | Event::NotReady(_)
            | Event::Suspend(_)
            | Event::DeleteNodes(_)
            | Event::DenyWrites(_)
            | Event::Mistake(Mistake { kind: MistakeKind::DownElsewhere, .. })
            | Event::Operate(Operate {
                action: Operation::Annotate | Operation::DisableScaleDown | Operation::ZeroBudget,
                ..
            }) => Self::Kubernetes,

            Event::OddNodes(odd_nodes) if odd_nodes.running || !odd_nodes.taints.is_empty() => {
                Self::Kubernetes
            }
            Event::OddNodes(_) | Event::Mistake(Mistake { kind: MistakeKind::WrongCluster, .. }) => {
                Self::RayOrKubernetes
            }
            Event::Query(_) => Self::Polars,
            _ => Self::Any,
        };
        Some(scope)
    }

    fn includes(self, kind: &WorkloadKind) -> bool {
        match self {
            Self::Ray => matches!(kind, WorkloadKind::Ray(_)),
            Self::Kubernetes => matches!(kind, WorkloadKind::Kubernetes(_)),
            Self::Polars => matches!(kind, WorkloadKind::Polars(..)),
            Self::RayOrKubernetes => !matches!(kind, WorkloadKind::Polars(..)),
            Self::Any => true,
        }
    }
}
