# The request ends while its launch is still open at the provider. Ostler cancels the launch, so no machine comes.
end: 10min
providers: {cloud: {}}
workloads:
  train:
    kind: ray
    policy: {pending_idle_timeout: 30s}
    pools:
      cpu: {provider: cloud, resources: {CPU: 4}, max: 5}
timeline:
  - {at: 0s, event: calls, fault: queued, by: 5min}
  - {at: 10s, event: request_resources, shape: {CPU: 4}, lasts: 30s}
expect: {launched: 0, reasons: [removed_pending_idle]}
