# Hosts that run only VMs. A host's kubelet and its virtual Node both offer the host's memory, so keep other pods away:
#   kubectl taint node HOST cocoonstack.io/vm-host=true:NoSchedule
# The node agent tolerates this taint by default. The operator does not, and needs another machine.
registry: {url: registry.example/acme/snapshots}
node:
  reservePercent: 10
