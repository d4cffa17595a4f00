# The operator records each tag that is to expire in a ConfigMap.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cocoon-operator-retention
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [configmaps]
  verbs: [list, create, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cocoon-operator-retention
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: cocoon-operator-retention}
subjects:
- {kind: ServiceAccount, name: cocoon-operator, namespace: {{ .Release.Namespace }}}
