{{- if and .Values.node.createNamespace .Values.node.namespace (ne .Values.node.namespace .Release.Namespace) }}
apiVersion: v1
kind: Namespace
metadata:
  name: {{ .Values.node.namespace }}
  annotations:
    # It also holds what users put there, such as registry Secrets: these survive an uninstall.
    {{- include "cocoon.keep" . | nindent 4 }}
  labels:
    {{- if .Values.node.enabled }}
    # vk-cocoon enters the host's namespaces: see node-daemonset.yaml for each privilege.
    pod-security.kubernetes.io/enforce: privileged
    pod-security.kubernetes.io/audit: privileged
    pod-security.kubernetes.io/warn: privileged
    {{- end }}
    {{- include "cocoon.node.labels" . | nindent 4 }}
---
{{- end }}
# Also for agents outside of the DaemonSet: give them a token of this account.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: vk-cocoon
  namespace: {{ include "cocoon.node.namespace" . }}
  labels: {{- include "cocoon.node.labels" . | nindent 4 }}
  {{- with .Values.node.serviceAccount.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: vk-cocoon
  labels: {{- include "cocoon.node.labels" . | nindent 4 }}
rules:
# admission-node-agent.yaml limits each right to write to what belongs to one host.
# Creates, reads and patches its Node. list, watch: to learn which addresses are
# cocoon nodes and may fetch snapshots.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, watch, create, patch]
# Heartbeat, capacity, conditions.
- apiGroups: [""]
  resources: [nodes/status]
  verbs: [patch]
# The pods bound to it: watched; annotated with the VM's id, address and lifecycle; deleted when their VM is gone, and as
# the last step of a graceful deletion. All pods of the cluster are listed before a VM without a pod is called an orphan.
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch, patch, delete]
- apiGroups: [""]
  resources: [pods/status]
  verbs: [patch]
# get: the last local snapshot of a hibernated pod is removed only if its set is being deleted.
# list: a local snapshot whose tag is gone stays while a set records its VM as hibernated.
# watch: the activator's port for each Service, which the rules of its clients must cover.
- apiGroups: [cocoonset.cocoonstack.io]
  resources: [cocoonsets]
  verbs: [get, list, watch]
# Whether a fork's local capture is still needed, and whether to upload it.
- apiGroups: [cocoonset.cocoonstack.io]
  resources: [cocoonsnapshots]
  verbs: [get]
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
# The guests' policies, and the labels that their namespace selectors match.
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
# Authenticates and authorizes clients of the kubelet API.
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
# With VK_SERVING_CSR: requests the kubelet API's serving certificate and waits for its approval.
- apiGroups: [certificates.k8s.io]
  resources: [certificatesigningrequests]
  verbs: [create, get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: vk-cocoon
  labels: {{- include "cocoon.node.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: vk-cocoon}
subjects:
- {kind: ServiceAccount, name: vk-cocoon, namespace: {{ include "cocoon.node.namespace" . }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: vk-cocoon
  namespace: kube-node-lease
  labels: {{- include "cocoon.node.labels" . | nindent 4 }}
rules:
# The Node's heartbeat.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: vk-cocoon
  namespace: kube-node-lease
  labels: {{- include "cocoon.node.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: vk-cocoon}
subjects:
- {kind: ServiceAccount, name: vk-cocoon, namespace: {{ include "cocoon.node.namespace" . }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: vk-cocoon
  namespace: kube-system
  labels: {{- include "cocoon.node.labels" . | nindent 4 }}
rules:
# The CAs of client certificates, for the kubelet API.
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [extension-apiserver-authentication]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: vk-cocoon
  namespace: kube-system
  labels: {{- include "cocoon.node.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: vk-cocoon}
subjects:
- {kind: ServiceAccount, name: vk-cocoon, namespace: {{ include "cocoon.node.namespace" . }}}
