//! Chooses the terms for messages according to the system that Ostler scales. A Ray user reads "node type" and
//! "placement group", a Kubernetes user "node pool" and "pod", and a Polars user "worker". Amounts use that system's
//! notation too.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use ostler_model::{
    DemandRequest, ExplicitRequest, Gang, LaunchCause, Policy, Quantity, Resources, Selector, Shape,
    WorkloadPolicy, pluralize,
};

/// The system whose terminology a message uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Vocabulary {
    /// Uses "node", "node type", "task or actor" and "placement group".
    Ray,
    /// Uses "node", "node pool" and "pod".
    Kubernetes,
    /// Uses "worker" and "pool".
    Polars,
}

impl Vocabulary {
    /// The vocabulary of a workload with this policy.
    pub const fn from_policy(policy: &Policy) -> Self {
        match policy.workload {
            WorkloadPolicy::Ray(_) => Self::Ray,
            WorkloadPolicy::Kubernetes(_) => Self::Kubernetes,
            WorkloadPolicy::Polars(_) => Self::Polars,
        }
    }

    /// The vocabulary for a workload's `kind` in the configuration or the API. Any other kind gets that of Ray.
    pub fn from_kind(kind: &str) -> Self {
        match kind {
            "kubernetes" => Self::Kubernetes,
            "polars" => Self::Polars,
            _ => Self::Ray,
        }
    }

    /// The word for one node: `node` or `worker`.
    pub const fn node(self) -> &'static str {
        match self {
            Self::Ray | Self::Kubernetes => "node",
            Self::Polars => "worker",
        }
    }

    /// A number of nodes, such as `1 node` or `2 workers`.
    pub fn nodes(self, count: u64) -> String {
        pluralize(count, self.node())
    }

    /// The word for a configured pool.
    pub const fn pool(self) -> &'static str {
        match self {
            Self::Ray => "node type",
            Self::Kubernetes => "node pool",
            Self::Polars => "pool",
        }
    }

    /// How a message refers to the whole cluster.
    pub const fn cluster(self) -> &'static str {
        match self {
            Self::Ray => "the Ray cluster",
            Self::Kubernetes => "the Kubernetes cluster",
            Self::Polars => "the Polars cluster",
        }
    }

    /// The name of the setting that limits the nodes of all pools together.
    pub const fn max_total(self) -> &'static str {
        match self {
            Self::Ray | Self::Polars => "max_workers",
            Self::Kubernetes => "max_nodes",
        }
    }

    /// The word for a kind of demand, such as `pod` or `placement groups`.
    pub const fn demand(self, kind: LaunchCause, is_plural: bool) -> &'static str {
        match (self, kind, is_plural) {
            (_, LaunchCause::Gang, false) => "placement group",
            (_, LaunchCause::Gang, true) => "placement groups",
            (_, LaunchCause::ExplicitRequest, _) => "request_resources",
            (Self::Kubernetes, _, false) => "pod",
            (Self::Kubernetes, _, true) => "pods",
            (_, _, false) => "task or actor",
            (_, _, true) => "tasks or actors",
        }
    }

    /// Formats resources, such as `{CPU: 4, memory: 8GiB}`, or `{cpu: 500m, memory: 8Gi}` for Kubernetes.
    pub fn resources(self, resources: &Resources) -> String {
        let entries: Vec<String> =
            resources.iter().map(|(name, amount)| format!("{name}: {}", self.amount(name, amount))).collect();
        format!("{{{}}}", entries.join(", "))
    }

    /// Formats an amount of one resource, such as `4` or `8GiB`, or `500m` or `8Gi` for Kubernetes.
    pub fn amount(self, resource: &str, amount: Quantity) -> String {
        let is_bytes = match self {
            Self::Kubernetes => {
                matches!(resource, "memory" | "ephemeral-storage") || resource.starts_with("hugepages-")
            }
            Self::Ray | Self::Polars => matches!(resource, "memory" | "object_store_memory"),
        };
        let ten_thousandths = amount.as_ten_thousandths();
        if is_bytes {
            self.format_bytes(ten_thousandths / 10_000)
        } else if self == Self::Kubernetes && ten_thousandths % 10_000 != 0 {
            format!("{}m", ten_thousandths / 10)
        } else {
            amount.to_string()
        }
    }

    /// Formats bytes in the largest binary unit that gives at least 1, with at most two decimals: `1.5GiB`.
    fn format_bytes(self, bytes: i128) -> String {
        const UNITS: [&str; 7] = ["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];
        // Each unit is 2^10 times the one before, so shifting right by `10 * power` divides by the unit.
        let power =
            (1..UNITS.len()).rev().find(|&power| bytes.unsigned_abs() >> (10 * power) > 0).unwrap_or(0);
        let hundredths = (bytes.unsigned_abs() * 100) >> (10 * power);
        // `Quantity` prints a decimal number without trailing zeros.
        let number = Quantity::ten_thousandths(hundredths as i128 * 100);
        let sign = if bytes < 0 { "-" } else { "" };
        let unit = if self == Self::Kubernetes { "" } else { "B" };
        format!("{sign}{number}{}{unit}", UNITS[power])
    }

    /// Formats the resources and label selectors of one task, such as `{CPU: 4} with zone in (a)`.
    pub fn shape(self, shape: &Shape) -> String {
        let selectors: Vec<String> = shape
            .selectors
            .iter()
            .filter(|selector| !selector.0.is_empty())
            .map(Selector::to_string)
            .collect();
        let with = if selectors.is_empty() { "" } else { " with " };
        format!("{}{with}{}", self.resources(&shape.resources), selectors.join(" or "))
    }

    /// Formats a placement group, such as `STRICT_SPREAD placement group 0a1b: 2 × {CPU: 2}`.
    pub fn gang(self, gang: &Gang) -> String {
        let bundles = gang.bundles.iter().map(|bundle| (bundle.count, &bundle.shape));
        format!("{} placement group {}: {}", gang.strategy, gang.id, self.format_bundles(bundles))
    }

    /// Formats a call of `request_resources`, such as `request_resources: 2 × {CPU: 2}`.
    pub fn explicit_request(self, request: &ExplicitRequest) -> String {
        let tasks = request.tasks.iter().map(|task| (task.count, &task.shape));
        format!("request_resources: {}", self.format_bundles(tasks))
    }

    /// Formats any Ray demand: a placement group, a task, or a call of `request_resources`.
    pub fn describe_demand(self, request: DemandRequest<'_>) -> String {
        match (request.gang, request.bundles) {
            (Some(gang), _) => self.gang(gang),
            (None, [task]) if request.cause == LaunchCause::Demand => self.shape(&task.shape),
            (None, tasks) => self.explicit_request(&ExplicitRequest { tasks: tasks.to_vec() }),
        }
    }

    /// Formats shapes with their counts, such as `2 × {CPU: 2} + 1 × {GPU: 1}`.
    fn format_bundles<'s>(self, bundles: impl Iterator<Item = (u64, &'s Shape)>) -> String {
        bundles
            .map(|(count, shape)| format!("{count} × {}", self.shape(shape)))
            .collect::<Vec<_>>()
            .join(" + ")
    }
}
