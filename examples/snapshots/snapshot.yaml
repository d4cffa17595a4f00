# The memory and disks of the set in ../minimal.yaml, kept for a week. Its guest keeps running.
apiVersion: cocoonset.cocoonstack.io/v1
kind: CocoonSnapshot
metadata: {name: prepared}
spec:
  source: {kind: CocoonSet, name: minimal}
  ttlSecondsAfterFinished: 604800
