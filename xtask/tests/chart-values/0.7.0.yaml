image:
  repository: ostler
  tag: ""            # the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []    # - name: mine

# Take the pools from Karpenter's NodePools, and follow their changes (docs/getting-started/eks.md). This also grants the
# permissions for that. `config` is then optional, and adds Ostler's own settings.
followNodePools: false

# The content of ostler.yaml (docs/reference/configuration.md). Your file replaces all of it:
# helm install … --set-file config=ostler.yaml
# A Kubernetes workload without a `namespace` keeps its own objects in that of the release, and one without a `lease` gets one.
config: |
  workloads:
    cluster:
      kind: kubernetes
      pools:
        general:
          provider: cloud
          max: 10
          resources: {cpu: 3.92, memory: 14Gi}
          price: 0.192
  providers:
    cloud: {type: externalgrpc, address: "cloud-provider.kube-system:8086"}

# Only report what Ostler would do. Use this next to another autoscaler.
shadow: false

# Only record the cluster for `ostler savings --from` (docs/guides/savings.md), with permission to read and nothing else. `config` is
# not used. The recording is on a volume as `persistence` describes it, whether that is enabled or not.
# Give it 2Gi. Helm never deletes that volume.
record: false

# One replica leads, and another one takes over when it stops. A shadow runs alone, and so does an Ostler without a Kubernetes
# workload.
replicas: 2

# The records are in ConfigMaps of the release's namespace, so no volume is needed. Providers that keep files, such as `exec` and `ssh`,
# need one, and then the records are on it as well. Only one replica can use it.
# These providers also need an image with the programs that they run.
persistence:
  enabled: false
  size: 1Gi
  storageClassName: ""             # the cluster's default
  accessMode: ReadWriteOncePod     # ReadWriteOnce, if the storage does not support it

# The API with the web console, health checks and metrics. It replaces `api` in the configuration.
# The token for actions is in the Secret RELEASE-admin, which Ostler fills (docs/guides/on-call.md).
api:
  listen: "0.0.0.0:8270"           # "[::]:8270" in an IPv6 cluster. The API is also served on port 9443
  tokenSecret: ""                  # a Secret with the key `token`, for reading; the chart creates one if this is empty
                                   # Argo CD and `helm template` render a new token each time without it

serviceAccount:
  annotations: {}                  # eks.amazonaws.com/role-arn: arn:aws:iam::111122223333:role/ostler

# More environment variables of the container, written as in a pod.
env: []                            # - {name: HTTPS_PROXY, value: "http://proxy.example:3128"}

# Permissions for moves without an eviction (docs/guides/moves.md).
permissions:
  annotatePods: true               # patch pods, for Ray workers and for `deletion_costs`
  surge: false                     # patch Deployments, to start the successor of a single replica

# For the Prometheus Operator. Set the `labels` that your Prometheus selects.
serviceMonitor: {enabled: false, interval: 30s, labels: {}}
alerts: {enabled: false, labels: {}}
# A ConfigMap for Grafana's dashboard sidecar.
dashboard: {enabled: false, labels: {grafana_dashboard: "1"}}

resources:
  requests: {cpu: 350m, memory: 384Mi}
  limits: {memory: 2Gi}

priorityClassName: system-cluster-critical
nodeSelector: {}
# Ostler should run on nodes that it does not manage, because nobody replaces those while it is down.
tolerations: []      # if empty, it tolerates CriticalAddonsOnly
affinity: {}         # if empty, it prefers nodes that are neither Karpenter's nor its own

# Files that the configuration names, such as the certificates of a provider.
volumes: []          # - {name: tls, secret: {secretName: provider-tls}}
volumeMounts: []     # - {name: tls, mountPath: /etc/ostler-tls, readOnly: true}
