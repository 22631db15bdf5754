apiVersion: ray.io/v1
kind: RayCluster
metadata: {name: train, namespace: default}
spec:
  rayVersion: 2.60.0
  enableInTreeAutoscaling: true
  headGroupSpec:
    rayStartParams: {num-cpus: "0"}
    template:
      spec:
        containers: [{name: ray-head, image: "rayproject/ray:2.60.0", resources: {limits: {cpu: 1, memory: 2Gi}}}]
  workerGroupSpecs:
    - groupName: small
      minReplicas: 0
      maxReplicas: 4
      rayStartParams: {}
      template:
        spec:
          containers: [{name: ray-worker, image: "rayproject/ray:2.60.0", resources: {limits: {cpu: 2, memory: 4Gi}}}]
