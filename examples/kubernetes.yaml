# Simulated nodes for a Kubernetes test cluster. Put the cluster's kubeconfig next to this file.
#
#   ostler run -f examples/kubernetes.yaml
#
# For real nodes, replace the provider (docs/providers/README.md).
#
# Editors: yaml-language-server: $schema=../docs/reference/ostler.schema.json
workloads:
  cluster:
    kind: kubernetes
    kubeconfig: ./kubeconfig
    expander: cost
    max_nodes: 40
    scale_down:
      utilization_threshold: 50
      unneeded: 10min
      budgets:
        # Remove at most two nodes per zone at a time, and only empty nodes during working hours.
        gentle: {nodes: "2", per: topology.kubernetes.io/zone}
        office: {nodes: "0", days: [mon, tue, wed, thu, fri], from: "07:00", lasts: 11h, reasons: [underused, outdated]}
    pools:
      # One pool with three machine types. Ostler launches the cheapest that fits, and the next one if the provider refuses.
      general:
        provider: simulated
        max: 30
        labels: {topology.kubernetes.io/zone: a}
        offerings:
          small: {resources: {cpu: 2, memory: 8Gi}, price: 0.10}
          medium: {resources: {cpu: 4, memory: 16Gi}, price: 0.19}
          large: {resources: {cpu: 16, memory: 64Gi}, price: 0.75}
        # Keep room for two more pods of this size.
        headroom: {count: 2, shape: {cpu: 500m, memory: 1Gi}}
      gpu:
        provider: simulated
        max: 4
        resources: {cpu: 8, memory: 64Gi, nvidia.com/gpu: 1}
        labels: {topology.kubernetes.io/zone: a, accelerator: l4}
        taints: ["nvidia.com/gpu=present:NoSchedule"]
        price: 0.95

providers:
  simulated:
    type: kwok
    kubeconfig: ./kubeconfig

api:
  listen: 127.0.0.1:8270
