//! Computes a pod's effective resource requests, as kube-scheduler does.
//!
//! 1. The requests of containers and sidecars (restartable init containers) add up.
//! 2. Each other init container runs alone with the sidecars that start before it. The pod needs the maximum of all
//!    these phases.
//! 3. Pod-level requests replace the result, and the pod's overhead is added.
//!
//! During an in-place resize, a bound pod has three values: desired (in its spec), allocated (admitted by the kubelet)
//! and actual (applied to its containers). It counts as their maximum, with details that depend on the release. If the
//! resize is infeasible, the desired value is ignored.

use super::Release;
use super::quantity::{Amounts, add, parse_amounts, raise_to, to_resources};
use k8s_openapi::api::core::v1::{Container, ContainerStatus, PodSpec, PodStatus, ResourceRequirements};
use ostler_model::kube::PODS;
use ostler_model::{Quantity, Resources};

/// The pod's requests, including one of the resource `pods`. `status` is given only for a bound pod. For a template,
/// missing requests default to the limits, as the API server would set them in its pods.
pub(super) fn effective_requests(
    spec: &PodSpec,
    status: Option<&PodStatus>,
    is_template: bool,
    release: Release,
) -> Result<Resources, String> {
    let mut total = match status {
        // A template or a pending pod cannot be in the middle of a resize.
        None if is_template => aggregate(spec, template_requests)?,
        None => aggregate(spec, desired_requests)?,
        Some(status) if release.sums_before_max() => max_of_sums(spec, status)?,
        Some(status) => aggregate(spec, |container| container_max(spec, container, status))?,
    };
    if let Some(pod_level) = &spec.resources {
        let status = if release.resizes_pod_level_resources() { status } else { None };
        apply_pod_level_requests(pod_level, status, is_template, release, &mut total)?;
    }
    add(&mut total, &parse_amounts(spec.overhead.as_ref()).map_err(|error| format!("overhead: {error}"))?);

    let mut resources = to_resources(&total);
    resources.0.retain(|_, amount| !amount.is_zero());
    resources.0.insert(PODS.into(), Quantity::ONE);
    Ok(resources)
}

/// The maximum of the pod's total desired, allocated and actual requests, as Kubernetes 1.37 and later count it.
fn max_of_sums(spec: &PodSpec, status: &PodStatus) -> Result<Amounts, String> {
    let is_infeasible = is_resize_infeasible(status);

    // Use the totals that the kubelet reports for the whole pod, once it reports both.
    let reported_actual = status.resources.as_ref().and_then(|resources| resources.requests.as_ref());
    let (allocated, actual) = match (&status.allocated_resources, reported_actual) {
        (Some(allocated), Some(actual)) => (parse_amounts(Some(allocated))?, parse_amounts(Some(actual))?),
        _ => (
            aggregate(spec, |container| allocated_requests(container, status, is_infeasible))?,
            aggregate(spec, |container| actual_requests(container, status, is_infeasible))?,
        ),
    };

    let mut max = if is_infeasible { Amounts::new() } else { aggregate(spec, desired_requests)? };
    raise_to(&mut max, &allocated);
    raise_to(&mut max, &actual);
    Ok(max)
}

/// The maximum of one container's desired, allocated and actual requests, as releases before 1.37 count it.
fn container_max(spec: &PodSpec, container: &Container, status: &PodStatus) -> Result<Amounts, String> {
    let desired = desired_requests(container)?;

    // The status counts only once it has the actual resources, and never for an ordinary init container.
    let is_ordinary_init = !is_sidecar(container)
        && spec.init_containers.iter().flatten().any(|init| init.name == container.name);
    if is_ordinary_init {
        return Ok(desired);
    }
    let Some(container_status) = find_status(container, status) else { return Ok(desired) };
    let Some(actual) = &container_status.resources else { return Ok(desired) };

    let mut max = if is_resize_infeasible(status) { Amounts::new() } else { desired };
    raise_to(&mut max, &parse_amounts(actual.requests.as_ref())?);
    raise_to(&mut max, &parse_amounts(container_status.allocated_resources.as_ref())?);
    Ok(max)
}

/// Combines the `container_requests` of all containers into the pod's peak need, during startup or afterwards.
fn aggregate(
    spec: &PodSpec,
    container_requests: impl Fn(&Container) -> Result<Amounts, String>,
) -> Result<Amounts, String> {
    let requests_of = |container: &Container| {
        container_requests(container).map_err(|error| format!("container {}: {error}", container.name))
    };

    let mut total = Amounts::new();
    for container in &spec.containers {
        add(&mut total, &requests_of(container)?);
    }

    let mut started_sidecars = Amounts::new();
    let mut startup_peak = Amounts::new();
    for container in spec.init_containers.iter().flatten() {
        let mut requests = requests_of(container)?;
        if is_sidecar(container) {
            add(&mut total, &requests);
            add(&mut started_sidecars, &requests);
            raise_to(&mut startup_peak, &started_sidecars);
        } else {
            add(&mut requests, &started_sidecars);
            raise_to(&mut startup_peak, &requests);
        }
    }
    raise_to(&mut total, &startup_peak);
    Ok(total)
}

/// Whether an init container keeps running beside the main containers.
pub(super) fn is_sidecar(container: &Container) -> bool {
    container.restart_policy.as_deref() == Some("Always")
}

/// The requests in the container's spec.
fn desired_requests(container: &Container) -> Result<Amounts, String> {
    let Some(resources) = &container.resources else { return Ok(Amounts::new()) };
    parse_amounts(resources.requests.as_ref())
}

/// The requests of a container in a pod template, where a missing request defaults to the limit.
fn template_requests(container: &Container) -> Result<Amounts, String> {
    let Some(resources) = &container.resources else { return Ok(Amounts::new()) };
    let mut requests = parse_amounts(resources.requests.as_ref())?;
    for (name, limit) in parse_amounts(resources.limits.as_ref())? {
        requests.entry(name).or_insert(limit);
    }
    Ok(requests)
}

fn find_status<'a>(container: &Container, status: &'a PodStatus) -> Option<&'a ContainerStatus> {
    let mut statuses = status.container_statuses.iter().chain(&status.init_container_statuses).flatten();
    statuses.find(|status| status.name == container.name)
}

/// The requests that the kubelet has admitted, or the desired ones if it reports none and the resize is feasible.
fn allocated_requests(
    container: &Container,
    status: &PodStatus,
    is_infeasible: bool,
) -> Result<Amounts, String> {
    match find_status(container, status).and_then(|status| status.allocated_resources.as_ref()) {
        Some(allocated) => parse_amounts(Some(allocated)),
        None if is_infeasible => Ok(Amounts::new()),
        None => desired_requests(container),
    }
}

/// The requests that are applied to the running container, or the allocated ones if the kubelet reports none.
fn actual_requests(
    container: &Container,
    status: &PodStatus,
    is_infeasible: bool,
) -> Result<Amounts, String> {
    match find_status(container, status).and_then(|status| status.resources.as_ref()?.requests.as_ref()) {
        Some(actual) => parse_amounts(Some(actual)),
        None => allocated_requests(container, status, is_infeasible),
    }
}

fn is_resize_infeasible(status: &PodStatus) -> bool {
    let pending = status.conditions.iter().flatten().find(|condition| condition.type_ == "PodResizePending");
    pending.is_some_and(|condition| condition.reason.as_deref() == Some("Infeasible"))
}

/// Replaces the containers' `total` with the pod-level requests, for the resources that support those: CPU, memory and
/// huge pages. Changes nothing if the pod requests none of these at pod level.
fn apply_pod_level_requests(
    pod_level: &ResourceRequirements,
    status: Option<&PodStatus>,
    is_template: bool,
    release: Release,
    total: &mut Amounts,
) -> Result<(), String> {
    let mut requests =
        parse_amounts(pod_level.requests.as_ref()).map_err(|error| format!("pod requests: {error}"))?;

    // If a resource has only a limit, the API server sets its request to the containers' total, or else to the limit.
    if is_template {
        let limits =
            parse_amounts(pod_level.limits.as_ref()).map_err(|error| format!("pod limits: {error}"))?;
        for (name, limit) in limits {
            let containers_total = total.get(&name).copied();
            requests.entry(name).or_insert(containers_total.unwrap_or(limit));
        }
    }
    if !requests.keys().any(|name| is_pod_level_resource(name)) {
        return Ok(());
    }

    // During a resize, take the maximum of the desired, actual and allocated values.
    if let Some(status) = status
        && let Some(actual) = &status.resources
    {
        let mut max = if is_resize_infeasible(status) { Amounts::new() } else { requests.clone() };
        raise_to(&mut max, &parse_amounts(actual.requests.as_ref())?);
        raise_to(&mut max, &parse_amounts(status.allocated_resources.as_ref())?);
        if release.sums_before_max() {
            requests = max;
        } else {
            // Before 1.37, exactly the resources in the pod-level spec are replaced, even if that makes them zero.
            for (name, value) in &mut requests {
                *value = max.get(name).copied().unwrap_or(0);
            }
        }
    }
    total.extend(requests.into_iter().filter(|(name, _)| is_pod_level_resource(name)));
    Ok(())
}

fn is_pod_level_resource(name: &str) -> bool {
    matches!(name, "cpu" | "memory") || name.starts_with("hugepages-")
}
