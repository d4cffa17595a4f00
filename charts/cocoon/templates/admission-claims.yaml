{{- $isOurs := include "cocoon.writers" . | fromJson | include "cocoon.cel.isOurs" }}
{{- $operators := uniq (prepend .Values.admission.podCreators (printf "system:serviceaccount:%s:cocoon-operator" .Release.Namespace)) }}
# Only its owner reference makes a set part of a pool or a claim. Without one, the same labels and annotations give it nothing that
# its spec could not, so a backup may have them.
{{ include "cocoon.policy" (list . "pooled-sets.validate.cocoonstack.io") }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [cocoonset.cocoonstack.io]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [cocoonsets]
      scope: Namespaced
  matchConditions:
  - name: a-user-writes-the-set-of-a-pool-or-claim
    expression: >-
      !(request.userInfo.username in {{ toJson $operators }}) &&
      (request.operation == 'CREATE' ? [object] : [object, oldObject]).exists(s,
      dyn(s.metadata).?ownerReferences.orValue([]).exists(o, o.kind in ['CocoonPool', 'CocoonClaim'])) &&
      !authorizer.group('cocoonset.cocoonstack.io').resource('cocoonsets').subresource('status').check('update').allowed()
  variables:
  {{- include "cocoon.cel.changes" . | indent 2 }}
  - name: keepsOwners
    expression: request.operation == 'UPDATE' && {{ include "cocoon.cel.unchanged" "metadata.ownerReferences" }}
  - name: isWarm
    expression: variables.keepsOwners && dyn(object.metadata).ownerReferences.exists(o, o.kind == 'CocoonPool')
  - name: keys
    expression: >-
      variables.labelsChanged.filter(k, {{ $isOurs }}) + variables.annotationsChanged.filter(k,
      k.matches('^cocoonset[.]cocoonstack[.]io/(pooled|claim-record|claim-terms)$') || (variables.isWarm && {{ $isOurs }}))
  validations:
  - expression: variables.keepsOwners
    message: >-
      metadata.ownerReferences: only the operator gives a CocoonSet to a pool or a claim, or takes it from one; to restore a set
      from a backup, remove its ownerReferences
    reason: Forbidden
  - expression: size(variables.keys) == 0
    messageExpression: "variables.keys.join(', ') + ': reserved on the set of a pool or a claim; only the operator may write it'"
    message: "a label or annotation under cocoonstack.io: reserved on the set of a pool or a claim"
    reason: Forbidden
  - expression: "!variables.isWarm || {{ include "cocoon.cel.unchanged" "spec" }}"
    message: "spec: an unclaimed set cannot be edited; edit the template of its CocoonPool, or claim it first"
    reason: Forbidden
---
# The right to write claims must neither take a set over nor leave one behind.
{{ include "cocoon.policy" (list . "claimed-sets.validate.cocoonstack.io") }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [cocoonset.cocoonstack.io]
      apiVersions: [v1]
      operations: [CREATE, UPDATE, DELETE]
      resources: [cocoonclaims]
      scope: Namespaced
  matchConditions:
  - name: not-the-operator
    expression: '!(request.userInfo.username in {{ toJson $operators }})'
  variables:
  - {name: now, expression: "request.operation == 'DELETE' ? dyn({}) : dyn(object.metadata)"}
  - {name: before, expression: "request.operation == 'CREATE' ? dyn({}) : dyn(oldObject.metadata)"}
  {{- $record := "?annotations[?'cocoonset.cocoonstack.io/claimed-set'].orValue('')" }}
  - {name: record, expression: "string(variables.now.{{ $record }})"}
  - name: orphans
    expression: >-
      request.operation == 'DELETE' ?
      request.?options.?propagationPolicy.orValue('') == 'Orphan' || request.?options.?orphanDependents.orValue(false) == true :
      'orphan' in variables.now.?finalizers.orValue([]) && !('orphan' in variables.before.?finalizers.orValue([]))
  {{- $sets := "authorizer.group('cocoonset.cocoonstack.io').resource('cocoonsets').namespace(request.namespace)" }}
  validations:
  - expression: >-
      variables.record == '' || variables.record == variables.before.{{ $record }} ||
      {{ $sets }}.name(variables.record.split('/')[0]).check('delete').allowed()
    message: the annotation cocoonset.cocoonstack.io/claimed-set names a CocoonSet that you may not delete; remove it
    reason: Forbidden
  - expression: "!variables.orphans || {{ $sets }}.check('create').allowed()"
    message: only a user who may create CocoonSets may orphan the set of a claim; delete the claim with its set
    reason: Forbidden
---
# The node reads a claim's sources with its own rights. The schema makes env, envFrom and credentials immutable.
{{ include "cocoon.policy" (list . "cocoonclaims.validate.cocoonstack.io") }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [cocoonset.cocoonstack.io]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [cocoonclaims]
      scope: Namespaced
  matchConditions:
  - name: has-sources
    expression: has(object.spec.env) || has(object.spec.envFrom) || has(dyn(object.spec).credentials)
  variables:
  {{- range $ref, $resource := dict "secret" "secrets" "configMap" "configmaps" }}
  - name: {{ $resource }}
    expression: >-
      dyn(object.spec).?envFrom.orValue([]).filter(e, has(e.{{ $ref }}Ref)).map(e, e.{{ $ref }}Ref.?name.orValue('')) +
      dyn(object.spec).?env.orValue([]).filter(e, e.?valueFrom.?{{ $ref }}KeyRef.hasValue()).map(e, e.valueFrom.{{ $ref }}KeyRef.?name.orValue(''))
  - name: {{ $resource }}Readable
    expression: authorizer.group('').resource('{{ $resource }}').namespace(request.namespace).check('get').allowed()
  {{- end }}
  # The cost limit of an expression allows two checks, so each source has a validation of its own. A message cannot use a variable
  # that depends on the authorizer.
  {{- $limit := 8 }}
  - name: left0
    expression: >-
      dyn(object.spec).?credentials.orValue([]).map(c, ['secrets', string(c.secretName)]) +
      variables.secrets.map(n, ['secrets', string(n)]) + variables.configmaps.map(n, ['configmaps', string(n)])
  {{- range until $limit }}
  - {name: left{{ add1 . }}, expression: "variables.left{{ . }}.filter(s, s != variables.left{{ . }}[0])"}
  {{- end }}
  validations:
  {{- range until $limit }}
  {{- $source := printf "variables.left%d[0]" . }}
  - expression: >-
      size(variables.left{{ . }}) == 0 || ({{ $source }}[0] == 'secrets' ? variables.secretsReadable : variables.configmapsReadable) ||
      authorizer.group('').resource({{ $source }}[0]).namespace(request.namespace).name({{ $source }}[1]).check('get').allowed()
    messageExpression: >-
      size(variables.left{{ . }}) == 0 ? '' :
      'the claim names ' + {{ $source }}.join('/') + ', which you may not get; ask for that right, or remove it from env, envFrom and credentials'
    reason: Forbidden
  {{- end }}
  - expression: "variables.left{{ $limit }}.all(s, s[0] == 'secrets' ? variables.secretsReadable : variables.configmapsReadable)"
    message: a claim may name at most {{ $limit }} Secrets and ConfigMaps, unless you may get all of the namespace
    reason: Forbidden
