{{/* Names are fixed: a cluster has one release, because the CRDs are cluster-wide. */}}
{{- define "cocoon.labels" -}}
app.kubernetes.io/part-of: cocoon
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "cocoon.operator.labels" -}}
app.kubernetes.io/name: cocoon-operator
app.kubernetes.io/component: controller
{{ include "cocoon.labels" . }}
{{- end }}

{{- define "cocoon.activator.labels" -}}
app.kubernetes.io/name: cocoon-activator
app.kubernetes.io/component: activator
{{ include "cocoon.labels" . }}
{{- end }}

{{- define "cocoon.activator.enabled" -}}
{{- if .Values.activator.enabled }}yes{{ end -}}
{{- end }}

{{- define "cocoon.e2b.labels" -}}
app.kubernetes.io/name: cocoon-e2b
app.kubernetes.io/component: e2b-server
{{ include "cocoon.labels" . }}
{{- end }}

{{- define "cocoon.e2b.enabled" -}}
{{- if .Values.e2b.enabled }}yes{{ end -}}
{{- end }}

{{- define "cocoon.e2b.image" -}}
{{ include "cocoon.image" (list .Values.e2b.image .) }}
{{- end }}

{{- define "cocoon.node.labels" -}}
app.kubernetes.io/name: vk-cocoon
app.kubernetes.io/component: node-agent
{{ include "cocoon.labels" . }}
{{- end }}

{{- define "cocoon.node.namespace" -}}
{{ .Values.node.namespace | default .Release.Namespace }}
{{- end }}

{{- define "cocoon.followsHosts" -}}
{{- if .Values.node.followHost }}yes{{ end -}}
{{- end }}

{{- define "cocoon.registry.url" -}}
{{- $url := .Values.registry.url | trimPrefix "oci://" | trimSuffix "/" }}
{{- if regexMatch "(?i)^((index|registry-1)[.])?docker[.]io($|/.*/)" $url }}
{{- fail (printf "registry.url is %s, but a repository on Docker Hub is directly below an account: set registry.url=docker.io/ACCOUNT. Each VM gets a repository there, so the account needs a plan with unlimited private ones, and must make new ones private by default" $url) }}
{{- end }}
{{- $url }}
{{- end }}

{{- define "cocoon.image" -}}
{{- $image := index . 0 -}}{{- $root := index . 1 -}}
{{- if $image.digest -}}
{{ $image.repository }}@{{ $image.digest }}
{{- else -}}
{{ $image.repository }}:{{ $image.tag | default $root.Chart.AppVersion }}
{{- end -}}
{{- end }}

{{- define "cocoon.registrySecret" -}}
{{- if .Values.registry.existingSecret -}}{{ .Values.registry.existingSecret }}
{{- else if .Values.registry.dockerConfigJson -}}cocoon-registry
{{- end -}}
{{- end }}

{{/* How both daemons reach the registry: variables, mounts and volumes. */}}
{{- define "cocoon.registry.env" -}}
- {name: OCI_REGISTRY, value: {{ include "cocoon.registry.url" . | quote }}}
- {name: OCI_REGISTRY_OPEN, value: {{ .Values.registry.open | default false | quote }}}
{{- if include "cocoon.registrySecret" . }}
- {name: DOCKER_CONFIG, value: /etc/cocoon/registry}
{{- end }}
{{- if .Values.registry.googleKeySecret }}
- {name: GOOGLE_APPLICATION_CREDENTIALS, value: /var/run/secrets/gcp/key.json}
{{- end }}
{{- if .Values.registry.caConfigMap }}
- {name: SSL_CERT_FILE, value: /etc/cocoon/registry-ca/ca.crt}
{{- end }}
{{- end }}

{{- define "cocoon.registry.mounts" -}}
{{- if include "cocoon.registrySecret" . }}
- {name: registry, mountPath: /etc/cocoon/registry, readOnly: true}
{{- end }}
{{- if .Values.registry.googleKeySecret }}
- {name: gcp-ar-writer-key, mountPath: /var/run/secrets/gcp, readOnly: true}
{{- end }}
{{- if .Values.registry.caConfigMap }}
- {name: registry-ca, mountPath: /etc/cocoon/registry-ca, readOnly: true}
{{- end }}
{{- end }}

{{- define "cocoon.registry.volumes" -}}
{{- with include "cocoon.registrySecret" . }}
- name: registry
  secret:
    secretName: {{ . }}
    items: [{key: .dockerconfigjson, path: config.json}]
{{- end }}
{{- with .Values.registry.googleKeySecret }}
- name: gcp-ar-writer-key
  secret: {secretName: {{ . }}}
{{- end }}
{{- with .Values.registry.caConfigMap }}
- name: registry-ca
  configMap: {name: {{ . }}}
{{- end }}
{{- end }}

{{/* What the `restricted` Pod Security profile asks for, and a root that cannot be written. */}}
{{- define "cocoon.restricted.pod" -}}
runAsNonRoot: true
runAsUser: 65532
runAsGroup: 65532
fsGroup: 65532
seccompProfile: {type: RuntimeDefault}
{{- end }}
{{- define "cocoon.restricted.container" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}

{{/* The objects that a hook's Pod needs are created before it and deleted with it. */}}
{{- define "cocoon.hook.upgrade" -}}
helm.sh/hook: pre-upgrade,pre-rollback
helm.sh/hook-weight: "-10"
helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
{{- define "cocoon.hook.test" -}}
helm.sh/hook: test
helm.sh/hook-weight: "-10"
helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}

{{/* For an object that must outlast an uninstall, and its removal from the rendered chart. */}}
{{- define "cocoon.keep" -}}
helm.sh/resource-policy: keep
argocd.argoproj.io/sync-options: Prune=false,Delete=false
kustomize.toolkit.fluxcd.io/prune: disabled
{{- end }}

{{/* Root on a VM host can take the tokens of the pods there, so the cluster's own components prefer other nodes. The
     maxSkew makes the scheduler weigh that above the spreading of replicas. Arguments: the root, the pods' name, and an
     affinity to merge. */}}
{{- define "cocoon.placement" -}}
{{- $terms := list }}
{{- range $key, $value := (index . 0).Values.node.nodeSelector }}
{{- $terms = append $terms (dict "weight" 100 "preference" (dict "matchExpressions" (list (dict "key" $key "operator" "NotIn" "values" (list $value))))) }}
{{- end -}}
affinity: {{ merge (deepCopy (index . 2 | default dict)) (dict "nodeAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" $terms)) | toJson }}
topologySpreadConstraints:
- maxSkew: 3
  topologyKey: kubernetes.io/hostname
  whenUnsatisfiable: ScheduleAnyway
  labelSelector: {matchLabels: {app.kubernetes.io/name: {{ index . 1 }}}}
  matchLabelKeys: [pod-template-hash]
{{- end }}

{{/* The rules for pods and workloads leave these namespaces alone. */}}
{{- define "cocoon.admission.namespaces" -}}
{{- $own := list "kube-system" "kube-node-lease" "kube-public" .Release.Namespace (include "cocoon.node.namespace" .) -}}
namespaceSelector:
  matchExpressions:
  - key: kubernetes.io/metadata.name
    operator: NotIn
    values: {{ uniq (concat $own (.Values.admission.excludedNamespaces | default list)) | toJson }}
{{- end }}

{{/* CEL: does this pod (template) belong onto a cocoon node? Other providers use the same taint key, and their pods often
     tolerate all its values: those are told apart by the nodes that they select. */}}
{{- define "cocoon.cel.tolerates" -}}
{{ include "cocoon.cel.tolerates.lines" . | replace "\n" " " }}
{{- end }}
{{- define "cocoon.cel.tolerates.lines" -}}
({{ . }}.spec.?tolerations.orValue([]).exists(t, t.?key.orValue('') == 'virtual-kubelet.io/provider' &&
(t.?operator.orValue('') == 'Exists' || t.?value.orValue('') == 'cocoon') && t.?effect.orValue('') in ['', 'NoSchedule']) &&
({{ include "cocoon.cel.hasVmName" . }} || !{{ include "cocoon.cel.selectsOtherNodes" . }}))
{{- end }}
{{- define "cocoon.cel.hasVmName" -}}
('vm.cocoonstack.io/name' in {{ . }}.?metadata.?annotations.orValue({}))
{{- end }}
{{/* CEL: does it require a label that vk-cocoon does not give its Node, or a type other than virtual-kubelet? */}}
{{- define "cocoon.cel.selectsOtherNodes" -}}
{{- $ours := "'cocoon|^kubernetes[.]io/(role|hostname)$'" -}}
({{ . }}.spec.?nodeSelector.orValue({}).exists(k,
k == 'type' ? {{ . }}.spec.nodeSelector[k] != 'virtual-kubelet' : !k.matches({{ $ours }})) ||
[{{ . }}.spec.?affinity.?nodeAffinity.?requiredDuringSchedulingIgnoredDuringExecution.?nodeSelectorTerms.orValue([])].all(terms,
size(terms) > 0 && terms.all(term, term.?matchExpressions.orValue([]).exists(e,
e.key == 'type' ? e.operator == ('virtual-kubelet' in e.?values.orValue([]) ? 'NotIn' : 'In') :
e.operator in ['In', 'Exists'] && !e.key.matches({{ $ours }})))))
{{- end }}
{{- define "cocoon.cel.gated" -}}
({{ include "cocoon.cel.hasVmName" . }} || {{ include "cocoon.cel.tolerates" . }})
{{- end }}

{{/* CEL: the string fields of an agent or a toolbox, "" where absent. Arguments: the map, its path. */}}
{{- define "cocoon.cel.item" -}}
{{- $from := index . 0 -}}
{'p': {{ index . 1 }}
{{- range list "name" "image" "mode" "os" "backend" "connType" "staticIP" "staticVMID" }},
 '{{ . }}': has({{ $from }}.{{ . }}) ? string({{ $from }}.{{ . }}) : ''
{{- end }} }
{{- end }}

{{/* CEL: violations V1 to V5 of t; V2 apart, since static toolboxes know only that one. */}}
{{- define "cocoon.cel.V1" -}}
(t.os in ['', 'linux', 'windows', 'android', 'macos'] ? [] : [t.p + '.os must be linux, windows, android, or macos, got "' + t.os + '"'])
{{- end }}
{{- define "cocoon.cel.V2" -}}
(t.connType in ['', 'ssh', 'rdp', 'vnc', 'adb'] ? [] : [t.p + '.connType must be ssh, rdp, vnc, or adb, got "' + t.connType + '"'])
{{- end }}
{{- define "cocoon.cel.V3to5" -}}
(t.backend in ['', 'cloud-hypervisor', 'firecracker'] ? [] : [t.p + '.backend must be cloud-hypervisor or firecracker, got "' + t.backend + '"']) +
(t.backend == 'firecracker' && t.os == 'windows' ? [t.p + ': firecracker does not support Windows guests'] : []) +
(t.backend == 'firecracker' && (t.image.startsWith('http://') || t.image.startsWith('https://')) ?
 [t.p + ': firecracker requires an OCI image, cloudimg URLs are not supported (got "' + t.image + '")'] : [])
{{- end }}
{{/* M1 and M2; the argument is the mode that an absent one means. */}}
{{- define "cocoon.cel.M" -}}
(t.backend == 'firecracker' && (t.mode == '' ? '{{ . }}' : t.mode) != 'run' ?
 [t.p + ': firecracker does not support ' + (t.mode == '' ? '{{ . }}' : t.mode) + ' mode, use mode=run instead'] : []) +
((t.mode == '' ? '{{ . }}' : t.mode) == 'clone' && t.image != '' && !t.image.matches(variables.reference) ?
 [t.p + '.image "' + t.image + '" must be repo[:tag] when mode is clone (no registry port or digest)'] : [])
{{- end }}
{{/* CEL: the bytes of a quantity of t, 0.0 where it is absent or malformed. The argument is its path, e.g. "storage".
     A long exponent is not parsed, since that takes time. */}}
{{- define "cocoon.cel.bytes" -}}
{{- $path := "t" -}}
({{ range splitList "." . }}{{ $path = printf "%s.%s" $path . }}has({{ $path }}) && {{ end -}}
!string({{ $path }}).matches('[eE][-+]?[0-9]{3}') && isQuantity(string({{ $path }})) ?
 quantity(string({{ $path }})).asApproximateFloat() : 0.0)
{{- end }}
{{/* CEL: what `cocoon vm run` is given for t, in bytes; 0.0 where it is given nothing. The argument is the mode that an
     absent one means. */}}
{{- define "cocoon.cel.sizes" -}}
((has(t.mode) && t.mode != '' ? t.mode : '{{ . }}') != 'run' || (has(t.os) && t.os == 'macos') ?
 {'memory': 0.0, 'storage': 0.0} :
 {'memory': [{{ include "cocoon.cel.bytes" "resources.requests.memory" }}].map(request,
   request > 0.0 ? request : {{ include "cocoon.cel.bytes" "resources.limits.memory" }})[0],
  'storage': {{ include "cocoon.cel.bytes" "storage" }}})
{{- end }}
{{/* CEL: the sizes that cocoon refuses, unless they were stored already. Arguments: the path, the sizes, and a list with
     the sizes before this write, if any. */}}
{{- define "cocoon.cel.tooSmall" -}}
{{- $path := index . 0 -}}{{- $before := index . 2 -}}
[{{ index . 1 }}].map(now,
(now.memory > 0.0 && now.memory < 536870912.0 && !{{ $before }}.exists(b, b.memory == now.memory) ?
 [{{ $path }} + '.resources: the memory request (without one, the limit) must be at least 512Mi when mode is run'] : []) +
(now.storage > 0.0 && now.storage < 10737418240.0 && !{{ $before }}.exists(b, b.storage == now.storage) ?
 [{{ $path }} + '.storage must be at least 10Gi when mode is run'] : []))[0]
{{- end }}
