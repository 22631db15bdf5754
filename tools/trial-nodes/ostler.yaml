# The waits are short, but a node that reboots is back within `unready`.
workloads:
  trial:
    kind: kubernetes
    scale_down: {unneeded: 10s, empty: 10s, unready: 90s}
    pools:
      small:
        provider: vms
        max: 2
        resources: {cpu: 900m, memory: 500Mi}
        labels: {team: web}
        taints: ["team=web:NoSchedule"]
        price: 0.1
        template: {memory: 768}
      large:
        provider: vms
        max: 3
        resources: {cpu: 900m, memory: 1000Mi}
        labels: {team: web}
        taints: ["team=web:NoSchedule"]
        price: 0.4
        template: {memory: 1280}
providers:
  vms: {type: webhook, url: "http://10.77.0.1:8300"}
