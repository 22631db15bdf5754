"""The Kubernetes API of a vSphere supervisor, whose VMRayCluster names the workers and keeps no tags."""

import sys
from types import SimpleNamespace as Object

import account

client = config = exceptions = sys.modules[__name__]


class ApiException(Exception):
    def __init__(self, status):
        super().__init__(f"({status})")
        self.status = int(status)


def load_kube_config():
    return None


def ApiClient(configuration):
    return None


def get(*_):
    with account.request("list", ApiException) as state:
        workers = {name: one for name, one in state["machines"].items() if name != "head"}
    current = {name: {"vm_status": "running", "ip": one["address"]} for name, one in workers.items()}
    return {
        "metadata": {"labels": {"vmray.kubernetes.io/head-nounce": "abcde"}},
        "spec": {
            "common_node_config": {"max_workers": 100},
            "autoscaler_desired_workers": dict.fromkeys(workers, "p"),
        },
        "status": {"current_workers": current, "cluster_state": "healthy"},
    }


def patch(group, version, namespace, plural, name, payload, **_):
    with account.request("create", ApiException) as state:
        for worker, node_type in payload["spec"]["autoscaler_desired_workers"].items():
            if node_type is None:
                state["machines"].pop(worker, None)
            elif worker not in state["machines"]:
                account.add(state, worker, {})


def CustomObjectsApi(api):
    return Object(get_namespaced_custom_object=get, patch_namespaced_custom_object=patch)
