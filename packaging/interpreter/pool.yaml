# The pool for run_code on a cluster, after `make interpreter-image`. E2B's code-interpreter SDKs use this name.
apiVersion: cocoonset.cocoonstack.io/v1
kind: CocoonPool
metadata:
  name: code-interpreter-v1
spec:
  replicas: 1
  template:
    spec:
      denyIngress: true
      agent:
        mode: run
        image: code-interpreter
        resources:
          requests: {cpu: 100m, memory: 1Gi}
        # It passes once the kernel has loaded its libraries. A busy guest must not fail it later.
        readinessProbe:
          exec: {command: [test, -e, /dev/shm/cocoon-cells-0/ready]}
          timeoutSeconds: 60
          failureThreshold: 1000
