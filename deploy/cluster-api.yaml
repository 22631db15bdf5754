# The permissions that Ostler needs in the namespace of your Cluster API machines, in the management cluster (docs/providers/cluster-api.md).
apiVersion: v1
kind: ServiceAccount
metadata: {name: ostler}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: ostler}
rules:
- apiGroups: [cluster.x-k8s.io]
  resources: [machinedeployments, machinesets]
  verbs: [get, list, patch]
- apiGroups: [cluster.x-k8s.io]
  resources: [machines]
  verbs: [list, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: ostler}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ostler}
subjects:
- {kind: ServiceAccount, name: ostler}
