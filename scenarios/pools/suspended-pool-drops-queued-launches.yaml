# The pool is suspended while the second launch still waits for the first. That launch is dropped, and its pod gets a
# node of the other pool.
end: 8min
providers: {cloud: {appears: 1min, boots: 1min}}
workloads:
  prod:
    kind: kubernetes
    max_concurrent_launches: 1
    pools:
      cheap: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, price: 0.1, max: 5}
      expensive: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, price: 0.3, max: 5}
timeline:
  - {at: 0s, event: pods, app: batch, replicas: 2, job: true, requests: {cpu: 3}}
  - {at: 30s, event: suspend, pool: cheap, lasts: 10min}
expect: {machines: {cheap: 1, expensive: 1}, launched: 2, waiting: 0}
