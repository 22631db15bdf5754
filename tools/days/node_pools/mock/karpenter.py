"""What Karpenter does with NodeClaims, and what `ostler handover` leaves of its NodePools and NodeClaims."""

import json

from api import Json
from machines import CAPACITY_TYPE, HOST, INSTANCE_TYPE, ZONE
from node_pools import objects
from node_pools.catalogue import ZONES, Offering
from node_pools.mock.store import Key, Store, merged, timestamp
from node_pools.resources import NODE_CLAIMS, NODES

LIMITS_ANNOTATION = "ostler.dev/limits"
NODE_CLASS = {
    "metadata": {"name": "default"},
    "spec": {},
    "status": {
        "conditions": [{"type": "Ready", "status": "True"}],
        "subnets": [{"id": f"subnet-{zone}", "zone": zone} for zone in ZONES],
    },
}


def stopped(pool: Json) -> Json:
    """The NodePool after a handover, with its limits and budgets in annotations."""
    spec = pool["spec"]
    saved = {
        LIMITS_ANNOTATION: json.dumps(spec["limits"]),
        "ostler.dev/budgets": json.dumps(spec["disruption"]["budgets"]),
    }
    zeros = {"limits": {"cpu": "0", "nodes": None}, "disruption": {"budgets": [{"nodes": "0"}]}}
    return merged(pool, {"metadata": {"annotations": saved}, "spec": zeros})


def adopted(claim: Json, offering: Offering) -> Json:
    """The NodeClaim after a handover."""
    name, pool = claim["metadata"]["name"], claim["metadata"]["labels"][objects.NODE_POOL_LABEL]
    offering_id = f"{pool}/{offering.instance_type}-{offering.capacity_type}-{offering.zone}"
    labels = {
        "ostler.dev/site": "karpenter",
        "ostler.dev/pool": offering_id.replace("/", "."),
        "ostler.dev/nodepool": pool,
    }
    annotations = {
        "karpenter.sh/do-not-disrupt": "true",
        "karpenter.sh/do-not-repair": "true",
        "ostler.dev/machine": name,
        "ostler-site": "karpenter",
        "ostler-workload": "cluster",
        "ostler-pool": offering_id,
        "ostler-kind": "worker",
        "ostler-instance": name,
        "ostler-attempt": "1",
        "ostler-token": name,
    }
    return merged(claim, {"metadata": {"labels": labels, "annotations": annotations, "ownerReferences": None}})


def cheapest_allowed(claim: Json, offerings: list[Offering]) -> Offering:
    """`offerings` must be sorted by price."""
    allowed = {key: objects.required_values(claim, key) for key in (INSTANCE_TYPE, CAPACITY_TYPE, ZONE)}
    for offering in offerings:
        if all(not values or offering.labels[key] in values for key, values in allowed.items()):
            return offering
    raise ValueError(f"the NodeClaim {claim['metadata']['name']} allows no offering")


def conditions(types: list[str], age_s: float) -> list[Json]:
    common = {"status": "True", "message": "", "observedGeneration": 1, "lastTransitionTime": timestamp(age_s)}
    return [common | {"type": name, "reason": name} for name in types]


def launch(store: Store, key: Key, offering: Offering, age_s: float = 0) -> None:
    """Gives a NodeClaim its machine."""
    size = offering.allocatable()
    metadata = {"labels": offering.labels, "finalizers": ["karpenter.sh/termination"]}
    status = {"providerID": f"aws:///{offering.zone}/{key.name}", "capacity": size, "allocatable": size}
    patch = {"metadata": metadata, "status": status | {"conditions": conditions(["Launched"], age_s)}}
    store.patch(NODE_CLAIMS, key, patch)


def register(store: Store, key: Key, age_s: float = 0) -> Json:
    """Creates and returns the ready node of a launched NodeClaim. Both have the same name."""
    done = conditions(["Launched", "Registered", "Initialized", "ConsistentStateFound", "Ready"], age_s)
    claim = store.patch(NODE_CLAIMS, key, {"status": {"nodeName": key.name, "conditions": done}})
    metadata, status = claim["metadata"], claim["status"]
    node = {
        "metadata": {
            "name": key.name,
            "labels": metadata["labels"] | {HOST: key.name, "kubernetes.io/os": "linux"},
            "annotations": metadata["annotations"],
        },
        "spec": {"providerID": status["providerID"], "taints": claim["spec"].get("taints", [])},
        "status": {
            "capacity": status["capacity"],
            "allocatable": status["allocatable"],
            "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": timestamp(age_s)}],
        },
    }
    return store.put(NODES, node, age_s)
