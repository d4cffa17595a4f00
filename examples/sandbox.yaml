# A sandbox that hibernates after ten idle minutes, resumes on a connection to its Service, and is deleted at a given time.
apiVersion: cocoonset.cocoonstack.io/v1
kind: CocoonSet
metadata: {name: sandbox}
spec:
  idle: {suspendAfter: 10m}
  service:
    ports: [{name: http, port: 80, targetPort: 8080}]
  lifecycle: {shutdownTime: "2099-01-01T00:00:00Z", shutdownPolicy: Delete}
  agent: {mode: run, image: "ubuntu:24.04"}
