# A guest that survives its host: when its Node is deleted or tainted as out of service, it resumes from the newest checkpoint.
apiVersion: cocoonset.cocoonstack.io/v1
kind: CocoonSet
metadata: {name: durable}
spec:
  checkpoints: {interval: 10m, keep: 3}
  agent: {mode: run, image: "ubuntu:24.04"}
