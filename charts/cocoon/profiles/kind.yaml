# For kind on Linux with /dev/kvm. Not run on it.
# registry.url must be reachable from pods, so use the registry's address in the Docker network `kind`, not localhost.
# Without TLS it needs http://, and without a login registry.open=true.
operator:
  replicas: 1
  tolerations:
  - {key: node.kubernetes.io/unschedulable, operator: Exists, effect: NoSchedule}
activator:
  replicas: 1
node:
  servingCertificateRequest: false  # its API server does not verify kubelets
  approveCertificates: false
