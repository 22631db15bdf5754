//! Only the first host of a TPU slice has the resource `TPU-…-head`, and work reserves the slice by requesting it.
//! Nobody knows which starting host will be the first. So every host counts as having it, and a request takes it from
//! as many hosts as a slice has.

use super::slices::Slices;
use crate::draft::{Draft, Serial};
use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::{sync::Arc, vec::Vec};
use ostler_model::{Bundle, Gang, LaunchCause, Quantity, RayPolicy, Shape, Strategy};
use ostler_scaling::ray::{
    self,
    problem::{Decision, Problem},
};

pub(super) fn is_head_resource(name: &str) -> bool {
    name.starts_with("TPU-") && name.ends_with("-head")
}

pub(super) fn count_once(
    draft: &Draft<'_>,
    policy: &RayPolicy,
    serials: &[Option<Serial>],
    problem: &mut Cow<'_, Problem>,
) {
    let mut hosts_by_resource = BTreeMap::new();
    for (id, &hosts) in &policy.hosts_per_slice {
        let names = draft.offering(id).into_iter().flat_map(|offering| offering.resources.0.keys());
        hosts_by_resource.extend(names.filter(|name| is_head_resource(name)).map(|name| (name, hosts)));
    }
    hosts_by_resource.retain(|name, _| {
        problem
            .wants()
            .flat_map(|want| want.bundles)
            .any(|bundle| !bundle.shape.resources.get(name).is_zero())
    });
    if hosts_by_resource.is_empty() {
        return;
    }

    let problem = problem.to_mut();
    for name in hosts_by_resource.keys() {
        share_within_slices(draft, serials, name, problem);
    }
    // Work that cannot run anyway must not bring the other hosts.
    let first = ray::decide(problem);
    for (name, hosts) in hosts_by_resource {
        request_other_hosts(name, hosts, &first, problem);
    }
}

/// Each host gets as much of the resource as is free on the first one.
fn share_within_slices(
    draft: &Draft<'_>,
    serials: &[Option<Serial>],
    name: &Arc<str>,
    problem: &mut Problem,
) {
    let places: BTreeMap<Option<Serial>, usize> = serials.iter().copied().zip(0..).collect();
    let has_it = |serial: &Serial| {
        draft
            .offering(draft.instances[serial].offering())
            .is_some_and(|one| one.resources.0.contains_key(name))
    };

    for slice in Slices::of(draft).iter().filter(|slice| slice.iter().all(has_it)) {
        let hosts: Vec<usize> =
            slice.iter().filter_map(|&serial| places.get(&Some(serial)).copied()).collect();
        let machines = || hosts.iter().map(|&host| &problem.machines[host]);
        let free =
            match machines().filter_map(|host| host.up.as_ref()).find(|up| up.total.0.contains_key(name)) {
                Some(first) => first.available.get(name),
                None if machines().any(|host| host.stage.is_coming()) => Quantity::ONE,
                None => continue,
            };
        for host in hosts {
            let Some(up) = &mut problem.machines[host].up else { continue };
            up.total.0.insert(name.clone(), Quantity::ONE);
            up.available.0.insert(name.clone(), free);
        }
    }
}

fn request_other_hosts(name: &Arc<str>, hosts: u32, first: &Decision, problem: &mut Problem) {
    let mut others = Vec::new();
    for want in problem.wants() {
        let unplaced = match want.cause {
            LaunchCause::Floor => &first.unmet_floors,
            LaunchCause::Gang => &first.unplaced_gangs,
            _ => &first.unplaced_tasks,
        };
        let left = unplaced.iter().find(|left| left.index == want.index);
        for Bundle { shape, count } in
            want.bundles.iter().filter(|bundle| !bundle.shape.resources.get(name).is_zero())
        {
            let placed = match left {
                None => *count,
                Some(left) if want.cause == LaunchCause::Demand && left.count < *count => count - left.count,
                Some(_) => continue,
            };
            let bundle = Bundle {
                shape: on_another_host(shape, name),
                count: placed.saturating_mul(hosts.saturating_sub(1).into()),
            };
            others.push((want.cause, want.index, bundle));
        }
    }

    for (cause, index, bundle) in others {
        match cause {
            LaunchCause::Floor => problem.floors[index].tasks.push(bundle),
            LaunchCause::Gang => problem.gangs.push(Gang {
                strategy: Strategy::Pack,
                bundles: alloc::vec![bundle],
                fallbacks: Vec::new(),
                ..problem.gangs[index].clone()
            }),
            _ => problem.tasks.push(bundle),
        }
    }
}

fn on_another_host(shape: &Shape, name: &Arc<str>) -> Shape {
    let mut selectors = shape.selectors.clone();
    for selector in &mut selectors {
        selector.0.retain(|term| &*term.key != "ray.io/tpu-worker-id");
    }
    Shape { resources: [(name.clone(), shape.resources.get(name))].into_iter().collect(), selectors }
}
