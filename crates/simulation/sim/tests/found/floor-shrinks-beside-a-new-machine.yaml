# A machine for a task serves half of a `request_resources`, so the next plan launches a smaller one for the rest.
seed: 9903392
end: 300s
speed: {poll: 5s, call: 17ms, call_max: 943ms, restart: 4953ms}
providers:
  alpha: {appears: 1s, boots: 19s, stops: 6s, renames: false, may_omit_machines: true}
  beta: {appears: 1s, boots: 5s, stops: 8s, renames: false, may_omit_machines: true}
workloads:
  ray: {kind: ray, consolidate: true, policy: {max_workers: 5, idle_timeout: 29s, upscaling_speed: 1.0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 2, GPU: 1}, min: 0, max: 4, template: {boot: 4s}}, any-ray: {provider: beta, min: 0, max: 4, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large, c6a.xlarge]}, {key: karpenter.sh/capacity-type, operator: In, values: [on-demand]}]}}}
timeline:
  - {at: 65s, event: tasks, count: 4, shape: {CPU: 2}, lasts: 97s}
  - {at: 275s, event: tasks, count: 1, shape: {CPU: 1, GPU: 1}, lasts: 59s}
  - {at: 246s, event: request_resources, count: 2, shape: {CPU: 2}, lasts: 107s}
  - {at: 222508ms, event: silence, workload: ray, lasts: 51s}
  - {at: 33523ms, event: pause, lasts: 53s}
