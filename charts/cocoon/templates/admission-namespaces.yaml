# Where users create their own namespaces, the right to write one must not give them the snapshots of a deleted one.
{{ include "cocoon.policy" (list . "namespaces.writers.cocoonstack.io") }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [namespaces, namespaces/status, namespaces/finalize]
  {{- $value := "metadata.?annotations[?'owner.cocoonstack.io/adopt-namespaces'].orValue('')" }}
  matchConditions:
  - name: adopts-another-namespace
    expression: >-
      object.{{ $value }} != '' &&
      (request.operation == 'CREATE' || object.{{ $value }} != oldObject.{{ $value }})
  validations:
  - expression: authorizer.group('cocoonset.cocoonstack.io').resource('cocoonsets').subresource('status').check('update').allowed()
    message: "annotation owner.cocoonstack.io/adopt-namespaces: only a cluster administrator may write it"
    reason: Forbidden
