{{- with $mode := include "cocoon.encryption.mode" . }}
{{- $namespace := include "cocoon.encryption.namespace" $ }}
{{- if or (has $namespace (list $.Release.Namespace (include "cocoon.node.namespace" $) "default")) (hasPrefix "kube-" $namespace) }}
{{- fail "encryption.keyNamespace must be a namespace of its own: every VM host can read and create Secrets there" }}
{{- end }}
{{- if eq $.Values.registry.url "none" }}
{{- fail "encryption.mode needs a registry: snapshots on the hosts are not encrypted" }}
{{- end }}
apiVersion: v1
kind: Namespace
metadata:
  name: {{ $namespace | quote }}
  annotations:
    # Without its Secrets, no encrypted snapshot or backup can be read.
    {{- include "cocoon.keep" . | nindent 4 }}
  labels: {{- include "cocoon.labels" $ | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: vk-cocoon-keys
  namespace: {{ $namespace | quote }}
  labels: {{- include "cocoon.node.labels" $ | nindent 4 }}
rules:
# A Secret is a key, and a ConfigMap names the current one. No agent can change or delete either.
- apiGroups: [""]
  {{- if eq $mode "Encrypt" }}
  resources: [configmaps, secrets]
  verbs: [get, create]
  {{- else }}
  resources: [secrets]
  verbs: [get]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: vk-cocoon-keys
  namespace: {{ $namespace | quote }}
  labels: {{- include "cocoon.node.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: vk-cocoon-keys}
subjects:
- {kind: ServiceAccount, name: vk-cocoon, namespace: {{ include "cocoon.node.namespace" $ }}}
{{- end }}
