"""The kinds of Kubernetes objects that the benchmarks create, or that Ostler reads."""

from typing import NamedTuple


class Resource(NamedTuple):
    api_version: str
    kind: str
    plural: str
    is_namespaced: bool = False

    def path(self, namespace: str = "") -> str:
        root = "/apis" if "/" in self.api_version else "/api"
        scope = f"/namespaces/{namespace}" if namespace else ""
        return f"{root}/{self.api_version}{scope}/{self.plural}"

    def type_meta(self) -> dict[str, str]:
        return {"apiVersion": self.api_version, "kind": self.kind}


NAMESPACES = Resource("v1", "Namespace", "namespaces")
NODES = Resource("v1", "Node", "nodes")
PODS = Resource("v1", "Pod", "pods", is_namespaced=True)
CONFIG_MAPS = Resource("v1", "ConfigMap", "configmaps", is_namespaced=True)
DAEMON_SETS = Resource("apps/v1", "DaemonSet", "daemonsets", is_namespaced=True)
REPLICA_SETS = Resource("apps/v1", "ReplicaSet", "replicasets", is_namespaced=True)
BUDGETS = Resource("policy/v1", "PodDisruptionBudget", "poddisruptionbudgets", is_namespaced=True)
NODE_POOLS = Resource("karpenter.sh/v1", "NodePool", "nodepools")
NODE_CLAIMS = Resource("karpenter.sh/v1", "NodeClaim", "nodeclaims")
EC2_NODE_CLASSES = Resource("karpenter.k8s.aws/v1", "EC2NodeClass", "ec2nodeclasses")
KWOK_NODE_CLASSES = Resource("karpenter.kwok.sh/v1alpha1", "KWOKNodeClass", "kwoknodeclasses")
ACCESS_REVIEWS = Resource("authorization.k8s.io/v1", "SelfSubjectAccessReview", "selfsubjectaccessreviews")

# What the mock's API server serves.
SERVED = [
    *(NAMESPACES, NODES, PODS, CONFIG_MAPS, DAEMON_SETS, REPLICA_SETS, BUDGETS),
    *(NODE_POOLS, NODE_CLAIMS, EC2_NODE_CLASSES, ACCESS_REVIEWS),
    Resource("v1", "Event", "events", is_namespaced=True),
    Resource("v1", "PersistentVolume", "persistentvolumes"),
    Resource("v1", "PersistentVolumeClaim", "persistentvolumeclaims", is_namespaced=True),
    Resource("v1", "PodTemplate", "podtemplates", is_namespaced=True),
    Resource("v1", "Service", "services", is_namespaced=True),
    Resource("apps/v1", "Deployment", "deployments", is_namespaced=True),
    Resource("coordination.k8s.io/v1", "Lease", "leases", is_namespaced=True),
    Resource("events.k8s.io/v1", "Event", "events", is_namespaced=True),
    Resource("storage.k8s.io/v1", "CSIDriver", "csidrivers"),
    Resource("storage.k8s.io/v1", "CSINode", "csinodes"),
    Resource("storage.k8s.io/v1", "CSIStorageCapacity", "csistoragecapacities", is_namespaced=True),
    Resource("storage.k8s.io/v1", "StorageClass", "storageclasses"),
    Resource("storage.k8s.io/v1", "VolumeAttachment", "volumeattachments"),
]
