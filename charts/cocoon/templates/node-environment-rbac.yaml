{{- range .Values.node.environmentNamespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: vk-cocoon-environment
  namespace: {{ . | quote }}
  labels: {{- include "cocoon.node.labels" $ | nindent 4 }}
rules:
# The sources that env and envFrom of a pod name, and the credentials of its domain list.
- apiGroups: [""]
  resources: [configmaps, secrets]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: vk-cocoon-environment
  namespace: {{ . | quote }}
  labels: {{- include "cocoon.node.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: vk-cocoon-environment}
subjects:
- {kind: ServiceAccount, name: vk-cocoon, namespace: {{ include "cocoon.node.namespace" $ }}}
{{- end }}
