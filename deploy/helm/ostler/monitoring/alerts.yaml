# Alert rules for Prometheus. docs/reference/alerts.md says what to do about each.
groups:
  - name: ostler
    rules:
      - alert: OstlerDown
        expr: absent(ostler_build_info)
        for: 5m
        labels: {severity: critical}
        annotations: {summary: No Ostler is running. The cluster neither grows nor shrinks.}
      - alert: OstlerNotPlanning
        expr: ostler_plan_delay_seconds > 180
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "No plan has taken effect for workload {{ $labels.workload }} for 5 minutes, so it is not scaled."}
      # The replicas of one Ostler share a namespace and a job. The range bridges the gaps of replicas that crash.
      - alert: OstlerNoWorkingLeader
        expr: count by (namespace, job) (max_over_time(ostler_build_info[4m])) unless on (namespace, job) ostler_last_plan_timestamp_seconds
        for: 5m
        labels: {severity: critical}
        annotations: {summary: "Ostler is running, but no replica leads and has made a plan. The cluster neither grows nor shrinks."}
      # The start time also changes when a replica becomes the leader, so one failover counts two or three times.
      - alert: OstlerKeepsRestarting
        expr: sum by (namespace, job) (changes(ostler_start_time_seconds[30m])) > 4
        labels: {severity: critical}
        annotations: {summary: "Ostler has restarted several times in 30 minutes, and does not scale while it starts."}
      - alert: OstlerCannotSeeWorkload
        expr: ostler_workload_up == 0
        for: 5m
        labels: {severity: critical}
        annotations: {summary: "Ostler cannot observe workload {{ $labels.workload }}, so it does not scale it."}
      - alert: OstlerCacheOftenStale
        expr: max by (workload) (max_over_time(ostler_workload_cache_age_seconds[5m])) > 15
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "Ostler's view of workload {{ $labels.workload }} keeps falling behind, which pauses scaling."}
      - alert: OstlerCannotReachProvider
        expr: ostler_provider_up == 0
        for: 10m
        labels: {severity: critical}
        annotations: {summary: "Provider {{ $labels.provider }} does not list its machines. Its pools do not change."}
      - alert: OstlerWorkloadOnHold
        expr: ostler_workload_held == 1
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "Ostler has not scaled workload {{ $labels.workload }} for 15 minutes: {{ $labels.reason }}."}
      - alert: OstlerPausedForADay
        expr: time() - ostler_paused_timestamp_seconds > 86400
        labels: {severity: warning}
        annotations: {summary: "An operator paused workload {{ $labels.workload }} more than a day ago, so no node is removed or renewed."}
      - alert: OstlerRenewalStalled
        # The pool has had such nodes all day (288 samples, less an hour for restarts), and their number never fell.
        expr: >-
          sum by (workload, pool, reason) (ostler_nodes_awaiting_renewal) and on (workload, pool) (
          count_over_time(sum by (workload, pool) (ostler_nodes_awaiting_renewal)[1d:5m]) >= 276
          and resets(sum by (workload, pool) (ostler_nodes_awaiting_renewal)[1d:5m]) == 0)
        labels: {severity: warning}
        annotations:
          summary: "The renewal of {{ $value }} nodes in pool {{ $labels.pool }} of workload {{ $labels.workload }} has made no progress for a day: {{ $labels.reason }}."
          description: "`ostler status` names the nodes, and the pod or budget that keeps each."
      - alert: OstlerMachinesHeld
        expr: ostler_machines_held_price_per_hour and ostler_machines_held > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Ostler leaves machines of workload {{ $labels.workload }} alone ({{ $labels.reason }}). They cost {{ $value }} per hour."
          description: "`ostler status` names them, and the `ostler adopt` command that settles it."
      - alert: OstlerNodePoolRunning
        expr: ostler_notice{code="OSTLER-P627"} > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "Karpenter scales a NodePool that Ostler scales too. `ostler status` says how to stop it."}
      - alert: OstlerNodePoolNotFollowed
        expr: ostler_notice{code=~"OSTLER-P6(29|30|31|32)"} > 0
        for: 30m
        labels: {severity: warning}
        annotations: {summary: "A NodePool is invalid, unreadable or deleted, or its drifted nodes are not renewed ({{ $labels.code }}). `ostler status` names it."}
      - alert: OstlerNodesOverdue
        expr: ostler_nodes_overdue > 0
        for: 6h
        labels: {severity: warning}
        annotations: {summary: "Pods keep {{ $value }} nodes of workload {{ $labels.workload }} that must be replaced. `ostler status` names them."}
      - alert: OstlerDemandUnplaced
        expr: ostler_demand_unplaced > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "No pool of workload {{ $labels.workload }} can take {{ $value }} waiting requests of kind {{ $labels.kind }}."}
      - alert: OstlerPoolBackingOff
        expr: ostler_pool_backing_off == 1
        for: 30m
        labels: {severity: warning}
        annotations: {summary: "Launches in pool {{ $labels.pool }} of workload {{ $labels.workload }} keep failing."}
      - alert: OstlerPoolAtMaximum
        expr: sum by (workload, pool) (label_replace(label_replace(sum by (workload, pool) (ostler_pool_machines) >= on (workload, pool) ostler_pool_max > 0, "offering", "$1", "pool", "(.*)"), "pool", "$1", "pool", "([^/]*)/.*"))
        for: 1h
        labels: {severity: info}
        annotations: {summary: "Pool {{ $labels.pool }} of workload {{ $labels.workload }} has been at its maximum for an hour."}
      - alert: OstlerEvictionsRefused
        expr: increase(ostler_evictions_total{outcome="refused"}[15m]) > 0
        for: 1h
        labels: {severity: info}
        annotations: {summary: "Evictions in workload {{ $labels.workload }} have been refused for an hour."}
      - alert: OstlerCannotWriteStore
        expr: increase(ostler_commits_refused_total[10m]) > 3
        labels: {severity: critical}
        annotations: {summary: The store rejects Ostler's commits. Nothing is launched or removed.}
      - alert: OstlerBug
        expr: increase(ostler_passes_failed_total[1h]) > 0
        labels: {severity: warning}
        annotations: {summary: Ostler dropped a plan that broke one of its own rules. Please report it with its log.}
