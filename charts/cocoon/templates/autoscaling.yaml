{{- $pools := .Values.autoscaling.nodePools }}
{{- if $pools }}
{{- if not (include "cocoon.followsHosts" .) }}
{{- fail "autoscaling.nodePools needs node.followHost: without it, an autoscaler would remove hosts that have guests" }}
{{- else if eq .Values.registry.url "none" }}
{{- fail "autoscaling.nodePools needs a registry: with registry.url=none, snapshots stay on their hosts, so no host could be removed" }}
{{- end }}
# A placeholder must not preempt a guard. cluster-autoscaler adds no node for a priority below -10.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: cocoon-placeholder
  labels: {{- include "cocoon.labels" . | nindent 4 }}
value: 0
preemptionPolicy: Never
description: For the pods that request a VM host from a node autoscaler.
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cocoon-placeholder
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [podtemplates]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cocoon-placeholder
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cocoon.operator.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: cocoon-placeholder}
subjects:
- {kind: ServiceAccount, name: cocoon-operator, namespace: {{ .Release.Namespace }}}
{{- $seen := list }}
{{- range $pool := $pools }}
{{- if has $pool.name $seen }}
{{- fail (printf "autoscaling.nodePools lists the pool %s twice: remove one entry" $pool.name) }}
{{- end }}
{{- $seen = append $seen $pool.name }}
{{- $selector := merge dict ($pool.nodeSelector | default dict) (ternary ($.Values.node.nodeSelector | default dict) dict (eq $pool.name $.Values.node.pool)) }}
{{- if and (ne $pool.name $.Values.node.pool) (not $selector) }}
{{- fail (printf "autoscaling.nodePools: the pool %s is not node.pool, so it needs a nodeSelector for its hosts" $pool.name) }}
{{- end }}
---
# The operator runs one pod from this template while guests of the pool wait for a host. The name follows the placement, so
# that a pod with an outdated one is deleted with its template.
apiVersion: v1
kind: PodTemplate
metadata:
  name: cocoon-placeholder-{{ list $pool $selector | toJson | sha256sum | trunc 10 }}
  namespace: {{ $.Release.Namespace }}
  labels:
    cocoonstack.io/placeholder-for: {{ quote $pool.name }}
    {{- include "cocoon.operator.labels" $ | nindent 4 }}
template:
  metadata:
    labels:
      app.kubernetes.io/name: cocoon-placeholder
      app.kubernetes.io/part-of: cocoon
    # The new host stays while it is being prepared.
    annotations:
      cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
      karpenter.sh/do-not-disrupt: "true"
  spec:
    priorityClassName: cocoon-placeholder
    nodeSelector: {{- toYaml $selector | nindent 6 }}
    # Not node.tolerations, which may include cordoned hosts.
    tolerations:
    - {key: cocoonstack.io/vm-host, operator: Exists, effect: NoSchedule}
    {{- with $pool.tolerations }}{{ toYaml . | nindent 4 }}{{ end }}
    # A label would not do: cluster-autoscaler expects a new host to have the labels of an existing one, but not its guard.
    affinity:
      podAntiAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {app.kubernetes.io/name: cocoon-host-guard}
    {{- include "cocoon.idlePod" $ | nindent 4 }}
{{- end }}
{{- end }}
