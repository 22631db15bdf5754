# Pods that share a ResourceClaim use its GPU only once, so six of them need one node.
end: 10min
speed: {poll: 10s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      gpu:
        provider: cloud
        max: 100
        resources: {cpu: 30, memory: 120Gi, deviceclass.resource.kubernetes.io/gpu.nvidia.com: 1}
timeline:
  - at: 0s
    event: apply
    manifests:
      - apiVersion: resource.k8s.io/v1
        kind: DeviceClass
        metadata: {name: gpu.nvidia.com}
        spec:
          extendedResourceName: nvidia.com/gpu
          selectors: [{cel: {expression: "device.driver == 'gpu.nvidia.com'"}}]
      - apiVersion: resource.k8s.io/v1
        kind: ResourceClaim
        metadata: {name: gpus}
        spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu.nvidia.com, count: 1}}]}}
      - apiVersion: apps/v1
        kind: Deployment
        metadata: {name: model}
        spec:
          replicas: 6
          template:
            metadata: {labels: {app: model}}
            spec:
              containers: [{name: main, resources: {requests: {cpu: 2}}}]
              resourceClaims: [{name: gpu, resourceClaimName: gpus}]
expect:
  waiting: 0
  launched: 1
