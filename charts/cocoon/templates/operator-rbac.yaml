apiVersion: v1
kind: ServiceAccount
metadata:
  name: cocoon-operator
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
  {{- with .Values.operator.serviceAccount.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cocoon-operator
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
rules:
# Watched, and patched for finalizers and annotations. A set is read again before an irreversible delete (decision 41).
# create: the sets of pools. delete: those, and a set whose spec.lifecycle asks for that.
- apiGroups: [cocoonset.cocoonstack.io]
  resources: [cocoonsets]
  verbs: [get, list, watch, create, patch, delete]
# get: a status write that conflicts is repeated for the newer version.
- apiGroups: [cocoonset.cocoonstack.io]
  resources: [cocoonhibernations]
  verbs: [get, list, watch, patch]
# Creates checkpoints, and snapshots of what a rollback or a discard replaces. Deletes those that have expired.
# get: before a node is asked for a capture.
- apiGroups: [cocoonset.cocoonstack.io]
  resources: [cocoonsnapshots]
  verbs: [get, list, watch, create, patch, delete]
# get: confirms that the pool still exists when one of its sets has been claimed.
- apiGroups: [cocoonset.cocoonstack.io]
  resources: [cocoonpools]
  verbs: [get, list, watch]
# get: before a claim's set is deleted. patch: an annotation for backups. delete: claims that have expired.
- apiGroups: [cocoonset.cocoonstack.io]
  resources: [cocoonclaims]
  verbs: [get, list, watch, patch, delete]
- apiGroups: [cocoonset.cocoonstack.io]
  resources: [cocoonsets/status, cocoonhibernations/status, cocoonsnapshots/status, cocoonpools/status, cocoonclaims/status]
  verbs: [patch]
# Its pods and sets carry owner references that block the owner's deletion; clusters that check those ask for this right.
- apiGroups: [cocoonset.cocoonstack.io]
  resources: [cocoonsets/finalizers, cocoonpools/finalizers, cocoonclaims/finalizers]
  verbs: [update]
# It checks its own rights at its start. Kubernetes allows everyone that, unless an administrator has changed it.
- apiGroups: [authorization.k8s.io]
  resources: [selfsubjectaccessreviews]
  verbs: [create]
# Authenticates and authorizes those who read its metrics.
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
# The operator exits at its start if one of these lacks a field that it uses.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames:
  - cocoonsets.cocoonset.cocoonstack.io
  - cocoonhibernations.cocoonset.cocoonstack.io
  - cocoonsnapshots.cocoonset.cocoonstack.io
  - cocoonpools.cocoonset.cocoonstack.io
  - cocoonclaims.cocoonset.cocoonstack.io
  verbs: [get]
# Creates the pods of a set, annotates them (suspend, wake, restore), and deletes them on a scale-down, an edit or a move.
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch, create, patch, delete]
# A guest without resources gets the namespace's default memory, if there is one.
- apiGroups: [""]
  resources: [limitranges]
  verbs: [list]
# A pool keeps its guests if a set that waits for quota would not fit without them either.
- apiGroups: [""]
  resources: [resourcequotas]
  verbs: [list]
# Warns of a fork that is outside a policy of its source.
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [list]
# The UID of kube-system identifies this cluster as the owner of snapshots.
- apiGroups: [""]
  resources: [namespaces]
  resourceNames: [kube-system]
  verbs: [get]
# A snapshot belongs to the UID of its namespace, and not to the name.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
# A marker owned by a set, which shows whether a set without pods was deleted with --cascade=orphan.
- apiGroups: [apps]
  resources: [controllerrevisions]
  verbs: [get, create]
# The Service of a set with spec.service, and its endpoints.
- apiGroups: [""]
  resources: [services]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [get, list, watch, create, update, delete]
# Hosts and their virtual Nodes: passes on a cordon, and sets the annotations that keep autoscalers from removing a host.
# Taints a virtual Node whose host cannot run guests. delete: the unused virtual Node of a host that is gone.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, watch, patch, delete]
# The condition VMHostUnprotected of a host.
- apiGroups: [""]
  resources: [nodes/status]
  verbs: [patch]
# Evicts the guests of a host that is being drained, or is short of memory.
- apiGroups: [""]
  resources: [pods/eviction]
  verbs: [create]
# The condition DisruptionTarget, for a guest that must leave a host that is short of memory despite its budget.
- apiGroups: [""]
  resources: [pods/status]
  verbs: [patch]
# Events; a repeat is counted with a patch.
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cocoon-operator
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cocoon-operator}
subjects:
- {kind: ServiceAccount, name: cocoon-operator, namespace: {{ .Release.Namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cocoon-operator-leader
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
rules:
# Leader election: create cannot be limited to one name.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [cocoon-operator.cocoonset.cocoonstack.io]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cocoon-operator-leader
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: cocoon-operator-leader}
subjects:
- {kind: ServiceAccount, name: cocoon-operator, namespace: {{ .Release.Namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cocoon-operator-relocation
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
rules:
# The templates from which it replaces the chart's pods that are on VM hosts.
- apiGroups: [apps]
  resources: [replicasets]
  verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cocoon-operator-relocation
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: cocoon-operator-relocation}
subjects:
- {kind: ServiceAccount, name: cocoon-operator, namespace: {{ .Release.Namespace }}}
{{- if .Values.operator.failOverDeletedHosts }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cocoon-operator
  namespace: kube-node-lease
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
rules:
# Shows whether an agent has outlived its host's Node.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cocoon-operator
  namespace: kube-node-lease
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: cocoon-operator}
subjects:
- {kind: ServiceAccount, name: cocoon-operator, namespace: {{ .Release.Namespace }}}
{{- end }}
---
# For users: aggregated to the built-in roles admin, edit and view.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cocoon-edit
  labels:
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    {{- include "cocoon.labels" . | nindent 4 }}
rules:
- apiGroups: [cocoonset.cocoonstack.io]
  resources: [cocoonsets, cocoonhibernations, cocoonsnapshots, cocoonpools, cocoonclaims]
  verbs: [get, list, watch, create, update, patch, delete]
- apiGroups: [cocoonset.cocoonstack.io]
  resources: [cocoonsets/scale, cocoonpools/scale]
  verbs: [get, update, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cocoon-view
  labels:
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    {{- include "cocoon.labels" . | nindent 4 }}
rules:
- apiGroups: [cocoonset.cocoonstack.io]
  resources: [cocoonsets, cocoonhibernations, cocoonsnapshots, cocoonpools, cocoonclaims]
  verbs: [get, list, watch]
