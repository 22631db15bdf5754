{{/*
`helm upgrade --reuse-values` ignores this chart's values.yaml, so each value that an earlier release lacks has its default here
as well. Every template includes this first. The first release ran one replica, on a volume.
*/}}
{{- define "ostler.defaults" -}}
{{- $defaults := dict
  "followNodePools" false
  "record" false
  "replicas" 1
  "api" (dict "listen" "0.0.0.0:8270" "tokenSecret" "")
  "serviceAccount" (dict "annotations" dict)
  "env" list
  "permissions" (dict "annotatePods" true "surge" false)
  "serviceMonitor" (dict "enabled" false "interval" "30s" "labels" dict)
  "alerts" (dict "enabled" false "labels" dict)
  "dashboard" (dict "enabled" false "labels" (dict "grafana_dashboard" "1"))
-}}
{{- range $name, $default := $defaults }}
{{- if not (hasKey $.Values $name) }}
{{- $_ := set $.Values $name $default }}
{{- else if kindIs "map" $default }}
{{- $given := get $.Values $name }}
{{- range $key, $value := $default }}
{{- if not (hasKey $given $key) }}{{ $_ := set $given $key $value }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The configuration with what the chart decides: the store, the API, and the namespace and Lease of Kubernetes workloads that name none. */}}
{{- define "ostler.config" -}}
{{- $config := fromYaml .Values.config -}}
{{- if hasKey $config "Error" }}{{ fail (printf "config is no YAML: %s" (get $config "Error")) }}{{ end -}}
{{- if .Values.followNodePools }}
{{- $config = include "ostler.following" $config | fromJson }}
{{- end }}
{{- range $name, $workload := required "config names no workloads" $config.workloads }}
{{- if eq $workload.kind "kubernetes" }}
{{- $_ := merge $workload (dict "namespace" $.Release.Namespace "lease" (dict "name" "ostler")) }}
{{- end }}
{{- end }}
{{- if include "ostler.in_cluster" . }}
{{- $records := dict "namespace" .Release.Namespace "name" .Release.Name }}
{{- $_ := set $config "store" (set (default dict $config.store) "kubernetes" $records) }}
{{- end }}
{{- $_ := set $config "api" (dict "listen" .Values.api.listen "token_file" "/etc/ostler-api/token") }}
{{- if not .Values.shadow }}
{{- $_ := set $config.api "admin_token_file" "/run/ostler/admin-token" }}
{{- end }}
{{- toYaml $config }}
{{- end }}

{{/* A configuration whose Kubernetes workload follows the NodePools, as JSON. The example of values.yaml is left out. */}}
{{- define "ostler.following" -}}
{{- $example := fromYaml `{
  workloads: {cluster: {kind: kubernetes, pools: {general: {provider: cloud, max: 10, resources: {cpu: 3.92, memory: 14Gi}, price: 0.192}}}},
  providers: {cloud: {type: externalgrpc, address: "cloud-provider.kube-system:8086"}}}` -}}
{{- $config := ternary dict . (deepEqual . $example) -}}
{{- $_ := set $config "workloads" (default dict $config.workloads) -}}
{{- $clusters := list -}}
{{- range $config.workloads }}{{ if eq (default "kubernetes" .kind) "kubernetes" }}{{ $clusters = append $clusters . }}{{ end }}{{ end -}}
{{- if not $clusters }}{{ $clusters = list dict }}{{ $_ := set $config.workloads "cluster" (first $clusters) }}{{ end -}}
{{- if gt (len $clusters) 1 }}{{ fail "followNodePools: config must have at most one workload of kind kubernetes" }}{{ end -}}
{{- $_ := merge (first $clusters) (dict "kind" "kubernetes" "follow_node_pools" true) -}}
{{- toJson $config -}}
{{- end }}

{{/* The provider of the followed NodePools, by the rule of Ostler itself. Empty if the configuration follows none. */}}
{{- define "ostler.follower" -}}
{{- $config := fromYaml (include "ostler.config" .) -}}
{{- $names := list -}}
{{- range $name, $provider := $config.providers }}{{ if eq (default "" $provider.type) "nodeclaims" }}{{ $names = append $names $name }}{{ end }}{{ end -}}
{{- range $config.workloads }}{{ if .follow_node_pools }}{{ ternary (first $names) "karpenter" (eq (len $names) 1) }}{{ end }}{{ end -}}
{{- end }}

{{/* The names of the Leases in the configuration, as a JSON list. */}}
{{- define "ostler.leases" -}}
{{- $names := list -}}
{{- range (fromYaml (include "ostler.config" .)).workloads -}}
{{- if hasKey . "lease" }}{{ $names = append $names (dig "lease" "name" "ostler" .) }}{{ end -}}
{{- end -}}
{{- $names | uniq | sortAlpha | toJson -}}
{{- end }}

{{/* Whether the records are in the cluster. A shadow changes nothing there. */}}
{{- define "ostler.in_cluster" -}}
{{- if not (or .Values.persistence.enabled .Values.shadow) }}yes{{ end -}}
{{- end }}

{{/* ConfigMaps with records: those of the store and of its archive, and one for each provider that must remember something. As a list in JSON. */}}
{{- define "ostler.records" -}}
{{- $names := list (printf "%s-records" .Release.Name) -}}
{{- range until 8 }}{{ $names = append $names (printf "%s-records-%d" $.Release.Name .) }}{{ end -}}
{{- range until 5 }}{{ $names = append $names (printf "%s-archive-%d" $.Release.Name .) }}{{ end -}}
{{- range $name, $provider := (fromYaml (include "ostler.config" .)).providers -}}
{{- if eq (default "" $provider.type) "externalgrpc" }}{{ $names = append $names (printf "%s-provider-%s" $.Release.Name $name) }}{{ end -}}
{{- end -}}
{{- with include "ostler.follower" . }}{{ $names = append $names (printf "%s-provider-%s" $.Release.Name .) }}{{ end -}}
{{- $names | toJson -}}
{{- end }}

{{/* The port of the API. */}}
{{- define "ostler.port" -}}
{{- regexFind "[0-9]+$" .Values.api.listen -}}
{{- end }}

{{/* The Secret with the API's token. */}}
{{- define "ostler.token" -}}
{{- .Values.api.tokenSecret | default (printf "%s-api" .Release.Name) -}}
{{- end }}

{{/* A shadow leads nobody, so that two of them would only do the same. */}}
{{- define "ostler.replicas" -}}
{{- if .Values.shadow }}{{ min 1 .Values.replicas }}{{ else }}{{ .Values.replicas }}{{ end -}}
{{- end }}

{{- define "ostler.selector" -}}
{app.kubernetes.io/name: ostler, app.kubernetes.io/instance: {{ .Release.Name }}}
{{- end }}

{{/* Fails if another release in the namespace holds one of the same Leases. Shadows hold none. */}}
{{- define "ostler.only_release" -}}
{{- if and .Release.IsInstall (not .Values.shadow) }}
{{- $leases := include "ostler.leases" . | fromJsonArray }}
{{- range (lookup "apps/v1" "Deployment" .Release.Namespace "").items }}
{{- $other := .metadata.name }}
{{- $ours := eq (dig "metadata" "labels" "app.kubernetes.io/name" "" .) "ostler" }}
{{- if and $ours (ne $other $.Release.Name) (not (has "--shadow" (first .spec.template.spec.containers).args)) }}
{{- $config := lookup "v1" "ConfigMap" $.Release.Namespace $other | dig "data" "ostler.yaml" "" | fromYaml }}
{{- range $config.workloads }}
{{- if and (hasKey . "lease") (has (dig "lease" "name" "ostler" .) $leases) }}
{{- fail (printf "release %s already scales this cluster; upgrade that release, or install this one with shadow=true" $other) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Where and as whom the pod runs. */}}
{{- define "ostler.pod" -}}
serviceAccountName: {{ .Release.Name }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- else }}
tolerations:
  - {key: CriticalAddonsOnly, operator: Exists}
{{- end }}
{{- with .Values.affinity }}
affinity: {{- toYaml . | nindent 2 }}
{{- else }}
affinity:
  nodeAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        preference:
          matchExpressions:
            - {key: karpenter.sh/nodepool, operator: DoesNotExist}
            - {key: ostler.dev/pool, operator: DoesNotExist}
{{- end }}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{/* What the container has, whichever command it runs. */}}
{{- define "ostler.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
resources: {{- toYaml .Values.resources | nindent 2 }}
{{- end }}

{{- define "ostler.claim" -}}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  {{- if .Values.record }}
  # The recording outlives the switch to live scaling.
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false
  {{- end }}
spec:
  accessModes: [{{ .Values.persistence.accessMode }}]
  {{- with .Values.persistence.storageClassName }}
  storageClassName: {{ . }}
  {{- end }}
  resources: {requests: {storage: {{ .Values.persistence.size }}}}
{{- end }}
