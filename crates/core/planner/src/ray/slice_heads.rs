//! Makes a request for the resource `TPU-…-head` launch a whole TPU slice.
//!
//! Only the first host of a slice has this resource, and a job reserves the slice by requesting it. While the hosts
//! start, it is unknown which will be the first. So in the policy's input every host has the resource, and each request
//! takes it from as many hosts as a slice has. In the code, a placement group is a gang.

use super::slices::Slices;
use crate::draft::{Draft, Serial};
use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::{sync::Arc, vec::Vec};
use ostler_model::{Bundle, Gang, LaunchCause, Quantity, RayPolicy, Shape, Strategy};
use ostler_scaling::ray::{
    self,
    types::{Decision, ScalingInput},
};

/// Whether a resource marks the first host of a TPU slice, such as `TPU-v4-16-head`.
pub(super) fn is_head_resource(name: &str) -> bool {
    name.starts_with("TPU-") && name.ends_with("-head")
}

/// Rewrites the input so that each request for a head resource occupies all hosts of a slice. `serials` has the key of
/// Ostler's record of each machine in the input, or `None` for a machine that Ostler does not manage.
pub(super) fn reserve_whole_slices(
    draft: &Draft<'_>,
    policy: &RayPolicy,
    serials: &[Option<Serial>],
    input: &mut Cow<'_, ScalingInput>,
) {
    // Find the head resources that are requested, each with the number of hosts in its slices.
    let mut hosts_by_resource = BTreeMap::new();
    for (id, &hosts) in &policy.hosts_per_slice {
        let names = draft.offering(id).into_iter().flat_map(|offering| offering.resources.0.keys());
        hosts_by_resource.extend(names.filter(|name| is_head_resource(name)).map(|name| (name, hosts)));
    }
    hosts_by_resource.retain(|name, _| {
        input
            .demands()
            .flat_map(|request| request.bundles)
            .any(|bundle| !bundle.shape.resources.get(name).is_zero())
    });
    if hosts_by_resource.is_empty() {
        return;
    }

    let input = input.to_mut();
    for resource in hosts_by_resource.keys() {
        copy_resource_to_all_hosts(draft, serials, resource, input);
    }

    // A request that cannot be placed anyway must not launch the other hosts, so decide once without them.
    let preliminary = ray::decide(input);
    for (resource, hosts_per_slice) in hosts_by_resource {
        request_other_hosts(resource, hosts_per_slice, &preliminary, input);
    }
}

/// Gives every running host of each slice the head resource, with the amount that is free on the slice's first host.
fn copy_resource_to_all_hosts(
    draft: &Draft<'_>,
    serials: &[Option<Serial>],
    resource: &Arc<str>,
    input: &mut ScalingInput,
) {
    let index_by_serial: BTreeMap<Option<Serial>, usize> = serials.iter().copied().zip(0..).collect();
    let declares_resource = |serial: &Serial| {
        let offering = draft.offering(draft.instances[serial].offering());
        offering.is_some_and(|offering| offering.resources.0.contains_key(resource))
    };

    for slice in Slices::new(draft).iter().filter(|slice| slice.iter().all(declares_resource)) {
        let hosts: Vec<usize> =
            slice.iter().filter_map(|&serial| index_by_serial.get(&Some(serial)).copied()).collect();
        let mut machines = hosts.iter().map(|&host| &input.machines[host]);
        let first_host = machines
            .clone()
            .filter_map(|machine| machine.node.as_ref())
            .find(|node| node.total.0.contains_key(resource));
        let free = match first_host {
            Some(first_host) => first_host.available.get(resource),
            // The first host may be among those that are still starting.
            None if machines.any(|machine| machine.stage.is_starting()) => Quantity::ONE,
            None => continue,
        };

        for host in hosts {
            let Some(node) = &mut input.machines[host].node else { continue };
            node.total.0.insert(resource.clone(), Quantity::ONE);
            node.available.0.insert(resource.clone(), free);
        }
    }
}

/// For each request for the head resource that `preliminary` has placed, adds a request for each other host of its
/// slice.
fn request_other_hosts(
    resource: &Arc<str>,
    hosts_per_slice: u32,
    preliminary: &Decision,
    input: &mut ScalingInput,
) {
    let mut additions = Vec::new();
    for request in input.demands() {
        let unplaced_entries = match request.cause {
            LaunchCause::ExplicitRequest => &preliminary.unmet_explicit_requests,
            LaunchCause::Gang => &preliminary.unplaced_gangs,
            _ => &preliminary.unplaced_tasks,
        };
        let unplaced = unplaced_entries.iter().find(|unplaced| unplaced.index == request.index);

        for Bundle { shape, count } in
            request.bundles.iter().filter(|bundle| !bundle.shape.resources.get(resource).is_zero())
        {
            // Only tasks can count as placed in part.
            let placed = match unplaced {
                None => *count,
                Some(unplaced) if request.cause == LaunchCause::Demand && unplaced.count < *count => {
                    count - unplaced.count
                }
                Some(_) => continue,
            };
            let bundle = Bundle {
                shape: shape_for_other_host(shape, resource),
                count: placed.saturating_mul(hosts_per_slice.saturating_sub(1).into()),
            };
            additions.push((request.cause, request.index, bundle));
        }
    }

    // Add each bundle as the same kind of demand as its request. A placement group gets a second group, because its own
    // strategy may not allow further nodes.
    for (cause, index, bundle) in additions {
        match cause {
            LaunchCause::ExplicitRequest => input.explicit_requests[index].tasks.push(bundle),
            LaunchCause::Gang => input.gangs.push(Gang {
                strategy: Strategy::Pack,
                bundles: alloc::vec![bundle],
                fallbacks: Vec::new(),
                ..input.gangs[index].clone()
            }),
            _ => input.tasks.push(bundle),
        }
    }
}

/// A shape with only the head resource and the original selectors, except for those that select a particular host.
fn shape_for_other_host(shape: &Shape, resource: &Arc<str>) -> Shape {
    let mut selectors = shape.selectors.clone();
    for selector in &mut selectors {
        selector.0.retain(|term| &*term.key != "ray.io/tpu-worker-id");
    }
    Shape { resources: [(resource.clone(), shape.resources.get(resource))].into_iter().collect(), selectors }
}
