# For k3s and RKE2. Written from their sources, and not run on them.
# First put `egress-selector-mode: disabled` into each server's config.yaml: their tunnel knows no virtual Node.
operator:
  # On a single machine, a drain ends only if the operator can start there again.
  tolerations:
  - {key: node.kubernetes.io/unschedulable, operator: Exists, effect: NoSchedule}
