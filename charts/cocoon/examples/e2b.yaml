# The server for E2B's SDKs behind a load balancer, with a certificate for *.sandboxes.example (docs/e2b.md).
registry:
  url: registry.example/acme/snapshots
e2b:
  enabled: true
  domain: sandboxes.example
  tlsSecret: sandboxes-tls
  service: {type: LoadBalancer}
