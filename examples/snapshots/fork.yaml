# A second set that continues from snapshot.yaml. It waits until that snapshot is ready.
apiVersion: cocoonset.cocoonstack.io/v1
kind: CocoonSet
metadata: {name: fork}
spec:
  fromSnapshot: prepared
  agent: {mode: run, image: "ubuntu:24.04"}    # the image of the snapshot
