{{- /* Limits the account vk-cocoon to one host, which RBAC cannot do. These policies exempt no namespace. */}}

{{- /* The start of a policy's spec, up to the variables `host` and `node`: the Node that the token names, and its virtual
       Node. Both are '' for a token that names none. Arguments: the root, the API group, operations, resources.
       The policy for pods does not match an agent's report on one of its own pods. */}}
{{- define "cocoon.agent.spec" -}}
{{- $root := index . 0 }}
{{- $name := printf "%s$(HOST_NODE_NAME)%s" $root.Values.node.namePrefix $root.Values.node.nameSuffix }}
{{- range $root.Values.node.extraEnv }}{{ if eq .name "VK_NODE_NAME" }}{{ $name = .value | default "" }}{{ end }}{{ end }}
{{- $isNameKnown := and $name (not (contains "$(" (replace "$(HOST_NODE_NAME)" "" $name))) }}
{{- $host := "''" }}
{{- if and $isNameKnown $root.Values.admission.bindAgentsToHosts }}
{{- $host = "request.userInfo.?extra[?'authentication.kubernetes.io/node-name'].orValue([''])[0]" }}
{{- end -}}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Exact
    resourceRules:
    - apiGroups: [{{ index . 1 | quote }}]
      apiVersions: [v1]
      operations: [{{ index . 2 }}]
      resources: [{{ index . 3 }}]
  matchConditions:
  - name: by-a-node-agent
    expression: >-
      request.userInfo.username == 'system:serviceaccount:{{ include "cocoon.node.namespace" $root }}:vk-cocoon'
      {{- if hasPrefix "pods" (index . 3) }} &&
      !(has(oldObject.spec.nodeName) && ({{ $host }} == '' ?
      'vm.cocoonstack.io/name' in dyn(oldObject.metadata).?annotations.orValue({}) :
      oldObject.spec.nodeName == {{ toJson $name }}.replace('$(HOST_NODE_NAME)', {{ $host }})) &&
      {{- include "cocoon.writers" $root | fromJson | include "cocoon.cel.isReport" | nindent 6 }})
      {{- end }}
  variables:
  - name: host
    expression: {{ quote $host }}
  - name: node
    expression: >-
      variables.host == '' ? '' : {{ toJson $name }}.replace('$(HOST_NODE_NAME)', variables.host)
  - name: own
    expression: "variables.node == '' ? 'a virtual Node of cocoon' : 'its own virtual Node, ' + variables.node"
{{- end }}

{{- $table := include "cocoon.writers" . | fromJson }}
{{- $isOurs := include "cocoon.cel.isOurs" $table }}
{{ include "cocoon.policy" (list . "pods.node-agent.cocoonstack.io") }}
{{ include "cocoon.agent.spec" (list . "" "UPDATE, DELETE" "pods, pods/status") }}
  {{- include "cocoon.cel.changes" . | indent 2 }}
  - name: closed
    expression: >-
      request.operation == 'DELETE' ? [] :
      {{- range list "spec" "metadata.ownerReferences" "metadata.finalizers" }}
      ({{ include "cocoon.cel.unchanged" . }} ? [] : ['{{ . }}']) +
      {{- end }}
      variables.labelsChanged.map(k, 'label ' + k) +
      variables.annotationsChanged.filter(k, {{ $isOurs }} &&
      !(k in {{ include "cocoon.cel.keys" (list $table "Pod" "annotation" "writer" "node") }})).map(k, 'annotation ' + k)
  validations:
  # A policy cannot look up a pod's Node. An agent also has to fail and delete ordinary pods that were bound to it by mistake,
  # and those differ from others in that no kubelet has given them a start time.
  - expression: >-
      has(oldObject.spec.nodeName) && (variables.node != '' ? oldObject.spec.nodeName == variables.node :
      'vm.cocoonstack.io/name' in variables.annotationsBefore || !oldObject.?status.?startTime.hasValue())
    messageExpression: "'spec.nodeName: a node agent may write only the pods of ' + variables.own"
    reason: Forbidden
  - expression: size(variables.closed) == 0
    messageExpression: >-
      variables.closed.join(', ') + ': a node agent may write only the status and its own annotations; the rest is for the operator'
    reason: Forbidden
---
{{ include "cocoon.policy" (list . "nodes.node-agent.cocoonstack.io") }}
{{ include "cocoon.agent.spec" (list . "" "CREATE, UPDATE" "nodes, nodes/status") }}
  {{- include "cocoon.cel.changes" . | indent 2 }}
  - {name: isNew, expression: "request.operation == 'CREATE'"}
  - name: isTainted
    expression: >-
      (variables.isNew ? object : oldObject).?spec.?taints.orValue([]).exists(t,
      t.key == 'virtual-kubelet.io/provider' && t.?value.orValue('') == 'cocoon' && t.effect == 'NoSchedule')
  # Keys of other domains stay open, as for a kubelet: mutating webhooks add them to the agent's requests.
  - name: closed
    expression: >-
      {{- range list "spec" "metadata.ownerReferences" "metadata.finalizers" }}
      (variables.isNew || {{ include "cocoon.cel.unchanged" . }} ? [] : ['{{ . }}']) +
      {{- end }}
      variables.labelsChanged.filter(k, ({{ $isOurs }} || k.matches('(^|[.])(kubernetes|k8s)[.]io/')) &&
      !k.startsWith('platform.cocoonstack.io/') &&
      !(k in {{ include "cocoon.cel.keys" (list $table "Node" "label" "writer" "node") }})).map(k, 'label ' + k) +
      variables.annotationsChanged.filter(k, {{ $isOurs }} &&
      !(k in {{ include "cocoon.cel.keys" (list $table "Node" "annotation" "writer" "node") }})).map(k, 'annotation ' + k) +
      {{- range $place := list "label" "annotation" }}{{ if eq $place "annotation" }} +{{ end }}
      variables.{{ $place }}sChanged.filter(k, !variables.isNew && !{{ $isOurs }} &&
      k in {{ include "cocoon.cel.keys" (list $table "Node" $place "writer" "operator") }} +
      {{ include "cocoon.cel.keys" (list $table "Node" $place "writer" "admin") }}).map(k, '{{ $place }} ' + k)
      {{- end }}
  validations:
  - expression: >-
      variables.node in ['', string(object.metadata.name)] && variables.labels[?'type'].orValue('') == 'virtual-kubelet' &&
      (variables.isNew ? variables.isTainted : variables.labelsBefore[?'type'].orValue('') == 'virtual-kubelet' &&
      (variables.isTainted || 'node-role.kubernetes.io/cocoon-vm' in variables.labelsBefore))
    messageExpression: >-
      'Node ' + object.metadata.name + ': a node agent may write only ' + variables.own +
      ', with the label type=virtual-kubelet and the taint virtual-kubelet.io/provider=cocoon'
    reason: Forbidden
  - expression: size(variables.closed) == 0
    messageExpression: >-
      variables.closed.join(', ') +
      ': a node agent may write only the status and its own keys; the rest is for the operator or a cluster administrator'
    reason: Forbidden
  - expression: >-
      !('kubernetes.io/hostname' in variables.labelsChanged) ||
      variables.labels[?'kubernetes.io/hostname'].orValue('') == object.metadata.name
    message: "label kubernetes.io/hostname: pods are pinned by it, so a node agent may set it only to the name of the Node"
    reason: Forbidden
  - expression: >-
      variables.host == '' || !('cocoonstack.io/host-node' in variables.annotationsChanged) ||
      variables.annotations[?'cocoonstack.io/host-node'].orValue(variables.host) == variables.host
    messageExpression: >-
      'annotation cocoonstack.io/host-node: the operator guards that Node, so a node agent may name only its own host, ' + variables.host
    reason: Forbidden
---
{{ include "cocoon.policy" (list . "leases.node-agent.cocoonstack.io") }}
{{ include "cocoon.agent.spec" (list . "coordination.k8s.io" "CREATE, UPDATE" "leases") }}
  validations:
  # Only its field manager shows that a Lease is a kubelet's.
  - expression: >-
      variables.node != '' ? object.metadata.name == variables.node :
      request.operation == 'CREATE' || !dyn(oldObject.metadata).?managedFields.orValue([]).exists(f, f.?manager.orValue('') == 'kubelet')
    messageExpression: "'Lease ' + object.metadata.name + ': a node agent may write only the Lease of ' + variables.own"
    reason: Forbidden
---
{{ include "cocoon.policy" (list . "events.node-agent.cocoonstack.io") }}
{{ include "cocoon.agent.spec" (list . "" "CREATE, UPDATE" "events") }}
  validations:
  - expression: >-
      (request.operation == 'CREATE' ? [dyn(object)] : [dyn(object), dyn(oldObject)]).all(e, [string(e.?source.?component.orValue(''))].all(component,
      e.?reportingComponent.orValue('') in ['', component] && (variables.node == '' ?
      component == 'vk-cocoon' || component.endsWith('/pod-controller') :
      e.?reportingInstance.orValue('') in ['', variables.node] && [component, string(e.?source.?host.orValue(''))] in
      [['vk-cocoon', variables.node], [variables.node + '/pod-controller', '']])))
    messageExpression: "'source: a node agent may write only events in the name of ' + variables.own"
    reason: Forbidden
  - expression: >-
      dyn(object).involvedObject.?kind.orValue('') == 'Pod' ||
      (dyn(object).involvedObject.?kind.orValue('') == 'Node' && variables.node in ['', string(dyn(object).involvedObject.?name.orValue(''))])
    messageExpression: "'involvedObject: a node agent may write only events about pods and ' + variables.own"
    reason: Forbidden
---
{{ include "cocoon.policy" (list . "certificates.node-agent.cocoonstack.io") }}
{{ include "cocoon.agent.spec" (list . "certificates.k8s.io" "CREATE" "certificatesigningrequests") }}
  validations:
  # CEL cannot read the names in the request. Its approver has to compare them with the node name in spec.extra.
  - expression: object.spec.signerName == 'kubernetes.io/kubelet-serving'
    message: "spec.signerName: a node agent may request only a serving certificate, from kubernetes.io/kubelet-serving"
    reason: Forbidden
---
# Whoever has a host also has its kubelet's credentials, which may write the host's own Node.
{{ include "cocoon.policy" (list . "nodes.kubelet.cocoonstack.io") }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [nodes, nodes/status]
  matchConditions:
  - {name: by-a-kubelet, expression: "'system:nodes' in request.userInfo.?groups.orValue([])"}
  variables:
  {{- include "cocoon.cel.changes" . | indent 2 }}
  - name: closed
    expression: variables.annotationsChanged.filter(k, {{ $isOurs }}).map(k, 'annotation ' + k)
  validations:
  - expression: size(variables.closed) == 0
    messageExpression: >-
      variables.closed.join(', ') + ': reserved, because the daemons act on it; only they or a cluster administrator may write it'
    reason: Forbidden
