{{- if include "cocoon.followsHosts" . }}
{{- $o := .Values.operator -}}
# The operator runs two idle pods from this template on each host that has VMs, so that `kubectl drain HOST` moves the
# guests and waits for them. The template owns these pods and their PodDisruptionBudgets: they are deleted with it.
apiVersion: v1
kind: PodTemplate
metadata:
  name: cocoon-host-guard
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
template:
  metadata:
    labels:
      app.kubernetes.io/name: cocoon-host-guard
      app.kubernetes.io/part-of: cocoon
  spec:
    # No taint removes a guard while its host has VMs. Karpenter does not wait for a pod that tolerates its NoSchedule taint.
    tolerations:
    - {operator: Exists, effect: NoExecute}
    {{- with $o.priorityClassName }}
    priorityClassName: {{ . }}
    {{- end }}
    {{- include "cocoon.idlePod" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cocoon-host-guard
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [podtemplates]
  resourceNames: [cocoon-host-guard]
  verbs: [get]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [create, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cocoon-host-guard
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: cocoon-host-guard}
subjects:
- {kind: ServiceAccount, name: cocoon-operator, namespace: {{ .Release.Namespace }}}
{{- if include "cocoon.admission.enabled" . }}
---
# A cloud controller deletes a Node that is not Ready and has no instance. Kubernetes would then delete its pods, although
# their guests still run. The operator keeps the annotation while the host's own Node is Ready or, with autoscaling, exists.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: nodes.keep.cocoonstack.io
  labels: {{- include "cocoon.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    objectSelector:
      matchLabels: {type: virtual-kubelet}
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [DELETE]
      resources: [nodes]
  validations:
  - expression: >-
      !has(oldObject.metadata.annotations) || !('cocoonstack.io/kept-for-host' in oldObject.metadata.annotations) ||
      (has(oldObject.status.conditions) && oldObject.status.conditions.exists(c, c.type == 'Ready' && c.status == 'True')) ||
      (has(oldObject.spec.taints) && oldObject.spec.taints.exists(t, t.key == 'node.kubernetes.io/out-of-service'))
    message: >-
      this Node's host is Ready or may return, so its guests may still run; restart vk-cocoon there, or, to abandon them, first taint
      this Node with node.kubernetes.io/out-of-service
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: nodes.keep.cocoonstack.io
  labels: {{- include "cocoon.labels" . | nindent 4 }}
spec:
  policyName: nodes.keep.cocoonstack.io
  validationActions: [Deny]
{{- end }}
{{- end }}
