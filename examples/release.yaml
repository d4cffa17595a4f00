# Frees its node capacity while it is suspended; for sets of a main agent alone.
apiVersion: cocoonset.cocoonstack.io/v1
kind: CocoonSet
metadata: {name: release}
spec:
  hibernatePolicy: release
  agent: {mode: run, image: "ubuntu:24.04"}
