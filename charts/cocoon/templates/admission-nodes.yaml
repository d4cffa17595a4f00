{{- $operators := uniq (prepend .Values.admission.podCreators (printf "system:serviceaccount:%s:cocoon-operator" .Release.Namespace)) }}
# A cloud controller deletes a Node that is not Ready and has no instance, and a virtual Node has none. Kubernetes would then
# delete its pods, and their guests would start elsewhere although they may still run.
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
      matchExpressions:
      - {key: cocoonstack.io/pool, operator: Exists}
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [DELETE]
      resources: [nodes]
  variables:
  - name: annotations
    expression: oldObject.metadata.?annotations.orValue({})
  - name: ready
    expression: oldObject.?status.?conditions.orValue([]).filter(c, c.type == 'Ready')
  - name: isTainted
    expression: oldObject.?spec.?taints.orValue([]).exists(t, t.key == 'node.kubernetes.io/out-of-service')
  # Controllers have many names, and some clusters give people a service account. So an account with an unknown name counts
  # as a controller unless it sets a propagationPolicy, which kubectl does and the clouds' common library does not.
  - name: isController
    expression: >-
      request.userInfo.username.matches(
        '^eks:|^aksService$|controller-manager$|^system:.*(controller|autoscaler|karpenter|cloud-provider|garbage-collector)') ||
      (request.userInfo.username.startsWith('system:serviceaccount:') && !has(request.options.propagationPolicy))
  validations:
  {{- if include "cocoon.followsHosts" . }}
  # The operator keeps this annotation while the host has guests, and its own Node is Ready or, with autoscaling, exists.
  - expression: >-
      !('cocoonstack.io/kept-for-host' in variables.annotations) || variables.ready.exists(c, c.status == 'True') ||
      variables.isTainted
    message: >-
      this Node's host is Ready or may return, so its guests may still run; restart vk-cocoon there, or, to abandon them, first taint
      this Node with node.kubernetes.io/out-of-service
    reason: Forbidden
  {{- end }}
  # The operator's annotation names one outage, so in a later outage the Node is kept even if no operator runs. The
  # operator itself is exempt: it deletes only a Node that it has found unused, and in 0.6.0 it sets no annotation.
  - expression: >-
      !variables.isController || request.userInfo.username in {{ toJson $operators }} ||
      (variables.isTainted && variables.annotations[?'cocoonstack.io/host-lost'].orValue('') != 'stale-taint') ||
      variables.ready.exists(c, c.status == 'Unknown' &&
        string(c.?lastTransitionTime.orValue('')) == variables.annotations[?'cocoonstack.io/unused-in-outage'].orValue('none'))
    message: >-
      a controller may not delete this Node, because its host may still run guests; if the host is powered off, taint its Node
      with node.kubernetes.io/out-of-service, or delete this one with kubectl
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
