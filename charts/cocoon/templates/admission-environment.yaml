{{- range $kind, $spec := dict "CocoonSet" "?spec" "CocoonPool" "?spec.?template.?spec" }}
{{- $agent := printf "%s.?agent" $spec }}
---
# A container expands $(NAME) in env, and a guest does not without expandEnv. So a new manifest with such a reference must
# say which it means. This prevents a mistake and protects nobody, so an object that is too costly to check passes.
{{ include "cocoon.policy" (list $ (printf "%ss.environment.cocoonstack.io" (lower $kind))) }}
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [cocoonset.cocoonstack.io]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [{{ lower $kind }}s]
      scope: Namespaced
  matchConditions:
  - name: leaves-it-open
    expression: dyn(object).{{ $agent }}.?env.hasValue() && !dyn(object).{{ $agent }}.?expandEnv.hasValue()
  # A fork and a pool's set have the spec of another object, which may have been stored with literal values.
  - name: is-no-copy
    expression: >-
      !dyn(object).{{ $spec }}.?fromSnapshot.hasValue() &&
      !object.metadata.?ownerReferences.orValue([]).exists(o, o.kind in ['CocoonPool', 'CocoonClaim'])
  # The variables of the clients and of E2B are always literal. A set from a backup has the operator's records.
  - name: is-a-manifest
    expression: >-
      !object.metadata.?annotations.orValue({}).exists(key, key in ['client.cocoonstack.io/created-by',
      'owner.cocoonstack.io/tokens', 'cocoonset.cocoonstack.io/hibernate-reclaim']) &&
      !('velero.io/restore-name' in object.metadata.?labels.orValue({}))
  variables:
  - {name: env, expression: "dyn(object).{{ $agent }}.?env.orValue([])"}
  - {name: indexes, expression: "{{ until 256 | toJson }}.filter(i, i < size(variables.env))"}
  # As in a container, $$ escapes, and only an earlier variable can be meant.
  - name: referring
    expression: >-
      variables.indexes.filter(i, variables.env[i].?value.orValue('').contains('$(') &&
      string(variables.env[i].value).replace('$$', ' ').findAll('[$][(][A-Za-z0-9_]+[)]').exists(reference,
      variables.indexes.exists(j, j < i && reference == '$(' + variables.env[j].name + ')')))
  validations:
  - expression: size(variables.referring) == 0
    messageExpression: >-
      'the value of the variable ' + string(variables.env[variables.referring[0]].name) + ' refers to another one; set ' +
      '{{ replace "?" "" $agent }}.expandEnv to true to expand $(NAME) as in a container, or to false to keep it literal'
    reason: Forbidden
{{- end }}
