# The permissions that Ostler needs in a cluster whose nodes it scales, and no others: a test compares them with the API
# server's audit log (testing/e2e/tests/kubernetes/permissions.rs). Change `ostler` if it runs in another namespace.
apiVersion: v1
kind: Namespace
metadata:
  name: ostler
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ostler
  namespace: ostler
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ostler
rules:
# Observe the cluster.
- apiGroups: [""]
  resources: [pods, nodes, namespaces, persistentvolumeclaims, persistentvolumes, podtemplates]
  verbs: [list, watch]
- apiGroups: [storage.k8s.io]
  resources: [storageclasses, csinodes, csidrivers, csistoragecapacities, volumeattachments]
  verbs: [list, watch]
- apiGroups: [resource.k8s.io]
  resources: [deviceclasses, resourceslices, resourceclaims, resourceclaimtemplates]
  verbs: [list, watch]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [list, watch]
- apiGroups: [scheduling.k8s.io]
  resources: [podgroups]
  verbs: [list, watch]
- apiGroups: [apps]
  resources: [daemonsets]
  verbs: [list, watch]
- apiGroups: [autoscaling.x-k8s.io]
  resources: [capacitybuffers, provisioningrequests]
  verbs: [list, watch]
# Read the workloads that a CapacityBuffer refers to, and Deployments that ask for a surge.
- apiGroups: [apps]
  resources: [deployments, replicasets, statefulsets]
  verbs: [get]
- apiGroups: [batch]
  resources: [jobs]
  verbs: [get]
- apiGroups: [""]
  resources: [replicationcontrollers]
  verbs: [get]
# Drain nodes: set taints and annotations, and evict pods.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, patch]
- apiGroups: [""]
  resources: [pods/eviction]
  verbs: [create]
# Tell Ray workers of drains and refusals, and set deletion costs (docs/guides/moves.md). If you use neither, remove this rule.
- apiGroups: [""]
  resources: [pods]
  verbs: [patch]
# Report what Ostler does.
- apiGroups: [autoscaling.x-k8s.io]
  resources: [provisioningrequests/status]
  verbs: [patch]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ostler
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: ostler
subjects:
- kind: ServiceAccount
  name: ostler
  namespace: ostler
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ostler
  namespace: ostler
rules:
# The status, the records and the Lease. (A name cannot limit `create`: the object is not there yet.)
- apiGroups: [""]
  resources: [configmaps]
  verbs: [create]
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [ostler-status]
  verbs: [patch]
- apiGroups: [""]
  resources: [configmaps]
  # The last one is for a provider of type `externalgrpc`: `ostler-provider-` and its name.
  resourceNames:
    - ostler-records
    - ostler-records-0
    - ostler-records-1
    - ostler-records-2
    - ostler-records-3
    - ostler-records-4
    - ostler-records-5
    - ostler-records-6
    - ostler-records-7
    - ostler-archive-0
    - ostler-archive-1
    - ostler-archive-2
    - ostler-archive-3
    - ostler-archive-4
    - ostler-provider-cloud
  verbs: [get, update]
# The admin token.
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [ostler-admin]
  verbs: [get, update]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [ostler]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ostler
  namespace: ostler
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: ostler
subjects:
- kind: ServiceAccount
  name: ostler
  namespace: ostler
