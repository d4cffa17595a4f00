# Scaling down a workload on cocoon nodes would destroy guests that should sleep. The old template decides,
# so that dropping the toleration in the same change does not help.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: workloads.validate.cocoonstack.io
  labels: {{- include "cocoon.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [apps]
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [deployments, statefulsets]
      scope: Namespaced
    {{- include "cocoon.admission.namespaces" . | nindent 4 }}
  matchConditions:
  - name: on-cocoon-nodes
    expression: >-
      {{ include "cocoon.cel.tolerates" "oldObject.spec.template" }}
  variables:
  - {name: before, expression: "has(oldObject.spec.replicas) ? int(oldObject.spec.replicas) : 1"}
  - {name: after, expression: "has(object.spec.replicas) ? int(object.spec.replicas) : 1"}
  validations:
  - expression: variables.after >= variables.before
    messageExpression: >-
      'cocoon-webhook: scale-down blocked for cocoon ' + request.kind.kind + ' ' + request.namespace + '/' + request.name +
      ' (' + string(variables.before) + ' -> ' + string(variables.after) +
      '). Use a CocoonHibernation CR to suspend individual agents.'
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: workloads.validate.cocoonstack.io
  labels: {{- include "cocoon.labels" . | nindent 4 }}
spec:
  policyName: workloads.validate.cocoonstack.io
  validationActions: [Deny]
{{- if .Values.admission.scaleSubresource }}
{{- range $kind, $plural := dict "Deployment" "deployments" "StatefulSet" "statefulsets" }}
---
# `kubectl scale`: the workloads of the namespace come as parameters, since a Scale does not tell its pods' tolerations.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $plural }}.scale.cocoonstack.io
  labels: {{- include "cocoon.labels" $ | nindent 4 }}
spec:
  failurePolicy: Fail
  paramKind: {apiVersion: apps/v1, kind: {{ $kind }}}
  matchConstraints:
    resourceRules:
    - apiGroups: [apps]
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [{{ $plural }}/scale]
      scope: Namespaced
    {{- include "cocoon.admission.namespaces" $ | nindent 4 }}
  variables:
  - {name: before, expression: "has(oldObject.spec.replicas) ? int(oldObject.spec.replicas) : 0"}
  - {name: after, expression: "has(object.spec.replicas) ? int(object.spec.replicas) : 0"}
  validations:
  - expression: >-
      params.metadata.name != request.name || variables.after >= variables.before ||
      !{{ include "cocoon.cel.tolerates" "params.spec.template" }}
    messageExpression: >-
      'cocoon-webhook: scale-down blocked for cocoon Scale ' + request.namespace + '/' + request.name +
      ' (' + string(variables.before) + ' -> ' + string(variables.after) +
      '). Use a CocoonHibernation CR to suspend individual agents.'
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $plural }}.scale.cocoonstack.io
  labels: {{- include "cocoon.labels" $ | nindent 4 }}
spec:
  policyName: {{ $plural }}.scale.cocoonstack.io
  validationActions: [Deny]
  paramRef: {selector: {}, parameterNotFoundAction: Allow}
{{- end }}
{{- end }}
