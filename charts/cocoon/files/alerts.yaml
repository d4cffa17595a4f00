# A counter starts with its first event, and increase() does not see a first value: so a new series counts, too.
groups:
- name: cocoon
  rules:
  - alert: CocoonOperatorAbsent
    expr: absent(leader_election_master_status{name="cocoon-operator.cocoonset.cocoonstack.io"} == 1)
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: No cocoon-operator is the leader
      description: Sets are neither suspended, woken nor repaired. Look at the operator's pods and their logs.
  - alert: CocoonReconcileErrors
    # An object that keeps failing is retried every 5 minutes.
    expr: sum by (controller) (increase(controller_runtime_reconcile_errors_total{controller=~"cocoonset|cocoonhibernation|cocoonsnapshot|host|lost-host|placeholder|fleet"}[20m])) > 2
    for: 20m
    labels: {severity: warning}
    annotations:
      summary: Reconciles of {{ $labels.controller }} keep failing
      description: The Warning ReconcileFailed and the operator's log name the object and the error; often the registry, its credentials or an admission policy.
  - alert: CocoonHostUnprotected
    expr: max by (host) (cocoon_operator_host_unprotected) > 0
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: A drain or an autoscaler may not wait for the guests of host {{ $labels.host }}
      description: The condition VMHostUnprotected and the events of that Node say why; often an admission policy or a quota. Until that is corrected, drain its virtual Node first.
  - alert: CocoonHostSilent
    expr: max by (node) (cocoon_operator_silent_host_guests) > 0
    for: 3m
    labels: {severity: critical}
    annotations:
      summary: Node {{ $labels.node }} does not respond, and has {{ $value }} guest(s)
      description: >-
        No timeout starts a failover. Bring the host or its agent back. Or power the host off, and only then taint its own Node with
        node.kubernetes.io/out-of-service=nodeshutdown:NoExecute; on a host that still runs, that makes guests run twice.
  - alert: CocoonPodParked
    expr: >-
      increase(cocoon_operator_subagent_dead_letter_total[1h]) > 0
      or cocoon_operator_subagent_dead_letter_total unless cocoon_operator_subagent_dead_letter_total offset 1h
    labels: {severity: warning}
    annotations:
      summary: A pod of {{ $labels.namespace }}/{{ $labels.cocoonset }} has reached its rebuild limit
      description: It is not recreated until its set changes. Its events say why it failed.
  - alert: CocoonGuestStateLost
    expr: >-
      increase(cocoon_operator_guest_state_lost_total[1h]) > 0
      or cocoon_operator_guest_state_lost_total unless cocoon_operator_guest_state_lost_total offset 1h
    labels: {severity: warning}
    annotations:
      summary: A guest lost its memory ({{ $labels.cause }})
      description: The GuestStateLost event and status.stateLosses of its CocoonSet name the VM, the time and where a copy may be left.
  - alert: CocoonHibernateTimeouts
    expr: >-
      increase(cocoon_operator_hibernate_phase_duration_seconds_count{result="timeout"}[30m]) > 0
      or cocoon_operator_hibernate_phase_duration_seconds_count{result="timeout"}
      unless cocoon_operator_hibernate_phase_duration_seconds_count offset 30m
    labels: {severity: warning}
    annotations:
      summary: A VM was not hibernated in time
      description: Its memory is safe in the VM. Look at the lifecycle message of its pod and at the registry.
  - alert: CocoonWakeUnschedulable
    expr: increase(cocoon_operator_slot_release_wake_unschedulable_total[30m]) > 0 or increase(cocoon_operator_migrate_unschedulable_total[30m]) > 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: The main agent of {{ $labels.namespace }}/{{ $labels.cocoonset }} cannot be scheduled
      description: Its snapshot is safe in the registry. Free or add a node of its pool and CPU class.
  - alert: CocoonPushFailures
    expr: sum by (instance) (increase(cocoon_vk_hibernate_total{phase="push",result="failed"}[30m])) > 3
    labels: {severity: critical}
    annotations:
      summary: Snapshots of {{ $labels.instance }} do not reach the registry
      description: The VMs keep running. Look at the agent's log, the registry's space and the credentials.
  - alert: CocoonCopiesOverdue
    expr: sum by (instance) (cocoon_vk_copies_overdue) > 0
    for: 20m
    labels: {severity: warning}
    annotations:
      summary: '{{ $value }} guests of {{ $labels.instance }} have no recent copy in the registry'
      description: Losing that host would lose all their work since their last copy. `kubectl cocoon status -A` shows each guest's cause.
  - alert: CocoonWakeFailures
    expr: >-
      sum by (instance) (increase(cocoon_vk_wake_total{result="failed"}[30m])) > 0
      or sum by (instance) (cocoon_vk_wake_total{result="failed"} unless cocoon_vk_wake_total offset 30m)
    labels: {severity: warning}
    annotations:
      summary: VMs do not wake on {{ $labels.instance }}
      description: Their snapshots are kept. The lifecycle message of the pod says why.
  - alert: CocoonRegistryUnavailable
    expr: >-
      sum by (instance) (increase(cocoon_vk_hibernate_evidence_total{verdict="unavailable"}[10m])) > 0
      or sum by (instance) (cocoon_vk_hibernate_evidence_total{verdict="unavailable"} unless cocoon_vk_hibernate_evidence_total offset 10m)
    labels: {severity: warning}
    annotations:
      summary: The registry does not respond to {{ $labels.instance }}
      description: Pods wait, because the agent cannot tell whether they have a snapshot.
  - alert: CocoonCheckpointOverdue
    expr: time() > max by (namespace, exported_namespace, cocoonset) (cocoon_operator_checkpoint_deadline_timestamp_seconds)
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: A guest of CocoonSet {{ $labels.cocoonset }} has missed two checkpoints
      description: If its host is lost now, so is more work than one interval. `kubectl cocoon snapshots` says what the pending one waits for.
  - alert: CocoonPoolEmpty
    expr: cocoon_operator_pool_ready_sets == 0 and cocoon_operator_pool_desired_sets + cocoon_operator_pool_waiting_claims > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: CocoonPool {{ $labels.cocoonpool }} has no ready set
      description: Its claims wait for a guest to start. The pool's condition Ready names the cause; if it is Filling, raise spec.replicas.
  - alert: CocoonNodeDiskFull
    expr: cocoon_vk_node_storage_available_bytes / cocoon_vk_node_storage_total_bytes < 0.1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: Less than a tenth of the storage of {{ $labels.instance }} is left
      description: Hibernations are refused when their spool does not fit. VMs keep running.
  - alert: CocoonOrphanVMs
    expr: increase(cocoon_vk_orphan_vm_total[1h]) > 0 or cocoon_vk_orphan_vm_total unless cocoon_vk_orphan_vm_total offset 1h
    labels: {severity: info}
    annotations:
      summary: VMs without a pod on {{ $labels.instance }}
      description: They are kept. `cocoon vm list` on the host shows them.
  - alert: CocoonEvictionsRefused
    expr: >-
      increase(cocoon_vk_pod_evict_failure_total[30m]) > 0
      or cocoon_vk_pod_evict_failure_total unless cocoon_vk_pod_evict_failure_total offset 30m
    labels: {severity: warning}
    annotations:
      summary: The pod of a lost VM could not be deleted on {{ $labels.instance }}
