{{- include "ostler.defaults" . -}}
{{- if not .Values.record }}
{{- with .Values.serviceMonitor }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $.Release.Name }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- toYaml .labels | nindent 4 }}
spec:
  selector: {matchLabels: {{ include "ostler.selector" $ }}}
  endpoints:
    - port: api
      interval: {{ .interval }}
      authorization: {credentials: {name: {{ include "ostler.token" $ }}, key: token}}
{{- end }}
{{- end }}
{{- with .Values.alerts }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $.Release.Name }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- toYaml .labels | nindent 4 }}
spec:
  {{- $.Files.Get "monitoring/alerts.yaml" | nindent 2 }}
{{- end }}
{{- end }}
{{- with .Values.dashboard }}
{{- if .enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $.Release.Name }}-dashboard
  namespace: {{ $.Release.Namespace }}
  labels: {{- toYaml .labels | nindent 4 }}
data:
  ostler.json: |
    {{- $.Files.Get "monitoring/dashboard.json" | nindent 4 }}
{{- end }}
{{- end }}
{{- end }}
