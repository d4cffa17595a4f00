# Starts from a snapshot in the registry instead of booting: `repo[:tag]` below OCI_REGISTRY.
# It needs that golden snapshot (docs/reference/snapshots.md#a-golden-snapshot), and a node of the given pool and class.
apiVersion: cocoonset.cocoonstack.io/v1
kind: CocoonSet
metadata: {name: clone}
spec:
  nodePool: gpu
  snapshotCompatibilityClass: n2-cascade-lake-v1    # only on nodes of the CPU class that the snapshot was made on
  agent: {mode: clone, image: "ubuntu-dev-base:24.04"}
