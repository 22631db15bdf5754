{{- include "ostler.defaults" . -}}
{{- if not .Values.record }}
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {{ include "ostler.selector" . }}
spec:
  selector: {{ include "ostler.selector" . }}
  # Keep serving metrics while Ostler is not ready.
  publishNotReadyAddresses: true
  ports:
    - {name: api, port: {{ include "ostler.port" . }}, targetPort: api}
{{- if not .Values.api.tokenSecret }}
{{- $name := include "ostler.token" . }}
{{- $old := lookup "v1" "Secret" .Release.Namespace $name }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
data:
  token: {{ dig "data" "token" (randAlphaNum 40 | b64enc) $old }}
{{- end }}
{{- if not .Values.shadow }}
---
# Ostler puts a random token into it. One from the chart would change with each sync of Argo CD.
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}-admin
  namespace: {{ .Release.Namespace }}
{{- end }}
{{- if gt (include "ostler.replicas" . | int) 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {{ include "ostler.selector" . }}}
{{- end }}
{{- end }}
