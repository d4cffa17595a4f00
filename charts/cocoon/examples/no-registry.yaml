# A trial on one machine: snapshots stay on the node.
registry: {url: none}
operator:
  replicas: 1
  # A drain of the only machine evicts the operator. With this toleration it starts again there and completes the drain.
  tolerations:
  - {key: node.kubernetes.io/unschedulable, operator: Exists, effect: NoSchedule}
