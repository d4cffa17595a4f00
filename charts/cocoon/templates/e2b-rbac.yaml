{{- if include "cocoon.e2b.enabled" . }}
# The chart grants it nothing: each request acts with the rights of its API key.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: cocoon-e2b
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.e2b.labels" . | nindent 4 }}
---
# A browser sends no key. A namespace's administrator allows public ports by binding this role to that account there.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cocoon-e2b-ports
  labels: {{- include "cocoon.e2b.labels" . | nindent 4 }}
rules:
- apiGroups: [cocoonset.cocoonstack.io]
  resources: [cocoonclaims, cocoonsets]
  verbs: [get]
- apiGroups: [""]
  resources: [pods/portforward]
  verbs: [get, create]
{{- end }}
