{{- include "ostler.defaults" . -}}
{{- if .Values.record }}
{{- if .Values.shadow }}{{ fail "record: a release either records or is a shadow; install two for both" }}{{ end }}
{{ include "ostler.claim" . }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {{ include "ostler.selector" . }}
spec:
  replicas: {{ min 1 .Values.replicas }}
  # The volume has room for one.
  strategy: {type: Recreate}
  selector:
    matchLabels: {{ include "ostler.selector" . }}
  template:
    metadata:
      labels: {{ include "ostler.selector" . }}
    spec:
      {{- include "ostler.pod" . | nindent 6 }}
      containers:
        - name: ostler
          {{- include "ostler.container" . | nindent 10 }}
          args: [record, /var/lib/ostler/recording, --log-format, json]
          {{- with .Values.env }}
          env: {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - {name: store, mountPath: /var/lib/ostler}
      volumes:
        - name: store
          persistentVolumeClaim: {claimName: {{ .Release.Name }}}
{{- end }}
