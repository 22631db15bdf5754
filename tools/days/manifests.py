"""The Kubernetes objects that stand for the pods and machines of a day."""

from api import Json
from generate import Habits
from machines import GPU, HOST, ZONE, Shape

NAMESPACES = "/api/v1/namespaces"
NODES = "/api/v1/nodes"
PODS = "/api/v1/namespaces/default/pods"
JOBS = "/apis/batch/v1/namespaces/default/jobs"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
DAEMON_SETS = "/apis/apps/v1/namespaces/default/daemonsets"
BUDGETS = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"

# What a kubelet would report.
BOOTED: Json = {"status": {"conditions": [{"type": "Ready", "status": "True", "reason": "Booted"}]}}
STARTING: Json = {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "False"}]}}
RUNNING: Json = {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}
SUCCEEDED: Json = {"status": {"phase": "Succeeded", "conditions": [{"type": "Ready", "status": "False"}]}}

UNITS = {"m": 1e-3, "": 1, "k": 1e3, "Ki": 2**10, "Mi": 2**20, "Gi": 2**30, "Ti": 2**40}


def requirement(key: str, *values: str, operator: str = "In") -> Json:
    return {"key": key, "operator": operator, "values": list(values)}


def pod_template(app: str, shape: Shape) -> Json:
    resources = {"requests": shape.quantities(), "limits": {GPU: str(shape.gpus)} if shape.gpus else {}}
    container = {"name": "main", "image": "none", "resources": resources}
    return {
        "metadata": {"labels": {"app": app}},
        "spec": {"terminationGracePeriodSeconds": 0, "containers": [container]},
    }


def job(app: str, shape: Shape) -> Json:
    template = pod_template(app, shape)
    # Ostler lets Jobs finish by default, and Karpenter only with this.
    template["metadata"]["annotations"] = {"karpenter.sh/do-not-disrupt": "true"}
    template["spec"]["restartPolicy"] = "Never"
    return {"metadata": {"name": app}, "spec": {"template": template}}


def deployment(app: str, shape: Shape, replicas: int, habits: Habits | None) -> Json:
    selector, template = {"matchLabels": {"app": app}}, pod_template(app, shape)
    if habits and habits.is_spread_over_zones:
        spread = {"topologyKey": ZONE, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule", "labelSelector": selector}
        template["spec"]["topologySpreadConstraints"] = [spread]
    if habits and habits.has_a_node_for_each_pod:
        apart = {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": HOST, "labelSelector": selector}]}
        template["spec"]["affinity"] = {"podAntiAffinity": apart}
    return {"metadata": {"name": app}, "spec": {"replicas": replicas, "selector": selector, "template": template}}


def rollout(at: int) -> Json:
    return {"spec": {"template": {"metadata": {"annotations": {"rolled-out-at": str(at)}}}}}


def budget(app: str) -> Json:
    return {"metadata": {"name": app}, "spec": {"maxUnavailable": "25%", "selector": {"matchLabels": {"app": app}}}}


def daemon_set(app: str, shape: Shape) -> Json:
    spec = {"selector": {"matchLabels": {"app": app}}, "template": pod_template(app, shape)}
    return {"metadata": {"name": app}, "spec": spec}


def allocatable(node: Json) -> Shape:
    def amount(resource: str) -> float:
        text: str = node["status"]["allocatable"].get(resource, "0")
        digits = text.rstrip("mkKMGTi")
        return float(digits) * UNITS[text[len(digits) :]]

    return Shape(round(amount("cpu") * 1000), round(amount("memory") / 2**20), round(amount(GPU)))
