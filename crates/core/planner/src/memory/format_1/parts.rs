//! The serialized form of those types of the planner's stored state that map to the format field by field. Listing the
//! stored names here lets the planner rename its own fields without changing the format. Each field is documented in
//! the type of the same name.

use super::is_default;
use crate::action::Overrides;
use crate::attempts::attributes::Attributes;
use crate::attempts::{Attempt, FailedAttempts, LaunchFault, Suspect};
use crate::evidence::partition::Partition;
use crate::memory::{
    FailedDrains, Identity, Idle, LastLaunch, LastMove, LearnedNode, RefusedRequest, ScanProgress,
    SizeShortfall, UnscheduledPods, UnscheduledTasks,
};
use crate::ray::sizes::MeasuredSize;
use crate::supply::health::Shortage;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::kube::{PodSpec, Taint};
use ostler_model::location::{Head, ObserverLocation};
use ostler_model::{
    CloudId, Failure, FailureScope, InstanceId, Labels, Millis, NodeId, Offering, OfferingId, PoolName,
    PoolRef, Price, ProviderId, Quantity, Resources, Shape, Timestamp,
};
use ostler_scaling::kubernetes::types::ScanCursor;
use ostler_scaling::quote::Quote;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Implements `Serialize` and `Deserialize` for each listed type through a private struct. Each field is written as
/// `stored_name: Type = name_in_the_planner`. Only the name on the right may change.
macro_rules! stored_as {
    ($($(#[$outer:meta])* $name:ident {
        $($(#[$inner:meta])* $stored:ident: $type:ty = $field:ident,)*
    })*) => {$(
        const _: () = {
            #[derive(Serialize, Deserialize)]
            $(#[$outer])*
            struct Stored {
                $($(#[$inner])* $stored: $type,)*
            }

            impl Serialize for $name {
                fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                    Stored { $($stored: Clone::clone(&self.$field),)* }.serialize(serializer)
                }
            }

            impl<'de> Deserialize<'de> for $name {
                fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                    Stored::deserialize(deserializer).map(|stored| Self { $($field: stored.$stored,)* })
                }
            }
        };
    )*};
}

stored_as! {
    FailedDrains {
        at: Timestamp = at,
        in_a_row: u32 = in_a_row,
        lasted: Millis = lasted,
        timeout: Millis = timeout,
        had_pods: bool = had_pods,
    }

    LastLaunch {
        at: Timestamp = at,
        quote: Quote = quote,
    }

    LastMove {
        at: Timestamp = at,
        replicas: u32 = replicas,
        load: Option<u32> = load,
        #[serde(default, skip_serializing_if = "is_default")]
        bounces: u32 = bounces,
        #[serde(default, skip_serializing_if = "is_default")]
        bounced_at: Timestamp = bounced_at,
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        pods: BTreeSet<Arc<str>> = pods,
    }

    Idle {
        since: Timestamp = since,
        warned_at: Option<Timestamp> = warned_at,
    }

    UnscheduledTasks {
        shape: Shape = shape,
        count: u64 = count,
        since: Timestamp = since,
    }

    ScanProgress {
        at: Timestamp = at,
        from: ScanCursor = from,
        next: ScanCursor = next,
    }

    LearnedNode {
        allocatable: Resources = allocatable,
        labels: Labels = labels,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        taints: Vec<Taint> = taints,
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        lacks: BTreeSet<Arc<str>> = missing_labels,
        #[serde(default)]
        launch_hash: String = launch_hash,
        #[serde(default)]
        declared: Resources = declared,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        vacant_since: Option<Timestamp> = vacant_since,
        #[serde(default, skip_serializing_if = "is_default")]
        attach_limits: BTreeMap<Arc<str>, u32> = attach_limits,
        #[serde(default, skip_serializing_if = "is_default")]
        features: BTreeSet<Arc<str>> = features,
        #[serde(default, skip_serializing_if = "is_default")]
        newest: u64 = newest_serial,
        #[serde(default, skip_serializing_if = "is_default")]
        unsettled: bool = is_unsettled,
    }

    UnscheduledPods {
        spec: PodSpec = spec,
        by: Arc<str> = exclusion_key,
        node: NodeId = node,
        at: Timestamp = at,
        pool: Option<Offering> = offering,
        running: u32 = running,
    }

    RefusedRequest {
        at: Timestamp = at,
        amount: u32 = amount,
        kept: usize = kept,
        pool: OfferingId = offering,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        unknown: Option<InstanceId> = unknown,
    }

    SizeShortfall {
        has: Resources = observed,
        declared: Resources = declared,
        launch_hash: String = launch_hash,
        at: Timestamp = at,
    }

    FailedAttempts {
        suspects: Vec<Suspect> = suspects,
        machines: BTreeMap<InstanceId, LaunchFault> = machines,
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        rechecks: BTreeMap<InstanceId, InstanceId> = rechecks,
    }

    Suspect {
        pool: PoolName = pool,
        provider: Option<ProviderId> = provider,
        fault: LaunchFault = fault,
        refusal: Option<Failure> = refusal,
        at: Timestamp = backoff_started_at,
        in_a_row: u32 = backoff_level,
        failures: u32 = total_failures,
        round: u32 = round,
        tries: u32 = attempts_in_round,
        failed: Vec<Attempt> = failed,
        working: Vec<Attempt> = working,
    }

    Attempt {
        offering: OfferingId = offering,
        attributes: Attributes = attributes,
        price: Price = price,
        at: Timestamp = at,
        round: u32 = round,
        batch: u64 = first_disproving_serial,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        scope: Option<Box<FailureScope>> = scope,
    }

    Attributes {
        instance_type: String = instance_type,
        zone: String = zone,
        capacity_type: String = capacity_type,
        arm: bool = is_arm,
        accelerators: bool = has_accelerators,
        cpus: Quantity = cpus,
    }

    Shortage {
        had: u32 = machine_count,
        at: Timestamp = at,
        attempts: u32 = attempts,
        #[serde(default, skip_serializing_if = "is_default")]
        relaunches: u32 = relaunches,
    }

    Partition {
        lost: u32 = lost,
        nodes: u32 = nodes,
    }

    MeasuredSize {
        resources: Resources = resources,
        launch_hash: String = launch_hash,
    }

    #[derive(Default)]
    #[serde(default)]
    Identity {
        #[serde(skip_serializing_if = "Option::is_none")]
        vantage: Option<ObserverLocation> = observer,
        #[serde(skip_serializing_if = "Option::is_none")]
        head: Option<Head> = head,
        #[serde(skip_serializing_if = "is_default")]
        disputed: bool = disputed,
        #[serde(skip_serializing_if = "is_default")]
        session_since: u64 = last_serial_of_former_session,
        #[serde(skip_serializing_if = "is_default")]
        awaits_a_node: bool = awaits_first_node_after_switch,
        #[serde(skip_serializing_if = "Option::is_none")]
        former_seed: Option<u32> = former_seed,
        #[serde(skip_serializing_if = "BTreeSet::is_empty")]
        unconfirmed: BTreeSet<InstanceId> = unconfirmed,
        #[serde(skip_serializing_if = "BTreeSet::is_empty")]
        adopted: BTreeSet<CloudId> = adopted,
        #[serde(skip_serializing_if = "BTreeSet::is_empty")]
        held: BTreeSet<InstanceId> = held,
    }

    #[derive(Default)]
    #[serde(default)]
    Overrides {
        paused: bool = paused,
        #[serde(skip_serializing_if = "is_default")]
        disruption_paused: bool = disruption_paused,
        #[serde(skip_serializing_if = "is_default")]
        paused_at: Option<Timestamp> = paused_at,
        to_drain: BTreeSet<InstanceId> = to_drain,
        protected: BTreeSet<InstanceId> = protected,
        caps: BTreeMap<PoolRef, u32> = caps,
        #[serde(skip_serializing_if = "BTreeSet::is_empty")]
        adopted: BTreeSet<CloudId> = adopted,
    }
}
