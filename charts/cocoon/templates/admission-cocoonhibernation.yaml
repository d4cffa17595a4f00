# One CocoonHibernation for a pod, named after it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cocoonhibernations.validate.cocoonstack.io
  labels: {{- include "cocoon.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [cocoonset.cocoonstack.io]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [cocoonhibernations]
      scope: Namespaced
  variables:
  - {name: desire, expression: "has(object.spec) && has(object.spec.desire) ? string(object.spec.desire) : ''"}
  - {name: pod, expression: "has(object.spec) && has(object.spec.podRef) && has(object.spec.podRef.name) ? string(object.spec.podRef.name) : ''"}
  validations:
  - expression: variables.desire in ['Hibernate', 'Wake']
    messageExpression: "'cocoon-webhook: spec.desire must be Hibernate or Wake, got \"' + variables.desire + '\"'"
    reason: Forbidden
  - expression: object.metadata.name == variables.pod
    messageExpression: >-
      'cocoon-webhook: metadata.name "' + object.metadata.name + '" must equal spec.podRef.name "' + variables.pod +
      '" (one CocoonHibernation per pod, named after it)'
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cocoonhibernations.validate.cocoonstack.io
  labels: {{- include "cocoon.labels" . | nindent 4 }}
spec:
  policyName: cocoonhibernations.validate.cocoonstack.io
  validationActions: [Deny]
---
# The others of the namespace come as parameters: CEL cannot list.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cocoonhibernations.unique.cocoonstack.io
  labels: {{- include "cocoon.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  paramKind: {apiVersion: cocoonset.cocoonstack.io/v1, kind: CocoonHibernation}
  matchConstraints:
    resourceRules:
    - apiGroups: [cocoonset.cocoonstack.io]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [cocoonhibernations]
      scope: Namespaced
  variables:
  - {name: pod, expression: "has(object.spec) && has(object.spec.podRef) && has(object.spec.podRef.name) ? string(object.spec.podRef.name) : ''"}
  validations:
  - expression: >-
      !(has(params.spec) && has(params.spec.podRef) && has(params.spec.podRef.name) && params.spec.podRef.name == variables.pod)
    messageExpression: >-
      has(params.metadata.deletionTimestamp) ?
      'cocoon-webhook: pod "' + variables.pod + '"\'s CocoonHibernation "' + params.metadata.name +
      '" is still terminating; retry after its cleanup finishes' :
      'cocoon-webhook: pod "' + variables.pod + '" already has a live CocoonHibernation "' + params.metadata.name +
      '"; flip its spec.desire instead of creating a second CR'
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cocoonhibernations.unique.cocoonstack.io
  labels: {{- include "cocoon.labels" . | nindent 4 }}
spec:
  policyName: cocoonhibernations.unique.cocoonstack.io
  validationActions: [Deny]
  # All of the request's namespace.
  paramRef: {selector: {}, parameterNotFoundAction: Allow}
