{{- include "ostler.defaults" . -}}
{{- /* The same rules as deploy/karpenter.yaml; a test compares them. The name differs, because that file may be applied too. */ -}}
{{- if and (not .Values.record) (include "ostler.follower" .) }}
{{- $name := printf "%s-nodepools" .Release.Name }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: {{ $name }}}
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
metadata: {name: {{ $name }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects:
- {kind: ServiceAccount, name: {{ .Release.Name }}, namespace: {{ .Release.Namespace }}}
---
# Events about objects without a namespace are in `default`. Ostler reads Karpenter's refusals there, and records the nodes that it has terminated.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: {{ $name }}, namespace: default}
rules:
- apiGroups: [""]
  resources: [events]
  verbs: [get, list, create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: {{ $name }}, namespace: default}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
- {kind: ServiceAccount, name: {{ .Release.Name }}, namespace: {{ .Release.Namespace }}}
{{- end }}
