# One VM, booted from an image. That image has a public root password, which is locked before the pod is Ready.
apiVersion: cocoonset.cocoonstack.io/v1
kind: CocoonSet
metadata: {name: minimal}
spec:
  agent: {mode: run, image: "ghcr.io/cocoonstack/cocoon/ubuntu:24.04", lockRootPassword: true}
