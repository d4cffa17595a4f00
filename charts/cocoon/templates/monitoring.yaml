{{- $m := .Values.monitoring -}}
{{- if $m.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: cocoon-operator
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "cocoon.operator.labels" . | nindent 4 }}
    {{- with $m.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: cocoon-operator}
  endpoints:
  - port: metrics
    path: /metrics
    interval: {{ $m.serviceMonitor.interval }}
    scheme: https
    tlsConfig: {insecureSkipVerify: true}
    authorization:
      credentials: {name: cocoon-metrics-reader, key: token}
---
{{- end }}
{{- if and $m.podMonitor.enabled .Values.node.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: vk-cocoon
  namespace: {{ include "cocoon.node.namespace" . }}
  labels:
    {{- include "cocoon.node.labels" . | nindent 4 }}
    {{- with $m.podMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: vk-cocoon}
  podMetricsEndpoints:
  - port: metrics
    path: /metrics
    interval: {{ $m.podMonitor.interval }}
    scheme: https
    tlsConfig: {insecureSkipVerify: true}
    authorization:
      credentials: {name: cocoon-metrics-reader, key: token}
---
{{- end }}
{{- if $m.rules.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: cocoon
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "cocoon.labels" . | nindent 4 }}
    {{- with $m.rules.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  {{- .Files.Get "files/alerts.yaml" | nindent 2 }}
---
{{- end }}
{{- if $m.dashboard.enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: cocoon-dashboard
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "cocoon.labels" . | nindent 4 }}
    {{- with $m.dashboard.labels }}{{ toYaml . | nindent 4 }}{{ end }}
data:
  cocoon.json: |-
    {{- .Files.Get "files/dashboard.json" | nindent 4 }}
{{- end }}
