{{- /* The hook checks that an upgrade does not harm the fleet (docs/reference/upgrade.md#during-the-upgrade). It then applies crds/, which Helm
       itself installs only once. Its account exists only as long as the hook. */ -}}
{{- $labels := include "cocoon.labels" . }}
{{- /* An installation over existing virtual Nodes, sets or snapshots is an upgrade too. Argo CD has no lookup, but runs pre-upgrade hooks at each sync. */}}
{{- $events := "pre-upgrade" }}
{{- if .Release.IsInstall }}
{{- range (lookup "v1" "Node" "" "").items }}
{{- if hasKey (.metadata.labels | default dict) "cocoonstack.io/pool" }}{{ $events = "pre-install,pre-upgrade" }}{{ end }}
{{- end }}
{{- range list "CocoonSet" "CocoonSnapshot" }}
{{- if and (eq $events "pre-upgrade") ($.Capabilities.APIVersions.Has (print "cocoonset.cocoonstack.io/v1/" .)) }}
{{- if (lookup "cocoonset.cocoonstack.io/v1" . "" "").items }}{{ $events = "pre-install,pre-upgrade" }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- $hook := include "cocoon.hook.upgrade" . | replace "pre-upgrade" $events }}
{{- $revision := printf "sh.helm.release.v1.%s.v%d" .Release.Name .Release.Revision }}
{{- $mode := .Values.encryption.mode }}
{{- $values := dict "encryption.mode" (kindIs "bool" $mode | ternary "Off" ($mode | default ""))
                    "node.guestNetwork.cidrs" (join "," .Values.node.guestNetwork.cidrs)
                    "node.environmentNamespaces" (join "," .Values.node.environmentNamespaces)
                    "upgrade.confirm" ((.Values.upgrade).confirm | default "") }}
{{- if include "cocoon.hosts.enabled" . }}{{ $_ := set $values "hosts.runtime" (include "cocoon.hosts.runtime" .) }}{{ end }}
{{- $upgrade := dict "namespace" .Release.Namespace "values" $values }}
{{- $hasDefaultExemptions := kindIs "invalid" .Values.admission.excludedNamespaces }}
{{- if $hasDefaultExemptions }}
{{- $_ := set $upgrade "defaultExemptions" (include "cocoon.admission.namespaces" . | fromYaml).namespaceSelector }}
{{- end }}
{{- range $key, $file := dict "operator" "operator-deployment.yaml" "agent" "node-daemonset.yaml" }}
{{- with (include (print $.Template.BasePath "/" $file) $ | fromYaml).spec }}
{{- $_ := set $upgrade $key (pick (first .template.spec.containers) "args" "env") }}
{{- end }}
{{- end -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: cocoon-apply-crds
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
  annotations: {{- $hook | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cocoon-apply-crds
  labels: {{- $labels | nindent 4 }}
  annotations: {{- $hook | nindent 4 }}
rules:
# What the check reads. A Role would need the agents' namespace, which may not exist yet.
- {apiGroups: [""], resources: [nodes], verbs: [list]}
- {apiGroups: [apps], resources: [deployments], resourceNames: [cocoon-operator], verbs: [get]}
- {apiGroups: [apps], resources: [daemonsets], resourceNames: [vk-cocoon], verbs: [get]}
- {apiGroups: [""], resources: [secrets], resourceNames: [cocoon-host-network, {{ $revision }}], verbs: [get]}
# Which snapshots a new registry.url must have.
- {apiGroups: [cocoonset.cocoonstack.io], resources: [cocoonsets, cocoonsnapshots, cocoonhibernations], verbs: [list]}
- {apiGroups: [""], resources: [pods], verbs: [list]}
{{- if $hasDefaultExemptions }}
# Whether a namespace that loses its exemption from the rules for pods is in use.
- {apiGroups: [admissionregistration.k8s.io], resources: [validatingadmissionpolicies], resourceNames: [pods.validate.cocoonstack.io], verbs: [get]}
{{- end }}
{{- if .Values.crds.upgrade }}
# Applies the CRDs and waits until they are established. create: in case they were deleted.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [create]
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [cocoonsets.cocoonset.cocoonstack.io, cocoonhibernations.cocoonset.cocoonstack.io,
                  cocoonsnapshots.cocoonset.cocoonstack.io, cocoonpools.cocoonset.cocoonstack.io,
                  cocoonclaims.cocoonset.cocoonstack.io]
  verbs: [get, patch]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cocoon-apply-crds
  labels: {{- $labels | nindent 4 }}
  annotations: {{- $hook | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cocoon-apply-crds}
subjects:
- {kind: ServiceAccount, name: cocoon-apply-crds, namespace: {{ .Release.Namespace }}}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: cocoon-apply-crds
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
  annotations: {{- $hook | nindent 4 }}
data:
  upgrade.json: {{ toJson $upgrade | quote }}
  {{- range $path, $_ := .Files.Glob "crds/*.yaml" }}
  {{ base $path }}: |-
    {{- $.Files.Get $path | nindent 4 }}
  {{- end }}
{{- $pullSecrets := .Values.imagePullSecrets }}
{{- $hasOwnLogin := and .Values.registry.dockerConfigJson (not .Values.registry.existingSecret) }}
{{- if $hasOwnLogin }}
{{- if has (dict "name" "cocoon-registry") $pullSecrets }}{{ $pullSecrets = prepend $pullSecrets (dict "name" "cocoon-apply-crds") }}{{ end }}
---
# The hook runs before cocoon-registry gets this login. Argo CD runs it even before that Secret exists.
apiVersion: v1
kind: Secret
metadata:
  name: cocoon-apply-crds
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
  annotations: {{- $hook | nindent 4 }}
type: kubernetes.io/dockerconfigjson
stringData:
  .dockerconfigjson: {{ .Values.registry.dockerConfigJson | quote }}
{{- end }}
{{- /* A rollback must be able to undo any upgrade, unless that hides stored guests. But a refused upgrade is a revision too, and is checked again. */}}
{{- $crds := ternary (list "/crds") list .Values.crds.upgrade }}
{{- $jobs := list (list "cocoon-apply-crds" $events (concat (list "--upgrade" "/crds/upgrade.json") $crds)) }}
{{- $rollback := list "--upgrade" "/crds/upgrade.json" "--revision" (printf "%s/%s" .Release.Namespace $revision) }}
{{- $jobs = append $jobs (list "cocoon-rollback-crds" "pre-rollback" (concat $rollback $crds)) }}
{{- range $job := $jobs }}
{{- with $ }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ index $job 0 }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
  annotations:
    helm.sh/hook: {{ index $job 1 }}
    helm.sh/hook-output-log-policy: hook-failed
    helm.sh/hook-weight: "0"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 3
  podFailurePolicy:
    rules:
    - {action: FailJob, onExitCodes: {operator: In, values: [2, 3]}}
  activeDeadlineSeconds: 300
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
    spec:
      serviceAccountName: cocoon-apply-crds
      restartPolicy: Never
      enableServiceLinks: false
      {{- with $pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with .Values.operator.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.operator.tolerations }}
      tolerations: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- include "cocoon.placement" (list . "cocoon-apply-crds" dict) | nindent 6 }}
      securityContext: {{- include "cocoon.restricted.pod" . | nindent 8 }}
      containers:
      - name: apply-crds
        image: {{ include "cocoon.image" (list .Values.operator.image .) | quote }}
        imagePullPolicy: {{ .Values.operator.image.pullPolicy }}
        args: {{ prepend (index $job 2) "apply-crds" | toJson }}
        terminationMessagePolicy: FallbackToLogsOnError
        resources:
          requests: {cpu: 10m, memory: 16Mi}
          limits: {memory: 64Mi}
        securityContext: {{- include "cocoon.restricted.container" . | nindent 10 }}
        env: {{- include "cocoon.registry.env" . | nindent 8 }}
        {{- /* The operator may reach the registry through a proxy, or with keys from a Secret that does not exist yet. */}}
        {{- range deepCopy (.Values.operator.extraEnv | default list) }}
        {{- with (.valueFrom).secretKeyRef | default (.valueFrom).configMapKeyRef }}{{ $_ := set . "optional" true }}{{ end }}
        {{- if not (.valueFrom).resourceFieldRef }}
        - {{ toJson . }}
        {{- end }}
        {{- end }}
        volumeMounts:
        - {name: crds, mountPath: /crds, readOnly: true}
        {{- include "cocoon.registry.mounts" . | nindent 8 }}
      volumes:
      {{- /* For the checks of the registry. The hook may run before these objects exist. */}}
      {{- range include "cocoon.registry.volumes" . | fromYamlArray }}
      {{- $_ := set (.secret | default .configMap) "optional" true }}
      {{- if and $hasOwnLogin (eq .name "registry") }}{{ $_ := set .secret "secretName" "cocoon-apply-crds" }}{{ end }}
      - {{ toJson . }}
      {{- end }}
      - name: crds
        configMap: {name: cocoon-apply-crds}
{{- end }}
{{- end }}
