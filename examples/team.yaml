# A main agent, two sub-agents that fork from it, a toolbox beside them. Suspend it with
#   kubectl cocoon suspend team
apiVersion: cocoonset.cocoonstack.io/v1
kind: CocoonSet
metadata: {name: team}
spec:
  snapshotPolicy: main-only
  agent:
    mode: run
    image: ubuntu:24.04
    replicas: 2
    resources: {requests: {cpu: 250m, memory: 512Mi}, limits: {cpu: "2", memory: 512Mi}}
  toolboxes:
  - {name: shell, image: "ubuntu:24.04", resources: {requests: {cpu: 100m, memory: 512Mi}}}
