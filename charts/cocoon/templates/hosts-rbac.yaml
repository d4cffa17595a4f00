{{- $namespace := include "cocoon.node.namespace" . }}
{{- $labels := include "cocoon.labels" . }}
{{- if include "cocoon.hosts.enabled" . }}
# The operator fills it with the hosts' subnets and the key of their tunnel.
apiVersion: v1
kind: Secret
metadata:
  name: cocoon-host-network
  namespace: {{ $namespace }}
  labels: {{- $labels | nindent 4 }}
  annotations:
    {{- include "cocoon.keep" . | nindent 4 }}
    cocoonstack.io/runtime: {{ include "cocoon.hosts.runtime" . }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: cocoon-host
  namespace: {{ $namespace }}
  labels: {{- $labels | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cocoon-host
  labels: {{- $labels | nindent 4 }}
rules:
# Which node has which address; and, before a removal, which guests run elsewhere.
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch]
# Before a removal: which local snapshots belong to deleted guests.
- apiGroups: [cocoonset.cocoonstack.io]
  resources: [cocoonsets]
  verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cocoon-host
  labels: {{- $labels | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cocoon-host}
subjects:
- {kind: ServiceAccount, name: cocoon-host, namespace: {{ $namespace }}}
{{- range list (list "cocoon-host" $namespace "list, watch") (list "cocoon-operator" .Release.Namespace "list, watch, patch") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ first . }}-network
  namespace: {{ $namespace }}
  labels: {{- $labels | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [cocoon-host-network]
  verbs: [{{ last . }}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ first . }}-network
  namespace: {{ $namespace }}
  labels: {{- $labels | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ first . }}-network}
subjects:
- {kind: ServiceAccount, name: {{ first . }}, namespace: {{ index . 1 }}}
{{- end }}
{{- end }}
{{- if .Values.node.approveCertificates }}
{{- if not .Values.hosts.nodeCIDRs }}
{{- fail "node.approveCertificates needs hosts.nodeCIDRs, or a VM host could get a certificate for any address. Set it to the IPv4 ranges of your nodes, without a load balancer of the API server, as in --set 'hosts.nodeCIDRs={10.0.0.0/24}'. Or set node.approveCertificates=false, and approve the agents' requests with `kubectl certificate approve`" }}
{{- end }}
---
# Kubernetes cannot limit this to virtual Nodes: whoever has the operator's token can approve any kubelet's certificate.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cocoon-operator-certificates
  labels: {{- $labels | nindent 4 }}
rules:
- apiGroups: [certificates.k8s.io]
  resources: [certificatesigningrequests]
  verbs: [get, list, watch]
- apiGroups: [certificates.k8s.io]
  resources: [certificatesigningrequests/approval]
  verbs: [update]
- apiGroups: [certificates.k8s.io]
  resources: [signers]
  resourceNames: [kubernetes.io/kubelet-serving]
  verbs: [approve]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cocoon-operator-certificates
  labels: {{- $labels | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cocoon-operator-certificates}
subjects:
- {kind: ServiceAccount, name: cocoon-operator, namespace: {{ .Release.Namespace }}}
{{- end }}
