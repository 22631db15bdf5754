# Lets Ostler in the head pod of a RayCluster follow Karpenter or Cluster Autoscaler (docs/guides/kuberay.md). It is not needed if
# Ostler scales the nodes too. Replace `demo` with the name of your RayCluster, and `default` with its namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: ostler-default-demo}
rules:
# Find the nodes that Karpenter is removing.
- apiGroups: [""]
  resources: [nodes]
  verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: ostler-default-demo}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ostler-default-demo}
subjects:
- {kind: ServiceAccount, name: demo, namespace: default}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: ostler-demo, namespace: default}
rules:
# Find the workers for which no node will come.
- apiGroups: [""]
  resources: [events]
  verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: ostler-demo, namespace: default}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ostler-demo}
subjects:
- {kind: ServiceAccount, name: demo, namespace: default}
