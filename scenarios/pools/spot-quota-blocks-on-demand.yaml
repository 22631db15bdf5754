# When the quota for spot is used up, pods should get on-demand nodes after a few refusals.
end: 15min
speed: {poll: 5s, call: 2s}
providers:
  cloud:
    boots: 45s
    discounts: [{percent: 65, requirements: [{key: karpenter.sh/capacity-type, operator: In, values: [spot]}]}]
workloads:
  prod:
    kind: kubernetes
    pools:
      general:
        provider: cloud
        max: 100
        requirements:
        - {key: node.kubernetes.io/instance-type, operator: In, values: [m5.xlarge, m5.2xlarge, m5.4xlarge, m6a.xlarge, m6a.2xlarge, m6a.4xlarge, m6i.xlarge, m6i.2xlarge, m6i.4xlarge, m7i.xlarge, m7i.2xlarge, m7i.4xlarge]}
        - {key: topology.kubernetes.io/zone, operator: In, values: [us-east-1a, us-east-1b, us-east-1c]}
        - {key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]}
timeline:
  - {at: 10s, event: pods, app: api, replicas: 20, requests: {cpu: 1, memory: 2Gi}}
  - {at: 0s, event: refuse, pool: general, labels: {karpenter.sh/capacity-type: spot}, error: quota, lasts: 1h}
expect: {waiting: 0, wait: 100s}
