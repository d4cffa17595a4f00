# `promtool test rules`: an event that comes once, an hour after the start, is told, and is over in time.
rule_files: [../../charts/cocoon/files/alerts.yaml]
evaluation_interval: 30s
tests:
- interval: 30s
  input_series:
  - {series: 'cocoon_operator_subagent_dead_letter_total{namespace="a",cocoonset="demo"}', values: '_x120 1x400'}
  - {series: 'cocoon_operator_guest_state_lost_total{cause="VMGone"}', values: '_x120 1x400'}
  - {series: 'cocoon_vk_wake_total{instance="h",result="failed"}', values: '_x120 1x400'}
  - {series: 'cocoon_vk_wake_total{instance="h",result="ok"}', values: '1x500'}
  - {series: 'cocoon_vk_orphan_vm_total{instance="h"}', values: '_x120 2x400'}
  promql_expr_test:
  - expr: count by (alertname) (ALERTS{alertname!="CocoonOperatorAbsent"})
    eval_time: 59m
    exp_samples: []
  - expr: count by (alertname) (ALERTS{alertname!="CocoonOperatorAbsent"})
    eval_time: 65m
    exp_samples:
    - {labels: '{alertname="CocoonPodParked"}', value: 1}
    - {labels: '{alertname="CocoonGuestStateLost"}', value: 1}
    - {labels: '{alertname="CocoonWakeFailures"}', value: 1}
    - {labels: '{alertname="CocoonOrphanVMs"}', value: 1}
  - expr: count by (alertname) (ALERTS{alertname!="CocoonOperatorAbsent"})
    eval_time: 3h
    exp_samples: []
# Copies of host a are overdue for good, and those of host b catch up after a reboot.
- interval: 30s
  input_series:
  - {series: 'cocoon_vk_copies_overdue{instance="a"}', values: '0x20 3x100'}
  - {series: 'cocoon_vk_copies_overdue{instance="b"}', values: '0x40 30-1x30 0x50'}
  promql_expr_test:
  - expr: count by (instance) (max_over_time(ALERTS{alertname="CocoonCopiesOverdue",alertstate="firing"}[1h]))
    eval_time: 1h
    exp_samples:
    - {labels: '{instance="a"}', value: 1}
# A pass that fails for good, an hour after the start: at most 5 minutes lie between its tries. One that a
# conflict fails now and then is no news.
- interval: 30s
  input_series:
  - {series: 'controller_runtime_reconcile_errors_total{controller="cocoonset",instance="a"}', values: '0x120 16x9 17x9 18x9 19x9 20x9 21x9 22x9 23x9 24x9'}
  - {series: 'controller_runtime_reconcile_errors_total{controller="cocoonhibernation",instance="a"}', values: '0x70 1x70 2x200'}
  promql_expr_test:
  - expr: count by (alertname, controller) (ALERTS{alertname="CocoonReconcileErrors",alertstate="firing"})
    eval_time: 100m
    exp_samples:
    - {labels: '{alertname="CocoonReconcileErrors",controller="cocoonset"}', value: 1}
# The deadline of `stuck` stays at 10 minutes, that of `regular` moves on with each checkpoint, and `suspended` has none
# after 5 minutes.
- interval: 30s
  input_series:
  - {series: 'cocoon_operator_checkpoint_deadline_timestamp_seconds{namespace="a",cocoonset="stuck"}', values: '600x40 3000x20'}
  - {series: 'cocoon_operator_checkpoint_deadline_timestamp_seconds{namespace="a",cocoonset="regular"}', values: '120+30x60'}
  - {series: 'cocoon_operator_checkpoint_deadline_timestamp_seconds{namespace="a",cocoonset="suspended"}', values: '400x10 stale'}
  promql_expr_test:
  - expr: count by (cocoonset) (ALERTS{alertname="CocoonCheckpointOverdue"})
    eval_time: 9m
    exp_samples: []
  - expr: count by (cocoonset) (ALERTS{alertname="CocoonCheckpointOverdue",alertstate="firing"})
    eval_time: 12m
    exp_samples:
    - {labels: '{cocoonset="stuck"}', value: 1}
  - expr: count by (cocoonset) (ALERTS{alertname="CocoonCheckpointOverdue"})
    eval_time: 22m
    exp_samples: []
# `refilled` is empty for three minutes, `unused` is scaled to zero, and so is `awaited`, for which a claim waits.
- interval: 1m
  input_series:
  - {series: 'cocoon_operator_pool_ready_sets{namespace="a",cocoonpool="empty"}', values: '0x9'}
  - {series: 'cocoon_operator_pool_desired_sets{namespace="a",cocoonpool="empty"}', values: '2x9'}
  - {series: 'cocoon_operator_pool_waiting_claims{namespace="a",cocoonpool="empty"}', values: '0x9'}
  - {series: 'cocoon_operator_pool_ready_sets{namespace="a",cocoonpool="refilled"}', values: '2x3 0x3 2'}
  - {series: 'cocoon_operator_pool_desired_sets{namespace="a",cocoonpool="refilled"}', values: '2x9'}
  - {series: 'cocoon_operator_pool_waiting_claims{namespace="a",cocoonpool="refilled"}', values: '0x9'}
  - {series: 'cocoon_operator_pool_ready_sets{namespace="a",cocoonpool="unused"}', values: '0x9'}
  - {series: 'cocoon_operator_pool_desired_sets{namespace="a",cocoonpool="unused"}', values: '0x9'}
  - {series: 'cocoon_operator_pool_waiting_claims{namespace="a",cocoonpool="unused"}', values: '0x9'}
  - {series: 'cocoon_operator_pool_ready_sets{namespace="a",cocoonpool="awaited"}', values: '0x9'}
  - {series: 'cocoon_operator_pool_desired_sets{namespace="a",cocoonpool="awaited"}', values: '0x9'}
  - {series: 'cocoon_operator_pool_waiting_claims{namespace="a",cocoonpool="awaited"}', values: '1x9'}
  promql_expr_test:
  - expr: count by (cocoonpool) (ALERTS{alertname="CocoonPoolEmpty",alertstate="firing"})
    eval_time: 7m
    exp_samples:
    - {labels: '{cocoonpool="empty"}', value: 1}
    - {labels: '{cocoonpool="awaited"}', value: 1}
# `brief` lacks its guard for a minute, and the agent of `restarted` is silent for two.
- interval: 1m
  input_series:
  - {series: 'cocoon_operator_host_unprotected{host="h",instance="a"}', values: '1x6 stale'}
  - {series: 'cocoon_operator_host_unprotected{host="brief",instance="a"}', values: '_x4 1 stale'}
  - {series: 'cocoon_operator_silent_host_guests{node="h-cocoon",instance="a"}', values: '7x6 stale'}
  - {series: 'cocoon_operator_silent_host_guests{node="restarted",instance="a"}', values: '_x3 1 1 stale'}
  promql_expr_test:
  - expr: count by (alertname, host) (ALERTS{alertname="CocoonHostUnprotected",alertstate="firing"})
    eval_time: 4m30s
    exp_samples:
    - {labels: '{alertname="CocoonHostUnprotected",host="h"}', value: 1}
  - expr: ALERTS{alertname=~"CocoonHost.*"}
    eval_time: 8m
    exp_samples: []
  alert_rule_test:
  - alertname: CocoonHostSilent
    eval_time: 4m30s
    exp_alerts:
    - exp_labels: {node: h-cocoon, severity: critical}
      exp_annotations:
        summary: Node h-cocoon does not respond, and has 7 guest(s)
        description: >-
          No timeout starts a failover. Bring the host or its agent back. Or power the host off, and only then taint its own Node with
          node.kubernetes.io/out-of-service=nodeshutdown:NoExecute; on a host that still runs, that makes guests run twice.
