//! The terms that people know from the system that Ostler scales: a Ray user reads "node type" and "placement group",
//! a Kubernetes user "node pool" and "pod", a Polars user "worker". Amounts are in that system's notation.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use ostler_model::{
    Floor, Gang, LaunchCause, Policy, Quantity, Resources, Selector, Shape, Want, WorkloadPolicy, counted,
};

/// Whose terms a text uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Vocabulary {
    /// Nodes of node types, for tasks, actors and placement groups.
    Ray,
    /// Nodes of node pools, for pods.
    Kubernetes,
    /// Workers, as many as the scheduler requests.
    Polars,
}

impl Vocabulary {
    /// For a workload with this policy.
    pub const fn of(policy: &Policy) -> Self {
        match policy.workload {
            WorkloadPolicy::Ray(_) => Self::Ray,
            WorkloadPolicy::Kubernetes(_) => Self::Kubernetes,
            WorkloadPolicy::Polars(_) => Self::Polars,
        }
    }

    /// For a workload of this `kind`, as the configuration and the API spell it.
    pub fn of_kind(kind: &str) -> Self {
        match kind {
            "kubernetes" => Self::Kubernetes,
            "polars" => Self::Polars,
            _ => Self::Ray,
        }
    }

    /// `node` or `worker`.
    pub const fn node(self) -> &'static str {
        match self {
            Self::Ray | Self::Kubernetes => "node",
            Self::Polars => "worker",
        }
    }

    /// `1 node`, `2 nodes`.
    pub fn nodes(self, count: u64) -> String {
        counted(count, self.node())
    }

    /// What a pool of the configuration is called.
    pub const fn pool(self) -> &'static str {
        match self {
            Self::Ray => "node type",
            Self::Kubernetes => "node pool",
            Self::Polars => "pool",
        }
    }

    /// The system that is scaled.
    pub const fn cluster(self) -> &'static str {
        match self {
            Self::Ray => "the Ray cluster",
            Self::Kubernetes => "the Kubernetes cluster",
            Self::Polars => "the Polars cluster",
        }
    }

    /// The setting that limits the nodes of all pools together.
    pub const fn max_total(self) -> &'static str {
        match self {
            Self::Ray | Self::Polars => "max_workers",
            Self::Kubernetes => "max_nodes",
        }
    }

    /// What one entry of the demand is, for one (`false`) or several.
    pub const fn demand(self, kind: LaunchCause, several: bool) -> &'static str {
        match (self, kind, several) {
            (_, LaunchCause::Gang, false) => "placement group",
            (_, LaunchCause::Gang, true) => "placement groups",
            (_, LaunchCause::Floor, _) => "request_resources",
            (Self::Kubernetes, _, false) => "pod",
            (Self::Kubernetes, _, true) => "pods",
            (_, _, false) => "task or actor",
            (_, _, true) => "tasks or actors",
        }
    }

    /// `{CPU: 4, memory: 8GiB}`, or `{cpu: 500m, memory: 8Gi}` in Kubernetes.
    pub fn resources(self, resources: &Resources) -> String {
        let each =
            |(name, amount): (&alloc::sync::Arc<str>, _)| format!("{name}: {}", self.amount(name, amount));
        format!("{{{}}}", resources.iter().map(each).collect::<Vec<_>>().join(", "))
    }

    /// An amount of a resource: `4`, `8GiB`; in Kubernetes `500m`, `8Gi`.
    pub fn amount(self, resource: &str, amount: Quantity) -> String {
        let is_bytes = match self {
            Self::Kubernetes => {
                matches!(resource, "memory" | "ephemeral-storage") || resource.starts_with("hugepages-")
            }
            Self::Ray | Self::Polars => matches!(resource, "memory" | "object_store_memory"),
        };
        let ten_thousandths = amount.as_ten_thousandths();
        match self {
            _ if is_bytes => self.bytes(ten_thousandths / 10_000),
            Self::Kubernetes if ten_thousandths % 10_000 != 0 => format!("{}m", ten_thousandths / 10),
            _ => amount.to_string(),
        }
    }

    /// In the largest unit that leaves something before the point, with two digits after it at most.
    fn bytes(self, bytes: i128) -> String {
        const UNITS: [&str; 7] = ["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];
        let power =
            (1..UNITS.len()).rev().find(|&power| bytes.unsigned_abs() >> (10 * power) > 0).unwrap_or(0);
        let hundredths = (bytes.unsigned_abs() * 100) >> (10 * power);
        let number = Quantity::ten_thousandths(hundredths as i128 * 100);
        let sign = if bytes < 0 { "-" } else { "" };
        let unit = if self == Self::Kubernetes { "" } else { "B" };
        format!("{sign}{number}{}{unit}", UNITS[power])
    }

    /// What one task needs: `{CPU: 4} with zone in (a)`.
    pub fn shape(self, shape: &Shape) -> String {
        let named = shape.selectors.iter().filter(|selector| !selector.0.is_empty());
        let labels: Vec<String> = named.map(Selector::to_string).collect();
        let with = if labels.is_empty() { "" } else { " with " };
        format!("{}{with}{}", self.resources(&shape.resources), labels.join(" or "))
    }

    /// `STRICT_SPREAD placement group 0a1b: 2 × {CPU: 2}`.
    pub fn gang(self, gang: &Gang) -> String {
        let bundles = gang.bundles.iter().map(|bundle| (bundle.count, &bundle.shape));
        format!("{} placement group {}: {}", gang.strategy, gang.id, self.parts(bundles))
    }

    /// `request_resources: 2 × {CPU: 2}`.
    pub fn floor(self, floor: &Floor) -> String {
        let tasks = floor.tasks.iter().map(|task| (task.count, &task.shape));
        format!("request_resources: {}", self.parts(tasks))
    }

    /// Any of these three.
    pub fn want(self, want: Want<'_>) -> String {
        match (want.gang, want.bundles) {
            (Some(gang), _) => self.gang(gang),
            (None, [task]) if want.cause == LaunchCause::Demand => self.shape(&task.shape),
            (None, tasks) => self.floor(&Floor { tasks: tasks.to_vec() }),
        }
    }

    fn parts<'s>(self, parts: impl Iterator<Item = (u64, &'s Shape)>) -> String {
        parts.map(|(count, shape)| format!("{count} × {}", self.shape(shape))).collect::<Vec<_>>().join(" + ")
    }
}
