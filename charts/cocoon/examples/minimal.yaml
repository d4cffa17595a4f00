# The minimum: a registry that needs no credentials, and the guests' subnets.
registry: {url: registry.example:5000/snapshots}
node:
  guestNetwork: {mode: Enforce, isolateNamespaces: true, protectHost: true, cidrs: [10.90.0.0/16]}
