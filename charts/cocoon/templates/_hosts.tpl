{{/* Hosts whose agents run outside the chart are always prepared by hand. */}}
{{- define "cocoon.hosts.enabled" -}}
{{- if and .Values.hosts.prepare .Values.node.enabled }}yes{{ end -}}
{{- end }}

{{- define "cocoon.hosts.range" -}}
{{- if eq .Values.hosts.directory (clean .Values.node.rootDirectory) }}
{{- fail "hosts.directory must differ from node.rootDirectory" }}
{{- end }}
{{- $range := include "cocoon.guestNetwork.cidrs" . | splitList "," | first }}
{{- if not (regexMatch "^[1-9][0-9]{0,2}([.][0-9]{1,3}){3}/([89]|1[0-9]|2[0-2])$" $range) }}
{{- fail "hosts.prepare gives each host a /22 of the first entry of node.guestNetwork.cidrs: set that to an unused IPv4 range from /8 to /22, such as 10.92.0.0/14" }}
{{- end }}
{{- $range -}}
{{- end }}

{{/* "cli" or "qemu". The Secret of the hosts' network records the fleet's runtime, because it outlasts an uninstall, as
     the hosts' programs do. A Secret without the annotation belongs to a fleet with the CLI. */}}
{{- define "cocoon.hosts.runtime" -}}
{{- $namespace := include "cocoon.node.namespace" . }}
{{- $secret := lookup "v1" "Secret" $namespace "cocoon-host-network" }}
{{- $recorded := dig "metadata" "annotations" "cocoonstack.io/runtime" (empty $secret | ternary "qemu" "cli") $secret }}
{{- $wanted := .Values.hosts.runtime | default $recorded }}
{{- if not (has $recorded (list "cli" "qemu")) }}
{{- fail (printf "Secret %s/cocoon-host-network: the annotation cocoonstack.io/runtime is %q, but must be cli or qemu" $namespace $recorded) }}
{{- else if and $secret (ne $wanted $recorded) }}
{{- fail (printf `hosts.runtime is %[1]s, but the hosts have the runtime %[2]s, and no guest or snapshot can move to another runtime.
To keep it, run "make host-image HOST_RUNTIME=%[2]s" and push again, which also sets hosts.runtime=%[2]s.
To change it, delete all guests and clean the hosts as "Changing the runtime" in docs/reference/cocoon-cli.md describes.
After that, or if no host has been prepared yet, run this and repeat the command:
  kubectl annotate secret -n %[3]s cocoon-host-network --overwrite cocoonstack.io/runtime=%[1]s` $wanted $recorded $namespace) }}
{{- end }}
{{- $wanted -}}
{{- end }}

{{/* What the containers of cocoon-host share. */}}
{{- define "cocoon.hosts.container" -}}
image: {{ include "cocoon.image" (list .Values.hosts.image .) | quote }}
imagePullPolicy: {{ .Values.hosts.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
resources: {{- toYaml .Values.hosts.resources | nindent 2 }}
# Privileged: it writes the host's network sysctls, and runs programs in the host's root directory.
securityContext: {privileged: true, runAsUser: 0, readOnlyRootFilesystem: true}
{{- end }}

{{- define "cocoon.hosts.env" -}}
- {name: COCOON_ROOT_DIR, value: {{ .Values.node.rootDirectory | quote }}}
- {name: LOG_FORMAT, value: {{ .Values.node.logFormat | quote }}}
{{- end }}

{{- define "cocoon.hosts.mounts" -}}
- {name: host, mountPath: {{ .Values.hosts.directory | quote }}}
- {name: root, mountPath: {{ .Values.node.rootDirectory | quote }}, mountPropagation: HostToContainer}
{{- end }}

{{/* A node selector term for the hosts whose removal has not been cleared yet. The operator writes keep-agent. */}}
{{- define "cocoon.hosts.untilRemoval" -}}
- matchExpressions:
  - {key: type, operator: NotIn, values: [virtual-kubelet]}
  - {key: cocoonstack.io/vm-host, operator: In, values: [remove]}
  - {key: cocoonstack.io/keep-agent, operator: Exists}
{{- end }}

{{/* A DaemonSet of cocoon-host, up to its list of volumes. Arguments: the root, the name, and In or NotIn for the
     nodes with the label that asks for a removal. */}}
{{- define "cocoon.hosts.daemonSet" -}}
{{- $root := index . 0 }}{{ $name := index . 1 -}}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ $name }}
  namespace: {{ include "cocoon.node.namespace" $root }}
  labels: {{- include "cocoon.labels" $root | nindent 4 }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
  updateStrategy:
    rollingUpdate: {maxUnavailable: 10%}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ $name }}
        {{- include "cocoon.labels" $root | nindent 8 }}
    spec:
      serviceAccountName: cocoon-host
      {{- with $root.Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with $root.Values.node.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      hostNetwork: true
      enableServiceLinks: false
      nodeSelector: {{- toYaml $root.Values.hosts.nodeSelector | nindent 8 }}
      tolerations:
      - operator: Exists
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - {key: type, operator: NotIn, values: [virtual-kubelet]}
              - {key: eks.amazonaws.com/compute-type, operator: NotIn, values: [fargate]}
              - {key: cocoonstack.io/vm-host, operator: {{ index . 2 }}, values: [remove]}
            {{- if eq (index . 2) "NotIn" }}
            {{- include "cocoon.hosts.untilRemoval" . | nindent 12 }}
            {{- end }}
      volumes:
      - name: host
        hostPath: {path: {{ $root.Values.hosts.directory | quote }}, type: DirectoryOrCreate}
      - name: root
        hostPath: {path: {{ $root.Values.node.rootDirectory | quote }}, type: DirectoryOrCreate}
      - name: xtables-lock
        hostPath: {path: /run/xtables.lock, type: FileOrCreate}
{{- end }}
