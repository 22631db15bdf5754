# The permissions that Ostler needs in addition to deploy/rbac.yaml to get nodes from Karpenter (docs/providers/karpenter.md).
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: ostler-karpenter}
rules:
- apiGroups: [karpenter.sh]
  resources: [nodeclaims]
  verbs: [get, list, watch, create, delete]
# Ostler follows the NodePools, and warns if Karpenter scales one too.
- apiGroups: [karpenter.sh]
  resources: [nodepools]
  verbs: [list, watch]
# It says which NodePools have a NodeOverlay, which it ignores.
- apiGroups: [karpenter.sh]
  resources: [nodeoverlays]
  verbs: [list]
# It reads the images, zones and disks of the node classes.
- apiGroups: [karpenter.k8s.aws]
  resources: [ec2nodeclasses]
  verbs: [get]
- apiGroups: [karpenter.azure.com]
  resources: [aksnodeclasses]
  verbs: [get]
- apiGroups: [eks.amazonaws.com]
  resources: [nodeclasses]
  verbs: [get]
# Karpenter's Service has the prices, and can be in any namespace.
- apiGroups: [""]
  resources: [services]
  verbs: [list]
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
