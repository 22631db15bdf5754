{{- include "ostler.defaults" . -}}
{{- if hasPrefix "system-" .Values.priorityClassName }}
# GKE admits pods of the system priority classes only in namespaces that have a quota for them. It is not meant to limit anything.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
spec:
  hard: {pods: "1000"}
  scopeSelector:
    matchExpressions:
      - {scopeName: PriorityClass, operator: In, values: [{{ .Values.priorityClassName }}]}
{{- end }}
