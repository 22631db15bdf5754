{{- include "ostler.defaults" . -}}
{{- if not .Values.record }}
{{- $config := include "ostler.config" . -}}
{{- $replicas := include "ostler.replicas" . | int -}}
{{- include "ostler.only_release" . }}
{{- if gt $replicas 1 }}
{{- if .Values.persistence.enabled }}{{ fail "persistence: only one replica can use the volume; set replicas=1 as well" }}{{ end }}
{{- if eq (include "ostler.leases" .) "[]" }}{{ fail "replicas: without a Kubernetes workload there is no standby; set replicas=1" }}{{ end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
data:
  ostler.yaml: |
    {{- $config | nindent 4 }}
{{- if .Values.persistence.enabled }}
---
{{ include "ostler.claim" . }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {{ include "ostler.selector" . }}
spec:
  replicas: {{ $replicas }}
  {{- if or .Values.persistence.enabled .Values.shadow }}
  # The next one cannot start beside this one: the volume has room for one, and shadows hold no Lease.
  strategy: {type: Recreate}
  {{- end }}
  selector:
    matchLabels: {{ include "ostler.selector" . }}
  template:
    metadata:
      labels: {{ include "ostler.selector" . }}
      annotations:
        {{- if gt $replicas 1 }}
        # The PodDisruptionBudget lets one replica move at a time. The records are not on this volume.
        ostler.dev/safe-to-evict-local-volumes: store
        {{- else }}
        # Nobody would launch a node for the only replica once it is evicted.
        ostler.dev/do-not-disrupt: "true"
        {{- end }}
        checksum/config: {{ sha256sum $config }}
        {{- with .Values.serviceAccount.annotations }}
        # A pod gets the cloud identity of its account only when it is created.
        checksum/account: {{ toJson . | sha256sum }}
        {{- end }}
    spec:
      {{- include "ostler.pod" . | nindent 6 }}
      {{- if gt $replicas 1 }}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {{ include "ostler.selector" . }}}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {{ include "ostler.selector" . }}}
      {{- end }}
      containers:
        - name: ostler
          {{- include "ostler.container" . | nindent 10 }}
          args:
            - run
            - -f
            - /etc/ostler/ostler.yaml
            - --store
            - /var/lib/ostler/ostler.db
            - --log-format
            - json
            {{- if ne (include "ostler.port" .) "9443" }}
            # On EKS, the control plane can usually reach only the ports of webhooks. `ostler status -n` needs one.
            - "--listen={{ .Values.api.listen }}"
            - "--listen={{ regexReplaceAll "[0-9]+$" .Values.api.listen "9443" }}"
            {{- end }}
            {{- if .Values.shadow }}
            - --shadow
            {{- else }}
            - --admin-token-secret={{ .Release.Namespace }}/{{ .Release.Name }}-admin
            {{- end }}
          env:
            # The standby forwards requests to this address of the leader.
            - {name: OSTLER_POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            # For commands in this container.
            - {name: OSTLER_API, value: "http://localhost:{{ include "ostler.port" . }}"}
            - {name: OSTLER_TOKEN_FILE, value: {{ ternary "/etc/ostler-api/token" "/run/ostler/admin-token" .Values.shadow }}}
            {{- if include "ostler.in_cluster" . }}
            - {name: OSTLER_STORE, value: "kubernetes:{{ .Release.Namespace }}/{{ .Release.Name }}"}
            {{- end }}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: api, containerPort: {{ include "ostler.port" . }}}
            {{- if ne (include "ostler.port" .) "9443" }}
            - {name: api-9443, containerPort: 9443}
            {{- end }}
          livenessProbe:
            httpGet: {path: /healthz, port: api}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: api}
            timeoutSeconds: 5
          volumeMounts:
            - {name: config, mountPath: /etc/ostler, readOnly: true}
            - {name: api, mountPath: /etc/ostler-api, readOnly: true}
            - {name: store, mountPath: /var/lib/ostler}
            {{- with .Values.volumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
            - {name: admin-token, mountPath: /run/ostler}
      volumes:
        - name: config
          configMap: {name: {{ .Release.Name }}}
        - name: api
          secret: {secretName: {{ include "ostler.token" . }}}
        - name: store
          {{- if .Values.persistence.enabled }}
          persistentVolumeClaim: {claimName: {{ .Release.Name }}}
          {{- else }}
          emptyDir: {}
          {{- end }}
        {{- with .Values.volumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        - name: admin-token
          emptyDir: {medium: Memory}
{{- end }}
