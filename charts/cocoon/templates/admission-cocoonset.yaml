{{- range $kind, $spec := dict "CocoonSet" "?spec" "CocoonPool" "?spec.?template.?spec" }}
{{- $isPool := eq $kind "CocoonPool" }}
---
# What the schema of a CocoonSet cannot say, as far as CEL can. All violations are told at once. Finalizer
# and annotation writes to a set that is invalid already pass. A pool's template is checked in the same way.
{{ include "cocoon.policy" (list $ (printf "%ss.validate.cocoonstack.io" (lower $kind))) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [cocoonset.cocoonstack.io]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [{{ lower $kind }}s]
      scope: Namespaced
  matchConditions:
  - name: spec-changed
    expression: request.operation == 'CREATE' || !has(object.spec) || object.{{ $spec }} != oldObject.{{ $spec }}
  variables:
  - {name: spec, expression: "dyn(object).{{ $spec }}.orValue({})"}
  # The operator's write of the completed spec is checked like any other.
  - {name: isIncomplete, expression: "has(variables.spec.copyOf) && !has(variables.spec.agent)"}
  - {name: agent, expression: "has(variables.spec.agent) ? variables.spec.agent : {}"}
  - {name: toolboxes, expression: "has(variables.spec.toolboxes) ? variables.spec.toolboxes : []"}
  - {name: replicas, expression: "has(variables.agent.replicas) ? int(variables.agent.replicas) : 0"}
  # Up to the hash, which has 7 more characters.
  - {name: prefix, expression: "'vk-' + request.namespace + '-' + object.metadata.name + '{{ if $isPool }}-randomname{{ end }}-'"}
  - name: reference
    expression: >-
      {{- $word := "[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*" }}
      '^{{ $word }}(/{{ $word }})*(:[A-Za-z0-9_][A-Za-z0-9._-]{0,127})?$'
  - name: agentItem
    expression: >-
      {{- include "cocoon.cel.item" (list "variables.agent" "'spec.agent'") | nindent 6 }}
  # Positions, for the messages; a set of more toolboxes than a node has seats is not looked at beyond these.
  - name: indexes
    expression: >-
      size(variables.toolboxes) == 0 ? [] : {{ until 256 | toJson }}.filter(i, i < size(variables.toolboxes))
  - name: items
    expression: >-
      variables.indexes.map(i,
      {{- include "cocoon.cel.item" (list "variables.toolboxes[i]" "'spec.toolboxes[' + string(i) + ']'") | nindent 6 }})
  - {name: names, expression: "variables.items.map(t, t.name)"}
  - name: agentViolations
    expression: >-
      (size(object.metadata.name) > 63 ? ['metadata.name must have at most 63 characters, since pods have it as a label'] : []) +
      (variables.agentItem.image == '' ? ['spec.agent.image is required'] : []) +
      {{- if $isPool }}
      (variables.agentItem.os in ['', 'linux'] ? [] :
       ['spec.agent.os must be linux, since no other guest can be given its own identity']) +
      {{- end }}
      (variables.replicas < 0 ? ['spec.agent.replicas must be >= 0, got ' + string(variables.replicas)] : []) +
      (variables.agentItem.mode in ['', 'clone', 'run'] ? [] :
       ['spec.agent.mode must be clone or run, got "' + variables.agentItem.mode + '"']) +
      [variables.agentItem].map(t,
      {{- include "cocoon.cel.V1" . | nindent 6 }} +
      {{- include "cocoon.cel.V2" . | nindent 6 }} +
      {{- include "cocoon.cel.V3to5" . | nindent 6 }} +
      {{- include "cocoon.cel.M" "clone" | nindent 6 }})[0]
  - name: nameViolations
    expression: >-
      variables.indexes.map(i, [variables.items[i]].map(t,
      (t.name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$') && size(t.name) <= 63 ? [] :
       [t.p + '.name "' + t.name + '" must match RFC 1123 label: lower-case letters, digits and -, at most 63 characters, '
        + 'the first and the last a letter or digit']) +
      (t.name.matches('^[-+]?0*[0-9]{1,18}$') ||
       (t.name.matches('^[-+]?0*[1-9][0-9]{18}$') && t.name.substring(size(t.name) - 19) <= '9223372036854775807') ?
       [t.p + '.name "' + t.name + '" must not be purely numeric (conflicts with agent slot naming)'] : []) +
      (variables.indexes.exists(j, j < i && variables.names[j] == t.name) ?
       [t.p + '.name "' + t.name + '" duplicates an earlier toolbox'] : []) +
      (t.mode in ['', 'run', 'clone', 'static'] ? [] : [t.p + '.mode must be run, clone, or static, got "' + t.mode + '"'])
      )[0])
  - name: toolboxViolations
    expression: >-
      variables.indexes.map(i, [variables.items[i]].map(t,
      t.name == '' ? [t.p + '.name is required'] :
      variables.nameViolations[i] + (t.mode == 'static' ?
      (t.staticIP == '' ? [t.p + '.staticIP is required when mode=static'] : []) +
      (t.staticVMID == '' ? [t.p + '.staticVMID is required when mode=static'] : []) +
      {{- include "cocoon.cel.V2" . | nindent 6 }} :
      (size(t.name) > 39 && size(variables.prefix) + size(t.name) + 7 > 63 ?
       [t.p + '.name must have at most 39 characters, since it is part of the VM name'] : []) +
      (t.image == '' ? [t.p + '.image is required when mode is run or clone'] : []) +
      {{- include "cocoon.cel.V1" . | nindent 6 }} +
      {{- include "cocoon.cel.V2" . | nindent 6 }} +
      {{- include "cocoon.cel.V3to5" . | nindent 6 }} +
      ((t.backend == '' ? 'cloud-hypervisor' : t.backend) !=
       (variables.agentItem.backend == '' ? 'cloud-hypervisor' : variables.agentItem.backend) ?
       [t.p + '.backend "' + (t.backend == '' ? 'cloud-hypervisor' : t.backend) + '" must match spec.agent.backend "' +
        (variables.agentItem.backend == '' ? 'cloud-hypervisor' : variables.agentItem.backend) + '"'] : []) +
      {{- include "cocoon.cel.M" "run" | nindent 6 }})
      )[0].join('; ')).filter(m, m != '')
  # A set that was stored with a size below cocoon's minimum stays editable while that size stays.
  - {name: oldSpec, expression: "request.operation == 'UPDATE' ? dyn(oldObject).{{ $spec }}.orValue({}) : {}"}
  - {name: oldAgents, expression: "has(variables.oldSpec.agent) ? [variables.oldSpec.agent] : []"}
  - {name: oldToolboxes, expression: "has(variables.oldSpec.toolboxes) ? variables.oldSpec.toolboxes : []"}
  - name: agentSizeViolations
    expression: >-
      {{- $sizes := include "cocoon.cel.sizes" "clone" }}
      {{- include "cocoon.cel.tooSmall" (list "'spec.agent'" (printf "[variables.agent].map(t, %s)[0]" $sizes)
          (printf "variables.oldAgents.map(t, %s)" $sizes)) | nindent 6 }}
  - name: toolboxSizeViolations
    expression: >-
      variables.indexes.map(i,
      {{- $sizes = include "cocoon.cel.sizes" "run" }}
      {{- include "cocoon.cel.tooSmall" (list "variables.items[i].p" (printf "[variables.toolboxes[i]].map(t, %s)[0]" $sizes)
          (printf "variables.oldToolboxes.filter(t, has(t.name) && t.name == variables.names[i]).map(t, %s)" $sizes)) | nindent 6 }}
      .join('; ')).filter(m, m != '')
  - {name: snapshotPolicy, expression: "has(variables.spec.snapshotPolicy) ? string(variables.spec.snapshotPolicy) : ''"}
  - {name: hibernatePolicy, expression: "has(variables.spec.hibernatePolicy) ? string(variables.spec.hibernatePolicy) : ''"}
  - name: violations
    expression: >-
      variables.agentViolations + variables.toolboxViolations + variables.agentSizeViolations + variables.toolboxSizeViolations +
      (variables.snapshotPolicy in ['', 'always', 'main-only', 'until-deleted', 'never'] ? [] :
       ['spec.snapshotPolicy must be always, main-only, until-deleted, or never, got "' + variables.snapshotPolicy + '"']) +
      (variables.hibernatePolicy in ['', 'retain', 'release'] ? [] :
       ['spec.hibernatePolicy must be retain or release, got "' + variables.hibernatePolicy + '"'])
  validations:
  {{- if not $isPool }}
  # So the operator writes nothing that the set's author could not have read, and written into the set.
  - expression: >-
      !variables.isIncomplete || authorizer.group('cocoonset.cocoonstack.io').resource('cocoonsnapshots')
      .namespace(request.namespace).name(string(variables.spec.copyOf.snapshotName)).check('get').allowed()
    message: spec.copyOf names a CocoonSnapshot that you may not get; ask for that right
    reason: Forbidden
  {{- end }}
  - expression: (variables.isIncomplete && size(object.metadata.name) <= 63) || size(variables.violations) == 0
    messageExpression: "'{{ if $isPool }}invalid CocoonPool template{{ else }}cocoon-webhook: invalid CocoonSet spec{{ end }}: ' + variables.violations.join('; ')"
    reason: Forbidden
{{- end }}
