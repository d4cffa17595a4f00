# Keeps two guests ready for `kubectl cocoon claim ubuntu` and the Python client.
apiVersion: cocoonset.cocoonstack.io/v1
kind: CocoonPool
metadata: {name: ubuntu}
spec:
  replicas: 2
  maxClaimDuration: 24h       # then a claim and its guest are deleted, also if its client has died
  updateStrategy: Rolling     # after an edit of the template, the old guests serve until new ones are ready
  template:
    spec:
      agent: {mode: run, image: "ubuntu:24.04"}
