# The permission that Ostler needs in addition to deploy/rbac.yaml to start the successor of a single replica (docs/guides/moves.md).
# To grant it for one namespace only, use a RoleBinding there instead of the ClusterRoleBinding.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ostler-surge
rules:
- apiGroups: [apps]
  resources: [deployments]
  verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ostler-surge
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: ostler-surge
subjects:
- kind: ServiceAccount
  name: ostler
  namespace: ostler
