{{- if .Values.node.environmentNamespaces }}
# The CA that guests with credentials trust. The first node that needs it writes the data, which no upgrade touches.
apiVersion: v1
kind: Secret
metadata:
  name: cocoon-egress-ca
  namespace: {{ include "cocoon.node.namespace" . }}
  annotations:
    # Programs in running and hibernated guests have loaded this CA, and would not trust a new one.
    {{- include "cocoon.keep" . | nindent 4 }}
  labels: {{- include "cocoon.node.labels" . | nindent 4 }}
type: cocoonstack.io/egress-ca
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: vk-cocoon-egress-ca
  namespace: {{ include "cocoon.node.namespace" . }}
  labels: {{- include "cocoon.node.labels" . | nindent 4 }}
rules:
# Not create, which cannot be limited to a name, and would yield the token of any service account in this namespace.
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [cocoon-egress-ca]
  verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: vk-cocoon-egress-ca
  namespace: {{ include "cocoon.node.namespace" . }}
  labels: {{- include "cocoon.node.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: vk-cocoon-egress-ca}
subjects:
- {kind: ServiceAccount, name: vk-cocoon, namespace: {{ include "cocoon.node.namespace" . }}}
---
{{ include "cocoon.policy" (list . "secrets.node-agent.cocoonstack.io") }}
{{ include "cocoon.agent.spec" (list . "" "UPDATE" "secrets") }}
  validations:
  - expression: >-
      {{- range list "metadata.ownerReferences" "metadata.finalizers" "immutable" }}
      {{ include "cocoon.cel.unchanged" . }} &&
      {{- end }}
      dyn(oldObject).?data.orValue({}).all(k, size(dyn(oldObject).data[k]) == 0 ||
      dyn(object).?data[?k] == dyn(oldObject).?data[?k]) &&
      size(dyn(oldObject).?data[?'tls.key'].orValue('')) == 0
    message: "a node agent may only write the first CA into this Secret; a cluster administrator can rotate it"
    reason: Forbidden
{{- end }}
