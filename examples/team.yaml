# A main agent, two sub-agents that fork from it, a toolbox beside them. Suspend it with
#   kubectl cocoon suspend team --wait
apiVersion: cocoonset.cocoonstack.io/v1
kind: CocoonSet
metadata: {name: team}
spec:
  snapshotPolicy: main-only
  agent:
    mode: run
    image: ghcr.io/cocoonstack/cocoon/ubuntu:24.04
    lockRootPassword: true
    replicas: 2
    resources: {requests: {cpu: "1", memory: 1Gi}, limits: {cpu: "2", memory: 1Gi}}
  toolboxes:
  - {name: shell, image: "ghcr.io/cocoonstack/cocoon/ubuntu:24.04", lockRootPassword: true, resources: {limits: {cpu: 1, memory: 512Mi}}}
