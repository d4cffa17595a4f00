# vk-cocoon runs as a systemd service of the hosts; credentials are given here; no registry certificate of our own.
registry:
  url: registry.example/acme/snapshots
  dockerConfigJson: '{"auths":{"registry.example":{"username":"cocoon","password":"change-me"}}}'
node:
  enabled: false
  guestNetwork: {cidrs: [10.90.0.0/16]}
