{{- if .Values.activator.enabled }}
# The activator takes connections from anywhere, so its right to patch CocoonSets is narrowed to one annotation.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: activator.validate.cocoonstack.io
  labels: {{- include "cocoon.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [cocoonset.cocoonstack.io]
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [cocoonsets]
      scope: Namespaced
  matchConditions:
  - name: by-the-activator
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:cocoon-activator'
  variables:
  - {name: key, expression: "'cocoonset.cocoonstack.io/wake-request'"}
  - {name: now, expression: "dyn(object.metadata)"}
  - {name: before, expression: "dyn(oldObject.metadata)"}
  - {name: annotations, expression: "variables.now.?annotations.orValue({})"}
  - {name: oldAnnotations, expression: "variables.before.?annotations.orValue({})"}
  validations:
  - expression: >-
      object.?spec == oldObject.?spec &&
      {{- range list "labels" "finalizers" "ownerReferences" "generateName" }}
      variables.now.?{{ . }} == variables.before.?{{ . }} &&
      {{- end }}
      variables.oldAnnotations.all(k, k in variables.annotations) &&
      variables.annotations.all(k, k == variables.key ? variables.annotations[k].matches('^connection-[0-9a-f]{16}$') :
      k in variables.oldAnnotations && variables.annotations[k] == variables.oldAnnotations[k])
    message: the activator may only set the annotation cocoonset.cocoonstack.io/wake-request
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: activator.validate.cocoonstack.io
  labels: {{- include "cocoon.labels" . | nindent 4 }}
spec:
  policyName: activator.validate.cocoonstack.io
  validationActions: [Deny]
{{- end }}
