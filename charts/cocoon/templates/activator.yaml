{{- if include "cocoon.activator.enabled" . }}
{{- $o := .Values.operator -}}
{{- $a := .Values.activator -}}
{{- $replicas := $a.replicas | int }}
{{- $hold := $a.holdTimeoutSeconds | int }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cocoon-activator
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.activator.labels" . | nindent 4 }}
spec:
  replicas: {{ $replicas }}
  selector:
    matchLabels: {app.kubernetes.io/name: cocoon-activator}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  template:
    metadata:
      labels: {{- include "cocoon.activator.labels" . | nindent 8 }}
      {{- with $a.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: cocoon-activator
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with $o.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      securityContext: {{- include "cocoon.restricted.pod" . | nindent 8 }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ add $hold 10 }}
      {{- with $a.nodeSelector | default $o.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $a.tolerations | default $o.tolerations }}
      tolerations: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- include "cocoon.placement" (list . "cocoon-activator" dict) | nindent 6 }}
      containers:
      - name: activator
        image: {{ include "cocoon.image" (list $o.image .) | quote }}
        imagePullPolicy: {{ $o.image.pullPolicy }}
        args:
        - activator
        - --max-connections={{ $a.maxConnections | int }}
        - --max-connections-per-set={{ $a.maxConnectionsPerSet | int }}
        - --buffer-bytes={{ $a.bufferBytes | int }}
        - --hold-timeout={{ $hold }}s
        - --drain-timeout={{ $hold }}s
        {{- with $o.namespaceCacheMiB }}
        - --namespace-cache-mib={{ . | int }}
        {{- end }}
        {{- if eq (include "cocoon.guestNetwork.mode" .) "Enforce" }}
        - --enforce-network-policy
        - --guest-cidrs={{ include "cocoon.guestNetwork.cidrs" . }}
        {{- with .Values.node.guestNetwork.allow }}
        - {{ print "--guest-allow=" (join "," .) | quote }}
        {{- end }}
        {{- end }}
        env:
        - {name: OPERATOR_LOG_LEVEL, value: {{ $o.logLevel | quote }}}
        - {name: LOG_FORMAT, value: {{ $o.logFormat | quote }}}
        ports:
        - {name: metrics, containerPort: 8080, protocol: TCP}
        - {name: probe, containerPort: 8081, protocol: TCP}
        terminationMessagePolicy: FallbackToLogsOnError
        livenessProbe:
          httpGet: {path: /healthz, port: probe}
          initialDelaySeconds: 15
          periodSeconds: 20
        readinessProbe:
          httpGet: {path: /readyz, port: probe}
          periodSeconds: 2
        resources: {{- toYaml $a.resources | nindent 10 }}
        securityContext: {{- include "cocoon.restricted.container" . | nindent 10 }}
{{- if gt $replicas 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cocoon-activator
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.activator.labels" . | nindent 4 }}
spec:
  minAvailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: cocoon-activator}
{{- end }}
{{- if or $o.networkPolicy.enabled $a.egress }}
---
# The holding ports are open to all, like the guests that they stand in for.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: cocoon-activator
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.activator.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: cocoon-activator}
  policyTypes: [Ingress{{ if $a.egress }}, Egress{{ end }}]
  {{- with $a.egress }}
  egress: {{- toYaml . | nindent 2 }}
  {{- end }}
  ingress:
  - ports:
    - {port: 20000, endPort: 29999, protocol: TCP}
  - ports:
    - {port: metrics, protocol: TCP}
    from:
    {{- with $o.networkPolicy.metricsFrom }}{{ toYaml . | nindent 4 }}{{ else }}
    - namespaceSelector: {}
    {{- end }}
{{- end }}
{{- with .Values.monitoring.podMonitor }}{{ if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: cocoon-activator
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "cocoon.activator.labels" $ | nindent 4 }}
    {{- with .labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: cocoon-activator}
  podMetricsEndpoints:
  - {port: metrics, path: /metrics, interval: {{ .interval }}}
{{- end }}{{ end }}
{{- end }}
