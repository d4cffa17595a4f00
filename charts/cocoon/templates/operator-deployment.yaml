{{- $o := .Values.operator -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cocoon-operator
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
  annotations:
    # For the check of the next upgrade. The Roles in those namespaces are no record, since tenants can create their like.
    cocoonstack.io/environment-namespaces: {{ join "," .Values.node.environmentNamespaces | quote }}
spec:
  replicas: {{ $o.replicas }}
  selector:
    matchLabels: {app.kubernetes.io/name: cocoon-operator}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  template:
    metadata:
      labels:
        {{- include "cocoon.operator.labels" . | nindent 8 }}
        {{- with $o.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        kubectl.kubernetes.io/default-container: manager
        {{- with $o.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      serviceAccountName: cocoon-operator
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with $o.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      securityContext: {{- include "cocoon.restricted.pod" . | nindent 8 }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: 35
      {{- with $o.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $o.tolerations }}
      tolerations: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- include "cocoon.placement" (list . "cocoon-operator" $o.affinity) | nindent 6 }}
      containers:
      - name: manager
        image: {{ include "cocoon.image" (list $o.image .) | quote }}
        imagePullPolicy: {{ $o.image.pullPolicy }}
        args:
        - --metrics-bind-address=:8080
        - --health-probe-bind-address=:8081
        - --leader-elect=true
        - --cocoonset-concurrency={{ $o.cocoonsetConcurrency }}
        - --hibernation-concurrency={{ $o.hibernationConcurrency }}
        {{- with $o.namespaceCacheMiB }}
        - --namespace-cache-mib={{ . | int }}
        {{- end }}
        {{- /* doctor reads it too, to find the DaemonSets. */}}
        - --node-namespace={{ include "cocoon.node.namespace" . }}
        {{- if or (include "cocoon.hosts.enabled" .) .Values.node.approveCertificates }}
        {{- with .Values.hosts.nodeCIDRs }}
        - --node-cidrs={{ join "," . }}
        {{- end }}
        {{- end }}
        {{- if include "cocoon.hosts.enabled" . }}
        - --guest-range={{ include "cocoon.hosts.range" . }}
        - --guest-mtu={{ .Values.hosts.mtu }}
        - --host-labels={{ range $key, $value := .Values.node.nodeSelector }}{{ $key }}={{ $value }},{{ end }}
        {{- end }}
        {{- if .Values.node.approveCertificates }}
        - --approve-certificates={{ .Values.node.namePrefix }}*{{ .Values.node.nameSuffix }}
        {{- end }}
        env:
        - {name: OPERATOR_LOG_LEVEL, value: {{ $o.logLevel | quote }}}
        - {name: LOG_FORMAT, value: {{ $o.logFormat | quote }}}
        - {name: RELEASE_NAMESPACE, value: {{ .Release.Namespace | quote }}}
        {{- if .Values.autoscaling.nodePools }}
        - {name: AUTOSCALING, value: "true"}
        {{- end }}
        {{- if include "cocoon.followsHosts" . }}
        - {name: GUARD_NAMESPACE, value: {{ .Release.Namespace | quote }}}
        {{- end }}
        {{- if include "cocoon.activator.enabled" . }}
        - {name: ACTIVATOR_NAMESPACE, value: {{ .Release.Namespace | quote }}}
        {{- end }}
        - {name: REQUIRE_GUEST_FIREWALL, value: {{ eq (include "cocoon.guestNetwork.mode" .) "Enforce" | quote }}}
        {{- if eq (include "cocoon.encryption.mode" .) "Encrypt" }}
        - {name: REQUIRE_ENCRYPTION, value: "true"}
        {{- end }}
        {{- with $o.discardRetention }}
        - {name: DISCARD_RETENTION, value: {{ . | quote }}}
        {{- end }}
        {{- with $o.endpointsDelay }}
        - {name: ENDPOINTS_DELAY, value: {{ . | quote }}}
        {{- end }}
        {{- if $o.failOverDeletedHosts }}
        - {name: FAIL_OVER_DELETED_HOSTS, value: "true"}
        {{- end }}
        {{- with $o.latestRetention }}
        - {name: LATEST_RETENTION, value: {{ . | quote }}}
        {{- end }}
        - {name: RETENTION_NAMESPACE, value: {{ .Release.Namespace | quote }}}
        {{- with .Values.clusterId }}
        - {name: CLUSTER_ID, value: {{ . | quote }}}
        {{- end }}
        {{- include "cocoon.registry.env" . | nindent 8 }}
        {{- with $o.extraEnv }}{{ toYaml . | nindent 8 }}{{ end }}
        ports:
        - {name: metrics, containerPort: 8080, protocol: TCP}
        - {name: probe, containerPort: 8081, protocol: TCP}
        # A configuration error appears in the pod's status.
        terminationMessagePolicy: FallbackToLogsOnError
        livenessProbe:
          httpGet: {path: /healthz, port: probe}
          initialDelaySeconds: 15
          periodSeconds: 20
        readinessProbe:
          httpGet: {path: /readyz, port: probe}
          initialDelaySeconds: 1
          periodSeconds: 5
        resources: {{- toYaml $o.resources | nindent 10 }}
        securityContext: {{- include "cocoon.restricted.container" . | nindent 10 }}
        volumeMounts: {{ include "cocoon.registry.mounts" . | fromYamlArray | toJson }}
      volumes: {{ include "cocoon.registry.volumes" . | fromYamlArray | toJson }}
---
{{- if and $o.podDisruptionBudget (gt (int $o.replicas) 1) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cocoon-operator
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
spec:
  minAvailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: cocoon-operator}
---
{{- end }}
{{- if or $o.service .Values.monitoring.serviceMonitor.enabled }}
apiVersion: v1
kind: Service
metadata:
  name: cocoon-operator
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
spec:
  selector: {app.kubernetes.io/name: cocoon-operator}
  ports:
  - {name: metrics, port: 8080, targetPort: metrics, protocol: TCP}
---
{{- end }}
{{- if $o.networkPolicy.enabled }}
# Only the metrics port is open. The kubelet's probes come from the pod's own node, which is always allowed.
# Egress is not limited, because the registry may be anywhere.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: cocoon-operator
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: cocoon-operator}
  policyTypes: [Ingress]
  ingress:
  - ports:
    - {port: metrics, protocol: TCP}
    from:
    {{- with $o.networkPolicy.metricsFrom }}{{ toYaml . | nindent 4 }}{{ else }}
    - namespaceSelector: {}
    {{- end }}
{{- end }}
