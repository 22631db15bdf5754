# The provider leaves half of the machines out of its list, and later finds all of them outside their groups. Both happen
# across a restart, and no machine is launched in their place.
end: 10min
providers:
  cloud: {may_omit_machines: true}
workloads:
  train:
    kind: ray
    pools:
      cpu: {provider: cloud, resources: {CPU: 4}, min: 4, max: 10}
timeline:
  - {at: 2min, event: calls, call: list, fault: partial, times: 20}
  - {at: 130s, event: restart}
  - {at: 5min, event: strays, lasts: 3min}
  - {at: 6min, event: restart}
expect:
  launched: 4
  machines: {cpu: 4}
