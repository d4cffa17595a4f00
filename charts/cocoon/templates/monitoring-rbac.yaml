# Bind it to whoever scrapes the operator and the node agents.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cocoon-metrics-reader
  labels: {{- include "cocoon.labels" . | nindent 4 }}
rules:
- nonResourceURLs: [/metrics]
  verbs: [get]
{{- /* A monitor can name only a Secret of its own namespace. Each VM host sees the token, so it has no other right. */}}
{{- $namespaces := list }}
{{- if .Values.monitoring.serviceMonitor.enabled }}{{ $namespaces = append $namespaces .Release.Namespace }}{{ end }}
{{- if and .Values.monitoring.podMonitor.enabled .Values.node.enabled }}
{{- $namespaces = append $namespaces (include "cocoon.node.namespace" .) | uniq }}
{{- end }}
{{- range $namespaces }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: cocoon-metrics-reader
  namespace: {{ . }}
  labels: {{- include "cocoon.labels" $ | nindent 4 }}
automountServiceAccountToken: false
---
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  name: cocoon-metrics-reader
  namespace: {{ . }}
  labels: {{- include "cocoon.labels" $ | nindent 4 }}
  annotations: {kubernetes.io/service-account.name: cocoon-metrics-reader}
{{- end }}
{{- with $namespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cocoon-metrics-reader
  labels: {{- include "cocoon.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cocoon-metrics-reader}
subjects:
{{- range . }}
- {kind: ServiceAccount, name: cocoon-metrics-reader, namespace: {{ . }}}
{{- end }}
{{- end }}
