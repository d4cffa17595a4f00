# Firecracker boots an OCI image; everything but static toolboxes uses it then.
# It needs the cocoon CLI and Firecracker on the host, and an existing machine at the static address, which
# node.allowed.staticIPs must list.
apiVersion: cocoonset.cocoonstack.io/v1
kind: CocoonSet
metadata: {name: firecracker}
spec:
  snapshotPolicy: until-deleted
  agent: {mode: run, backend: firecracker, image: "ghcr.io/cocoonstack/cocoon/ubuntu:24.04"}
  toolboxes:
  - {name: aux, backend: firecracker, image: "ghcr.io/cocoonstack/cocoon/ubuntu:24.04"}
  - {name: win, mode: static, os: windows, staticIP: 10.20.0.15, staticVMID: qemu-win11-01, vncPort: 5901, connType: rdp}
