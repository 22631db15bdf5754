# Tests of the chart's alerts that depend on time: promtool test rules xtask/tests/alerts.yaml
#
# Each series has one sample a minute. `1x9` is ten times 1, `0+60x9` counts up by 60, and `_x9` is nine missing samples.
rule_files: [../../deploy/helm/ostler/monitoring/alerts.yaml]
evaluation_interval: 30s
tests:
  - name: an idle leader with a standby, in which one workload is observed only once an hour
    interval: 1m
    input_series:
      - {series: 'ostler_build_info{job="ostler", pod="a"}', values: 1x60}
      - {series: 'ostler_build_info{job="ostler", pod="b"}', values: 1x60}
      - {series: 'ostler_start_time_seconds{job="ostler", pod="a"}', values: 0x60}
      - {series: 'ostler_start_time_seconds{job="ostler", pod="b"}', values: 0x60}
      - {series: 'ostler_last_plan_timestamp_seconds{job="ostler", pod="a", workload="often"}', values: 0+60x60}
      - {series: 'ostler_plan_delay_seconds{job="ostler", pod="a", workload="often"}', values: 35x60}
      - {series: 'ostler_last_plan_timestamp_seconds{job="ostler", pod="a", workload="rarely"}', values: 0x60}
      - {series: 'ostler_plan_delay_seconds{job="ostler", pod="a", workload="rarely"}', values: 0x60}
    promql_expr_test:
      - &nothing_has_fired
        expr: count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 1h
        exp_samples: []

  - name: one failover, after which the standby takes two minutes to start
    interval: 1m
    input_series:
      - {series: 'ostler_build_info{job="ostler", pod="a"}', values: 1x9 stale 1x49}
      - {series: 'ostler_build_info{job="ostler", pod="b"}', values: 1x60}
      - {series: 'ostler_start_time_seconds{job="ostler", pod="a"}', values: 0 1x8 stale 650x49}
      - {series: 'ostler_start_time_seconds{job="ostler", pod="b"}', values: 0x11 720x48}
      - {series: 'ostler_last_plan_timestamp_seconds{job="ostler", pod="a", workload="w"}', values: 0+60x9 stale}
      - {series: 'ostler_last_plan_timestamp_seconds{job="ostler", pod="b", workload="w"}', values: _x12 720+60x48}
    promql_expr_test: [*nothing_has_fired]

  - name: a shadow that is uninstalled
    interval: 1m
    input_series:
      - {series: 'ostler_build_info{job="ostler"}', values: 1x60}
      - {series: 'ostler_last_plan_timestamp_seconds{job="ostler", workload="w"}', values: 0+60x60}
      - {series: 'ostler_build_info{job="shadow"}', values: 1x9 stale}
      - {series: 'ostler_last_plan_timestamp_seconds{job="shadow", workload="w"}', values: 0+60x9 stale}
    promql_expr_test: [*nothing_has_fired]

  - name: the plans of one workload hang or panic from minute 10 on, while another workload is planned
    interval: 1m
    input_series:
      - {series: 'ostler_build_info{job="ostler"}', values: 1x20}
      - {series: 'ostler_last_plan_timestamp_seconds{job="ostler", workload="stuck"}', values: 0+60x10 600x9}
      - {series: 'ostler_plan_delay_seconds{job="ostler", workload="stuck"}', values: 0x9 0+60x10}
      - {series: 'ostler_last_plan_timestamp_seconds{job="ostler", workload="fine"}', values: 0+60x20}
      - {series: 'ostler_plan_delay_seconds{job="ostler", workload="fine"}', values: 0x20}
    promql_expr_test:
      - {expr: &firing 'count by (alertname, job, workload) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: []}
      - expr: *firing
        eval_time: 16m
        exp_samples: [{labels: '{alertname="OstlerNotPlanning", job="ostler", workload="stuck"}', value: 1}]

  - name: a start that never ends, beside a shadow that works
    interval: 1m
    input_series:
      - {series: 'ostler_build_info{job="ostler", pod="a"}', values: 1x10}
      - {series: 'ostler_build_info{job="ostler", pod="b"}', values: 1x10}
      - {series: 'ostler_build_info{job="shadow"}', values: 1x10}
      - {series: 'ostler_last_plan_timestamp_seconds{job="shadow", workload="w"}', values: 0+60x10}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 5m
        exp_samples: &no_working_leader [{labels: '{alertname="OstlerNoWorkingLeader", job="ostler"}', value: 1}]

  - name: each leader is killed before its first plan, and at times no replica answers
    interval: 1m
    input_series:
      - {series: 'ostler_build_info{job="ostler", pod="a"}', values: 1 stale _x2 1 stale _x2 1}
      - {series: 'ostler_build_info{job="ostler", pod="b"}', values: 1 1 stale _x2 1 stale _x2}
    promql_expr_test:
      - {expr: *firing, eval_time: 7m, exp_samples: *no_working_leader}

  - name: each leader is killed after three minutes, in which it has made plans
    interval: 1m
    input_series:
      - {series: 'ostler_build_info{job="ostler", pod="a"}', values: 1x11}
      - {series: 'ostler_build_info{job="ostler", pod="b"}', values: 1x11}
      - {series: 'ostler_start_time_seconds{job="ostler", pod="a"}', values: 0x2 180x2 360x2 540x2}
      - {series: 'ostler_start_time_seconds{job="ostler", pod="b"}', values: 0x2 180x2 360x2 540x2}
      - {series: 'ostler_last_plan_timestamp_seconds{job="ostler", pod="a", workload="w"}', values: 0+60x2 stale _x2 360+60x2 stale}
      - {series: 'ostler_last_plan_timestamp_seconds{job="ostler", pod="b", workload="w"}', values: _x3 180+60x2 stale _x2 540+60x2}
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples: [{labels: '{alertname="OstlerKeepsRestarting", job="ostler"}', value: 1}]

  - name: a renewal that a pod has blocked for a day, and a slow one that goes on
    interval: 5m
    input_series:
      - {series: 'ostler_nodes_awaiting_renewal{workload="prod", pool="stuck", reason="app_at_limit"}', values: 3x320}
      - {series: 'ostler_nodes_awaiting_renewal{workload="prod", pool="slow", reason="budget"}', values: 3x150 2x170}
    promql_expr_test:
      - expr: count by (pool, reason) (ALERTS{alertname="OstlerRenewalStalled"})
        eval_time: 20h
        exp_samples: []
      - expr: count by (pool, reason) (ALERTS{alertname="OstlerRenewalStalled"})
        eval_time: 25h
        exp_samples: [{labels: '{pool="stuck", reason="app_at_limit"}', value: 1}]

  - name: a NodePool that stays invalid, and a pod that keeps an outdated node
    interval: 5m
    input_series:
      - {series: 'ostler_notice{code="OSTLER-P631"}', values: 1x100}
      - {series: 'ostler_notice{code="OSTLER-P633"}', values: 1x100}
      - {series: 'ostler_nodes_overdue{workload="prod", cause="outdated"}', values: 1x100}
    promql_expr_test:
      - expr: &stuck count by (alertname, code) (ALERTS{alertstate="firing", alertname=~"OstlerNode.*"})
        eval_time: 1h
        exp_samples: [&invalid {labels: '{alertname="OstlerNodePoolNotFollowed", code="OSTLER-P631"}', value: 1}]
      - {expr: *stuck, eval_time: 7h, exp_samples: [*invalid, {labels: '{alertname="OstlerNodesOverdue"}', value: 1}]}
