{{- $o := .Values.operator -}}
# `helm test`: `kubectl cocoon doctor` with the operator's registry credentials.
apiVersion: v1
kind: Pod
metadata:
  name: cocoon-doctor
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "cocoon.labels" . | nindent 4 }}
    {{- with $o.podLabels }}{{ toYaml . | nindent 4 }}{{ end }}
  annotations:
    helm.sh/hook: test
    # Kept until the next test, because its log has the report, and a passed test may have warnings.
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  serviceAccountName: cocoon-test
  restartPolicy: Never
  enableServiceLinks: false
  {{- with .Values.imagePullSecrets }}
  imagePullSecrets: {{- toYaml . | nindent 2 }}
  {{- end }}
  {{- with $o.nodeSelector }}
  nodeSelector: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with $o.tolerations }}
  tolerations: {{- toYaml . | nindent 2 }}
  {{- end }}
  securityContext: {{- include "cocoon.restricted.pod" . | nindent 4 }}
  containers:
  - name: doctor
    image: {{ include "cocoon.image" (list $o.image .) | quote }}
    imagePullPolicy: {{ $o.image.pullPolicy }}
    command: [/usr/local/bin/kubectl-cocoon]
    # Right after an installation, the leader and the virtual Nodes may need a few more seconds.
    {{- with .Values.test.image }}
    args: [doctor, "--namespace={{ $.Release.Namespace }}", --direct-kubelet, --wait, --timeout=3m,
           {{ printf "--sandbox=%s" . | quote }}, {{ printf "--node-pool=%s" $.Values.node.pool | quote }}]
    {{- else }}
    args: [doctor, "--namespace={{ .Release.Namespace }}", --direct-kubelet, --wait, --timeout=45s]
    {{- end }}
    env:
    {{- include "cocoon.registry.env" . | nindent 4 }}
    {{- with $o.extraEnv }}{{ toYaml . | nindent 4 }}{{ end }}
    terminationMessagePolicy: FallbackToLogsOnError
    resources:
      requests: {cpu: 10m, memory: 16Mi}
      limits: {memory: 128Mi}
    securityContext: {{- include "cocoon.restricted.container" . | nindent 6 }}
    volumeMounts: {{- include "cocoon.registry.mounts" . | nindent 4 | default " []" }}
  volumes: {{- include "cocoon.registry.volumes" . | nindent 2 | default " []" }}
