{{- if include "cocoon.e2b.enabled" . }}
{{- $operator := .Values.operator }}
{{- $e2b := .Values.e2b }}
{{- $domain := required "e2b.enabled needs e2b.domain, such as sandboxes.example: the clients' E2B_DOMAIN" $e2b.domain }}
{{- $replicas := $e2b.replicas | int }}
{{- $service := $e2b.service }}
{{- $scheme := empty $e2b.tlsSecret | ternary "http" "https" }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cocoon-e2b
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.e2b.labels" . | nindent 4 }}
spec:
  replicas: {{ $replicas }}
  selector:
    matchLabels: {app.kubernetes.io/name: cocoon-e2b}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  template:
    metadata:
      labels: {{- include "cocoon.e2b.labels" . | nindent 8 }}
      {{- with $e2b.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: cocoon-e2b
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 6 }}
      {{- end }}
      securityContext: {{- include "cocoon.restricted.pod" . | nindent 8 }}
      enableServiceLinks: false
      {{- with $e2b.nodeSelector | default $operator.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $e2b.tolerations | default $operator.tolerations }}
      tolerations: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- include "cocoon.placement" (list . "cocoon-e2b" dict) | nindent 6 }}
      containers:
      - name: server
        image: {{ include "cocoon.e2b.image" . | quote }}
        imagePullPolicy: {{ $e2b.image.pullPolicy }}
        args:
        - serve
        - --listen=0.0.0.0:8080
        - --domain={{ $domain }}
        - --secret-file=/etc/cocoon/e2b/secret
        {{- if $e2b.tlsSecret }}
        - --tls-cert=/etc/cocoon/tls/tls.crt
        - --tls-key=/etc/cocoon/tls/tls.key
        {{- end }}
        ports:
        - {name: api, containerPort: 8080, protocol: TCP}
        terminationMessagePolicy: FallbackToLogsOnError
        # A restart interrupts all streams of a replica, so one that is only busy gets two minutes.
        livenessProbe:
          httpGet: {path: /healthz, port: api, scheme: {{ upper $scheme }}}
          periodSeconds: 20
          timeoutSeconds: 10
          failureThreshold: 6
        readinessProbe:
          httpGet: {path: /healthz, port: api, scheme: {{ upper $scheme }}}
          periodSeconds: 5
          timeoutSeconds: 5
        lifecycle:
          preStop:
            # Accepts connections until the Service has stopped sending them.
            exec: {command: [/usr/bin/python3, -I, -S, -c, "import time; time.sleep(5)"]}
        resources: {{- toYaml $e2b.resources | nindent 10 }}
        securityContext: {{- include "cocoon.restricted.container" . | nindent 10 }}
        volumeMounts:
        - {name: secret, mountPath: /etc/cocoon/e2b, readOnly: true}
        {{- if $e2b.tlsSecret }}
        - {name: tls, mountPath: /etc/cocoon/tls, readOnly: true}
        {{- end }}
      volumes:
      - name: secret
        secret:
          secretName: {{ $e2b.existingSecret | default "cocoon-e2b" | quote }}
          items: [{key: secret, path: secret}]
      {{- with $e2b.tlsSecret }}
      - name: tls
        secret: {secretName: {{ quote . }}}
      {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: cocoon-e2b
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.e2b.labels" . | nindent 4 }}
  {{- with $service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type | default "ClusterIP" }}
  selector: {app.kubernetes.io/name: cocoon-e2b}
  ports:
  - name: {{ $scheme }}
    port: {{ if $e2b.tlsSecret }}{{ regexFind ":[0-9]+$" $domain | trimPrefix ":" | default 443 }}{{ else }}80{{ end }}
    targetPort: api
{{- if gt $replicas 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cocoon-e2b
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.e2b.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: cocoon-e2b}
{{- end }}
{{- end }}
