# Hosts that run only VMs. A host's kubelet and its virtual Node both offer the host's memory, so keep other pods away:
#   kubectl taint node HOST cocoonstack.io/vm-host=true:NoSchedule
# The node agent tolerates this taint by default. The operator does not, and needs another machine.
registry: {url: registry.example/acme/snapshots}
node:
  guestNetwork: {mode: Enforce, isolateNamespaces: true, protectHost: true, cidrs: [10.90.0.0/16]}
  reservePercent: 10
