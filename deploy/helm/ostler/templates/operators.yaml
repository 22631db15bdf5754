{{- include "ostler.defaults" . -}}
{{- if not .Values.record }}
{{- /* Roles for people, who run `ostler` with their own kubeconfig. The chart binds them to nobody. */}}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ .Release.Name }}-reader
  namespace: {{ .Release.Namespace }}
rules:
- {apiGroups: [""], resources: [pods], verbs: [list]}
- {apiGroups: [""], resources: [pods/proxy], verbs: [get]}
- {apiGroups: [""], resources: [secrets], resourceNames: [{{ include "ostler.token" . }}], verbs: [get]}
{{- if not .Values.shadow }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ .Release.Name }}-operator
  namespace: {{ .Release.Namespace }}
rules:
- {apiGroups: [""], resources: [pods], verbs: [list]}
- {apiGroups: [""], resources: [pods/proxy], verbs: [get, create]}
- {apiGroups: [""], resources: [secrets], resourceNames: [{{ include "ostler.token" . }}, {{ .Release.Name }}-admin], verbs: [get]}
{{- end }}
{{- end }}
