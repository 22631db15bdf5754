# The permissions that Ostler needs in addition to deploy/rbac.yaml to get nodes from Karpenter (docs/providers/karpenter.md).
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: ostler-karpenter}
rules:
- apiGroups: [karpenter.sh]
  resources: [nodeclaims]
  verbs: [get, list, create, delete]
# Ostler warns if Karpenter scales a NodePool too.
- apiGroups: [karpenter.sh]
  resources: [nodepools]
  verbs: [list]
# Ostler reports node classes that are missing or not ready.
- apiGroups: [karpenter.k8s.aws]
  resources: [ec2nodeclasses]
  verbs: [get]
- apiGroups: [karpenter.azure.com]
  resources: [aksnodeclasses]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: ostler-karpenter}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ostler-karpenter}
subjects:
- {kind: ServiceAccount, name: ostler, namespace: ostler}
---
# Events about objects without a namespace are in `default`. Ostler reads Karpenter's refusals there, and records the nodes that it has terminated.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: ostler-karpenter, namespace: default}
rules:
- apiGroups: [""]
  resources: [events]
  verbs: [get, list, create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: ostler-karpenter, namespace: default}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ostler-karpenter}
subjects:
- {kind: ServiceAccount, name: ostler, namespace: ostler}
