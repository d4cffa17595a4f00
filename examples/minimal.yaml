# One VM, booted from an image.
apiVersion: cocoonset.cocoonstack.io/v1
kind: CocoonSet
metadata: {name: minimal}
spec:
  agent: {mode: run, image: "ghcr.io/cocoonstack/cocoon/ubuntu:24.04"}
