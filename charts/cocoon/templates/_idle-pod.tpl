{{/* What the specs of guards and placeholders share: a container that only waits for SIGTERM. */}}
{{- define "cocoon.idlePod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
terminationGracePeriodSeconds: 0
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 0 }}
{{- end }}
securityContext: {{- include "cocoon.restricted.pod" . | nindent 2 }}
containers:
- name: guard
  image: {{ include "cocoon.image" (list .Values.operator.image .) | quote }}
  imagePullPolicy: {{ .Values.operator.image.pullPolicy }}
  args: [guard]
  resources:
    requests: {cpu: 1m, memory: 8Mi}
    limits: {memory: 64Mi}
  securityContext: {{- include "cocoon.restricted.container" . | nindent 4 }}
{{- end }}
