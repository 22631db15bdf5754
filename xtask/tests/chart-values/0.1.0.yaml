image:
  repository: ostler
  tag: ""            # the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []    # - name: mine

# ostler.yaml, as docs/reference/configuration.md describes it. One text, so that yours replaces all of this one:
# helm install … --set-file config=ostler.yaml
# A Kubernetes workload without a `namespace` keeps its own objects in that of the release.
config: |
  workloads:
    cluster:
      kind: kubernetes
      lease: {name: ostler}
      pools:
        general:
          provider: cloud
          max: 10
          resources: {cpu: 3.92, memory: 14Gi}
          price: 0.192
  providers:
    cloud: {type: externalgrpc, address: "cloud-provider.kube-system:8086"}
  api: {listen: "127.0.0.1:8270"}

# Only say what would be done, beside another autoscaler.
shadow: false

# The store. Without a volume (enabled: false) it is built anew after every restart, from what the provider and the
# nodes say; how long nodes have been unneeded is forgotten.
persistence:
  enabled: true
  size: 1Gi
  storageClassName: ""             # the cluster's default
  accessMode: ReadWriteOncePod     # ReadWriteOnce, if the storage has no better

resources:
  requests: {cpu: 100m, memory: 128Mi}
  limits: {memory: 2Gi}

priorityClassName: system-cluster-critical
nodeSelector: {}
tolerations: []
affinity: {}

# Files that the configuration names, such as the certificates of a provider.
volumes: []          # - {name: tls, secret: {secretName: provider-tls}}
volumeMounts: []     # - {name: tls, mountPath: /etc/ostler-tls, readOnly: true}
