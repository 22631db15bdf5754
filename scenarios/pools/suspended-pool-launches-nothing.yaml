# Another autoscaler runs the cheap pool for ten minutes. Meanwhile its minimum does not apply, and the first pod gets a
# node of the other pool. Afterwards, the cheap pool gets its minimum and serves the second pod.
end: 15min
providers: {cloud: {}}
workloads:
  prod:
    kind: kubernetes
    pools:
      cheap: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, price: 0.1, min: 1, max: 5}
      expensive: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, price: 0.3, max: 5}
timeline:
  - {at: 0s, event: suspend, pool: cheap, lasts: 10min}
  - {at: 3min, event: pods, app: first, replicas: 1, job: true, requests: {cpu: 3}}
  - {at: 12min, event: pods, app: second, replicas: 1, job: true, requests: {cpu: 3}}
expect: {machines: {cheap: 1, expensive: 1}, launched: 2, waiting: 0}
