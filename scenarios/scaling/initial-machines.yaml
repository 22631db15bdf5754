# Work runs at once on the machines that are there, and Ostler removes those that it does not need.
end: 20min
speed: {poll: 10s}
providers:
  cloud: {boots: 60s}
workloads:
  web:
    kind: kubernetes
    pools:
      general:
        provider: cloud
        max: 10
        requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [m6i.xlarge]}]
  train:
    kind: ray
    pools:
      cpu: {provider: cloud, resources: {CPU: 4}, max: 10}
machines: {general/m6i.xlarge-on-demand: 4, cpu: 3}
timeline:
  - {at: 0s, event: pods, app: shop, replicas: 2, requests: {cpu: 3}}
  - {at: 0s, event: tasks, shape: {CPU: 4}, lasts: 1h}
expect: {launched: 0, wait: 5s, machines: {general: 2, cpu: 1}}
