{{- $table := include "cocoon.writers" . | fromJson }}
{{- $isOurs := include "cocoon.cel.isOurs" $table }}
{{- $operators := uniq (prepend .Values.admission.podCreators (printf "system:serviceaccount:%s:cocoon-operator" .Release.Namespace)) }}
{{- range $kind := list "Pod" "CocoonSet" "CocoonHibernation" "CocoonSnapshot" "CocoonPool" "CocoonClaim" }}
{{- $isPod := eq $kind "Pod" }}
{{- $plural := printf "%ss" (lower $kind) }}
{{- $group := ternary "" "cocoonset.cocoonstack.io" $isPod }}
---
# Enforces files/writers.txt.
{{ include "cocoon.policy" (list $ (printf "%s.writers.cocoonstack.io" $plural)) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [{{ quote $group }}]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      scope: Namespaced
      {{- if $isPod }}
      # A write to the status also stores labels and annotations, and those of a Binding are copied to its pod.
      resources: [pods, pods/status, pods/resize, pods/ephemeralcontainers, pods/binding, bindings]
    {{- include "cocoon.admission.namespaces" $ | nindent 4 }}
      {{- else }}
      resources: [{{ $plural }}, {{ $plural }}/status]
      {{- end }}
  matchConditions:
  - name: not-the-operator
    expression: >-
      !(request.userInfo.username in {{ toJson $operators }})
  {{- if $isPod }}
  - name: has-or-had-one-of-our-keys
    expression: >-
      (request.operation == 'CREATE' ? [object.metadata] : [object.metadata, oldObject.metadata]).exists(m,
      m.?labels.orValue({}).exists(k, {{ $isOurs }}) ||
      m.?annotations.orValue({}).exists(k, {{ $isOurs }}))
  - name: not-a-report-of-a-node-agent
    expression: >-
      !(request.userInfo.username == 'system:serviceaccount:{{ include "cocoon.node.namespace" $ }}:vk-cocoon' &&
      !('system:nodes' in request.userInfo.?groups.orValue([])) &&
      {{- include "cocoon.cel.isReport" $table | nindent 6 }} &&
      authorizer.group('').resource('pods').subresource('status').check('patch').allowed())
  {{- end }}
  variables:
  # Writers are recognised by a right in all namespaces, which no owner of one namespace can grant. That covers the garbage
  # collector and backup tools, whatever their accounts are called. The chart's own accounts may only patch.
  - name: mayUpdateStatus
    expression: authorizer.group('{{ $group }}').resource('{{ $plural }}').subresource('status').check('update').allowed()
  - name: mayPatchStatus
    expression: authorizer.group('{{ $group }}').resource('{{ $plural }}').subresource('status').check('patch').allowed()
  - {name: isKubelet, expression: "'system:nodes' in request.userInfo.?groups.orValue([])"}
  - {name: isAdministrator, expression: "!variables.isKubelet && variables.mayUpdateStatus"}
  {{- include "cocoon.cel.changes" $ | indent 2 }}
  - name: applied
    expression: variables.annotations[?'kubectl.kubernetes.io/last-applied-configuration'].orValue('')
  {{- range $place := list "label" "annotation" }}
  {{- $now := printf "variables.%ss" $place }}
  # The changes that a user may not make.
  - name: {{ $place }}sClosed
    expression: >-
      {{ $now }}Changed.filter(k, {{ $isOurs }} && !(
      {{- range $table.rows }}
      {{- if and (eq .kind $kind) (eq .place $place) }}
      {{- if and (eq .users "restore") (hasSuffix "/" .key) }}
      (k.startsWith('{{ .key }}') && (request.operation == 'CREATE' || variables.applied.contains('"{{ .key }}'))) ||
      {{- else if eq .users "restore" }}
      (k == '{{ .key }}' && (request.operation == 'CREATE' || variables.applied.contains('"{{ .key }}"'))) ||
      {{- else if hasPrefix "=" .users }}
      (k == '{{ .key }}' && {{ $now }}[?k].orValue('') == '{{ trimPrefix "=" .users }}') ||
      {{- end }}
      {{- end }}
      {{- end }}
      {{- /* `kubectl replace` of one of our resources drops every key that its manifest lacks. */}}
      (!(k in {{ $now }}){{ if $isPod }} && k in {{ include "cocoon.cel.keys" (list $table $kind $place "users" "remove") }}{{ end }}) ||
      k in {{ include "cocoon.cel.keys" (list $table $kind $place "writer" "user") }}))
  - name: {{ $place }}sOfNode
    expression: >-
      {{ $now }}Closed.filter(k, k in {{ include "cocoon.cel.keys" (list $table $kind $place "writer" "node") }})
  {{- end }}
  - name: checksFields
    expression: request.operation == 'UPDATE'{{ if $isPod }} && 'vm.cocoonstack.io/name' in variables.annotationsBefore{{ end }}
  - name: ofOperator
    expression: >-
      {{- range without (include "cocoon.cel.keys" (list $table $kind "field" "writer" "operator") | fromJsonArray) "status" }}
      (!variables.checksFields || {{ include "cocoon.cel.unchanged" . }} ? [] : ['{{ . }}']) +
      {{- end }}
      variables.labelsClosed.filter(k, !(k in variables.labelsOfNode)).map(k, 'label ' + k) +
      variables.annotationsClosed.filter(k, !(k in variables.annotationsOfNode)).map(k, 'annotation ' + k)
  - name: ofNode
    expression: variables.labelsOfNode.map(k, 'label ' + k) + variables.annotationsOfNode.map(k, 'annotation ' + k)
  validations:
  {{- $why := "reserved, because the daemons act on it; only the operator or a cluster administrator may write it" }}
  - expression: size(variables.ofOperator) == 0 || variables.isAdministrator
    messageExpression: "variables.ofOperator.join(', ') + ': {{ $why }}'"
    message: "a label or annotation under cocoonstack.io: {{ $why }}"
    reason: Forbidden
  {{- $why = printf "reserved, because it reports the state of a guest; only the %s or a cluster administrator may write it" (ternary "node agent" "operator" $isPod) }}
  {{- if $isPod }}
  - expression: size(variables.ofNode) == 0 || (!variables.isKubelet && variables.mayPatchStatus) || variables.isAdministrator
    messageExpression: "variables.ofNode.join(', ') + ': {{ $why }}'"
    reason: Forbidden
  {{- end }}
  - expression: >-
      request.?subResource.orValue('') != 'status' || !variables.checksFields || variables.mayPatchStatus || variables.mayUpdateStatus
    message: "status: {{ $why }}"
    reason: Forbidden
{{- end }}
