# A private registry, monitoring by the Prometheus operator, a pool of its own.
registry:
  url: registry.example/acme/snapshots
  existingSecret: cocoon-registry
  caConfigMap: cocoon-registry-ca
operator:
  networkPolicy:
    metricsFrom:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}
node:
  pool: gpu
  snapshotCpuClass: n2-cascade-lake-v1
  extraEnv:
  - {name: VK_NODE_CPU, value: "256"}
monitoring:
  serviceMonitor: {enabled: true}
  podMonitor: {enabled: true}
  rules: {enabled: true}
  dashboard: {enabled: true}
