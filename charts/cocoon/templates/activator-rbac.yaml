{{- if include "cocoon.activator.enabled" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: cocoon-activator
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.activator.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cocoon-activator
  labels: {{- include "cocoon.activator.labels" . | nindent 4 }}
rules:
# Patches the wake request. The policy activator.validate.cocoonstack.io refuses every other change.
- apiGroups: [cocoonset.cocoonstack.io]
  resources: [cocoonsets]
  verbs: [list, watch, patch]
# Watches main agents, and reads one again after it has connected to it.
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch]
{{- if eq (include "cocoon.guestNetwork.mode" .) "Enforce" }}
# Applies a guest's policies to each client, whose address the guest's node does not see.
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
# Warns a set of the clients that it has denied; a repeat is counted with a patch.
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cocoon-activator
  labels: {{- include "cocoon.activator.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cocoon-activator}
subjects:
- {kind: ServiceAccount, name: cocoon-activator, namespace: {{ .Release.Namespace }}}
---
# For the operator, which records the activator's ports in a ConfigMap. Create cannot be limited to one name.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cocoon-activator-ports
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [configmaps]
  verbs: [create]
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [cocoon-activator-ports]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cocoon-activator-ports
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: cocoon-activator-ports}
subjects:
- {kind: ServiceAccount, name: cocoon-operator, namespace: {{ .Release.Namespace }}}
{{- end }}
