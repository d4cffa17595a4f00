{{- $creators := uniq (concat (list (printf "system:serviceaccount:%s:cocoon-operator" .Release.Namespace)) .Values.admission.podCreators) -}}
# Only the operator creates pods for cocoon nodes, and only for a CocoonSet. admission-writers.yaml
# checks the updates of such a pod.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: pods.validate.cocoonstack.io
  labels: {{- include "cocoon.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [pods]
      scope: Namespaced
    {{- include "cocoon.admission.namespaces" . | nindent 4 }}
  matchConditions:
  - name: becomes-a-cocoon-pod
    expression: >-
      {{ include "cocoon.cel.gated" "object" }} &&
      !(request.operation == 'UPDATE' && {{ include "cocoon.cel.gated" "oldObject" }})
  validations:
  - expression: >-
      has(object.metadata.ownerReferences) && object.metadata.ownerReferences.exists(r, r.kind == 'CocoonSet' && r.name != '')
    message: cocoon pods must be managed by a CocoonSet
    reason: Forbidden
  - expression: request.userInfo.username in {{ $creators | toJson }}
    messageExpression: >-
      'cocoon pods must be created by the CocoonSet controller, got user "' + request.userInfo.username + '"'
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: pods.validate.cocoonstack.io
  labels: {{- include "cocoon.labels" . | nindent 4 }}
spec:
  policyName: pods.validate.cocoonstack.io
  validationActions: [Deny]
