# One VM, booted from a container image.
apiVersion: cocoonset.cocoonstack.io/v1
kind: CocoonSet
metadata: {name: minimal}
spec:
  agent: {mode: run, image: "ubuntu:24.04"}
