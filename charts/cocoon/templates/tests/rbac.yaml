{{- $labels := include "cocoon.labels" . -}}
# The account of the `helm test` pods. It exists only while they run, and writes only as sandbox.yaml allows.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: cocoon-test
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
  annotations:
    {{- include "cocoon.hook.test" . | nindent 4 }}
    {{- /* A workload identity is part of the operator's registry credentials. */}}
    {{- with .Values.operator.serviceAccount.annotations }}{{ toYaml . | nindent 4 }}{{ end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cocoon-test
  labels: {{- $labels | nindent 4 }}
  annotations: {{- include "cocoon.hook.test" . | nindent 4 }}
rules:
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [cocoonsets.cocoonset.cocoonstack.io, cocoonhibernations.cocoonset.cocoonstack.io,
                  cocoonsnapshots.cocoonset.cocoonstack.io, cocoonpools.cocoonset.cocoonstack.io,
                  cocoonclaims.cocoonset.cocoonstack.io]
  verbs: [get]
# Not nodes/proxy, which would allow commands in every container of the cluster. The test connects to the ports itself.
- apiGroups: [""]
  resources: [nodes]
  verbs: [list]
# To name the sets whose network rules are not in force.
- apiGroups: [cocoonset.cocoonstack.io]
  resources: [cocoonsets]
  verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cocoon-test
  labels: {{- $labels | nindent 4 }}
  annotations: {{- include "cocoon.hook.test" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cocoon-test}
subjects:
- {kind: ServiceAccount, name: cocoon-test, namespace: {{ .Release.Namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cocoon-test
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
  annotations: {{- include "cocoon.hook.test" . | nindent 4 }}
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [cocoon-operator.cocoonset.cocoonstack.io]
  verbs: [get]
# To find the agents' namespace, and the workloads whose pods are refused.
- apiGroups: [apps]
  resources: [deployments]
  verbs: [get, list]
# To find those that run on a VM host.
- apiGroups: [""]
  resources: [pods]
  verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cocoon-test
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
  annotations: {{- include "cocoon.hook.test" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: cocoon-test}
subjects:
- {kind: ServiceAccount, name: cocoon-test, namespace: {{ .Release.Namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cocoon-test-daemonsets
  namespace: {{ include "cocoon.node.namespace" . }}
  labels: {{- $labels | nindent 4 }}
  annotations: {{- include "cocoon.hook.test" . | nindent 4 }}
rules:
- apiGroups: [apps]
  resources: [daemonsets]
  verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cocoon-test-daemonsets
  namespace: {{ include "cocoon.node.namespace" . }}
  labels: {{- $labels | nindent 4 }}
  annotations: {{- include "cocoon.hook.test" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: cocoon-test-daemonsets}
subjects:
- {kind: ServiceAccount, name: cocoon-test, namespace: {{ .Release.Namespace }}}
