# A pod that prefers on-demand gets it, and is not moved to spot later.
end: 40min
speed: {poll: 10s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    buy_for_preferences: true
    pools:
      spot: {provider: cloud, max: 9, resources: {cpu: 4, memory: 16Gi}, price: 0.08, labels: {karpenter.sh/capacity-type: spot}}
      on-demand: {provider: cloud, max: 9, resources: {cpu: 4, memory: 16Gi}, price: 0.2, labels: {karpenter.sh/capacity-type: on-demand}}
timeline:
  - at: 0s
    event: apply
    manifests:
      - apiVersion: apps/v1
        kind: Deployment
        metadata: {name: web}
        spec:
          replicas: 1
          selector: {matchLabels: {app: web}}
          template:
            metadata: {labels: {app: web}}
            spec:
              containers: [{name: main, image: none, resources: {requests: {cpu: 1, memory: 1Gi}}}]
              affinity:
                nodeAffinity:
                  preferredDuringSchedulingIgnoredDuringExecution:
                    - {weight: 1, preference: {matchExpressions: [{key: karpenter.sh/capacity-type, operator: In, values: [on-demand]}]}}
expect: {waiting: 0, launched: 1, machines: {on-demand: 1}}
