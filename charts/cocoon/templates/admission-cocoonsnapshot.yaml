{{- $operator := printf "system:serviceaccount:%s:cocoon-operator" .Release.Namespace }}
# The annotation "members" makes a CocoonSnapshot one of the operator's own: a checkpoint, which a lost guest resumes from,
# or the copy that lets a rollback or a discard go ahead. Users may remove it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cocoonsnapshots.validate.cocoonstack.io
  labels: {{- include "cocoon.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [cocoonset.cocoonstack.io]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [cocoonsnapshots]
      scope: Namespaced
  matchConditions:
  - name: not-the-operator
    expression: '!(request.userInfo.username in {{ uniq (concat (list $operator) .Values.admission.podCreators) | toJson }})'
  variables:
  - {name: key, expression: "'cocoonset.cocoonstack.io/members'"}
  - name: members
    expression: >-
      has(object.metadata.annotations) && variables.key in object.metadata.annotations ?
      object.metadata.annotations[variables.key] : ''
  validations:
  - expression: >-
      variables.members == '' || (request.operation == 'UPDATE' && has(oldObject.metadata.annotations) &&
      variables.key in oldObject.metadata.annotations && oldObject.metadata.annotations[variables.key] == variables.members)
    message: only the operator writes the annotation cocoonset.cocoonstack.io/members; remove it
    reason: Forbidden
  # The E2B server gives copies of a snapshot with this label the Secrets that it names. A writer of sets can read those anyway.
  {{- $label := "e2b.cocoonstack.io/id" }}
  - expression: >-
      !('{{ $label }}' in dyn(object.metadata).?labels.orValue({})) ||
      (request.operation == 'UPDATE' && '{{ $label }}' in dyn(oldObject.metadata).?labels.orValue({})) ||
      authorizer.group('cocoonset.cocoonstack.io').resource('cocoonsets').namespace(request.namespace).check('create').allowed()
    message: only a user who may create CocoonSets may add the label {{ $label }}; remove it
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cocoonsnapshots.validate.cocoonstack.io
  labels: {{- include "cocoon.labels" . | nindent 4 }}
spec:
  policyName: cocoonsnapshots.validate.cocoonstack.io
  validationActions: [Deny]
