"""The Kubernetes objects of a generated cluster, as a user or Karpenter would create them."""

import functools

import manifests
from api import Json
from autoscalers import OSTLER_NAMESPACE
from generate import Habits
from machines import CAPACITY_TYPE, HOST, INSTANCE_TYPE, ON_DEMAND, ZONE
from manifests import requirement
from node_pools.layout import GENERAL, NAMESPACES, App, Node, Spread
from node_pools.resources import BUDGETS, DAEMON_SETS, NODE_CLAIMS, NODE_POOLS, REPLICA_SETS, Resource

NODE_POOL_LABEL = "karpenter.sh/nodepool"
# The key of the label and the taint by which a team's pods find their NodePool.
TEAM_KEY = "pool"
OWN_NAMESPACES = [OSTLER_NAMESPACE, *NAMESPACES]
CONTROLLERS = {resource.kind: resource for resource in (DAEMON_SETS, REPLICA_SETS)}


def namespace(name: str) -> Json:
    return {"metadata": {"name": name, "labels": {"kubernetes.io/metadata.name": name}}}


def node_pool(name: str, node_class: Resource, requirements: list[Json], consolidate_after: str) -> Json:
    template = {
        "nodeClassRef": {"group": node_class.api_version.partition("/")[0], "kind": node_class.kind, "name": "default"},
        "requirements": requirements,
        "expireAfter": "Never",
    }
    if name != GENERAL:
        template["taints"] = [team_taint(name)]
    spec = {
        "template": {"metadata": {"labels": {TEAM_KEY: name}}, "spec": template},
        "limits": {"cpu": "200000", "nodes": "8000"},
        "disruption": {
            "consolidationPolicy": "WhenEmptyOrUnderutilized",
            "consolidateAfter": consolidate_after,
            "budgets": [{"nodes": "10%"}],
        },
    }
    return NODE_POOLS.type_meta() | {"metadata": {"name": name}, "spec": spec}


def team_taint(pool_name: str) -> Json:
    return {"key": TEAM_KEY, "value": pool_name, "effect": "NoSchedule"}


def node_claim(node: Node, pool: Json) -> Json:
    """The NodeClaim that Karpenter would create for the node. `pool` is its NodePool as the API server has it."""
    template = pool["spec"]["template"]
    narrowed = [
        requirement(INSTANCE_TYPE, *(offering.instance_type for offering in node.offerings)),
        requirement(CAPACITY_TYPE, node.group.capacity_type),
        requirement(ZONE, node.zone),
    ]
    kept = [own for own in template["spec"]["requirements"] if own["key"] not in (CAPACITY_TYPE, ZONE)]
    metadata = {
        "name": node.name,
        "labels": template["metadata"]["labels"] | {NODE_POOL_LABEL: node.group.node_pool},
        "ownerReferences": [owner_reference(NODE_POOLS, pool)],
    }
    spec = template["spec"] | {"requirements": kept + narrowed}
    return NODE_CLAIMS.type_meta() | {"metadata": metadata, "spec": spec}


def required_values(claim: Json, key: str) -> list[str]:
    """The values that all `In` requirements of a NodeClaim allow for a label, in the order of the last one."""
    requirements = claim["spec"]["requirements"]
    lists = [own["values"] for own in requirements if own["key"] == key and own["operator"] == "In"]
    return [value for value in lists[-1] if all(value in values for values in lists)] if lists else []


def owner_reference(resource: Resource, owner: Json) -> Json:
    metadata = owner["metadata"]
    return resource.type_meta() | {"name": metadata["name"], "uid": metadata["uid"], "blockOwnerDeletion": True}


@functools.cache
def controller(app: App) -> Json:
    """The app's ReplicaSet or DaemonSet. All callers share the result, so none may change it."""
    if app.kind == DAEMON_SETS.kind:
        manifest = manifests.daemon_set(app.name, app.requests)
        # The first pods lack the revision's hash, so a rolling update would replace them.
        manifest["spec"]["updateStrategy"] = {"type": "OnDelete"}
    else:
        habits = Habits(app.spread is Spread.HARD_OVER_ZONES, app.spread is Spread.ANTI_AFFINITY, rollouts=[])
        manifest = manifests.deployment(app.name, app.requests, app.replicas, habits)
    manifest["metadata"]["namespace"] = app.namespace

    spec = manifest["spec"]["template"]["spec"]
    spec |= {"restartPolicy": "Always", "schedulerName": "default-scheduler"}
    if app.kind == DAEMON_SETS.kind:
        spec["tolerations"] = [{"operator": "Exists"}]
    if app.spread is Spread.SOFT_OVER_HOSTS:
        spread = {"topologyKey": HOST, "maxSkew": 1, "whenUnsatisfiable": "ScheduleAnyway"}
        spec["topologySpreadConstraints"] = [spread | {"labelSelector": manifest["spec"]["selector"]}]
    if app.node_pool != GENERAL:
        spec["nodeSelector"] = {TEAM_KEY: app.node_pool}
        spec["tolerations"] = [team_taint(app.node_pool)]
    if app.needs_on_demand:
        spec.setdefault("nodeSelector", {})[CAPACITY_TYPE] = ON_DEMAND
    return manifest


def budget(app: App) -> Json:
    manifest = manifests.budget(app.name)
    manifest["metadata"]["namespace"] = app.namespace
    return BUDGETS.type_meta() | manifest


def pod(app: App, name: str, owner: Json, node_name: str = "") -> Json:
    """A pod of the app. `owner` is its ReplicaSet or DaemonSet as the API server has it."""
    template = controller(app)["spec"]["template"]
    reference = owner_reference(CONTROLLERS[app.kind], owner) | {"controller": True}
    metadata = template["metadata"] | {"name": name, "namespace": app.namespace, "ownerReferences": [reference]}
    spec = template["spec"] | {"nodeName": node_name} if node_name else template["spec"]
    return {"metadata": metadata, "spec": spec}
