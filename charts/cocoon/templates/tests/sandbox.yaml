{{- if .Values.test.image }}
{{- $labels := include "cocoon.labels" . -}}
# For the guest of `helm test`, so that the test has no right in a namespace of users.
apiVersion: v1
kind: Namespace
metadata:
  name: cocoon-test
  labels: {{- $labels | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cocoon-test-sandbox
  namespace: cocoon-test
  labels: {{- $labels | nindent 4 }}
  annotations: {{- include "cocoon.hook.test" . | nindent 4 }}
rules:
- apiGroups: [cocoonset.cocoonstack.io]
  resources: [cocoonsets]
  verbs: [get, create, patch, delete]
- apiGroups: [""]
  resources: [pods/log]
  verbs: [get]
- apiGroups: [""]
  resources: [events]
  verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cocoon-test-sandbox
  namespace: cocoon-test
  labels: {{- $labels | nindent 4 }}
  annotations: {{- include "cocoon.hook.test" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: cocoon-test-sandbox}
subjects:
- {kind: ServiceAccount, name: cocoon-test, namespace: {{ .Release.Namespace }}}
{{- end }}
