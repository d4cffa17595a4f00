# A sandbox for untrusted code. It reaches two names over HTTPS and nothing else, and only pods with the label
# role=client reach its port 8080. The policy needs node.guestNetwork.mode=Enforce: see docs/reference/network.md.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: locked-down}
spec:
  podSelector:
    matchLabels: {cocoonset.cocoonstack.io/family: locked-down}
  policyTypes: [Ingress, Egress]
  ingress:
  - from:
    - podSelector: {matchLabels: {role: client}}
    ports: [{port: http}]
  egress:
  # Public addresses, which the set's list narrows down.
  - to:
    - ipBlock: {cidr: 0.0.0.0/0, except: [10.0.0.0/8, 100.64.0.0/10, 172.16.0.0/12, 192.168.0.0/16]}
    ports: [{port: 443}]
---
apiVersion: cocoonset.cocoonstack.io/v1
kind: CocoonSet
metadata: {name: locked-down}
spec:
  egress:
    domains:
    - name: api.example.com
    - name: "*.example.org"
  agent:
    mode: run
    image: ubuntu:24.04
    ports: [{name: http, containerPort: 8080}]
