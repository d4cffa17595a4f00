# Refuses the eviction of a pod whose guest cannot be hibernated. An Eviction does not contain its pod, so the labelled
# pods of the request's namespace are the policy's parameters. In a namespace without any, every eviction is allowed.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: evictions.validate.cocoonstack.io
  labels: {{- include "cocoon.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  paramKind: {apiVersion: v1, kind: Pod}
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods/eviction]
      scope: Namespaced
  validations:
  - expression: params.metadata.name != request.name || has(params.metadata.deletionTimestamp)
    message: >-
      this pod's guest cannot be hibernated, so an eviction would lose its memory; to allow that, set
      spec.disruptionPolicy: discard on its CocoonSet
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: evictions.validate.cocoonstack.io
  labels: {{- include "cocoon.labels" . | nindent 4 }}
spec:
  policyName: evictions.validate.cocoonstack.io
  validationActions: [Deny]
  paramRef:
    selector:
      matchLabels: {cocoonset.cocoonstack.io/refuses-eviction: "true"}
    parameterNotFoundAction: Allow
